#include "redis/types/hash/hash.h"

#include "quorum/record/number.h"

enum { SMALL_FIELDS_MAX = 512 }; /* The default of Redis's hash-max-listpack-entries. */

static bool list_small(struct data_call *call, struct collection *hash, struct member_list *list)
{
    return member_list_inserted(call, hash, SMALL_FIELDS_MAX, list);
}

static void reply_stored(struct data_call *call, struct collection *hash, struct bytes stored,
                         bool in_scan)
{
    (void)in_scan;
    reply_bulk(call->reply, member_value(hash, stored));
}

const struct member_type HASH_MEMBERS = {
    .type = VALUE_HASH,
    .elements_per_member = 1,
    .values_option = "WITHVALUES",
    .list_small = list_small,
    .reply_value = reply_stored,
};

static struct collection *open_hash(struct data_call *call, unsigned access)
{
    return collection_open(call, call->argv[1], VALUE_HASH, access);
}

/* ---- Writes ---- */

void apply_hset(struct data_call *call)
{
    int64_t added = 0;

    if (call->argc % 2 != 0) {
        reply_error_printf(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    struct collection *hash = open_hash(call, 0);
    if (hash == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->argc; i += 2) {
        collection_release_pages(call);
        added += member_put(call, hash, call->argv[i], call->argv[i + 1]);
        data_note_written(call, call->argv[i], false /* increments */);
    }
    collection_save(hash, NOTIFY_HASH, "hset");
    if (call->command->variant == HASH_HMSET) {
        reply_ok(call->reply);
    } else {
        reply_integer(call->reply, added);
    }
}

void apply_hsetnx(struct data_call *call)
{
    struct collection *hash = open_hash(call, 0);

    if (hash == NULL) {
        return;
    }
    bool is_new = !member_get(call, hash, call->argv[2], NULL);
    if (is_new) {
        member_put(call, hash, call->argv[2], call->argv[3]);
        collection_save(hash, NOTIFY_HASH, "hset");
    }
    reply_integer(call->reply, is_new);
}

void apply_hdel(struct data_call *call)
{
    struct collection *hash = open_hash(call, 0);
    int64_t removed = 0;

    if (hash == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        removed += member_remove(call, hash, call->argv[i]);
    }
    if (removed > 0 || call->expired_count > 0) {
        collection_save(hash, NOTIFY_HASH, removed > 0 ? "hdel" : NULL);
    }
    reply_integer(call->reply, removed);
}

/* Add the valid increment argv[3] to field argv[2], and set `*sum` to the new value. Return false
 * after replying with an error. */
static bool increment_field(struct data_call *call, bool is_float, struct bytes *sum)
{
    static const char *const ERRORS[] = {
        [NUMBER_NOT_INTEGER] = "ERR hash value is not an integer",
        [NUMBER_OVERFLOW] = "ERR increment or decrement would overflow",
        [NUMBER_NOT_FLOAT] = "ERR hash value is not a float",
        [NUMBER_NOT_FINITE] = "ERR increment would produce NaN or Infinity",
    };
    struct collection *hash = open_hash(call, 0);
    struct bytes old = BYTES_LITERAL("0");

    if (hash == NULL) {
        return false;
    }
    member_get(call, hash, call->argv[2], &old);
    enum number_error error =
        is_float ? number_increment_float(old, call->argv[3], data_arena(call), sum)
                 : number_increment(old, call->argv[3], data_arena(call), sum);
    if (error != NUMBER_OK) {
        reply_error(call->reply, ERRORS[error]);
        return false;
    }
    member_store(call, hash, call->argv[2], (struct member){*sum, MEMBER_KEEP_TTL});
    data_note_written(call, call->argv[2], true /* increments */);
    collection_save(hash, NOTIFY_HASH, call->command->name);
    return true;
}

void apply_hincrby(struct data_call *call)
{
    struct bytes sum;
    int64_t number;

    if (data_parse_i64(call->reply, call->argv[3], &number) &&
        increment_field(call, false /* is_float */, &sum)) {
        bool is_integer = bytes_to_i64(sum, &number);
        ASSERT(is_integer);
        reply_integer(call->reply, number);
    }
}

void apply_hincrbyfloat(struct data_call *call)
{
    struct bytes sum;
    /* Redis checks the increment before it looks at the key. */
    enum number_error error =
        number_increment_float(BYTES_LITERAL("0"), call->argv[3], data_arena(call), &sum);

    if (error != NUMBER_OK) {
        reply_error(call->reply, error == NUMBER_NOT_FINITE ? "ERR value is NaN or Infinity"
                                                            : "ERR value is not a valid float");
    } else if (increment_field(call, true /* is_float */, &sum)) {
        reply_bulk(call->reply, sum);
    }
}

/* ---- Reads ---- */

static void reply_field(struct data_call *call, struct collection *hash, struct bytes field)
{
    struct bytes value;

    if (member_get(call, hash, field, &value)) {
        reply_bulk(call->reply, value);
    } else {
        reply_null(call->reply);
    }
}

void apply_hget(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);

    if (hash != NULL) {
        reply_field(call, hash, call->argv[2]);
    }
}

void apply_hmget(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);

    if (hash == NULL) {
        return;
    }
    reply_array(call->reply, call->argc - 2);
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        reply_field(call, hash, call->argv[i]);
    }
}

void apply_hexists(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);

    if (hash != NULL) {
        reply_integer(call->reply, member_get(call, hash, call->argv[2], NULL));
    }
}

void apply_hstrlen(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);
    struct bytes value = {0};

    if (hash != NULL) {
        member_get(call, hash, call->argv[2], &value);
        reply_integer(call->reply, (int64_t)value.size);
    }
}

void apply_hlen(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);

    if (hash != NULL) {
        reply_integer(call->reply, (int64_t)member_count(call, hash, &HASH_MEMBERS));
    }
}

void apply_hgetall(struct data_call *call)
{
    struct collection *hash = open_hash(call, DATA_LOOKUP);
    unsigned parts = call->command->variant;

    if (hash == NULL) {
        return;
    }
    uint64_t left = member_count(call, hash, &HASH_MEMBERS);
    if (parts == (HASH_FIELDS | HASH_VALUES)) {
        reply_map(call->reply, left);
    } else {
        reply_array(call->reply, left);
    }
    struct member_iterator fields = member_iterate(call, hash, &HASH_MEMBERS);
    for (struct element field; left > 0; left--) {
        collection_release_pages(call);
        if (!member_next(&fields, &field)) {
            collection_fail_corrupt(hash);
        }
        if ((parts & HASH_FIELDS) != 0) {
            reply_bulk(call->reply, field.key);
        }
        if ((parts & HASH_VALUES) != 0) {
            reply_bulk(call->reply, member_value(hash, field.value));
        }
    }
}

void apply_hrandfield(struct data_call *call)
{
    member_random(call, &HASH_MEMBERS);
}

void apply_hscan(struct data_call *call)
{
    member_scan(call, &HASH_MEMBERS);
}
