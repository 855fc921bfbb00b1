#include "node/command/data/scan.h"

#include "base/hash.h"
#include "node/command/data/fanout.h"
#include "node/resp/glob.h"
#include "node/resp/slot_map.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/session/routing.h"
#include "ring/slot.h"

#include <stdio.h>
#include <string.h>

/* SCAN, KEYS, RANDOMKEY, DBSIZE: a walk through the keys of a database in the order of
 * slot and hash, a page at a time.
 *
 * The plain face walks over the whole cluster. The cluster face walks over the slots whose
 * advertised primary this node is, so that a client that asks every node sees every key once. A
 * SCAN cursor is the position where the next page begins, slot << 32 | hash: nothing is kept
 * between calls, and any node of the plain face can go on.
 *
 * Clients can make any number of keys collide on one position. SCAN splits a position that is too
 * large for one reply into buckets by a keyed hash, and the cursor's upper bits name the next
 * bucket. */

enum {
    PAGE_KEYS = 1000,
    SCAN_PAGES_MAX = 64,           /* The most pages that one SCAN reads. */
    SCAN_REPLY_SIZE = 1024 * 1024, /* A SCAN stops reading at this reply size. */
    SCAN_MS = 100,                 /* A SCAN stops reading after this time. */
    RANDOM_KEYS = 16,              /* RANDOMKEY picks one of this many adjacent keys. */
    POSITION_BITS = 46,
    BUCKETS_COUNT = 1 << (64 - POSITION_BITS),
    CROWDED_REPLY_PART = 8, /* Colliding keys may fill 1/8 of client-output-max-bytes. */
};

static const uint64_t POSITION_END = (uint64_t)SLOTS_COUNT << 32;

/* ---- Ranges ---- */

static uint64_t slot_position(const struct place *place, uint32_t partition)
{
    return (uint64_t)slot_partition_first(partition, place->partitions_count) << 32;
}

/* Return true if the scan covers the partition in cluster mode. SCAN includes partitions that have
 * just moved away, because it may return a key twice but must not miss one. */
static bool covers_partition(const struct call *call, uint32_t partition)
{
    return slot_map_is_local(clients_view(call->clients), partition) ||
           (call->multi->walk.kind == WALK_SCAN && routing_was_local(call->session, partition));
}

/* Set `position` and `end` to the next range to read. Return false if none is left. */
static bool next_range(struct call *call, struct walk *walk)
{
    const struct view *view = clients_view(call->clients);
    bool whole = call->session->listener_mode == LISTENER_STANDALONE;

    if (walk->position >= walk->limit || (!whole && view->place == NULL)) {
        return false;
    }
    if (whole) {
        walk->end = walk->limit;
        return true;
    }
    const struct place *place = view->place;
    uint32_t partition = slot_partition((uint16_t)(walk->position >> 32), place->partitions_count);
    while (partition < place->partitions_count && !covers_partition(call, partition)) {
        partition++;
    }
    walk->position = MAX(walk->position, slot_position(place, partition));
    while (partition < place->partitions_count && covers_partition(call, partition)) {
        partition++;
    }
    walk->end = MIN(walk->limit, slot_position(place, partition));
    return walk->position < walk->end;
}

/* ---- Pages ---- */

static uint64_t random_below(struct clients *clients, uint64_t end)
{
    uint64_t number;

    clients->io.random(clients->io.context, (uint8_t *)&number, sizeof(number));
    return number % end;
}

/* One hash tag can hold most keys, and a random position rarely falls into its slot. If the page
 * ends inside the slot of the chosen key, draw again within that slot. The first choice stays if
 * no key follows the new position. */
static void take_random_key(struct call *call, const struct list_result *result)
{
    struct walk *walk = &call->multi->walk;
    struct reply found = {.buf = &walk->found, .resp = call->resp};
    struct bytes key = result->keys[random_below(call->clients, result->keys_count)];
    uint64_t slot = slot_of(key);

    buf_clear(&walk->found);
    reply_bulk(&found, key);
    if (!walk->redrawn && result->position_next >> 32 == slot) {
        walk->redrawn = true;
        walk->position = slot << 32 | random_below(call->clients, 1ULL << 32);
        walk->limit = (slot + 1) << 32;
        walk->begin = walk->seen = walk->pages = 0;
        buf_clear(&walk->after);
    }
}

static bool is_in_buckets(const struct call *call, struct bytes key)
{
    const struct walk *walk = &call->multi->walk;
    uint8_t secret[16], hash[16];

    if (walk->bucket == 0 && walk->bucket_end == BUCKETS_COUNT) {
        return true;
    }
    hash_siphash128(BYTES_LITERAL("scan"), clients_view(call->clients)->context_key, secret);
    hash_siphash128(key, secret, hash);
    uint32_t bucket = be32_at(hash) % BUCKETS_COUNT;
    return bucket >= walk->bucket && bucket < walk->bucket_end;
}

/* A SCAN call reads a crowded position alone and to its end. If the reply grows too large, the call
 * starts again with half as many buckets. */
static void scan_crowded_position(struct call *call)
{
    struct walk *walk = &call->multi->walk;
    uint32_t buckets = walk->bucket_end - walk->bucket;

    walk->limit = walk->position + 1;
    if (buckets > 1 &&
        walk->found.size > call->clients->options->client_output_max_bytes / CROWDED_REPLY_PART) {
        walk->bucket_end = walk->bucket + buckets / 2;
        walk->matched = walk->seen = walk->pages = 0;
        buf_clear(&walk->found);
        buf_clear(&walk->after);
    }
}

static void take_keys(struct call *call, const struct list_result *result)
{
    struct walk *walk = &call->multi->walk;
    struct reply found = {.buf = &walk->found, .resp = call->resp};

    walk->seen += result->keys_count;
    if (walk->kind == WALK_DIGEST) {
        walk->on_page(call, result);
        return;
    }
    if (walk->kind == WALK_COUNT || walk->no_type || result->keys_count == 0) {
        return;
    }
    if (walk->kind == WALK_RANDOM) {
        take_random_key(call, result);
        return;
    }
    uint64_t budget = GLOB_STEPS;
    for (uint32_t i = 0; i < result->keys_count && !walk->over_budget; i++) {
        struct bytes key = result->keys[i];
        enum glob_result match =
            walk->all_keys ? GLOB_MATCH : glob_match(walk->pattern, key, &budget);
        walk->over_budget = match == GLOB_OVER_BUDGET;
        if (match == GLOB_MATCH && is_in_buckets(call, key)) {
            walk->matched++;
            reply_bulk(&found, key);
        }
    }
}

void walk_fail(struct walk *walk, const struct op_result *result)
{
    walk->bad = (struct op_result){
        .outcome = result->outcome,
        .slot = result->slot,
        .needed = result->needed,
        .got = result->got,
        .waited_ms = result->waited_ms,
    };
}

static void on_listed(struct call *call, const struct list_result *result)
{
    struct walk *walk = &call->multi->walk;

    ASSERT(walk->listing);
    walk->listing = false;
    if (result->outcome != OUTCOME_DONE) {
        walk->bad = (struct op_result){
            .outcome = result->outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
        walk_pump(call);
        return;
    }
    bool crowded = walk->kind == WALK_SCAN && result->after.size > 0;
    if (crowded && walk->after.size == 0 && walk->seen > 0) {
        walk->limit = walk->position; /* The next SCAN call begins with this position. */
        walk_pump(call);
        return;
    }
    ASSERT(result->position_next > walk->position || result->after.size > 0);
    walk->position = result->position_next;
    buf_clear(&walk->after);
    buf_put_bytes(&walk->after, result->after);
    take_keys(call, result);
    if (crowded) {
        scan_crowded_position(call);
    }
    walk_pump(call);
}

/* ---- The scan loop ---- */

static uint32_t scan_left_ms(const struct call *call)
{
    uint64_t passed_ms = (call->clients->now.ns - call->started_ns) / 1000000;

    return SCAN_MS - (uint32_t)MIN(passed_ms, (uint64_t)SCAN_MS);
}

/* Return true if the scan should stop, because it failed or reached a limit. */
static bool should_stop(struct call *call)
{
    struct walk *walk = &call->multi->walk;

    if (call->session == NULL || walk->bad.outcome != OUTCOME_DONE || walk->over_budget ||
        walk->found.size > call->clients->options->client_output_max_bytes) {
        return true;
    }
    if (walk->kind == WALK_RANDOM) {
        return walk->seen > 0;
    }
    if (walk->kind == WALK_SCAN && walk->after.size > 0) {
        return false; /* A cursor cannot point between two pages of one position. */
    }
    if (walk->kind == WALK_SCAN && walk->pages > 0 && scan_left_ms(call) == 0) {
        return true;
    }
    return (walk->kind == WALK_SCAN || walk->kind == WALK_SLOT) &&
           (walk->seen >= walk->wanted || walk->pages >= SCAN_PAGES_MAX ||
            walk->found.size > SCAN_REPLY_SIZE);
}

/* Request the next page. Return false at the end of the scan. */
static bool next_page(struct call *call)
{
    struct walk *walk = &call->multi->walk;

    while (!next_range(call, walk)) {
        if (walk->kind == WALK_RANDOM && walk->begin > 0) { /* Wrap around. */
            walk->limit = walk->begin;
            walk->position = walk->begin = 0;
            continue;
        }
        if (walk->kind == WALK_DIGEST && walk->database + 1 < QUORUM_DATABASES) {
            walk->database++;
            walk->digest_begun = false;
            walk->position = 0;
            continue;
        }
        walk->position = walk->limit;
        return false;
    }
    /* RANDOMKEY reads full pages after the first, because many deleted keys may precede a live
     * one. */
    bool all = walk->wanted == 0 || (walk->kind == WALK_SCAN && walk->after.size > 0) ||
               (walk->kind == WALK_RANDOM && walk->pages > 0);
    uint64_t wanted = all ? PAGE_KEYS : walk->wanted - walk->seen;
    struct list_query query = {
        .database = walk->database,
        .r = call->consistency.r,
        .position = walk->position,
        .position_end = walk->end,
        .after = buf_bytes(&walk->after),
        .count_max = (uint32_t)MIN(wanted, (uint64_t)PAGE_KEYS),
        .timeout_ms = call->consistency.timeout_ms,
        .enough_ms = walk->kind == WALK_SCAN ? scan_left_ms(call) : 0,
    };
    walk->listing = true;
    walk->pages++;
    operation_list(call, &query, on_listed);
    return true;
}

static void reply_scan(struct reply *reply, const struct walk *walk)
{
    char cursor[24];
    uint64_t next = walk->position % POSITION_END;

    if (walk->bucket_end < BUCKETS_COUNT) {
        next = (uint64_t)walk->bucket_end << POSITION_BITS | (walk->limit - 1);
    }
    snprintf(cursor, sizeof(cursor), "%llu", (unsigned long long)next);
    reply_array(reply, 2);
    reply_bulk_text(reply, cursor);
    reply_array(reply, walk->matched);
    buf_put_bytes(reply->buf, buf_bytes(&walk->found));
}

static void walk_reply(struct call *call)
{
    struct walk *walk = &call->multi->walk;
    struct reply reply = call_reply(call);

    if (walk->bad.outcome != OUTCOME_DONE) {
        outcome_check(&reply, &walk->bad, false);
    } else if (walk->over_budget) {
        reply_error(&reply, ERROR_PATTERN_COST);
    } else if (walk->found.size > call->clients->options->client_output_max_bytes) {
        reply_error(&reply, "ERR the reply is larger than client-output-max-bytes; use SCAN");
    } else if (walk->kind == WALK_DIGEST) {
        walk->put_reply(&reply, walk->digest);
    } else if (walk->kind == WALK_SCAN) {
        reply_scan(&reply, walk);
    } else if (walk->kind == WALK_RANDOM && walk->found.size == 0) {
        reply_null(&reply);
    } else if (walk->kind == WALK_RANDOM) {
        buf_put_bytes(reply.buf, buf_bytes(&walk->found));
    } else if (walk->kind == WALK_KEYS || walk->kind == WALK_SLOT) {
        reply_array(&reply, walk->matched);
        buf_put_bytes(reply.buf, buf_bytes(&walk->found));
    } else {
        reply_integer(&reply, (int64_t)walk->seen);
    }
}

void walk_pump(struct call *call)
{
    struct multi *multi = call->multi;
    struct walk *walk = &multi->walk;

    if (walk->pumping || walk->over) {
        return;
    }
    walk->pumping = true;
    while (!walk->listing && multi->in_flight == 0 && !walk->over) {
        if (should_stop(call) || !next_page(call)) {
            walk->over = true;
        }
    }
    walk->pumping = false;
    if (walk->over) {
        walk_reply(call);
        call_finish(call);
    }
}

struct walk *walk_new(struct invocation *in, enum walk_kind kind)
{
    struct call *call = in->call;
    struct walk *walk = &multi_new(call, 0)->walk;

    walk->kind = kind;
    walk->all_keys = true;
    walk->database = call->database;
    walk->limit = POSITION_END;
    walk->bucket_end = BUCKETS_COUNT;

    return walk;
}

static void set_pattern(struct walk *walk, struct bytes pattern)
{
    uint8_t *copy = mem_alloc(pattern.size + 1);

    memcpy(copy, pattern.data, pattern.size);
    mem_free((void *)(uintptr_t)walk->pattern.data);
    walk->pattern = (struct bytes){copy, pattern.size};
    walk->all_keys = pattern.size == 1 && pattern.data[0] == '*';
}

/* ---- Commands ---- */

enum run run_keys(struct invocation *in)
{
    set_pattern(walk_new(in, WALK_KEYS), in->argv[1]);
    walk_pump(in->call);
    return RUN_STARTED;
}

/* Parse a cursor as strtoul(3) does in Redis: a NUL byte ends it, a sign is allowed, and an empty
 * string is 0. */
static bool parse_cursor(struct bytes text, uint64_t *out)
{
    size_t at = text.size > 0 && (text.data[0] == '-' || text.data[0] == '+') ? 1 : 0;
    uint64_t value = 0;

    if (at == 1 && (text.size == 1 || text.data[1] == 0)) {
        return false;
    }
    for (size_t i = at; i < text.size && text.data[i] != 0; i++) {
        uint8_t digit = (uint8_t)(text.data[i] - '0');
        if (digit > 9 || value > (UINT64_MAX - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    *out = at == 1 && text.data[0] == '-' ? 0 - value : value;
    return true;
}

/* Parse [MATCH pattern] [COUNT count] [TYPE type]. Return false after replying with an error. */
static bool scan_options(struct invocation *in, struct walk *walk)
{
    for (uint32_t i = 2; i < in->argc; i += 2) {
        struct bytes word = in->argv[i];
        struct bytes value = invocation_arg(in, i + 1);
        bool has_value = i + 1 < in->argc;
        if (bytes_match_option(word, "COUNT") && has_value) {
            int64_t count;
            if (!invocation_parse_i64(in, value, &count)) {
                return false;
            }
            if (count < 1) {
                invocation_syntax_error(in);
                return false;
            }
            walk->wanted = (uint32_t)MIN(count, (int64_t)PAGE_KEYS);
        } else if (bytes_match_option(word, "MATCH") && has_value) {
            set_pattern(walk, value);
        } else if (bytes_match_option(word, "TYPE") && has_value) {
            walk->no_type = !bytes_match_option(value, "string");
        } else {
            invocation_syntax_error(in);
            return false;
        }
    }
    return true;
}

enum run run_scan(struct invocation *in)
{
    uint64_t cursor;

    if (!parse_cursor(in->argv[1], &cursor)) {
        reply_error(&in->reply, "ERR invalid cursor");
        return RUN_REPLIED;
    }
    struct walk *walk = walk_new(in, WALK_SCAN);
    walk->wanted = 10;
    walk->position = cursor % POSITION_END;
    walk->bucket = (uint32_t)(cursor >> POSITION_BITS);
    walk->limit = walk->bucket > 0 ? walk->position + 1 : POSITION_END;
    if (!scan_options(in, walk)) {
        return RUN_REPLIED;
    }
    walk_pump(in->call);
    return RUN_STARTED;
}

/* RANDOMKEY: one of the keys behind a random place, so that a gap before a key hardly matters. */
enum run run_randomkey(struct invocation *in)
{
    struct walk *walk = walk_new(in, WALK_RANDOM);

    walk->wanted = RANDOM_KEYS;
    walk->position = walk->begin = random_below(in->clients, POSITION_END);
    walk_pump(in->call);
    return RUN_STARTED;
}

static void on_counted(struct call *call, const struct count_result *result)
{
    struct reply reply = call_reply(call);
    struct op_result outcome = {.outcome = result->outcome};

    if (result->outcome == OUTCOME_DONE) {
        reply_integer(&reply, (int64_t)result->keys[call->database]);
    } else if (result->outcome == OUTCOME_BUSY) {
        outcome_check(&reply, &outcome, false);
    } else {
        reply_error(&reply, "TRYAGAIN not enough nodes answered to count all keys");
    }
    call_finish(call);
}

enum run run_dbsize(struct invocation *in)
{
    if (in->session->listener_mode == LISTENER_CLUSTER) { /* Count this node's slots only. */
        walk_new(in, WALK_COUNT);
        walk_pump(in->call);
        return RUN_STARTED;
    }
    operation_count(in->call, in->call->consistency.timeout_ms, on_counted);
    return RUN_STARTED;
}

/* Parse the slot in argv[2]. Return false after replying with an error, which is `error` for a slot
 * out of range. */
static bool slot_parse(struct invocation *in, int64_t *slot, const char *error)
{
    if (!invocation_require_cluster_mode(in)) {
        return false;
    }
    int64_t count;
    /* Redis parses both numbers before it checks their ranges. */
    if (!invocation_parse_i64(in, in->argv[2], slot) ||
        (in->argc > 3 && !invocation_parse_i64(in, in->argv[3], &count))) {
        return false;
    }
    if (*slot < 0 || *slot >= SLOTS_COUNT) {
        reply_error(&in->reply, error);
        return false;
    }
    return true;
}

/* CLUSTER GETKEYSINSLOT slot count: none on the cluster face where the slot is another node's, as
 * in Redis. Tools take a node that has keys of a slot for one of its owners. */
enum run run_cluster_getkeysinslot(struct invocation *in)
{
    int64_t slot;
    int64_t count;

    if (!slot_parse(in, &slot, "ERR Invalid slot or number of keys") ||
        !invocation_parse_i64(in, in->argv[3], &count)) {
        return RUN_REPLIED;
    }
    if (count < 0) {
        reply_error(&in->reply, "ERR Invalid slot or number of keys");
        return RUN_REPLIED;
    }
    struct walk *walk = walk_new(in, WALK_SLOT);
    walk->wanted = (uint32_t)MIN(count, (int64_t)PAGE_KEYS);
    walk->position = (uint64_t)slot << 32;
    walk->limit = (uint64_t)(slot + 1) << 32;
    walk_pump(in->call);
    return RUN_STARTED;
}

/* CLUSTER COUNTKEYSINSLOT slot */
enum run run_cluster_countkeysinslot(struct invocation *in)
{
    int64_t slot;

    if (!slot_parse(in, &slot, "ERR Invalid slot")) {
        return RUN_REPLIED;
    }
    struct walk *walk = walk_new(in, WALK_COUNT);
    walk->position = (uint64_t)slot << 32;
    walk->limit = (uint64_t)(slot + 1) << 32;
    walk_pump(in->call);
    return RUN_STARTED;
}
