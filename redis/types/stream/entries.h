/* redis/types/stream/entries.h - the commands that add, list and remove the entries of a stream.
 *
 * Each function replies as Redis 7.0 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

enum { XRANGE_FORWARD, XRANGE_REVERSE }; /* The variants of apply_xrange. */

/* XADD key [NOMKSTREAM] [trimming options] <* | ms-* | ID> field value ... A generated ID has the
 * transaction's time, unless the stream's last ID is later. */
void apply_xadd(struct data_call *call);
/* XTRIM key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] */
void apply_xtrim(struct data_call *call);
/* XDEL key ID ... */
void apply_xdel(struct data_call *call);
/* XSETID key ID [ENTRIESADDED count] [MAXDELETEDID ID] */
void apply_xsetid(struct data_call *call);
/* XLEN key */
void apply_xlen(struct data_call *call);
/* XRANGE key start end [COUNT count], and XREVRANGE key end start [COUNT count] */
void apply_xrange(struct data_call *call);
