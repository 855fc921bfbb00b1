/* redis/types/set/set_type.c - the row of sets. */
#include "redis/types/set/set_type.h"

#include "redis/types/digest.h"
#include "redis/types/set/set.h"

enum { INTSET_COUNT_MAX = 512, LISTPACK_COUNT_MAX = 128 }; /* Redis's defaults. */

static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    struct collection *set = collection_open_found(call, key);
    uint64_t count = collection_count(set);

    if (part->rank == 0) {
        rdb_put_length(part->out, count);
    }
    struct member_iterator all = data_type_iterate_part(call, set, &SET_MEMBERS, count, part);
    for (struct rdb_element member; data_type_next_member(&all, set, part, &member);) {
        rdb_put_string(part->out, member.name);
    }
    return part->rank < count;
}

static bool restore_member(struct data_call *call, struct collection *collection,
                           const struct rdb_element *member)
{
    return set_add(call, collection, member->name);
}

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    return data_type_restore_elements(call, key, type_byte, input, restore_member);
}

static bool rebuild_member(void *context, const struct rdb_element *member)
{
    rebuild_add(context, &(struct rebuild_item){&member->name, 1, .has_prefix = true,
                                                .member = &member->name});
    return true;
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    return rebuild_elements(rebuild, "SADD", rebuild_member);
}

static bool digest_member(void *digest, const struct rdb_element *member)
{
    digest_add(digest, member->name);
    return true;
}

static const struct rdb_sink DIGEST = {.element = digest_member};

static bool is_integer(struct collection *set, struct element member)
{
    int64_t number;

    (void)set;
    return bytes_to_i64(member.key, &number);
}

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    struct collection *set = collection_open_found(call, key);
    uint64_t count = collection_count(set);

    if (data_type_is_compact(set, count, INTSET_COUNT_MAX, is_integer)) {
        return "intset";
    }
    return data_type_is_compact(set, count, LISTPACK_COUNT_MAX, data_type_name_is_short)
               ? "listpack"
               : "hashtable";
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    struct collection *set = collection_open_found(peek->call, key);

    peek_select(peek, set, 0, collection_count(set));
    for (struct element_start element; peek_next(peek, &element);) {
        peek_begin_element(peek, 1);
        peek_put_text(peek, member_name(set, element.key), element.key_omitted);
    }
}

static struct member_iterator iterate(struct data_call *call, struct collection *collection)
{
    return member_iterate(call, collection, &SET_MEMBERS);
}

/* clang-format off */
static const struct convergent_type CONVERGENT = CONVERGENT_TYPE(
    .count = collection_count,
    .iterate = iterate,
    .value_size = data_type_member_size,
    .get = data_type_get_member,
    .put = data_type_put_member);

const struct data_type SET_TYPE = DATA_TYPE(
    .name = "set",
    .rdb_type = RDB_TYPE_SET,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 2,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = false,
    .convergent = &CONVERGENT,
    .feature_level = 0);
/* clang-format on */
