/* redis/types/stream/entries.h - the commands that add, list and remove the entries of a stream.
 *
 * Each function replies as Redis 7.2 does (redis/types/data.h). Pure. */
#pragma once

#include "redis/types/data.h"

enum { XRANGE_FORWARD, XRANGE_REVERSE };   /* The variants of apply_xrange. */
enum { XDELEX_PLAIN, XDELEX_ACKNOWLEDGE }; /* The variants of apply_xdelex. */

/* XADD key [NOMKSTREAM] [trimming options] <* | ms-* | ID> field value ... A generated ID has the
 * transaction's time, unless the stream's last ID is later. */
void apply_xadd(struct data_call *call);
/* XTRIM key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED] */
void apply_xtrim(struct data_call *call);
/* XDEL key ID ... */
void apply_xdel(struct data_call *call);
/* XDELEX key [KEEPREF | DELREF | ACKED] IDS count ID ..., and XACKDEL, which takes a group after
 * the key and deletes only what it acknowledges in that group (Redis 8.2). Reply for each ID with 1
 * if it is deleted, 2 if ACKED keeps it, and -1 if it is not found. */
void apply_xdelex(struct data_call *call);
/* XSETID key ID [ENTRIESADDED count] [MAXDELETEDID ID] */
void apply_xsetid(struct data_call *call);
/* XLEN key */
void apply_xlen(struct data_call *call);
/* XRANGE key start end [COUNT count], and XREVRANGE key end start [COUNT count] */
void apply_xrange(struct data_call *call);
