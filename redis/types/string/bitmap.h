/* redis/types/string/bitmap.h - the commands that treat a string as an array of bits. Pure.
 *
 * Bit 0 is the most significant bit of the first byte. A write pads the value with zeros. All
 * offsets are allowed whatever max-value-bytes is, and no command but BITOP NOT visits a hole. */
#pragma once

#include "redis/types/string_value.h"

/* Parse a bit offset below 2^32. If `width` is not 0, "#n" means n times `width`. Return false
 * after replying with an error. */
bool bitmap_parse_offset(struct reply *reply, struct bytes text, unsigned width, uint64_t *offset);
/* Return the `width` bits, 1 to 64, from `offset` on as a number. Bits past the end are 0. */
uint64_t bitmap_read(const struct string_value *string, uint64_t offset, unsigned width);
/* Replace those bits by the lowest ones of `bits`, with string_value_write. */
void bitmap_write(struct string_value *string, uint64_t offset, unsigned width, uint64_t bits);

/* GETBIT key offset: reply with the bit. */
void apply_getbit(struct data_call *call);
/* SETBIT key offset bit: reply with the previous bit. */
void apply_setbit(struct data_call *call);
/* BITCOUNT key [start end [BYTE|BIT]]: reply with the number of 1 bits. */
void apply_bitcount(struct data_call *call);
/* BITPOS key bit [start [end [BYTE|BIT]]]: reply with the offset of the first such bit, or -1. */
void apply_bitpos(struct data_call *call);
/* BITOP AND|OR|XOR|NOT|ONE|DIFF|DIFF1|ANDOR destination key ...: store the result, and reply with
 * its size. NOT of a string above max-value-bytes is an error. */
void apply_bitop(struct data_call *call);
