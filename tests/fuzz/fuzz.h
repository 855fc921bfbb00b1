/* tests/fuzz/fuzz.h - helpers for all fuzzers: stream splitting, memory bounds and exact copies.
 *
 * A fuzzer is one function, LLVMFuzzerTestOneInput, which either returns or fails an ASSERT. All
 * random choices (chunk sizes, event order) derive from the input, so one file reproduces a
 * failure. libFuzzer drives the function in the `fuzz` preset, and replay_main.c in the others. */
#pragma once

#include "base/bytes.h"
#include "base/prng.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The coverage marks that a fuzzer must reach, terminated by NULL. Each fuzzer defines this array.
 * A replay fails if a mark is never reached. */
extern const char *const FUZZ_MARKS[];
enum { FUZZ_MARKS_MAX = 16 };
extern uint64_t fuzz_marked[FUZZ_MARKS_MAX];

static inline void fuzz_mark(unsigned index)
{
    fuzz_marked[index]++;
}

/* Consume the first byte and return it as a mode in 0 .. count-1. An empty input is mode 0. */
unsigned fuzz_mode(struct bytes *input, unsigned count);

/* Decode run-length encoded input: 0xfa, a two-byte count and a byte expand to that many copies of
 * the byte. The output is truncated at `size_max`. */
void fuzz_expand(struct bytes input, size_t size_max, struct buf *out);

/* Splits a stream into chunks: single bytes, a few large chunks, or a mixture. */
struct pieces {
    struct bytes left;
    struct prng prng;
    uint64_t size_max;
    bool head; /* One short chunk, then the rest. */
};

/* Start splitting `stream`. Different values of `salt` give different splits. */
void pieces_init(struct pieces *pieces, struct bytes stream, uint64_t salt);
/* Get the next nonempty chunk, borrowed from the stream. Return false at the end. */
bool pieces_next(struct pieces *pieces, struct bytes *piece);

/* Return an exactly sized copy, so that ASan detects over-reads. Free it with mem_free. */
uint8_t *fuzz_exact(struct bytes bytes);

/* Measures the bytes allocated since fuzz_memory_begin. With a sanitizer, this includes memory that
 * was freed again. Without one, only the memory still held is counted. */
struct fuzz_memory {
    uint64_t before;
};

struct fuzz_memory fuzz_memory_begin(void);
uint64_t fuzz_memory_taken(const struct fuzz_memory *memory);
