/* redis/types/sort/sort.h - SORT and SORT_RO, as a pure function (data.h).
 *
 * The keys that BY and GET name are read in the same transaction, in any slot. ALPHA compares
 * bytes, as Redis does in the C locale. Elements that compare equal keep their order. */
#pragma once

#include "redis/types/data.h"

/* SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE key]:
 * reply with the sorted elements of a list, set or sorted set, or store them as a list and reply
 * with their number. Errors: bad syntax, WRONGTYPE, a weight that is no number, and a pattern in
 * cluster mode or from a user that may not read all keys. */
void apply_sort(struct data_call *call);
