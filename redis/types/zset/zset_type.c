/* redis/types/zset/zset_type.c - the row of sorted sets. */
#include "redis/types/zset/zset_type.h"

#include "redis/types/digest.h"
#include "redis/types/zset/zset.h"

#include <math.h>
#include <stdio.h>

enum { LISTPACK_COUNT_MAX = 128 }; /* Redis's default. */

static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    struct collection *zset = collection_open_found(call, key);
    uint64_t count = zset_count(zset);

    if (part->rank == 0) {
        rdb_put_length(part->out, count);
    }
    struct zset_iterator all =
        zset_iterate(zset, (struct zset_range){part->rank, count - part->rank}, false);
    for (struct zset_entry entry; !serial_part_is_full(part) && zset_next(&all, &entry);
         part->rank++) {
        rdb_object_put_element(part->out, VALUE_ZSET,
                               &(struct rdb_element){.name = entry.member, .score = entry.score});
    }
    return part->rank < count;
}

static bool restore_member(struct data_call *call, struct collection *collection,
                           const struct rdb_element *member)
{
    return zset_put(call, collection, (struct zset_entry){member->name, member->score});
}

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    return data_type_restore_elements(call, key, type_byte, input, restore_member);
}

static bool rebuild_member(void *context, const struct rdb_element *member)
{
    struct rebuild *rebuild = context;
    const struct bytes argv[] = {bytes_of(arena_printf(rebuild->arena, "%.17g", member->score)),
                                 member->name};

    rebuild_add(rebuild, &(struct rebuild_item){argv, ARRAY_COUNT(argv), .has_prefix = true,
                                                .member = &member->name});
    return true;
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    return rebuild_elements(rebuild, "ZADD", rebuild_member);
}

static bool digest_member(void *digest, const struct rdb_element *member)
{
    char score[32];

    (void)snprintf(score, sizeof(score), "%.17g", member->score + 0.0); /* -0 is stored as 0. */
    digest_add_pair(digest, member->name, bytes_of(score));
    return true;
}

static const struct rdb_sink DIGEST = {.element = digest_member};

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    struct collection *zset = collection_open_found(call, key);
    bool is_compact =
        data_type_is_compact(zset, zset_count(zset), LISTPACK_COUNT_MAX, data_type_name_is_short);

    return is_compact ? "listpack" : "skiplist";
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    struct collection *zset = collection_open_found(peek->call, key);

    peek_select(peek, zset, zset_count(zset), zset_count(zset));
    for (struct element_start element; peek_next(peek, &element);) {
        const struct zset_entry entry = zset_decode_score_key(zset, element.key);
        peek_begin_element(peek, 2);
        peek_put_text(peek, entry.member, element.key_omitted);
        reply_double(peek->call->reply, entry.score);
    }
}

/* ---- In a `quorum` database ---- */

static struct member_iterator iterate(struct data_call *call, struct collection *zset)
{
    (void)call;
    return (struct member_iterator){.large = collection_iterate(zset, 0, zset_count(zset), false)};
}

static size_t score_size(struct collection *zset, struct bytes stored)
{
    (void)zset;
    return stored.size;
}

static bool get_member(struct data_call *call, struct collection *zset, struct elements_item *item)
{
    double score;

    if (!zset_get(call, zset, item->name, &score)) {
        return false;
    }
    uint8_t *stored = arena_alloc(data_arena(call), ELEMENTS_SCORE_SIZE);
    elements_set_score(stored, score);
    item->value = (struct bytes){stored, ELEMENTS_SCORE_SIZE};
    return true;
}

static void put_member(struct data_call *call, struct collection *zset, struct elements_item item)
{
    if (isnan(elements_score(item.value))) {
        collection_fail_corrupt(zset);
    }
    (void)zset_put(call, zset, (struct zset_entry){item.name, elements_score(item.value)});
}

/* clang-format off */
static const struct convergent_type CONVERGENT = CONVERGENT_TYPE(
    .count = zset_count,
    .iterate = iterate,
    .value_size = score_size,
    .get = get_member,
    .put = put_member);

const struct data_type ZSET_TYPE = DATA_TYPE(
    .name = "zset",
    .rdb_type = RDB_TYPE_ZSET_BINARY,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 3,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = true,
    .convergent = &CONVERGENT,
    .feature_level = 0);
/* clang-format on */
