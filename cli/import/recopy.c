/* cli/import/recopy.c - the keys that may differ from the source and must be copied again. */
#include "cli/import/recopy.h"

#include "base/hash.h"
#include "base/list.h"
#include "base/map.h"
#include "cli/bulk/loader.h"
#include "cli/import/replication/sync.h"
#include "client/clock.h"
#include "config/parse.h"
#include "redis/rdb/object.h"
#include "redis/rdb/payload.h"
#include "redis/rdb/scalar.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum {
    FETCH_KEYS_MAX = 64,         /* In one round trip. */
    FETCHED_SIZE_MAX = 16 << 20, /* No keys are read while this many bytes wait. */
    RETRY_MS = 1000,
    REDIRECTS_MAX = 10, /* In a row. The nodes of a cluster need a moment to agree on a failover. */
    TEXT_SIZE = 512,
};

/* The commands that read one key. EXEC returns the replies of INFO, DUMP and PTTL. */
enum { COMMANDS_COUNT = 6, REPLY_INFO = 0, REPLY_DUMP, REPLY_TTL, REPLIES_COUNT };

struct entry {
    struct list item;
    struct replicated_key key;
    const char *reason;
    uint64_t affected_offset, fetched_offset;
    struct bytes payload; /* Owned; empty if the source has no such key. */
    int64_t expiry_ms;
    struct bytes argv[6];
    char digits[RDB_INTEGER_TEXT_SIZE];
    uint8_t text[]; /* The key's name and the reason. */
};

struct recopy {
    const struct source *source;
    struct loader *loader;
    struct redis_client *client;           /* NULL until it is needed. */
    struct list unread, fetched, applying; /* An entry moves through them in this order. */
    struct map entries;                    /* By the hash of the key. */
    size_t fetched_size;
    unsigned redirects_count; /* Since the last key that was read. */
    uint64_t retry_ms;        /* The monotonic time before which the source is not contacted. */
};

static uint64_t hash_of(struct replicated_key key)
{
    return hash_seeded(key.name, key.database);
}

static struct entry *first_of(const struct list *list)
{
    return list_empty(list) ? NULL : CONTAINER_OF(list->next, struct entry, item);
}

/* Free an entry, and report its key if there is an `error`. */
static void remove_entry(struct recopy *recopy, struct entry *entry, const char *error)
{
    char text[2 * TEXT_SIZE];

    if (error != NULL) {
        snprintf(text, sizeof(text), "%s; the key could not be copied again: %s", entry->reason,
                 error);
        loader_report_key(recopy->loader, entry->key.database, entry->key.name, text);
    }
    (void)map_remove(&recopy->entries, hash_of(entry->key));
    list_remove(&entry->item);
    recopy->fetched_size -= entry->payload.size;
    mem_free((void *)entry->payload.data);
    mem_free(entry);
}

/* Return the oldest entry, or NULL. */
static struct entry *oldest(const struct recopy *recopy)
{
    return first_of(!list_empty(&recopy->applying)  ? &recopy->applying
                    : !list_empty(&recopy->fetched) ? &recopy->fetched
                                                    : &recopy->unread);
}

struct recopy *recopy_new(const struct source *source, struct loader *loader)
{
    struct recopy *recopy = mem_alloc(sizeof(*recopy));

    *recopy = (struct recopy){.source = source, .loader = loader};
    list_init(&recopy->unread);
    list_init(&recopy->fetched);
    list_init(&recopy->applying);
    map_init(&recopy->entries);
    return recopy;
}

void recopy_free(struct recopy *recopy)
{
    for (struct entry *entry; (entry = oldest(recopy)) != NULL;) {
        remove_entry(recopy, entry, "the import has ended");
    }
    map_release(&recopy->entries);
    redis_client_free(recopy->client);
    mem_free(recopy);
}

bool recopy_has(const struct recopy *recopy, struct replicated_key key)
{
    return recopy->entries.count > 0 && map_get(&recopy->entries, hash_of(key)) != NULL;
}

void recopy_add(struct recopy *recopy, struct replicated_key key, uint64_t offset,
                const char *reason)
{
    if (recopy_has(recopy, key)) {
        return;
    }
    struct entry *entry = mem_alloc_zero(1, sizeof(*entry) + key.name.size + strlen(reason) + 1);
    memcpy(entry->text, key.name.data, key.name.size);
    entry->key = (struct replicated_key){key.database, {entry->text, key.name.size}};
    entry->reason = memcpy(entry->text + key.name.size, reason, strlen(reason) + 1);
    entry->affected_offset = offset;
    list_push_back(&recopy->unread, &entry->item);
    (void)map_set(&recopy->entries, hash_of(key), entry);
}

uint64_t recopy_first_offset(const struct recopy *recopy)
{
    const struct entry *entry = oldest(recopy);

    return entry == NULL ? UINT64_MAX : entry->affected_offset;
}

/* ---- Reading from the source ---- */

static void request(struct redis_client *client, struct replicated_key key)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    const struct bytes commands[COMMANDS_COUNT][2] = {
        {BYTES_LITERAL("SELECT"), rdb_format_integer(key.database, digits)},
        {BYTES_LITERAL("MULTI")},
        {BYTES_LITERAL("INFO"), BYTES_LITERAL("replication")},
        {BYTES_LITERAL("DUMP"), key.name},
        {BYTES_LITERAL("PTTL"), key.name},
        {BYTES_LITERAL("EXEC")},
    };

    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        redis_client_append(client, commands[i][1].data == NULL ? 1 : 2, commands[i]);
    }
}

/* Valkey 9.1 can hold a hash without fields, as the COPY of one whose fields have all expired. No
 * RESTORE accepts it, and the key counts as absent, as it does in a snapshot. */
static bool is_empty_hash(const redisReply *dump)
{
    struct reader in;
    enum value_type type;

    return dump->len <= RDB_OVERHEAD_MAX && rdb_payload_open(redis_reply_bytes(dump), &in) &&
           rdb_object_type(reader_u8(&in), &type) && type == VALUE_HASH && reader_u8(&in) == 0 &&
           reader_done(&in);
}

/* Store the reply of EXEC in `entry`. Return false if it is not from the expected history. */
static bool store(struct recopy *recopy, struct entry *entry, const redisReply *exec,
                  const char *id)
{
    char text[SYNC_ID_SIZE + 1];

    if (exec->elements != REPLIES_COUNT ||
        !redis_reply_info_field(exec->element[REPLY_INFO], "master_replid", text, sizeof(text)) ||
        strcmp(text, id) != 0 ||
        !redis_reply_info_field(exec->element[REPLY_INFO], "master_repl_offset", text,
                                sizeof(text)) ||
        !parse_digits(text, strlen(text), &entry->fetched_offset)) {
        return false;
    }
    const redisReply *dump = exec->element[REPLY_DUMP];
    long long ttl_ms = MIN(exec->element[REPLY_TTL]->integer, INT64_MAX / 2);
    if (dump->type != REDIS_REPLY_STRING && dump->type != REDIS_REPLY_NIL) {
        remove_entry(recopy, entry, "the source refused DUMP");
        return true;
    }
    if (dump->type == REDIS_REPLY_STRING && !is_empty_hash(dump)) {
        entry->payload =
            (struct bytes){memcpy(mem_alloc(dump->len), dump->str, dump->len), dump->len};
        entry->expiry_ms = ttl_ms < 0 ? 0 : clock_unix_ms() + ttl_ms;
    }
    recopy->fetched_size += entry->payload.size;
    list_remove(&entry->item);
    list_push_back(&recopy->fetched, &entry->item);
    return true;
}

/* Read the replies for the first unread key. Return false if the source must be asked again. */
static bool receive(struct recopy *recopy, const char *id)
{
    struct entry *entry = first_of(&recopy->unread);
    redisReply *reply = NULL;
    char error[TEXT_SIZE] = "";

    for (size_t i = 0; i < COMMANDS_COUNT; i++) {
        freeReplyObject(reply);
        if ((reply = redis_client_read_reply(recopy->client)) == NULL) {
            return false;
        }
        if (reply->type == REDIS_REPLY_ERROR && error[0] == '\0') {
            snprintf(error, sizeof(error), "%s", reply->str);
        }
    }
    bool is_redirect = redis_error_has_code(error, "MOVED ASK");
    bool is_done =
        is_redirect ? ++recopy->redirects_count > REDIRECTS_MAX : !source_error_is_temporary(error);
    if (error[0] == '\0') {
        recopy->redirects_count = 0;
        is_done = store(recopy, entry, reply, id);
    } else if (is_done) {
        remove_entry(recopy, entry, error);
    }
    freeReplyObject(reply);
    return is_done;
}

void recopy_fetch(struct recopy *recopy, const char *id)
{
    size_t count = 0;

    if (list_empty(&recopy->unread) || recopy->fetched_size >= FETCHED_SIZE_MAX ||
        clock_now_ms() < recopy->retry_ms) {
        return;
    }
    if (recopy->client == NULL) {
        recopy->client = source_connect(recopy->source);
    }
    for (struct list *item = recopy->unread.next; item != &recopy->unread && count < FETCH_KEYS_MAX;
         item = item->next, count++) {
        request(recopy->client, CONTAINER_OF(item, struct entry, item)->key);
    }
    while (count > 0 && receive(recopy, id)) {
        count--;
    }
    if (count > 0) {
        redis_client_free(recopy->client);
        recopy->client = NULL;
        recopy->retry_ms = clock_now_ms() + RETRY_MS;
    }
}

/* ---- Applying ---- */

bool recopy_next(struct recopy *recopy, uint64_t offset, unsigned *database, struct bytes **argv,
                 uint32_t *argc)
{
    struct entry *entry = first_of(&recopy->fetched);

    if (entry == NULL || entry->fetched_offset > offset) {
        return false;
    }
    list_remove(&entry->item);
    list_push_back(&recopy->applying, &entry->item);
    const struct bytes words[] = {bytes_of(entry->payload.size == 0 ? "DEL" : "RESTORE"),
                                  entry->key.name,
                                  rdb_format_integer(entry->expiry_ms, entry->digits),
                                  entry->payload,
                                  BYTES_LITERAL("REPLACE"),
                                  BYTES_LITERAL("ABSTTL")};
    *argv = memcpy(entry->argv, words, sizeof(words));
    *argc = entry->payload.size == 0 ? 2 : ARRAY_COUNT(words);
    *database = entry->key.database;
    return true;
}

void recopy_finish(struct recopy *recopy, const char *error)
{
    ASSERT(!list_empty(&recopy->applying));
    remove_entry(recopy, first_of(&recopy->applying), error);
}
