#include "redis/command/admin/debug_digest.h"

#include "redis/command/admin/debug_dump.h"
#include "redis/command/data/fanout.h"
#include "redis/command/data/key_scan.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/digest.h"

#include <stdio.h>
#include <string.h>

enum { READS_MAX = 16 };

enum { DUMP_FAILED = 1 }; /* call->variant: a collection could not be read. */

static void read_next_values(struct call *call);

/* Begin the digest of a key. For DEBUG DIGEST, it includes the name. */
static void begin_key(const struct call *call, const struct fanout_part *part,
                      uint8_t digest[DIGEST_SIZE])
{
    memset(digest, 0, DIGEST_SIZE);
    if (call->scan != NULL) {
        digest_chain(digest, part->user);
    }
}

/* Keep the digest of a key for the reply, or add it to that of all databases. */
static void end_key(struct call *call, struct fanout_part *part, uint8_t digest[DIGEST_SIZE])
{
    struct key_scan *scan = call->scan;

    if (part->expires) {
        digest_add(digest, BYTES_LITERAL("!!expire!!"));
    }
    if (scan == NULL) {
        part->value = arena_copy_bytes(&call->fanout->arena, (struct bytes){digest, DIGEST_SIZE});
        return;
    }
    if (!scan->digest_has_database) {
        const uint8_t database[4] = {0, 0, 0, scan->database};
        scan->digest_has_database = true;
        digest_chain(scan->digest, (struct bytes){database, sizeof(database)});
    }
    digest_add(scan->digest, (struct bytes){digest, DIGEST_SIZE});
}

static void digest_reply(struct reply *reply, const uint8_t digest[20])
{
    char text[2 * DIGEST_SIZE + 1];

    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        snprintf(text + 2 * i, 3, "%02x", digest[i]);
    }
    reply_simple(reply, text);
}

static void reply_values(struct call *call)
{
    struct fanout *fanout = call->fanout;
    struct reply reply = call_reply(call);
    static const uint8_t MISSING[DIGEST_SIZE];

    if (call->variant == DUMP_FAILED) {
        reply_error(&reply, ERROR_DEBUG_DUMP);
    } else if (fanout->failed) {
        outcome_check(&reply, &fanout->first_failure, false);
    } else {
        reply_array(&reply, fanout->parts_count);
        for (uint32_t i = 0; i < fanout->parts_count; i++) {
            struct bytes digest = fanout->parts[i].value;
            digest_reply(&reply, digest.size > 0 ? digest.data : MISSING);
        }
    }
    call_finish(call);
}

static void on_dump(struct call *call, const void *answer)
{
    const struct txn_result *result = answer;
    struct fanout *fanout = call->fanout;
    struct fanout_part *part = &fanout->parts[call->numbers[0]++];
    uint8_t digest[DIGEST_SIZE];
    struct debug_dump dump;

    fanout->in_flight--;
    begin_key(call, part, digest);
    if (!debug_dump_parse(result, &dump) ||
        (dump.found && !digest_chain_payload(digest, dump.payload, &fanout->arena))) {
        call->variant = DUMP_FAILED;
        fanout->failed = true;
        if (call->scan != NULL) {
            call->scan->error = ERROR_DEBUG_DUMP;
        }
    } else if (dump.found) {
        end_key(call, part, digest);
    }
    read_next_values(call);
}

/* After all quorum reads, read the collections that they have found, one at a time.
 * call->numbers[0] is the index of the next part. */
static void read_next_collection(struct call *call)
{
    struct fanout *fanout = call->fanout;

    while (fanout->in_flight == 0 && call->numbers[0] < fanout->parts_count && !fanout->failed &&
           call->session != NULL) {
        const struct fanout_part *part = &fanout->parts[call->numbers[0]];
        if (part->type == VALUE_STRING) {
            call->numbers[0]++;
        } else {
            fanout->in_flight++;
            debug_dump_start(call, key_database(part->key), part->user, on_dump);
        }
    }
}

/* Read the next values, at most READS_MAX at a time because they may be large. */
static void read_next_values(struct call *call)
{
    struct fanout *fanout = call->fanout;

    if (fanout->pumping) {
        return; /* A read completed synchronously. The outer call continues the loop. */
    }
    fanout->pumping = true;
    while (fanout->next < fanout->parts_count && fanout->in_flight < READS_MAX && !fanout->failed &&
           call->session != NULL) {
        struct op op = operation_for_key(call, OP_GET, fanout->parts[fanout->next].key);
        fanout->in_flight++;
        operation_start(call, fanout->next++, &op);
    }
    read_next_collection(call);
    fanout->pumping = false;
    if (call->scan != NULL) {
        call->scan->paused = fanout->in_flight > 0;
        key_scan_pump(call);
    } else if (fanout->in_flight == 0) {
        reply_values(call);
    }
}

static void on_value(struct call *call, uint32_t index, const struct op_result *result)
{
    struct fanout *fanout = call->fanout;
    struct fanout_part *part = fanout->parts + index;

    ASSERT(index < fanout->parts_count);
    ASSERT(fanout->in_flight > 0);
    fanout->in_flight--;
    part->type = result->type;
    part->expires = result->expiry_ms != 0;
    if (result->outcome != OUTCOME_DONE) {
        fanout_fail(fanout, result->outcome, result);
        if (call->scan != NULL) {
            key_scan_fail(call->scan, result);
        }
    } else if (result->found && result->type == VALUE_STRING) {
        uint8_t digest[DIGEST_SIZE];
        begin_key(call, part, digest);
        digest_chain_string(digest, result->value);
        end_key(call, part, digest);
    }
    read_next_values(call);
}

static void digest_page(struct call *call, const struct list_result *page)
{
    struct fanout *fanout = call->fanout;
    struct key_scan *scan = call->scan;
    bool pumping = scan->pumping;

    ASSERT(fanout->in_flight == 0);
    arena_reset(&fanout->arena);
    fanout->parts = arena_alloc_zero(&fanout->arena, sizeof(*fanout->parts) * page->keys_count);
    fanout->parts_count = page->keys_count;
    fanout->next = 0;
    call->numbers[0] = 0;
    for (uint32_t i = 0; i < page->keys_count; i++) {
        fanout->parts[i].key = key_encode(&fanout->arena, scan->database, page->keys[i]);
        fanout->parts[i].user = arena_copy_bytes(&fanout->arena, page->keys[i]);
    }
    scan->pumping = true; /* The caller continues the scan. */
    read_next_values(call);
    scan->pumping = pumping;
}

static void free_scan_and_fanout(struct call *call)
{
    key_scan_free(call);
    fanout_free(call);
}

enum run debug_digest(struct invocation *in)
{
    struct call *call = in->call;

    if (bytes_match_option(in->argv[1], "DIGEST")) {
        struct key_scan *scan = key_scan_new(in, KEY_SCAN_DIGEST);
        fanout_new(call, 0);
        call->on_free = free_scan_and_fanout;
        scan->database = 0;
        scan->on_page = digest_page;
        scan->put_reply = digest_reply;
        call->on_op = on_value;
        key_scan_pump(call);
        return RUN_STARTED;
    }
    if (in->argc > COMMAND_EXPENSIVE_ARGS_MAX) { /* Each key costs a SHA-1 of its value. */
        reply_error_printf(&in->reply, "ERR 'debug' takes at most %d arguments at a time",
                           COMMAND_EXPENSIVE_ARGS_MAX);
        return RUN_REPLIED;
    }
    struct fanout *fanout = fanout_new(call, in->argc - 2);
    call->on_op = on_value;
    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        fanout_set_key(call, fanout->parts + i, in->argv[2 + i]);
    }
    read_next_values(call);
    return RUN_STARTED;
}
