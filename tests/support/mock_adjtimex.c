/* SPDX-License-Identifier: MIT */
/* A mock of adjtimex, for LD_PRELOAD. It reports the clock's status and
 * estimated error from the environment variable MOCK_TIMEX="STATUS ESTERROR". */
#include <stdlib.h>
#include <sys/timex.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int adjtimex(struct timex *state)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): nothing sets it */
    char *text = getenv("MOCK_TIMEX");

    if (text == NULL)
        return -1;
    state->status = (int)strtol(text, &text, 0);
    state->esterror = strtol(text, NULL, 0);
    return state->status & STA_UNSYNC ? TIME_ERROR : TIME_OK;
}
