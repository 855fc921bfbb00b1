/* redis/types/bitmap.h - the commands that treat a string as an array of bits. Pure.
 *
 * Bit 0 is the most significant bit of the first byte. A write pads the value with zeros, and is an
 * error if the value would exceed max-value-bytes. */
#pragma once

#include "redis/types/data.h"

/* Parse a bit offset below 2^32. If `width` is not 0, "#n" means n times `width`. Return false
 * after replying with an error. */
bool bitmap_parse_offset(struct reply *reply, struct bytes text, unsigned width, uint64_t *offset);
/* Return the bit at `offset`, which is 0 past the end of `value`. */
bool bitmap_get(struct bytes value, uint64_t offset);
/* Set the bit at `offset`, which must lie inside `data`. */
void bitmap_set(uint8_t *data, uint64_t offset, bool bit);

/* GETBIT key offset: reply with the bit. */
void apply_getbit(struct data_call *call);
/* SETBIT key offset bit: reply with the previous bit. */
void apply_setbit(struct data_call *call);
/* BITCOUNT key [start end [BYTE|BIT]]: reply with the number of 1 bits. */
void apply_bitcount(struct data_call *call);
/* BITPOS key bit [start [end [BYTE|BIT]]]: reply with the offset of the first such bit, or -1. */
void apply_bitpos(struct data_call *call);
/* BITOP AND|OR|XOR|NOT destination key ...: store the result, and reply with its size. */
void apply_bitop(struct data_call *call);
