/* redis/types/list/list.h - the list commands.
 *
 * A list is a collection (collection.h) of type VALUE_LIST, with empty keys and the elements as
 * values, from left to right. Each function implements the commands in its comment as data.h
 * describes, with the replies, errors and keyspace events of Redis 7.0. Pure. */
#pragma once

#include "redis/types/data.h"

/* Bits of command->variant. */
enum {
    LIST_RIGHT = 1,     /* The command works on the right end. */
    LIST_IF_EXISTS = 2, /* LPUSHX and RPUSHX. */
};

/* LPUSH, RPUSH, LPUSHX and RPUSHX key element ... */
void apply_list_push(struct data_call *call);
/* LPOP and RPOP key [count] */
void apply_list_pop(struct data_call *call);
/* BLPOP and BRPOP key ... timeout */
void apply_list_blocking_pop(struct data_call *call);
/* LMPOP numkeys key ... LEFT|RIGHT [COUNT count], and BLMPOP with a timeout before numkeys. */
void apply_lmpop(struct data_call *call);
/* LMOVE source destination LEFT|RIGHT LEFT|RIGHT, and BLMOVE with a timeout at the end. */
void apply_lmove(struct data_call *call);
/* RPOPLPUSH source destination, and BRPOPLPUSH with a timeout at the end. */
void apply_rpoplpush(struct data_call *call);
/* LLEN key */
void apply_llen(struct data_call *call);
/* LINDEX key index */
void apply_lindex(struct data_call *call);
/* LRANGE key start stop */
void apply_lrange(struct data_call *call);
/* LPOS key element [RANK rank] [COUNT count] [MAXLEN length] */
void apply_lpos(struct data_call *call);
/* LSET key index element */
void apply_lset(struct data_call *call);
/* LINSERT key BEFORE|AFTER pivot element */
void apply_linsert(struct data_call *call);
/* LREM key count element */
void apply_lrem(struct data_call *call);
/* LTRIM key start stop */
void apply_ltrim(struct data_call *call);
