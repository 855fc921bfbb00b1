#include "redis/command/admin/debug_digest.h"

#include "redis/command/admin/debug_dump.h"
#include "redis/command/data/key_scan.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/digest.h"

#include <stdio.h>
#include <string.h>

enum { READS_MAX = 16 };

struct digest_key {
    struct bytes key, name; /* Encoded, and as clients know it. */
    bool is_collection, expires;
    uint8_t digest[DIGEST_SIZE]; /* Zero if the key is missing. */
};

/* The state of DEBUG DIGEST, which reads a page of its scan at a time, and of DEBUG DIGEST-VALUE,
 * which uses the scan only for its failure and its error. */
struct digest {
    struct key_scan scan;
    bool is_whole;   /* DEBUG DIGEST. */
    bool is_reading; /* read_next_values is running. */
    struct arena arena;
    struct digest_key *keys;
    uint32_t keys_count, in_flight;
    uint32_t next, next_collection; /* The keys that have been read, and dumped. */
    uint8_t total[DIGEST_SIZE];     /* The digest of all databases so far. */
    int last_database;              /* The last database in `total`, or -1. */
};

static void read_next_values(struct call *call);

static bool may_continue(const struct call *call)
{
    const struct digest *digest = call->state;

    return digest->scan.failure.outcome == OUTCOME_DONE && digest->scan.error == NULL &&
           call->session != NULL;
}

/* Begin the digest of a key that exists. For DEBUG DIGEST, it includes the name. */
static void begin_key(const struct digest *digest, struct digest_key *key)
{
    if (digest->is_whole) {
        digest_chain(key->digest, key->name);
    }
}

static void end_key(struct digest *digest, struct digest_key *key)
{
    if (key->expires) {
        digest_add(key->digest, BYTES_LITERAL("!!expire!!"));
    }
    if (digest->last_database != digest->scan.database) {
        const uint8_t database[4] = {0, 0, 0, digest->scan.database};
        digest->last_database = digest->scan.database;
        digest_chain(digest->total, (struct bytes){database, sizeof(database)});
    }
    digest_add(digest->total, (struct bytes){key->digest, DIGEST_SIZE});
}

static void reply_digest(struct reply *reply, const uint8_t digest[DIGEST_SIZE])
{
    char text[2 * DIGEST_SIZE + 1];

    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        snprintf(text + 2 * i, 3, "%02x", digest[i]);
    }
    reply_simple(reply, text);
}

static void reply_total(struct call *call, struct reply *reply)
{
    const struct digest *digest = call->state;

    reply_digest(reply, digest->total);
}

static void reply_values(struct call *call)
{
    const struct digest *digest = call->state;
    struct reply reply = call_reply(call);

    if (digest->scan.error != NULL) {
        reply_error(&reply, digest->scan.error);
    } else if (outcome_check(&reply, &digest->scan.failure, false)) {
        reply_array(&reply, digest->keys_count);
        for (uint32_t i = 0; i < digest->keys_count; i++) {
            reply_digest(&reply, digest->keys[i].digest);
        }
    }
    call_finish(call);
}

static void on_dump(struct call *call, const void *txn_result)
{
    struct digest *digest = call->state;
    struct digest_key *key = &digest->keys[digest->next_collection++];
    struct debug_dump dump;
    bool is_valid = debug_dump_parse(txn_result, &dump);

    digest->in_flight--;
    if (is_valid && dump.found) {
        begin_key(digest, key);
        is_valid = digest_chain_payload(key->digest, dump.payload, &digest->arena);
        end_key(digest, key);
    }
    if (!is_valid) {
        digest->scan.error = ERROR_DEBUG_DUMP;
    }
    read_next_values(call);
}

/* After all quorum reads, read the collections that they have found, one at a time. */
static void read_next_collection(struct call *call)
{
    struct digest *digest = call->state;

    while (digest->in_flight == 0 && digest->next_collection < digest->keys_count &&
           may_continue(call)) {
        const struct digest_key *key = &digest->keys[digest->next_collection];
        if (key->is_collection) {
            digest->in_flight++;
            debug_dump_start(call, key_database(key->key), key->name, on_dump);
        } else {
            digest->next_collection++;
        }
    }
}

/* Read the next values, at most READS_MAX at a time because they may be large. */
static void read_next_values(struct call *call)
{
    struct digest *digest = call->state;

    if (digest->is_reading) {
        return; /* A read completed synchronously. The outer call continues the loop. */
    }
    digest->is_reading = true;
    while (digest->next < digest->keys_count && digest->in_flight < READS_MAX &&
           may_continue(call)) {
        struct op op = operation_for_key(call, OP_GET, digest->keys[digest->next].key);
        digest->in_flight++;
        operation_start(call, digest->next++, &op);
    }
    read_next_collection(call);
    digest->is_reading = false;
    if (digest->is_whole) {
        digest->scan.paused = digest->in_flight > 0;
        key_scan_pump(call);
    } else if (digest->in_flight == 0) {
        reply_values(call);
    }
}

static void on_value(struct call *call, uint32_t index, const struct op_result *result)
{
    struct digest *digest = call->state;
    struct digest_key *key = &digest->keys[index];

    ASSERT(index < digest->keys_count);
    ASSERT(digest->in_flight > 0);
    digest->in_flight--;
    key->is_collection = result->type != VALUE_STRING;
    key->expires = result->expiry_ms != 0;
    if (result->outcome != OUTCOME_DONE) {
        key_scan_fail(&digest->scan, result);
    } else if (result->found && !key->is_collection) {
        begin_key(digest, key);
        digest_chain_string(key->digest, result->value);
        end_key(digest, key);
    }
    read_next_values(call);
}

/* Replace the keys by `names`, which are in the database of the scan, and begin to read them. */
static void read_keys(struct call *call, const struct bytes *names, uint32_t count)
{
    struct digest *digest = call->state;

    ASSERT(digest->in_flight == 0);
    arena_reset(&digest->arena);
    digest->keys = arena_alloc_zero(&digest->arena, sizeof(*digest->keys) * count);
    digest->keys_count = count;
    digest->next = digest->next_collection = 0;
    for (uint32_t i = 0; i < count; i++) {
        digest->keys[i].key = key_encode(&digest->arena, digest->scan.database, names[i]);
        digest->keys[i].name = arena_copy_bytes(&digest->arena, names[i]);
    }
    read_next_values(call);
}

static void on_page(struct call *call, const struct list_result *page)
{
    struct key_scan *scan = call->state;
    bool pumping = scan->pumping;

    scan->pumping = true; /* The caller continues the scan. */
    read_keys(call, page->keys, page->keys_count);
    scan->pumping = pumping;
}

static void release_digest(struct call *call)
{
    struct digest *digest = call->state;

    key_scan_release(call);
    arena_release(&digest->arena);
}

enum run debug_digest(struct invocation *in)
{
    struct call *call = in->call;
    bool is_whole = bytes_match_option(in->argv[1], "DIGEST");

    if (!is_whole && in->argc > COMMAND_EXPENSIVE_ARGS_MAX) { /* Each key costs a SHA-1. */
        reply_error_printf(&in->reply, "ERR 'debug' takes at most %d arguments at a time",
                           COMMAND_EXPENSIVE_ARGS_MAX);
        return RUN_REPLIED;
    }
    struct digest *digest =
        call_set_state(call, mem_alloc_zero(1, sizeof(*digest)), release_digest);
    key_scan_init(&digest->scan, call, KEY_SCAN_DIGEST);
    arena_init(&digest->arena, 4096);
    digest->is_whole = is_whole;
    digest->last_database = -1;
    call->on_op = on_value;
    if (is_whole) {
        digest->scan.database = 0;
        digest->scan.on_page = on_page;
        digest->scan.put_reply = reply_total;
        key_scan_pump(call);
    } else {
        call_count_request(call, call->request_bytes); /* The keys are kept twice. */
        read_keys(call, in->argv + 2, in->argc - 2);
    }
    return RUN_STARTED;
}
