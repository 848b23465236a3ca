/* SPDX-License-Identifier: MIT */
/*
 * Lets the benchmark measure an external program that publishes messages. The
 * argument child=COMMAND names the program. After each commit, the benchmark asks
 * the program to publish one message.
 *
 * The protocol uses single bytes:
 *
 * - The program reads one byte from stdin for each message to publish.
 * - It writes 's' to stdout once it is ready, and after it has stored each message.
 * - It writes 'a' for each PUBACK.
 */
#include <pthread.h>
#include <semaphore.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "work.h"

static int ends[2];
static pid_t child;
static pthread_t listener;
static sem_t stored;

static void *listen_to_child(void *arg)
{
    int status = 0;
    char said;

    while (read(ends[0], &said, 1) == 1)
        if (said == 'a')
            acks_note();
        else
            (void)sem_post(&stored);
    must(waitpid(child, &status, 0) < 0 || status != 0, "the child failed");
    return arg;
}

static void start(void)
{
    const char *command = text_of("child", "false");

    must(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), "socket");
    child = fork();
    if (child == 0)
        must(dup2(ends[1], 0) < 0 || dup2(ends[1], 1) < 0 ||
                 execlp("sh", "sh", "-c", command, NULL),
            command);
    must(child < 0 || close(ends[1]) || sem_init(&stored, 0, 0) ||
             pthread_create(&listener, NULL, listen_to_child, NULL) ||
             sem_wait(&stored),
        command);
}

static void hand_over(struct writer *w)
{
    (void)w;
    must(write(ends[0], "m", 1) != 1 || sem_wait(&stored), "child");
}

static void end(void)
{
    must(shutdown(ends[0], SHUT_WR) || pthread_join(listener, NULL), "child");
}

const struct system system_child = {
    .name = "child", .start = start, .after = hand_over, .close = end};
