/* cli/backup/survey.c - compares the keys of a snapshot with a cluster, and writes nothing. */
#include "cli/backup/survey.h"

#include "base/hash.h"
#include "cli/backup/digest.h"
#include "cli/backup/frame.h"
#include "cli/bulk/capacity.h"
#include "cli/bulk/rdb_import.h"
#include "config/options.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    COMPARED_SIZE_MAX = 16 << 20, /* Of one value, and of those that are awaited together. */
    CHANGED_SHOWN_MAX = 100,
    KEY_OVERHEAD = 40, /* In the logical size. */
    ELEMENT_OVERHEAD = 8,
};

/* How a reply is compared with the numbers in the note. */
enum probe {
    PROBE_STRING,     /* Its hash is one of them. */
    PROBE_PAYLOAD,    /* Its digest is the first. */
    PROBE_LENGTH,     /* It is the first. */
    PROBE_LENGTH_MAX, /* It is at most the first, because elements expire or are not counted. */
};

struct survey_database {
    uint64_t keys, expired, existing;
    uint64_t size, existing_size; /* Estimates of the logical size, in bytes. */
    uint64_t existing_size_max;   /* Of one key, which exists twice while it is replaced. */
};

struct survey {
    struct loader *loader;
    enum survey_depth depth;
    struct survey_listener listener; /* Only with SURVEY_EXACT. */
    struct loader_answer answer;
    struct survey_database databases[OPTIONS_DATABASES_COUNT];
    uint64_t changed_count;
    uint64_t awaited_size; /* Of the values that were asked for since the last wait. */
    struct buf note;       /* database u8 | probe u8 | size varint | key | numbers be64... */
};

/* Return true if a reply about a key that exists agrees with the `numbers` of its note. */
static bool is_same(enum probe probe, const redisReply *reply, struct reader *numbers)
{
    const struct bytes text = redis_reply_bytes(reply);

    if (reply->type == REDIS_REPLY_ERROR || reply->type == REDIS_REPLY_NIL) {
        return false;
    }
    if (probe == PROBE_STRING) {
        uint64_t hash = hash_xxh3(text);
        while (reader_left(numbers) > 0) {
            if (reader_be64(numbers) == hash) {
                return true;
            }
        }
        return false;
    }
    uint64_t expected = reader_be64(numbers);
    if (probe == PROBE_PAYLOAD) {
        return expected != 0 && digest_of_dump(reply) == expected;
    }
    return (uint64_t)reply->integer == expected ||
           (probe == PROBE_LENGTH_MAX && (uint64_t)reply->integer < expected);
}

static void on_reply(void *context, struct bytes note, const redisReply *reply)
{
    struct survey *survey = context;
    struct reader in = reader_of(note);
    unsigned database = reader_u8(&in);
    enum probe probe = reader_u8(&in);
    uint64_t size = reader_varint(&in);
    const struct bytes key = reader_sized(&in);

    if (survey->depth == SURVEY_EXACT) {
        if (!is_same(probe, reply, &in)) {
            survey->listener.on_different(survey->listener.context, database, key);
        }
        return;
    }
    if (redis_reply_has_code(reply, "NOPERM")) {
        if (survey->depth != SURVEY_KEPT) {
            loader_report_key(survey->loader, database, key, reply->str);
        }
        return;
    }
    if (reply->type == REDIS_REPLY_NIL ||
        (reply->type == REDIS_REPLY_INTEGER && reply->integer == 0)) {
        return;
    }
    survey->databases[database].existing++;
    survey->databases[database].existing_size += size;
    survey->databases[database].existing_size_max =
        MAX(survey->databases[database].existing_size_max, size);
    if (!is_same(probe, reply, &in) && ++survey->changed_count <= CHANGED_SHOWN_MAX) {
        loader_warn_key(survey->loader, database, key, "it exists with another value");
    }
}

static enum probe probe_of(const struct value *value)
{
    const struct rdb_record *record = &value->records[value->count - 1];
    bool is_small = MAX(record->decoded_size, record->body.size) <= COMPARED_SIZE_MAX;

    if (record->type == VALUE_STRING &&
        (value->is_causal || (is_small && record->form == RDB_STRING_DECODED))) {
        return PROBE_STRING;
    }
    if ((record->type == VALUE_STREAM && !is_small) ||
        rdb_object_has_field_ttls(record->type_byte)) {
        return PROBE_LENGTH_MAX;
    }
    return is_small ? PROBE_PAYLOAD : PROBE_LENGTH;
}

static const char *command_of(enum probe probe, enum value_type type)
{
    if (probe < PROBE_LENGTH) {
        return probe == PROBE_STRING ? "GET" : "DUMP";
    }
    return type == VALUE_STRING   ? "STRLEN"
           : type == VALUE_LIST   ? "LLEN"
           : type == VALUE_SET    ? "SCARD"
           : type == VALUE_ZSET   ? "ZCARD"
           : type == VALUE_HASH   ? "HLEN"
           : type == VALUE_STREAM ? "XLEN"
                                  : "EXISTS";
}

static bool ask(struct survey *survey, const struct value *value, uint64_t size)
{
    const struct rdb_record *record = &value->records[value->count - 1];
    bool is_exact = survey->depth == SURVEY_EXACT;
    /* DUMP refuses siblings. An exact comparison then requires that GET shows the newest. */
    enum probe probe = is_exact && value->count == 1 ? PROBE_PAYLOAD : probe_of(value);
    const struct bytes argv[] = {bytes_of(command_of(probe, record->type)), record->key};
    struct buf *note = &survey->note;

    buf_clear(note);
    buf_put_u8(note, (uint8_t)record->database);
    buf_put_u8(note, (uint8_t)probe);
    buf_put_varint(note, size);
    buf_put_sized(note, record->key);
    for (uint32_t i = is_exact ? value->count - 1 : 0; i < value->count; i++) {
        const struct bytes body = value->records[i].body;
        buf_put_be64(note, probe == PROBE_STRING          ? hash_xxh3(body)
                           : probe == PROBE_PAYLOAD       ? digest_of_record(record)
                           : record->type == VALUE_STRING ? record->decoded_size
                                                          : record->elements_count);
    }
    if (!loader_ask(survey->loader, (unsigned)record->database, argv, ARRAY_COUNT(argv),
                    buf_bytes(note), &survey->answer)) {
        return false;
    }
    /* Replies with whole values could fill the memory, because the loader limits only requests. */
    survey->awaited_size += probe < PROBE_LENGTH ? MAX(record->decoded_size, record->body.size) : 0;
    if (survey->awaited_size < COMPARED_SIZE_MAX) {
        return true;
    }
    survey->awaited_size = 0;
    return loader_flush(survey->loader);
}

bool survey_take(struct survey *survey, const struct value *value)
{
    const struct rdb_record *record = &value->records[value->count - 1];
    const char *refusal = rdb_import_refusal(survey->loader, record);
    uint64_t size = record->key.size;

    if (survey->depth == SURVEY_EXACT) {
        return ask(survey, value, 0 /* size */);
    }
    if (record->expiry_ms != 0 && record->expiry_ms <= loader_now_ms(survey->loader) &&
        record->database < OPTIONS_DATABASES_COUNT) {
        survey->databases[record->database].expired++;
        return true;
    }
    if (refusal != NULL) {
        if (survey->depth != SURVEY_KEPT) {
            loader_report_key(survey->loader, record->database, record->key, refusal);
        }
        return true;
    }
    for (uint32_t i = 0; i < value->count; i++) {
        const struct rdb_record *part = &value->records[i];
        size += KEY_OVERHEAD +
                (part->form == RDB_STRING_EXTENTS ? part->body.size : part->decoded_size) +
                (part->type == VALUE_STRING ? 0 : part->elements_count * ELEMENT_OVERHEAD);
    }
    survey->databases[record->database].keys++;
    survey->databases[record->database].size += size;
    return survey->depth == SURVEY_COUNTS ? loader_tick(survey->loader) : ask(survey, value, size);
}

uint64_t survey_changed_count(const struct survey *survey)
{
    return survey->changed_count;
}

static void check_limit(struct loader *loader, const char *name, uint64_t size, uint64_t limit)
{
    if (limit != 0 && size > limit) {
        loader_report(loader,
                      "the data would have about %" PRIu64 " bytes, and %s is %" PRIu64
                      ", so keys would be evicted or refused; raise it with `CONFIG SET %s %" PRIu64
                      "`",
                      size, name, limit, name, size + size / 4);
    } else if (limit != 0) {
        printf("The data would have about %" PRIu64 " bytes, which %s (%" PRIu64 ") allows.\n",
               size, name, limit);
    }
}

/* A database that the restore does not write may be a cache. If no restored database evicts, the
 * cluster makes room by evicting that cache, so its size does not count toward maxmemory. */
void survey_print(const struct survey *survey, const struct options *limits)
{
    const struct capacity *capacity = loader_capacity(survey->loader);
    bool keeps = loader_existing(survey->loader) == EXISTING_KEPT, evicts = false;
    uint64_t total_size = 0, cache_size = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        const struct survey_database *database = &survey->databases[i];
        enum eviction_policy policy = options_policy(limits, i);
        uint64_t size = (survey->depth == SURVEY_COUNTS ? 0 : capacity->databases[i].used_bytes) +
                        database->size - database->existing_size;
        char name[32];
        size +=
            loader_existing(survey->loader) == EXISTING_REPLACED ? database->existing_size_max : 0;
        total_size += size;
        if (database->keys + database->expired == 0) {
            cache_size += policy != POLICY_NO_EVICTION && !policy_is_volatile(policy) ? size : 0;
            continue;
        }
        evicts |= policy != POLICY_NO_EVICTION;
        printf("Database %u: %" PRIu64 " keys; %" PRIu64 " would be created, %" PRIu64
               " kept and %" PRIu64 " replaced; %" PRIu64 " have expired.\n",
               i, database->keys + database->expired, database->keys - database->existing,
               keeps ? database->existing : 0, keeps ? 0 : database->existing, database->expired);
        (void)fflush(stdout);
        snprintf(name, sizeof(name), "db.%u.maxmemory", i);
        check_limit(survey->loader, name, size, limits->databases[i].maxmemory);
    }
    check_limit(survey->loader, "maxmemory", total_size - (evicts ? 0 : cache_size),
                limits->maxmemory);
}

struct survey *survey_new(struct loader *loader, enum survey_depth depth,
                          const struct survey_listener *listener)
{
    struct survey *survey = mem_alloc_zero(1, sizeof(*survey));

    survey->loader = loader;
    ASSERT((listener != NULL) == (depth == SURVEY_EXACT));
    survey->depth = depth;
    survey->listener = listener != NULL ? *listener : (struct survey_listener){0};
    survey->answer = (struct loader_answer){on_reply, survey};
    buf_init(&survey->note, SIZE_MAX);
    return survey;
}

void survey_free(struct survey *survey)
{
    buf_release(&survey->note);
    mem_free(survey);
}
