/* redis/types/string/sketch.h - a HyperLogLog sketch, and its encodings as a Redis string.
 *
 * The sketch is that of Flajolet, Fusy, Gandouet and Meunier (2007), with 16,384 registers and the
 * 64-bit MurmurHash2. The estimator is algorithm 6 of Ertl, "New cardinality estimation algorithms
 * for HyperLogLog sketches" (2017). The standard error is 0.81%.
 *
 *     string  "HYLL" | 0: dense, 1: sparse | 3 unused bytes | cache u64, little-endian | registers
 *     cache   the last estimate; the top bit is set if it is stale
 *     dense   6 bits per register, from the least significant bit of the first byte on
 *     sparse  runs of registers:  00xxxxxx            x + 1 zeros
 *                                 01xxxxxx xxxxxxxx   x + 1 zeros
 *                                 1vvvvvxx            x + 1 registers with the value v + 1
 *
 * Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum {
    SKETCH_REGISTERS = 16384,
    SKETCH_HEADER_SIZE = 16,
    SKETCH_DENSE_SIZE = SKETCH_HEADER_SIZE + SKETCH_REGISTERS * 6 / 8,
};

struct sketch {
    bool is_dense; /* A dense sketch never becomes sparse again. */
    bool is_stale; /* `estimate` is older than the registers. */
    uint64_t estimate;
    uint8_t registers[SKETCH_REGISTERS]; /* Each is below 64. */
};

/* One run of the sparse encoding. */
struct sketch_run {
    uint8_t value;
    uint16_t count;
    bool is_long; /* The run takes two bytes. */
};

/* Initialise an empty, sparse sketch. */
void sketch_init(struct sketch *sketch);
/* Add an element. Return true if a register has changed. */
bool sketch_add(struct sketch *sketch, struct bytes element);
/* Add the elements of `from`. The result is dense if either sketch is. */
void sketch_merge(struct sketch *into, const struct sketch *from);
/* Return the estimated number of different elements, at most INT64_MAX. The cache is not used. */
uint64_t sketch_estimate(const struct sketch *sketch);

/* Set all fields but the registers. Return false if `string` is not a HyperLogLog. */
MUST_CHECK bool sketch_decode_header(struct sketch *sketch, struct bytes string);
/* Set the registers from the string that sketch_decode_header has accepted. Return false if its
 * runs do not cover the registers exactly. */
MUST_CHECK bool sketch_decode_registers(struct sketch *sketch, struct bytes string);
/* Read a run of the sparse encoding. A truncated run sets `in->failed`. */
struct sketch_run sketch_read_run(struct reader *in);
/* Return the string, allocated from `arena`. A sparse sketch is encoded densely if it has a
 * register above 32 or would take more than 3,000 bytes. */
struct bytes sketch_encode(const struct sketch *sketch, struct arena *arena);
