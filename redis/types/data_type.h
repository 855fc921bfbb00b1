/* redis/types/data_type.h - the row of a data type: what the code for keys of any type must know.
 *
 * Each type has a folder, whose *_type.c defines its row with DATA_TYPE. data_type_of
 * (generic/type_table.h) finds the row of a value. A function that takes a call waits for pages,
 * and takes its memory from data_arena (data.h). CONTRIBUTING.md tells how to add a type. Pure. */
#pragma once

#include "quorum/record/elements.h"
#include "redis/rdb/object.h"
#include "redis/types/member.h"
#include "redis/types/peek.h"
#include "redis/types/rebuild.h"

/* The output of `serialize`, and its position in the value. */
struct serial_part {
    struct buf *out;
    size_t size_max;          /* The part ends soon after `out` has this size. At least 1 KB. */
    uint64_t rank;            /* Of the next element; 0 for the first part. */
    enum rdb_dialect dialect; /* Only for a hash with field TTLs. */
};

/* The elements of a type that converges, in the form of quorum/record/elements.h. */
struct convergent_type {
    /* Return the number of elements. */
    uint64_t (*count)(const struct collection *collection);
    /* Iterate over all elements. */
    struct member_iterator (*iterate)(struct data_call *call, struct collection *collection);
    /* Return the size of the value of an element, given its stored value from that iterator. */
    size_t (*value_size)(struct collection *collection, struct bytes stored);
    /* Return true if the collection has element `item->name`, and then set `item->value`. */
    bool (*get)(struct data_call *call, struct collection *collection, struct elements_item *item);
    /* Add an element. A malformed value ends the transaction. */
    void (*put)(struct data_call *call, struct collection *collection, struct elements_item item);
};

struct data_type {
    const char *name;       /* For TYPE and SCAN. */
    enum rdb_type rdb_type; /* The type byte of what `serialize` writes. */
    /* Append the next part of the RDB body of a key that data_get has found, and advance
     * part->rank. Return true if another part follows. The caller may use a new call for each part,
     * which bounds the memory; the time of those calls must be 0. */
    bool (*serialize)(struct data_call *call, const struct data_key *key, struct serial_part *part);
    /* Replace `key` by the RDB body in `input`. key->value has only the type and the expiry time.
     * The results are those of rdb_object_read. After RDB_OK the value has been written, without a
     * keyspace event other than "new"; otherwise nothing has been written. */
    enum rdb_result (*restore)(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input);
    /* Emit the commands that write a value which is too large for RESTORE. The results are those
     * of rdb_object_read. */
    enum rdb_result (*rebuild)(struct rebuild *rebuild);
    uint8_t digest_number;         /* Redis's number of the type, which a digest includes. */
    const struct rdb_sink *digest; /* Adds the contents to its context, a digest (digest.h). */
    /* Return the OBJECT ENCODING of a key that data_get has found. */
    const char *(*encoding)(struct data_call *call, const struct data_key *key);
    /* Set peek->length, and reply with the requested elements of a key that data_get has found. */
    void (*peek)(struct peek *peek, const struct data_key *key);
    bool wakes_waiters; /* A command can block until such a key is written (blocking.h). */
    /* NULL if a `quorum` database has no such collections. Otherwise quorum/record/convergent.c
     * must have the rules that merge them. */
    const struct convergent_type *convergent;
    uint8_t feature_level; /* No value is restored until the cluster has adopted this one. */
};

/* The initializers of these structs. Each argument is `.member = value`. Plain braces would leave a
 * forgotten member NULL. Here too few arguments are an error, and so is a repeated member
 * (-Woverride-init). Each macro must have one parameter for each member. */
/* clang-format off */
#define DATA_TYPE(a, b, c, d, e, f, g, h, i, j, k, l) {a, b, c, d, e, f, g, h, i, j, k, l}
#define CONVERGENT_TYPE(a, b, c, d, e) {a, b, c, d, e}
/* clang-format on */

/* ---- For the implementations of rows ---- */

/* Return true if a part should get no further element. */
static inline bool serial_part_is_full(const struct serial_part *part)
{
    return part->out->size >= part->size_max;
}

/* Return the empty collection that `restore` fills and saves. */
struct collection *data_type_create(struct data_call *call, const struct data_key *key);
/* Implement `restore` for a type that is a sequence of RDB elements. `add` returns false for a
 * duplicate. */
MUST_CHECK enum rdb_result
data_type_restore_elements(struct data_call *call, const struct data_key *key, uint8_t type_byte,
                           struct rdb_input *input,
                           bool (*add)(struct data_call *call, struct collection *collection,
                                       const struct rdb_element *element));

/* Iterate from part->rank on over a hash or set that has `count` members. */
struct member_iterator data_type_iterate_part(struct data_call *call, struct collection *collection,
                                              const struct member_type *type, uint64_t count,
                                              const struct serial_part *part);
/* Set `*element` to the next of those members, and advance part->rank. Return false at the end of
 * the part. */
bool data_type_next_member(struct member_iterator *members, struct collection *collection,
                           struct serial_part *part, struct rdb_element *element);
/* Return true if a hash, set or sorted set of `count` members has at most `count_max` of them, has
 * no field TTLs, and `fits` accepts each name with its stored value. */
bool data_type_is_compact(struct collection *collection, uint64_t count, uint64_t count_max,
                          bool (*fits)(struct collection *collection, struct element member));
/* Return true if Redis would keep the name of `member` in a listpack. This is a `fits`. */
bool data_type_name_is_short(struct collection *collection, struct element member);
/* The `value_size` of struct convergent_type for a hash or set. */
size_t data_type_member_size(struct collection *collection, struct bytes stored);
/* The `get` of struct convergent_type for a hash or set. */
bool data_type_get_member(struct data_call *call, struct collection *collection,
                          struct elements_item *item);
/* The `put` of struct convergent_type for a hash or set. */
void data_type_put_member(struct data_call *call, struct collection *collection,
                          struct elements_item item);

enum { LISTPACK_ITEM_SIZE_MAX = 64 }; /* Redis's default for hashes, sets and sorted sets. */
