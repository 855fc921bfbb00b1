/* base/pack.h - MessagePack encoding and decoding for the bodies of peer messages.
 *
 * A body is a map with small unsigned integer keys. Readers skip unknown keys, so adjacent protocol
 * versions interoperate. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* -- Writing. Each function appends to `buf` and aborts if its size_max would be exceeded. */

/* Append the header of a map. The caller then appends `count` keys and values, alternating. */
void pack_map(struct buf *buf, uint32_t count);
/* Append the header of an array. The caller then appends `count` values. */
void pack_array(struct buf *buf, uint32_t count);
/* Append one scalar value in its shortest encoding. */
void pack_u64(struct buf *buf, uint64_t value);
void pack_i64(struct buf *buf, int64_t value);
void pack_bool(struct buf *buf, bool value);
/* Append a binary string. */
void pack_bin(struct buf *buf, struct bytes value);
/* Append only the header of a binary string. The caller then supplies `size` bytes. */
void pack_bin_head(struct buf *buf, size_t size);

/* -- Reading. unpack_of parses the whole body, and a cursor then visits the values depth first. A
 * value of the wrong type sets `failed`, and all later reads return 0, false or an empty slice. */

enum { PACK_DEPTH_MAX = 16 };

struct unpack_token;

struct unpack {
    const struct unpack_token *at, *end;
    bool failed;
};

/* Parse `bytes` and return a cursor that borrows from `bytes` and `arena`. The cursor has `failed`
 * set unless the input is exactly one value, nested at most PACK_DEPTH_MAX deep. Parsing allocates
 * at most 64 bytes per input byte. */
struct unpack unpack_of(struct bytes bytes, struct arena *arena);
/* Read a map header and return the number of pairs, which the size of the input bounds. */
uint32_t unpack_map(struct unpack *unpack);
/* Read an array header and return the number of items, which the size of the input bounds. */
uint32_t unpack_array(struct unpack *unpack);
/* Read one scalar value. An integer outside the range of the result type fails. */
uint64_t unpack_u64(struct unpack *unpack);
int64_t unpack_i64(struct unpack *unpack);
bool unpack_bool(struct unpack *unpack);
/* Read a binary or text string. The result points into the input. */
struct bytes unpack_bin(struct unpack *unpack);
/* Skip one value of any type, including the items of a container. */
void unpack_skip(struct unpack *unpack);
/* Return whether all values were read without a failure. */
bool unpack_done(const struct unpack *unpack);
