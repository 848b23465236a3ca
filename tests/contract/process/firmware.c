/* SPDX-License-Identifier: MIT */
/*
 * The firmware that test_process.py runs, either as a program or as a plugin. The
 * test controls it in three ways:
 *
 * - The environment variables URI, DB and HABITS configure it. HABITS lists
 *   optional behaviours, such as "realtime".
 * - A command's payload selects what the handler does.
 * - Each byte on standard input selects the main thread's next action.
 */
#include <openssl/ssl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "postbag/inbox.h"
#include "postbag/linux.h"
#include "postbag/paho.h"

static struct postbag *engine;
static pid_t process;

static int has(const char *habit)
{
    const char *habits = getenv("HABITS");
    return habits != NULL && strstr(habits, habit) != NULL;
}

static void say(const char *text)
{
    (void)!write(STDOUT_FILENO, text, strlen(text));
}

/* Reads one byte from standard input, which selects the main thread's next step.
   It avoids getchar, because musl's exit waits for a thread that is blocked in
   getchar. */
static int read_step(void)
{
    unsigned char step;
    return read(STDIN_FILENO, &step, 1) == 1 ? step : EOF;
}

static void must(int err, const char *text)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "error %d: %s\n", err, text);
    _exit(1);
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "%s\n", line->text);
    if (has("log_exits") && strstr(line->text, "connected") != NULL)
        exit(0);
}

static void on_signal(int number)
{
    if (number == SIGSEGV)
        _exit(42);
}

static void start_children(void)
{
    char name[] = "grep";
    char key[] = "SigBlk";
    char file[] = "/proc/self/status";
    char *argv[] = {name, key, file, NULL};
    pid_t child;

    must(system("exec grep SigBlk /proc/self/status"), "system");
    must(pclose(popen("exec grep SigBlk /proc/self/status", "w")), "popen");
    must(posix_spawnp(&child, name, NULL, NULL, argv, environ), "spawn");
    (void)waitpid(child, NULL, 0);
    child = fork();
    if (child == 0)
        _exit(execvp(name, argv));
    (void)waitpid(child, NULL, 0);
}

static __attribute__((noinline)) void use_stack(void)
{
    volatile char large[1500000];
    for (size_t i = sizeof(large); i > 0; i -= 1000)
        large[i - 1] = 1;
}

static int is(const struct postbag_command *cmd, const char *word)
{
    return cmd->payload_len == strlen(word) &&
           memcmp(cmd->payload, word, cmd->payload_len) == 0;
}

static enum postbag_outcome act(void *ctx, const struct postbag_command *cmd)
{
    if (is(cmd, "children"))
        start_children();
    if (is(cmd, "stack"))
        use_stack();
    if (is(cmd, "crash"))
        *(volatile int *)ctx = 1;
    if (is(cmd, "exit"))
        exit(0);
    say("acted\n");
    if (is(cmd, "stay"))
        must(pause(), "the handler took a signal");
    return POSTBAG_DONE;
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)w;
    return act(ctx, cmd);
}

/* An exit handler that acts like the destructor of a C++ global.  It is
   registered first, so it runs after all other exit handlers. */
static void destructor(void)
{
    if (getpid() != process)
        return;
    say("exiting\n");
    if (has("linger"))
        (void)read_step();
    if (has("stop")) {
        (void)!postbag_stop(engine, 100);
        postbag_close(engine);
    }
}

static void open_engine(void)
{
    struct postbag_paho_config broker = {.struct_size = sizeof(broker),
        .uri = getenv("URI"),
        .ca_file = getenv("CA"),
        .client_id = "gw"};
    struct postbag_config config = {.struct_size = sizeof(config),
        .db_path = getenv("DB"),
        .run_dir = "none",
        .single_connection = 1,
        .reconnect_base_ms = 10,
        .reconnect_cap_ms = 50,
        .max_attempts = (uint32_t)has("engine_once"),
        .port = postbag_linux_port(),
        .log = log_line};
    const struct postbag_consumer_options slow = {.struct_size = sizeof(slow),
        .max_attempts = (uint32_t)has("consumer_once"),
        .has_outside_effect = (uint32_t)has("outside_effect")};
    struct postbag_fault why;

    must(postbag_paho_new(&config.transport, &broker, &why), why.text);
    must(postbag_open(&engine, &config, &why), why.text);
    if (!has("commands"))
        return;
    must(postbag_on(engine, "quick", "quick", handle, NULL), "postbag_on");
    must(postbag_on_slow(engine, "slow", "slow", act, handle, NULL), "slow");
    must(postbag_on_options(engine, "slow", &slow), "options");
}

void plugin_run(void);
void plugin_run(void)
{
    open_engine();
    must(postbag_start(engine), "start");
    (void)read_step();
    postbag_close(engine);
}

static void take_steps(const sigset_t *term)
{
    for (int step, number; (step = read_step()) != 'q' && step != EOF;) {
        if (step == 'b')
            (void)pthread_sigmask(SIG_BLOCK, term, NULL);
        if (step == 'w')
            (void)sigwait(term, &number);
        if (step == 'p')
            (void)pause();
        if (step == 'f' && fork() == 0)
            exit(0);
        if (step == 'f')
            (void)wait(NULL);
        say("stepped\n");
    }
}

static int set_policy(int policy, int priority)
{
    const struct sched_param parameters = {.sched_priority = priority};
    return pthread_setschedparam(pthread_self(), policy, &parameters);
}

int main(void)
{
    sigset_t term;

    process = getpid();
    must(atexit(destructor), "atexit");
    (void)signal(SIGSEGV, on_signal);
    (void)signal(SIGUSR1, on_signal);
    (void)sigemptyset(&term);
    (void)pthread_sigmask(SIG_SETMASK, &term, NULL);
    (void)sigaddset(&term, SIGTERM);
    if (has("openssl"))
        SSL_CTX_free(SSL_CTX_new(TLS_client_method()));
    if (has("block_before"))
        (void)pthread_sigmask(SIG_BLOCK, &term, NULL);
    /* SCHED_FIFO needs privileges.  Without them, use SCHED_BATCH, which also
       differs from the default scheduling policy. */
    if (has("realtime") && set_policy(SCHED_FIFO, 1) != 0)
        must(set_policy(SCHED_BATCH, 0), "set_policy");
    if (has("mlockall"))
        must(mlockall(MCL_FUTURE), "mlockall");
    open_engine();
    for (int64_t next_us; has("mainloop"); (void)poll(NULL, 0, 10)) {
        int did;

        must(postbag_step(engine, &next_us), "step");
        if (has("commands"))
            must(postbag_work(engine, &did), "work");
    }
    must(postbag_start(engine), "start");
    if (has("block_after"))
        (void)pthread_sigmask(SIG_BLOCK, &term, NULL);
    say("started\n");
    take_steps(&term);
    return 0;
}
