/* redis/types/set/set.h - the commands on sets, as pure functions (data.h).
 *
 * A set is a collection of members without values (member.h). Other modules read one with
 * member_iterate, and build one with set_add. A set of up to 512 integers is listed in numeric
 * order, like an intset in Redis, and any other set of up to 128 members in insertion order.
 * Replies, errors and keyspace events are those of Redis 7.0; every command answers WRONGTYPE for
 * another type. */
#pragma once

#include "redis/types/member.h"

extern const struct member_type SET_MEMBERS;

/* The variants of apply_set_algebra. SET_STORE is added to one of the others. */
enum { SET_INTERSECTION, SET_UNION, SET_DIFFERENCE, SET_STORE = 4 };

/* Add a member. Return true if it is new. */
bool set_add(struct data_call *call, struct collection *set, struct bytes member);

/* SADD key member ...: reply with the number of new members. */
void apply_sadd(struct data_call *call);
/* SREM key member ...: reply with the number of removed members. */
void apply_srem(struct data_call *call);
/* SMOVE source destination member: reply with 1 if the source had the member, otherwise 0. */
void apply_smove(struct data_call *call);
/* SPOP key [count]: remove random members and reply with them. A negative count is an error. */
void apply_spop(struct data_call *call);
/* SCARD key: reply with the number of members. */
void apply_scard(struct data_call *call);
/* SISMEMBER key member: reply with 1 or 0. */
void apply_sismember(struct data_call *call);
/* SMISMEMBER key member ...: reply with 1 or 0 for each member. */
void apply_smismember(struct data_call *call);
/* SMEMBERS key: reply with all members. */
void apply_smembers(struct data_call *call);
/* SRANDMEMBER key [count]: see member_random. */
void apply_srandmember(struct data_call *call);
/* SSCAN key cursor [MATCH pattern] [COUNT count]: see member_scan. */
void apply_sscan(struct data_call *call);
/* SINTER, SUNION and SDIFF key ...: reply with the members of the result. The STORE forms replace
 * their first key with the result and reply with its size. An intersection iterates over the
 * smallest set, and a difference over the first; both only probe the other sets. */
void apply_set_algebra(struct data_call *call);
/* SINTERCARD numkeys key ... [LIMIT limit]: reply with the size of the intersection, counted up to
 * `limit`. An invalid number is an error. */
void apply_sintercard(struct data_call *call);
