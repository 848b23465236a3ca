/* SPDX-License-Identifier: MIT */
/*
 * Runs a program with a limit on its time, and keeps the start of its output.
 *
 * The program gets its own session and default signal handling.  Its only
 * descriptors are pipes for stdin, stdout and stderr.  It is killed if the
 * calling thread ends.  If it exits and leaves background processes, those are
 * neither killed nor waited for.
 */
#ifndef POSTBAG_CLI_PROGRAM_H
#define POSTBAG_CLI_PROGRAM_H

#include <stddef.h>
#include <stdint.h>

struct program {
    char *const *argv; /* argv[0] is looked up in PATH */
    /* The path of argv[0] if that is no script, or else NULL.  Without it, a shell
     * would get a file that the kernel refuses. */
    const char *binary;
    char *const *env;
    const char *input;
    size_t input_len;
    char *output; /* gets the first output_max bytes of standard output */
    size_t output_max;
    uint32_t timeout_ms;
    /* Called in the child process, after setsid and before exec.  Returns 0, or
     * -1 with errno set. */
    int (*on_start)(void *ctx);
    void *ctx;
};

enum program_end {
    PROGRAM_EXITED,      /* `number` in the result is the exit code */
    PROGRAM_SIGNALLED,   /* `number` is the signal */
    PROGRAM_NOT_STARTED, /* `number` is the errno */
    /* In the cases below, the program and its process group get SIGTERM and
     * then SIGKILL. */
    PROGRAM_TIMED_OUT,
    /* The relay got SIGTERM or SIGINT, and the program was still running 3 s
     * later. */
    PROGRAM_INTERRUPTED
};

struct program_result {
    enum program_end end;
    int number;
    size_t output_len;
    char errors[1024]; /* the end of its standard error, without a NUL */
    size_t errors_len;
};

/* Run the program, and wait until it ends.  Any thread may call this.  The calling
 * process must ignore SIGPIPE, and must not ignore SIGCHLD. */
void program_run(const struct program *p, struct program_result *out);

/* Whether SIGTERM or SIGINT is pending.  If so, no program should start. */
int program_is_stop_pending(void);

#endif
