/* node/command/data/bitmap.h - commands that read a byte range or bits of a string.
 *
 * Redis looks up the key before it parses the range of BITCOUNT and BITPOS, so an invalid range is
 * an error only if the key exists. The call keeps the parse result until the value arrives. */
#pragma once

#include "node/session/env.h"

/* GETRANGE and SUBSTR key start end: reply with the bytes in the inclusive range, which may be
 * empty. */
enum run run_getrange(struct invocation *in);
/* GETBIT key offset: reply with one bit, or 0 past the end. The offset must be below 2^32. */
enum run run_getbit(struct invocation *in);
/* BITCOUNT key [start end [BYTE|BIT]]: count the 1 bits. */
enum run run_bitcount(struct invocation *in);
/* BITPOS key bit [start [end [BYTE|BIT]]]: reply with the offset of the first matching bit, or
 * -1. */
enum run run_bitpos(struct invocation *in);
