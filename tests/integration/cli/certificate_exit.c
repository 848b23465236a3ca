/* SPDX-License-Identifier: MIT */
/* OpenSSL's cleanup at exit races with Paho's threads, so the postbag command turns
 * that cleanup off.  This test checks that the cleanup is off even if the command's
 * first use of OpenSSL is to read a certificate. */
#include <openssl/crypto.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cases.h"
#include "postbag/paho.h"

#if OPENSSL_VERSION_MAJOR == 3
static void on_cleanup(void)
{
    _exit(EXIT_FAILURE);
}

PLAIN_CASE(test_reading_a_certificate_turns_off_openssl_cleanup_at_exit)
{
    char name[POSTBAG_PAHO_NAME_SIZE];
    int status = -1;
    pid_t child = fork();

    if (child == 0) {
        if (postbag_paho_certificate_name("/proc/self/exe", name, NULL) == 0)
            _exit(EXIT_FAILURE);
        /* NOLINTNEXTLINE(concurrency-mt-unsafe) */
        exit(OPENSSL_atexit(on_cleanup) ? EXIT_SUCCESS : EXIT_FAILURE);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    return run_cases();
}
#else
int main(void)
{
    /* Exit code 77 skips the test. Only OpenSSL 3 has the race at exit. */
    return 77;
}
#endif
