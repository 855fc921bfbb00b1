/* redis/types/string/bitfield.h - integers of 1 to 64 bits at any bit offset of a string. Pure. */
#pragma once

#include "redis/types/data.h"

/* BITFIELD key [GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW
 * WRAP|SAT|FAIL] ...: reply with one result for each GET, SET and INCRBY. The variant 1 is
 * BITFIELD_RO, which accepts only GET. After a syntax error nothing is written. */
void apply_bitfield(struct data_call *call);
