/* SPDX-License-Identifier: MIT */
/* Ends a connection while Paho's receive thread finishes a partial write.  The test
   pauses that thread in each of its calls of free() in turn. */
#include <semaphore.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(rig_set_up, rig_tear_down, name)

/* At the end of a write, Paho frees up to seven blocks.  Its heap tracking turns
   each of those into four calls. */
enum { FREES = 28, PAUSE_US = 20000, WAIT_S = 20 };

static const char cut_payload[] = "this message is written in two parts";
static _Atomic int cut_fd = -1;
static _Atomic unsigned chosen_free;
static _Thread_local unsigned frees_until_pause;
static sem_t paused;

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __libc_free(void *block);

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
void free(void *block)
{
    if (frees_until_pause > 0) {
        if (--frees_until_pause == 0) {
            (void)sem_post(&paused);
            (void)usleep(PAUSE_US);
        }
    }
    __libc_free(block);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
    if (fd >= 0 && parts[count - 1].iov_len == sizeof(cut_payload) - 1) {
        if (cut_fd < 0) {
            cut_fd = fd;
            return syscall(SYS_writev, fd, parts, 1);
        }
        frees_until_pause = chosen_free;
    }
    return postbag_paho_writev(fd, parts, count);
}

static void pause_in_free(struct rig *rig, unsigned which)
{
    const struct timespec limit = {.tv_sec = time(NULL) + WAIT_S};
    chosen_free = which;
    cut_fd = -1;
    rig_up(rig);
    /* The PUBACK of the first message wakes the receive thread. */
    assert_ok(rig_send(rig, "first", 0));
    assert_ok(rig_send(rig, cut_payload, 1));
    assert_int_equal(sem_timedwait(&paused, &limit), 0);
}

CASE(test_abort_survives_the_end_of_a_partial_write)
{
    struct rig *rig = *state;
    for (unsigned i = 1; i <= FREES; i++) {
        pause_in_free(rig, i);
        rig_disconnect(rig, 1);
        assert_int_equal(rig->r.settled, 2 * i);
    }
}

CASE(test_stop_on_a_dead_socket_survives_the_end_of_a_partial_write)
{
    struct rig *rig = *state;
    for (unsigned i = 1; i <= FREES; i++) {
        pause_in_free(rig, i);
        assert_int_equal(shutdown(cut_fd, SHUT_RDWR), 0);
        rig_disconnect(rig, 0);
        assert_int_equal(rig->r.settled, 2 * i);
    }
}

int main(void)
{
    (void)sem_init(&paused, 0, 0);
    return run_cases();
}
