/* redis/types/member.h - members that are found by name: hash fields and (sorted) set members.
 *
 * A member is an element of a collection (collection.h) with the key
 *
 *     tag u8 | hash u32 | name
 *
 * The hash is the upper half of the name's XXH3. It keeps the separators in the tree short, and it
 * is the cursor of HSCAN, SSCAN and ZSCAN: the order of two members never changes, so a scan
 * returns every member that exists throughout exactly once. The commands that the three types share
 * are implemented here. All memory comes from data_arena. Pure. */
#pragma once

#include "redis/types/collection.h"

/* Members are the first elements of their collection. Other elements must have a greater tag. */
enum { MEMBER_TAG = 0, MEMBER_PREFIX_SIZE = 5 };

/* Members in an array. The key of each item is the name alone. */
struct member_list {
    struct element *items;
    size_t count;
};

/* The properties of a data type that the shared commands depend on. */
struct member_type {
    enum value_type type;
    unsigned elements_per_member; /* 2 if the collection has a second index. */
    const char *values_option;    /* "WITHVALUES" or "WITHSCORES"; NULL if there are no values. */
    /* If Redis would keep the collection in a compact encoding, set `*list` to all members in the
     * order of that encoding and return true. */
    bool (*list_small)(struct data_call *call, struct collection *collection,
                       struct member_list *list);
    /* Reply with a member's stored value. `in_scan` asks for a bulk string in RESP3 too. NULL if
     * there are no values. */
    void (*reply_value)(struct data_call *call, struct collection *collection, struct bytes value,
                        bool in_scan);
};

/* The members of a collection, which must not change while the iterator is in use. */
struct member_iterator {
    bool is_small;
    struct member_list small;         /* If is_small: the members that are left. */
    struct collection_iterator large; /* Otherwise. */
    int64_t expired_ms; /* If not 0, `large` skips the members that expire by this time. */
};

/* Return the element key of member `name`, in data_temporary_arena. */
struct bytes member_key(struct data_call *call, struct bytes name);
/* Return the name in an element key of `collection`. A malformed key ends the transaction. */
struct bytes member_name(struct collection *collection, struct bytes key);

/* Return the number of members. If some have expired, this reads O(log n) pages. */
uint64_t member_count(struct data_call *call, struct collection *collection,
                      const struct member_type *type);
/* Iterate over all members: in Redis's order if the collection is small, and otherwise by hash.
 * The iterator stays valid after collection_release_pages. */
struct member_iterator member_iterate(struct data_call *call, struct collection *collection,
                                      const struct member_type *type);
/* Set `*member` to the name and the stored value of the next member. Return false at the end. */
bool member_next(struct member_iterator *iterator, struct element *member);

/* Parse the cursor of any scan command as Redis does: a NUL byte ends it, a sign is allowed, and an
 * empty string is 0. Return false after replying with an error. */
bool member_parse_cursor(struct reply *reply, struct bytes text, uint64_t *cursor);
/* Return the error of any scan command for an option that it does not have. */
const char *member_scan_option_error(struct bytes option);
/* Run HSCAN, SSCAN or ZSCAN key cursor [MATCH pattern] [COUNT count], with [NOVALUES] for a hash
 * and [NOSCORES] for a sorted set. A small collection is returned in one call. Errors: an invalid
 * cursor or option, WRONGTYPE, and a pattern that is too expensive. */
void member_scan(struct data_call *call, const struct member_type *type);
/* Run HRANDFIELD, SRANDMEMBER or ZRANDMEMBER key [count [values_option]]. Every member is equally
 * likely. Errors: an invalid count or option, and WRONGTYPE. */
void member_random(struct data_call *call, const struct member_type *type);
/* Return a uniformly distributed number below `end`, which must be positive. */
uint64_t member_random_below(struct data_call *call, uint64_t end);

/* ---- Insertion order, for hashes and sets ----
 *
 * The stored value of a member is `sequence varint | value`. Sequence numbers begin at 1, and the
 * header of the collection is the last one. */

/* Return true if member `name` exists, and then set `*value` unless `value` is NULL. */
bool member_get(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes *value);
/* Add a member without a TTL, or replace its value, remove its TTL and keep its position. Return
 * true if it is new. */
bool member_put(struct data_call *call, struct collection *collection, struct bytes name,
                struct bytes value);
/* Remove a member. Return true if it existed. */
bool member_remove(struct data_call *call, struct collection *collection, struct bytes name);
/* Remove `count` members from rank `first` on. No member of the collection may have a TTL. */
void member_remove_range(struct collection *collection, uint64_t first, uint64_t count);
/* Return the value within a stored value. A malformed one ends the transaction. */
struct bytes member_value(struct collection *collection, struct bytes stored);
/* If the collection has at most `count_max` members and at most 128 KiB, set `*list` to the members
 * with their stored values, in the order of their insertion, and return true. */
bool member_list_inserted(struct data_call *call, struct collection *collection, uint64_t count_max,
                          struct member_list *list);

/* ---- TTLs, for hashes ----
 *
 * The stored value of a member with a TTL begins with `0 | expiry time i64`. Such a member has a
 * second element, without a value, so that the tree also lists these members by time:
 *
 *     tag u8 = 1 | expiry time i64 | hash u32 | name
 *
 * The head has their number and their first and last time (struct field_ttls). All functions of
 * this module treat a member as absent once the time of the transaction has reached its expiry
 * time. The member stays stored until member_purge, member_put or member_remove removes it. They
 * count it in call->expired_count, and the last two publish "hexpired" once per command. */

/* In place of an expiry time: an existing member keeps its TTL. */
enum { MEMBER_KEEP_TTL = -1 };

struct member {
    struct bytes value;
    int64_t expiry_ms; /* Unix ms; 0: never. */
};

/* Return true if member `name` exists, and then set `*member`. */
bool member_find(struct data_call *call, struct collection *collection, struct bytes name,
                 struct member *member);
/* Write a member like member_put, with an expiry time, which may have passed. */
bool member_store(struct data_call *call, struct collection *collection, struct bytes name,
                  struct member member);
/* Return the number of expired members that a key of any type still stores. The transaction then
 * depends on the expiry times of all members. If some have expired, this reads O(log n) pages. */
uint64_t member_count_expired(struct data_call *call, const struct data_key *key);
/* Decode a stored value. A malformed one ends the transaction. */
struct member member_decode(struct collection *collection, struct bytes stored);
/* Remove members that expire by `until_ms`, earliest first, until the command has used about
 * `size_max` bytes of records and data_arena, or a quarter of txn-max-keys. Remove at least one,
 * if any is due. Return true if more are due. */
bool member_purge(struct data_call *call, struct collection *collection, int64_t until_ms,
                  uint64_t size_max);
