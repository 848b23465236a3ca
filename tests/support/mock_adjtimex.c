/* SPDX-License-Identifier: MIT */
/* A mock of adjtimex, for LD_PRELOAD. It reports the clock's status and errors
 * from the environment variable MOCK_TIMEX="STATUS ESTERROR [MAXERROR]".
 * Without MAXERROR, it reports the kernel's limit. */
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
    state->esterror = strtol(text, &text, 0);
    state->maxerror = text[0] == '\0' ? 16000000 : strtol(text, NULL, 0);
    return state->status & STA_UNSYNC ? TIME_ERROR : TIME_OK;
}
