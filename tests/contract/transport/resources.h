/* SPDX-License-Identifier: MIT */
/* Counts the threads and descriptors of a test process, and provides a server
   that never responds. */
#ifndef POSTBAG_TEST_RESOURCES_H
#define POSTBAG_TEST_RESOURCES_H

#include <stdint.h>

/* Call this before counting threads.  It starts and joins one thread, because a
   sanitizer adds a thread of its own when the program starts its first. */
void resources_begin(void);
unsigned resources_threads(void);
unsigned resources_descriptors(void);
/* These wait up to 10 s for the number of threads to fall to `at_most`, or for
   the number of descriptors to rise to `at_least`.  They return 1 on
   success. */
int resources_wait_threads(unsigned at_most);
int resources_wait_descriptors(unsigned at_least);
int64_t resources_now_ms(void);

/* Returns a free TCP port of the address ::1, or 0 if the machine has no ::1. */
int resources_free_port6(void);
/* Waits up to 10 s until `port` on ::1 accepts connections.  Returns 1 on
   success. */
int resources_wait_port6(int port);

/* A listener for which the kernel completes connections, but which never
   responds. */
struct silence {
    int listener;
    int fillers[8]; /* sockets that fill the accept queue; -1: unused */
    int taken;      /* the connection that silence_wait_bytes accepted */
    int port;
};
void silence_open(struct silence *s);
/* From now on, the kernel does not even complete the TCP handshake of a new
   connection to this listener. */
void silence_deepen(struct silence *s);
/* Accepts a connection and waits for its first byte.  The connection stays
   open. */
void silence_wait_bytes(struct silence *s);
/* Closes the connection that silence_wait_bytes accepted. */
void silence_hang_up(struct silence *s);
void silence_close(struct silence *s);

#endif
