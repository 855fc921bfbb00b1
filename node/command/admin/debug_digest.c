#include "node/command/admin/debug_digest.h"

#include "base/hash.h"
#include "node/command/admin/debug.h"
#include "node/command/data/fanout.h"
#include "node/command/data/scan.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

#include <stdio.h>
#include <string.h>

/* DEBUG DIGEST and DIGEST-VALUE. The checksums must equal those of Redis 7.0, so that migrated data
 * can be compared with its source. The format uses two operations on a 20-byte state that starts
 * as zeros:
 *
 *     add(s, x)   = s XOR SHA1(x)         independent of order
 *     chain(s, x) = SHA1(add(s, x))       dependent on order
 *
 *     value     chain the type (u32 0), chain the bytes, and add "!!expire!!" if there is a TTL
 *     key       chain the name, then the value
 *     data set  for each non-empty database: chain its number (big-endian u32), add each key */

enum { DIGEST_SIZE = 20, READS_MAX = 16 };

static void state_add(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t hash[DIGEST_SIZE];

    hash_sha1(bytes, hash);
    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        digest[i] ^= hash[i];
    }
}

static void state_chain(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t both[DIGEST_SIZE];

    memcpy(both, digest, DIGEST_SIZE);
    state_add(both, bytes);
    hash_sha1((struct bytes){both, DIGEST_SIZE}, digest);
}

static void chain_value(uint8_t digest[DIGEST_SIZE], const struct op_result *result)
{
    static const uint8_t STRING[4];

    state_chain(digest, (struct bytes){STRING, sizeof(STRING)});
    state_chain(digest, result->value);
    if (result->expiry_ms != 0) {
        state_add(digest, BYTES_LITERAL("!!expire!!"));
    }
}

static void add_key(struct walk *walk, struct bytes user, const struct op_result *result)
{
    const uint8_t database[4] = {0, 0, 0, walk->database};
    uint8_t digest[DIGEST_SIZE] = {0};

    if (!walk->digest_begun) {
        walk->digest_begun = true;
        state_chain(walk->digest, (struct bytes){database, sizeof(database)});
    }
    state_chain(digest, user);
    chain_value(digest, result);
    state_add(walk->digest, (struct bytes){digest, DIGEST_SIZE});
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
    struct multi *multi = call->multi;
    struct reply reply = call_reply(call);

    if (multi->walk.bad.outcome != OUTCOME_DONE) {
        outcome_check(&reply, &multi->walk.bad, false);
    } else {
        reply_array(&reply, multi->parts_count);
        for (uint32_t i = 0; i < multi->parts_count; i++) {
            digest_reply(&reply, multi->parts[i].value.data);
        }
    }
    call_finish(call);
}

/* Read the next values, at most READS_MAX at a time because they may be large. */
static void read_next_values(struct call *call)
{
    struct multi *multi = call->multi;

    if (multi->pumping) {
        return; /* A read completed synchronously. The outer call continues the loop. */
    }
    multi->pumping = true;
    while (multi->next < multi->parts_count && multi->in_flight < READS_MAX &&
           multi->walk.bad.outcome == OUTCOME_DONE && call->session != NULL) {
        struct op op = operation_for_key(call, OP_GET, multi->parts[multi->next].key);
        multi->in_flight++;
        operation_start(call, multi->next++, &op);
    }
    multi->pumping = false;
    if (multi->in_flight > 0) {
        return;
    }
    if (multi->walk.kind == WALK_DIGEST) {
        walk_pump(call);
    } else {
        reply_values(call);
    }
}

static void on_value(struct call *call, uint32_t index, const struct op_result *result)
{
    struct multi *multi = call->multi;
    struct multi_part *part = multi->parts + index;

    ASSERT(index < multi->parts_count);
    ASSERT(multi->in_flight > 0);
    multi->in_flight--;
    if (result->outcome != OUTCOME_DONE) {
        walk_fail(&multi->walk, result);
    } else if (multi->walk.kind != WALK_DIGEST) {
        uint8_t digest[DIGEST_SIZE] = {0};
        if (result->found) {
            chain_value(digest, result);
        }
        part->value = arena_copy_bytes(&multi->arena, (struct bytes){digest, DIGEST_SIZE});
    } else if (result->found) {
        add_key(&multi->walk, part->user, result);
    }
    read_next_values(call);
}

static void digest_page(struct call *call, const struct list_result *page)
{
    struct multi *multi = call->multi;
    struct walk *walk = &multi->walk;
    bool pumping = walk->pumping;

    ASSERT(multi->in_flight == 0);
    arena_reset(&multi->arena);
    multi->parts = arena_alloc_zero(&multi->arena, sizeof(*multi->parts) * page->keys_count);
    multi->parts_count = page->keys_count;
    multi->next = 0;
    for (uint32_t i = 0; i < page->keys_count; i++) {
        multi->parts[i].key = key_encode(&multi->arena, walk->database, page->keys[i]);
        multi->parts[i].user = arena_copy_bytes(&multi->arena, page->keys[i]);
    }
    walk->pumping = true; /* The caller continues the scan. */
    read_next_values(call);
    walk->pumping = pumping;
}

enum run debug_digest(struct invocation *in)
{
    struct call *call = in->call;

    if (!debug_may_read(in)) {
        return RUN_REPLIED;
    }
    if (bytes_match_option(in->argv[1], "DIGEST")) {
        struct walk *walk = walk_new(in, WALK_DIGEST);
        walk->database = 0;
        walk->on_page = digest_page;
        walk->put_reply = digest_reply;
        call->on_op = on_value;
        walk_pump(call);
        return RUN_STARTED;
    }
    if (in->argc > COMMAND_EXPENSIVE_ARGS_MAX) { /* Each key costs a SHA-1 of its value. */
        reply_error_printf(&in->reply, "ERR 'debug' takes at most %d arguments at a time",
                           COMMAND_EXPENSIVE_ARGS_MAX);
        return RUN_REPLIED;
    }
    struct multi *multi = multi_new(call, in->argc - 2);
    call->on_op = on_value;
    for (uint32_t i = 0; i < multi->parts_count; i++) {
        multi_set_key(call, multi->parts + i, in->argv[2 + i]);
    }
    read_next_values(call);
    return RUN_STARTED;
}
