/* SPDX-License-Identifier: MIT */
/*
 * Shared code of the fuzz targets. Each target is a file fuzz_<name>.c that
 * defines libFuzzer's entry point. replay.c can also call that entry point, once
 * for each file of a corpus. A target checks its results with the macro MUST,
 * which aborts the program on a failure.
 */
#ifndef POSTBAG_TESTS_FUZZ_H
#define POSTBAG_TESTS_FUZZ_H

#include <stddef.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define MUST(what) \
    do { \
        if (!(what)) \
            fuzz_broken(__FILE__, __LINE__, #what); \
    } while (0)

_Noreturn void fuzz_broken(const char *file, int line, const char *what);

/* Reads the fuzzer's input piece by piece. Each piece is a copy of the exact size,
 * so that a sanitizer detects an overrun of one byte. feed_end frees the pieces. */
enum { FEED_PIECES = 256 };
struct feed {
    const uint8_t *at;
    size_t left;
    void *pieces[FEED_PIECES];
    size_t count;
};

void feed_begin(struct feed *f, const uint8_t *data, size_t size);
void feed_end(struct feed *f);

/* Consumes and returns one byte of the input, or returns 0 if none is left. */
uint8_t feed_byte(struct feed *f);
uint32_t feed_below(struct feed *f, uint32_t bound);
int64_t feed_i64(struct feed *f);
/* Returns the text up to the next zero byte or the end of the input. */
char *feed_text(struct feed *f);
/* Returns either NULL or the result of feed_text. The next byte of the input
 * decides which. */
char *feed_maybe(struct feed *f);
/* Consumes a length of one or, rarely, two bytes from the input. Then returns
 * that many bytes of the input, or as many as are left. */
uint8_t *feed_bytes(struct feed *f, size_t *len);

/* Returns the path of a file in this process's folder under TMPDIR. The path stays
 * valid, and the folder is removed at exit. */
const char *fuzz_path(const char *name);

#endif
