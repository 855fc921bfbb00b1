/* redis/types/rebuild.h - turns a value of an RDB file into the commands that write it in parts.
 *
 * The row of the data type (data_type.h) decodes the value and emits items. The receiver
 * (cli/bulk/large_value.h) deletes the key, groups the items into transactions, and sets the TTL.
 * It copies all arguments, and stops the decoder by making `input` fail. Pure. */
#pragma once

#include "redis/rdb/file.h"

/* The smallest unit of work. */
struct rebuild_item {
    const struct bytes *argv;
    size_t argc;
    /* The arguments follow the last prefix, and consecutive items may share one command. Otherwise
     * they are a whole command. */
    bool has_prefix;
    /* The member that the item writes (member.h), so that the items may be reordered. Either all
     * items of a value have one, or it is NULL in all. */
    const struct bytes *member;
};

struct rebuild {
    const struct rdb_record *record;
    struct rdb_input *input; /* At the start of record->body. */
    struct arena *arena;     /* For arguments. `add` may reset it. */
    size_t value_size_max;   /* The cluster's max-value-bytes. */
    void (*set_prefix)(void *context, const struct bytes *argv, size_t argc);
    void (*add)(void *context, const struct rebuild_item *item);
    /* Note that the body has been read up to `offset`. */
    void (*on_progress)(void *context, size_t offset);
    void *context;
};

/* Emit an item, and report the position of the input. */
void rebuild_add(struct rebuild *rebuild, const struct rebuild_item *item);
/* Do the same for a whole command. */
void rebuild_add_command(struct rebuild *rebuild, const struct bytes *argv, size_t argc);
/* Set the prefix to `command` and the key, and pass each element to `add`, with `rebuild` as its
 * context. The results are those of rdb_object_read. */
MUST_CHECK enum rdb_result rebuild_elements(struct rebuild *rebuild, const char *command,
                                            bool (*add)(void *context,
                                                        const struct rdb_element *element));
/* Return a number as an argument, in rebuild->arena. */
struct bytes rebuild_number(struct rebuild *rebuild, int64_t number);
