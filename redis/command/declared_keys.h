/* redis/command/declared_keys.h - collects the declared keys of a transaction.
 *
 * A short list of keys is encoded at once. A long one is read from the program later, in slices, so
 * that a transaction with too many keys is refused before most of that work is done. Pure. */
#pragma once

#include "base/splices.h"
#include "quorum/record/outcome.h"
#include "redis/session/env.h"

struct acl_user;

/* The owner may read these fields. */
struct declared_keys {
    struct arena arena;         /* Has the encoded keys. The owner may allocate from it too. */
    struct buf keys;            /* An array of struct bytes, with gaps for the unread lists. */
    uint64_t names_size;        /* Of all keys, including those of the unread lists. */
    bool checks_keys;           /* The user may only read some keys, but none of those encoded. */
    bool has_read_only_key;     /* The user may only read one of the keys. */
    struct unread_keys *unread; /* NULL without a long list. */
};

/* Where a list of keys is in a program. */
struct key_list {
    size_t offset;            /* Of the command, or of the first watch. */
    uint32_t splices_count;   /* The program's splices before that offset. */
    struct command_keys keys; /* Only `count` is set for watches. */
    uint8_t database;
    bool is_watches;
};

/* What declared_keys_read reads from. */
struct key_source {
    struct clients *clients;
    const struct acl_user *user; /* NULL if the client has left. */
    struct bytes program;
    const struct splices *splices;
};

/* Initialize an empty collection for a transaction of `user`. */
void declared_keys_init(struct declared_keys *declared, const struct acl_user *user);
/* Free all keys. */
void declared_keys_release(struct declared_keys *declared);
/* Append the key `name`, which is copied. */
void declared_keys_add(struct declared_keys *declared, const struct acl_user *user,
                       uint8_t database, struct bytes name);
/* Leave a gap for a long list, whose names have `names_size` bytes and ascending positions. */
void declared_keys_add_list(struct declared_keys *declared, const struct key_list *list,
                            uint64_t names_size);
/* Fill gaps until the loop's slice ends. Return OUTCOME_POSTPONED if some remain, and otherwise
 * OUTCOME_DONE, or the limit that the keys certainly exceed. */
enum outcome declared_keys_read(struct declared_keys *declared, const struct key_source *source);

/* Return the number of keys, including repeated and unread ones. */
static inline uint32_t declared_keys_count(const struct declared_keys *declared)
{
    return (uint32_t)(declared->keys.size / sizeof(struct bytes));
}
