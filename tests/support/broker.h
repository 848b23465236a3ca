/* SPDX-License-Identifier: MIT */
/*
 * Brokers for tests: mosquitto, and a scripted broker (fakebroker.py). Each
 * runs as a child process on a free port of 127.0.0.1. Each has its own folder
 * under TMPDIR, which broker_stop removes.
 *
 * These functions return no errors. A failure prints a line on stderr and
 * exits, because a test cannot continue without its broker. The child dies with
 * the test (parent-death signal). Use them from one thread only.
 */
#ifndef POSTBAG_TEST_BROKER_H
#define POSTBAG_TEST_BROKER_H

#include <stddef.h>

struct broker;

struct broker_options {
    /* If nonzero, the broker uses TLS with newly generated certificates. The
     * comment on broker_file lists them. */
    unsigned tls;
    /* The name of the certificate that the broker presents. NULL means "server". */
    const char *certificate;
    /* A pre-shared key, as "identity:hex", for TLS without certificates. May be
     * NULL. */
    const char *psk;
    /* If nonzero, the highest TLS version is 1.2. */
    unsigned is_tls12;
    /* If nonzero, the broker also listens on ::1, on the same port. */
    unsigned is_dual;
    /* The required login. If user is NULL, anonymous clients may connect. */
    const char *user;
    const char *password;
    /* Extra lines for mosquitto.conf, or NULL. */
    const char *config;
};

/*
 * Starts mosquitto. With NULL options, it has no TLS, no login and no
 * persistence. To keep sessions and retained messages across restarts, set
 *   .config = "persistence true\nautosave_interval 1\n"
 */
struct broker *broker_start_mosquitto(const struct broker_options *o);
/*
 * Starts the scripted broker. `settings` is a NULL-terminated list of strings
 * such as "recvmax=5"; fakebroker.py describes them. A setting "tls=NAME", such
 * as "tls=server", also generates the certificates listed at broker_file.
 */
struct broker *broker_start_fake(const char *const settings[]);
/* Terminates the broker and removes its folder. Accepts NULL. */
void broker_stop(struct broker *b);

/*
 * broker_kill sends SIGKILL. broker_restart terminates the broker if it still
 * runs, and starts it again with the same port and configuration.
 */
void broker_kill(struct broker *b);
void broker_restart(struct broker *b);
/*
 * Stops and continues the process. While it is stopped, its connections stay
 * open but get no response.
 */
void broker_pause(struct broker *b);
void broker_resume(struct broker *b);

int broker_port(const struct broker *b);
/* Returns a URI like "tcp://127.0.0.1:1883", or "ssl://localhost:8883" with TLS. */
const char *broker_uri(const struct broker *b);
/*
 * Returns the path of a file in the broker's folder. The path is valid until
 * the next call. With TLS, the folder contains:
 *
 *   ca.pem, other-ca.pem  two certificate authorities
 *   cas/                  a folder with ca.pem under its OpenSSL hash name
 *   server.pem            signed by ca for localhost; its key is server.key
 *     server-elsewhere    the same, but for broker.example and *.broker.example
 *     server-address      the same, but for 127.0.0.1 and ::1
 *       server-address-dns      has 127.0.0.1 as a DNS name
 *       server-address-cn       has it only as its common name
 *       server-address-cn-more  likewise, and is also for localhost
 *     server-cn           has localhost only as its common name
 *     server-expired      the same, but valid in 2001
 *     server-early        the same, but valid in 2040
 *   client.pem            signed by ca; its key is client.key
 *     client-other        the same, but signed by other-ca
 *     client-expired      the same, but valid in 2001
 *   client-both.pem       client.pem and client.key in one file
 *   client-chain.pem      client.pem, followed by a truncated certificate
 *   client-locked.key     client.key, encrypted with the password "open sesame"
 */
const char *broker_file(struct broker *b, const char *name);
/* Atomically replaces the file `to` with a copy of the file `from`. */
void broker_replace(struct broker *b, const char *to, const char *from);
/* Creates or overwrites a file in the broker's folder. */
void broker_write(struct broker *b, const char *name, const char *text);
const char *broker_log(const struct broker *b);

/*
 * Sends a command to the scripted broker's standard input, and waits until the
 * broker has executed it.
 */
void broker_tell(struct broker *b, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns the number of lines in the broker's log that contain the text. */
size_t broker_count(struct broker *b, const char *text);
/* Waits up to 10 s for `count` log lines with the text. Returns 0 on timeout. */
int broker_wait(struct broker *b, const char *text, size_t count);

/* Returns a port of 127.0.0.1 on which no process listens. */
int broker_free_port(void);

#endif
