#include "redis/command/data/key_scan.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/record/flush_record.h"
#include "redis/discovery/routing.h"
#include "redis/resp/slot_map.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/member.h"
#include "ring/slot.h"

#include <stdio.h>
#include <string.h>

enum {
    PAGE_KEYS = 1000,
    KEYS_PAGE_KEYS = 4000, /* The size of the pages of KEYS. */
    SCAN_PAGES_MAX = 64,   /* The most pages that one SCAN reads. */
    WANTED_MAX = SCAN_PAGES_MAX * PAGE_KEYS,
    SCAN_REPLY_SIZE = 1024 * 1024, /* A SCAN stops reading at this reply size. */
    SCAN_MS = 100,                 /* A SCAN stops reading after this time. */
    RANDOM_KEYS = 16,              /* RANDOMKEY picks one of this many adjacent keys. */
    POSITION_BITS = 46,
    BUCKETS_COUNT = 1 << (64 - POSITION_BITS),
    CROWDED_REPLY_PART = 8, /* Colliding keys may fill 1/8 of client-output-max-bytes. */
};

static const uint64_t POSITION_END = (uint64_t)SLOTS_COUNT << 32;

/* Return the transaction that the call is nested in, or NULL. */
static struct session_nested *nested_of(const struct call *call)
{
    return call->session == NULL ? NULL : call->session->nested;
}

/* Return the range watch for a scan of the keys of `database` that match `pattern`, or 0. */
static uint64_t watch_of(const struct call *call, uint8_t database, struct bytes pattern)
{
    struct session_nested *nested = nested_of(call);

    if (nested == NULL || !options_has_transactions(call->clients->options, database)) {
        return 0;
    }
    (void)key_range_add(&nested->scanned, (uint16_t)(1U << database), glob_literal_prefix(pattern));
    return txn_view_range_watch(nested->overlay.view);
}

/* ---- Ranges ---- */

static uint64_t slot_position(const struct place *place, uint32_t partition)
{
    return (uint64_t)slot_partition_first(partition, place->partitions_count) << 32;
}

/* Return true if the scan covers the partition in cluster mode. SCAN and a flush include partitions
 * that have just moved away, because they may meet a key twice but must not miss one. */
static bool covers_partition(const struct call *call, uint32_t partition)
{
    const struct key_scan *scan = call->state;

    if (scan->disputed != NULL) {
        return scan->disputed[partition];
    }
    return slot_map_is_local(clients_view(call->clients), partition) ||
           ((scan->kind == KEY_SCAN_PAGE || scan->kind == KEY_SCAN_FLUSH) &&
            routing_was_local(call->session, partition));
}

/* Set `position` and `end` to the next range to read. Return false if none is left. */
static bool next_range(struct call *call, struct key_scan *scan)
{
    const struct cluster_view *view = clients_view(call->clients);
    bool whole = call->session->listener_mode == LISTENER_STANDALONE && scan->disputed == NULL;
    uint64_t limit = MIN(scan->limit, scan->matches_end);

    scan->position = MAX(scan->position, scan->matches_begin);
    if (scan->position >= limit || (!whole && view->place == NULL)) {
        return false;
    }
    if (whole) {
        scan->end = limit;
        return true;
    }
    const struct place *place = view->place;
    uint32_t partition = slot_partition((uint16_t)(scan->position >> 32), place->partitions_count);
    while (partition < place->partitions_count && !covers_partition(call, partition)) {
        partition++;
    }
    scan->position = MAX(scan->position, slot_position(place, partition));
    while (partition < place->partitions_count && covers_partition(call, partition)) {
        partition++;
    }
    scan->end = MIN(limit, slot_position(place, partition));
    return scan->position < scan->end;
}

/* ---- Pages ---- */

static uint64_t random_below(struct clients *clients, uint64_t end)
{
    uint64_t number;

    clients->io.random(clients->io.context, (uint8_t *)&number, sizeof(number));
    return number % end;
}

static bool is_visible(const struct call *call, struct bytes key)
{
    return call->session != NULL && session_may_list(call->session, key, false /* is_channel */);
}

/* One hash tag can hold most keys, and a random position rarely falls into its slot. If the page
 * ends inside the slot of the chosen key, draw again within that slot. The first choice stays if
 * no key follows the new position. */
static void take_random_key(struct call *call, const struct list_result *result)
{
    struct key_scan *scan = call->state;
    struct reply found = {.buf = &scan->found, .resp = call->resp};
    struct bytes *visible = ARENA_ARRAY(&call->clients->arena, struct bytes, result->keys_count);
    uint32_t count = 0;

    for (uint32_t i = 0; i < result->keys_count; i++) {
        visible[count] = result->keys[i];
        count += is_visible(call, result->keys[i]);
    }
    if (count == 0) {
        scan->seen = scan->redrawn; /* The search goes on, unless there is a first choice. */
        if (!scan->redrawn && scan->pages >= SCAN_PAGES_MAX) {
            scan->error = "ERR too few keys are readable by this user to pick one; use SCAN";
        }
        return;
    }
    struct bytes key = visible[random_below(call->clients, count)];
    uint64_t slot = slot_of(key);
    buf_clear(&scan->found);
    reply_bulk(&found, key);
    if (!scan->redrawn && result->position_next >> 32 == slot) {
        scan->redrawn = true;
        scan->position = slot << 32 | random_below(call->clients, 1ULL << 32);
        scan->limit = (slot + 1) << 32;
        scan->begin = scan->seen = scan->pages = 0;
        buf_clear(&scan->after);
    }
}

static bool is_in_buckets(const struct call *call, struct bytes key)
{
    const struct key_scan *scan = call->state;
    uint8_t secret[16], hash[16];

    if (scan->bucket == 0 && scan->bucket_end == BUCKETS_COUNT) {
        return true;
    }
    hash_siphash128(BYTES_LITERAL("scan"), clients_view(call->clients)->context_key, secret);
    hash_siphash128(key, secret, hash);
    uint32_t bucket = be32_at(hash) % BUCKETS_COUNT;
    return bucket >= scan->bucket && bucket < scan->bucket_end;
}

/* A SCAN call reads a crowded position alone and to its end. If the reply grows too large, the call
 * starts again with half as many buckets. */
static void scan_crowded_position(struct call *call)
{
    struct key_scan *scan = call->state;
    uint32_t buckets = scan->bucket_end - scan->bucket;

    scan->limit = scan->position + 1;
    if (buckets > 1 &&
        scan->found.size > call->clients->options->client_output_max_bytes / CROWDED_REPLY_PART) {
        scan->bucket_end = scan->bucket + buckets / 2;
        scan->matched = scan->seen = scan->pages = 0;
        buf_clear(&scan->found);
        buf_clear(&scan->after);
    }
}

/* The flush is not kept, and `ringfort undo-flush` must not take an earlier one for it. A node
 * whose disk has no space for the record keeps no flush, and must still be able to delete. */
static void record_flush(struct call *call)
{
    struct key_scan *scan = call->state;
    struct txn_view *view = nested_of(call)->overlay.view;
    uint32_t undo_s = options_flush_undo_s(call->clients->options);
    int64_t now_ms = txn_view_now_ms(view);
    const struct flush_record record = {.database = scan->database,
                                        .timestamp = (uint64_t)now_ms << 16};
    const struct bytes key = flush_record_key(&record, &scan->arena);

    if (undo_s > 0 && txn_view_has_space(view, key, DISK_SPACE_OK)) {
        (void)txn_view_put(
            view, key,
            &(struct txn_value){.bytes = flush_record_encode(&record, &scan->arena),
                                .expiry_ms = flush_record_expiry_ms(now_ms, undo_s)});
    }
}

static void delete_keys(struct call *call, const struct list_result *result)
{
    struct key_scan *scan = call->state;

    if (!options_has_transactions(call->clients->options, scan->database)) {
        scan->error = "ERR a transaction cannot flush a database that has keys but offers no "
                      "transactions; send the flush by itself; nothing was applied";
        return;
    }
    for (uint32_t i = 0; i < result->keys_count; i++) {
        (void)txn_view_delete(nested_of(call)->overlay.view,
                              key_encode(&scan->arena, scan->database, result->keys[i]));
    }
    if (result->keys_count > 0) {
        record_flush(call);
    }
}

static void add_match(struct call *call, struct bytes key)
{
    struct key_scan *scan = call->state;
    struct session_nested *nested = nested_of(call);

    scan->matched++;
    reply_bulk(&(struct reply){.buf = &scan->found, .resp = call->resp}, key);
    if (nested == NULL || scan->kind != KEY_SCAN_PAGE) {
        return;
    }
    nested->scans.listed_count++;
    if (nested->scans.uses_keys && scan->matched <= 2 * PAGE_KEYS) {
        struct bytes encoded = key_encode(&scan->arena, scan->database, key);
        if (!txn_view_is_written(nested->overlay.view, encoded)) {
            txn_view_prefetch(nested->overlay.view, encoded);
        }
    }
}

static void take_keys(struct call *call, const struct list_result *result)
{
    struct key_scan *scan = call->state;

    /* The skipped keys are an estimate, which serves only the COUNT of a SCAN. */
    scan->seen += result->keys_count + (scan->kind == KEY_SCAN_PAGE ? result->skipped_count : 0);
    if (scan->kind == KEY_SCAN_DIGEST) {
        scan->on_page(call, result);
        return;
    }
    if (scan->kind == KEY_SCAN_COUNT || result->keys_count == 0) {
        return;
    }
    if (scan->kind == KEY_SCAN_RANDOM) {
        take_random_key(call, result);
        return;
    }
    if (scan->kind == KEY_SCAN_FLUSH) {
        delete_keys(call, result);
        return;
    }
    uint64_t budget = GLOB_STEPS;
    for (uint32_t i = 0; i < result->keys_count && scan->error == NULL; i++) {
        struct bytes key = result->keys[i];
        if ((scan->skipped_types >> result->types[i] & 1) != 0 ||
            (scan->kind == KEY_SCAN_SLOT && scan->matched == scan->wanted)) {
            continue;
        }
        enum glob_result match =
            scan->all_keys ? GLOB_MATCH : glob_match(scan->pattern, key, &budget);
        scan->error = match == GLOB_OVER_BUDGET ? ERROR_PATTERN_COST : NULL;
        if (match == GLOB_MATCH && is_in_buckets(call, key) && is_visible(call, key)) {
            add_match(call, key);
        }
    }
}

void key_scan_fail(struct key_scan *scan, const struct op_result *result)
{
    scan->failure = (struct op_result){
        .outcome = result->outcome,
        .slot = result->slot,
        .needed = result->needed,
        .got = result->got,
        .waited_ms = result->waited_ms,
    };
}

static void on_listed(struct call *call, const void *answer)
{
    const struct list_result *result = answer;
    struct key_scan *scan = call->state;

    ASSERT(scan->listing);
    scan->listing = false;
    if (result->outcome != OUTCOME_DONE) {
        scan->failure = (struct op_result){
            .outcome = result->outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
        key_scan_pump(call);
        return;
    }
    bool crowded = scan->kind == KEY_SCAN_PAGE && result->after.size > 0;
    if (crowded && scan->after.size == 0 && scan->seen > 0) {
        scan->limit = scan->position; /* The next SCAN call begins with this position. */
        key_scan_pump(call);
        return;
    }
    struct list_result merged;
    if (nested_of(call) != NULL && scan->disputed == NULL) { /* Else `seen` has the changes. */
        arena_reset(&scan->arena);
        merged = txn_overlay_page(&nested_of(call)->overlay, &scan->query, result, &scan->arena);
        result = &merged;
    }
    ASSERT(result->position_next > scan->position || result->after.size > 0);
    scan->position = result->position_next;
    buf_clear(&scan->after);
    buf_put_bytes(&scan->after, result->after);
    take_keys(call, result);
    if (crowded) {
        scan_crowded_position(call);
    }
    if (scan->found.size > call->claim.size &&
        !call_claim(call, scan->found.size - call->claim.size)) {
        buf_release(&scan->found);
    }
    key_scan_pump(call);
}

/* After a flush, a transaction sees only its own keys. */
static void on_flushed_page(struct call *call)
{
    const struct key_scan *scan = call->state;

    on_listed(call, &(struct list_result){.outcome = OUTCOME_DONE, .position_next = scan->end});
}

/* ---- The scan loop ---- */

static uint32_t scan_left_ms(const struct call *call)
{
    uint64_t passed_ms = (call->clients->now.ns - call->started_ns) / NS_PER_MS;

    return SCAN_MS - (uint32_t)MIN(passed_ms, (uint64_t)SCAN_MS);
}

/* Return true if the scan should stop, because it failed or reached a limit. */
static bool should_stop(struct call *call)
{
    struct key_scan *scan = call->state;

    if (call->session == NULL || scan->failure.outcome != OUTCOME_DONE || scan->error != NULL ||
        call->lacks_memory || scan->found.size > call->clients->options->client_output_max_bytes) {
        return true;
    }
    if (nested_of(call) != NULL && !txn_view_continue_wait(nested_of(call)->overlay.view)) {
        return true;
    }
    if (scan->kind == KEY_SCAN_RANDOM) {
        return scan->seen > 0;
    }
    if (scan->kind == KEY_SCAN_PAGE && scan->after.size > 0) {
        return false; /* A cursor cannot point between two pages of one position. */
    }
    if (scan->kind == KEY_SCAN_PAGE && scan->pages > 0 && scan_left_ms(call) == 0) {
        return true;
    }
    return (scan->kind == KEY_SCAN_PAGE || scan->kind == KEY_SCAN_SLOT) &&
           (scan->seen >= scan->wanted || scan->pages >= SCAN_PAGES_MAX ||
            scan->found.size > SCAN_REPLY_SIZE);
}

/* Request the next page. Return false at the end of the scan. */
static bool next_page(struct call *call)
{
    struct key_scan *scan = call->state;

    while (!next_range(call, scan)) {
        if (scan->kind == KEY_SCAN_RANDOM && scan->begin > 0) { /* Wrap around. */
            scan->limit = scan->begin;
            scan->position = scan->begin = 0;
            continue;
        }
        if (scan->kind == KEY_SCAN_FLUSH) {
            (void)txn_view_flush(nested_of(call)->overlay.view, scan->database);
        }
        if (scan->database < scan->database_last) {
            scan->database++;
            scan->position = 0;
            continue;
        }
        scan->position = scan->limit;
        return false;
    }
    /* RANDOMKEY reads full pages after the first, because many deleted keys may precede a live
     * one. */
    bool all = scan->wanted == 0 || (scan->kind == KEY_SCAN_PAGE && scan->after.size > 0) ||
               (scan->kind == KEY_SCAN_RANDOM && scan->pages > 0);
    uint64_t wanted = all ? PAGE_KEYS : MIN(scan->wanted - scan->seen, (uint64_t)PAGE_KEYS);
    /* Many clients call SCAN only once, so its first page is no reason to read ahead. */
    bool continues = scan->kind == KEY_SCAN_PAGE ? scan->has_cursor || scan->wanted > PAGE_KEYS
                                                 : scan->wanted == 0;
    scan->query = (struct list_query){
        .database = scan->database,
        .r = call->consistency.chosen_r,
        .regional = call->consistency.regional,
        .position = scan->position,
        .position_end = scan->end,
        .after = buf_bytes(&scan->after),
        .count_max = scan->kind == KEY_SCAN_ALL ? KEYS_PAGE_KEYS : (uint32_t)wanted,
        .pattern = scan->all_keys ? (struct bytes){0} : scan->pattern,
        .skipped_types = scan->skipped_types,
        .continues = continues,
        .timeout_ms = call->consistency.timeout_ms,
        .enough_ms = scan->kind == KEY_SCAN_PAGE ? scan_left_ms(call) : 0,
    };
    scan->listing = true;
    scan->pages++;
    if (nested_of(call) != NULL &&
        txn_view_is_flushed(nested_of(call)->overlay.view, scan->database)) {
        call_sleep(call, call->clients->now.ns + 1, on_flushed_page);
        return true;
    }
    scan->query.watch = watch_of(call, scan->database, scan->query.pattern);
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_LIST, .list = &scan->query},
                    on_listed, &(struct list_result){.outcome = OUTCOME_BUSY});
    return true;
}

static void reply_scan(struct reply *reply, const struct key_scan *scan)
{
    char cursor[24];
    uint64_t next = scan->position % POSITION_END;

    if (scan->position >= scan->matches_end) {
        next = 0;
    }
    if (scan->bucket_end < BUCKETS_COUNT) {
        next = (uint64_t)scan->bucket_end << POSITION_BITS | (scan->limit - 1);
    }
    snprintf(cursor, sizeof(cursor), "%llu", (unsigned long long)next);
    reply_array(reply, 2);
    reply_bulk_text(reply, cursor);
    reply_array(reply, scan->matched);
    buf_put_bytes(reply->buf, buf_bytes(&scan->found));
}

static void reply_result(struct call *call)
{
    struct key_scan *scan = call->state;
    struct reply reply = call_reply(call);

    if (scan->failure.outcome != OUTCOME_DONE) {
        outcome_check(&reply, &scan->failure, false);
    } else if (scan->error != NULL) {
        reply_error(&reply, scan->error);
    } else if (scan->found.size > call->clients->options->client_output_max_bytes) {
        reply_error(&reply, "ERR the reply is larger than client-output-max-bytes; use SCAN");
    } else if (call->lacks_memory) {
        (void)call_reply_if_refused(call, &reply);
    } else if (scan->kind == KEY_SCAN_DIGEST) {
        scan->put_reply(call, &reply);
    } else if (scan->kind == KEY_SCAN_FLUSH) {
        reply_ok(&reply);
    } else if (scan->kind == KEY_SCAN_PAGE) {
        reply_scan(&reply, scan);
    } else if (scan->kind == KEY_SCAN_RANDOM && scan->found.size == 0) {
        reply_null(&reply);
    } else if (scan->kind == KEY_SCAN_RANDOM) {
        buf_put_bytes(reply.buf, buf_bytes(&scan->found));
    } else if (scan->kind == KEY_SCAN_ALL || scan->kind == KEY_SCAN_SLOT) {
        reply_array(&reply, scan->matched);
        buf_put_bytes(reply.buf, buf_bytes(&scan->found));
    } else {
        reply_integer(&reply, MAX((int64_t)scan->seen, (int64_t)0));
    }
}

/* A script must not go on with a part of the keys, so a failed scan aborts its transaction. */
static void finish(struct call *call)
{
    if (nested_of(call) != NULL) {
        nested_of(call)->has_failed = call->failed;
    }
    call_finish(call);
}

void key_scan_pump(struct call *call)
{
    struct key_scan *scan = call->state;

    if (scan->pumping || scan->finished) {
        return;
    }
    scan->pumping = true;
    while (!scan->listing && !scan->paused && !scan->finished) {
        if (should_stop(call) || !next_page(call)) {
            scan->finished = true;
        }
    }
    scan->pumping = false;
    if (scan->finished) {
        reply_result(call);
        finish(call);
    }
}

void key_scan_release(struct call *call)
{
    struct key_scan *scan = call->state;

    buf_release(&scan->found);
    buf_release(&scan->after);
    arena_release(&scan->arena);
    mem_free(scan->disputed);
    mem_free((void *)(uintptr_t)scan->pattern.data);
}

void key_scan_init(struct key_scan *scan, const struct call *call, enum key_scan_kind kind)
{
    buf_init(&scan->found, (size_t)1 << 46);
    buf_init(&scan->after, SIZE_MAX); /* A replica chooses the key, within one frame. */
    arena_init(&scan->arena, 16 * 1024);
    scan->kind = kind;
    scan->all_keys = true;
    scan->database = scan->database_last = call->database;
    scan->limit = scan->matches_end = POSITION_END;
    scan->bucket_end = BUCKETS_COUNT;
}

static struct key_scan *key_scan_new(struct invocation *in, enum key_scan_kind kind)
{
    struct key_scan *scan = mem_alloc_zero(1, sizeof(*scan));

    key_scan_init(scan, in->call, kind);
    return call_set_state(in->call, scan, key_scan_release);
}

static void set_pattern(struct key_scan *scan, struct bytes pattern)
{
    uint8_t *copy = mem_alloc(pattern.size + 1);

    memcpy(copy, pattern.data, pattern.size);
    mem_free((void *)(uintptr_t)scan->pattern.data);
    scan->pattern = (struct bytes){copy, pattern.size};
    scan->all_keys = pattern.size == 1 && pattern.data[0] == '*';
    struct bytes prefix = glob_literal_prefix(pattern);
    /* No key has a prefix above KEY_USER_MAX, so any one slot gives the right result. */
    bool has_slot =
        prefix.size == pattern.size || prefix.size > KEY_USER_MAX || slot_has_tag(prefix);
    scan->matches_begin = has_slot ? (uint64_t)slot_of(prefix) << 32 : 0;
    scan->matches_end = has_slot ? scan->matches_begin + (1ULL << 32) : POSITION_END;
}

/* ---- Commands ---- */

enum run key_scan_flush(struct invocation *in, uint8_t first, uint8_t last)
{
    struct key_scan *scan = key_scan_new(in, KEY_SCAN_FLUSH);

    ASSERT(nested_of(in->call) != NULL);
    scan->database = first;
    scan->database_last = last;
    key_scan_pump(in->call);
    return RUN_STARTED;
}

enum run run_keys(struct invocation *in)
{
    set_pattern(key_scan_new(in, KEY_SCAN_ALL), in->argv[1]);
    key_scan_pump(in->call);
    return RUN_STARTED;
}

/* Return a bit for each enum value_type whose name is not `name`. */
static unsigned types_other_than(struct bytes name)
{
    unsigned types = 0;

    for (unsigned type = 0; type < VALUE_TYPES_COUNT; type++) {
        types |= (unsigned)!bytes_match_option(name, data_type_of(type)->name) << type;
    }
    return types;
}

/* Parse [MATCH pattern] [COUNT count] [TYPE type]. Return false after replying with an error. */
static bool scan_options(struct invocation *in, struct key_scan *scan)
{
    const struct bytes *pattern = NULL; /* Only the last one counts. */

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
            scan->wanted = (uint32_t)MIN(count, (int64_t)WANTED_MAX);
        } else if (bytes_match_option(word, "MATCH") && has_value) {
            pattern = &in->argv[i + 1];
        } else if (bytes_match_option(word, "TYPE") && has_value) {
            scan->skipped_types = types_other_than(value);
        } else {
            reply_error(&in->reply, member_scan_option_error(word));
            return false;
        }
    }
    if (pattern != NULL) {
        set_pattern(scan, *pattern);
    }
    return true;
}

/* A script that calls SCAN again is in a loop, and waits for the replicas each time. Its pages
 * double in size, and their keys are loaded together if it has used those of the last page. */
static void adapt_to_loop(struct key_scan *scan, struct session_nested *nested)
{
    struct scan_history *history = &nested->scans;
    uint32_t used_count;

    (void)txn_view_used(nested->overlay.view, &used_count);
    if (history->listed_count > 0) {
        history->uses_keys = 2 * (used_count - history->used_count) >= history->listed_count;
    }
    scan->wanted = MAX(scan->wanted, MIN(2 * history->wanted, (uint32_t)PAGE_KEYS));
    history->wanted = scan->wanted;
    history->used_count = used_count;
    history->listed_count = 0;
}

enum run run_scan(struct invocation *in)
{
    uint64_t cursor;

    if (!member_parse_cursor(&in->reply, in->argv[1], &cursor)) {
        return RUN_REPLIED;
    }
    struct key_scan *scan = key_scan_new(in, KEY_SCAN_PAGE);
    scan->wanted = 10;
    scan->has_cursor = cursor != 0;
    scan->position = cursor % POSITION_END;
    scan->bucket = (uint32_t)(cursor >> POSITION_BITS);
    scan->limit = scan->bucket > 0 ? scan->position + 1 : POSITION_END;
    if (!scan_options(in, scan)) {
        return RUN_REPLIED;
    }
    if (nested_of(in->call) != NULL) {
        adapt_to_loop(scan, nested_of(in->call));
    }
    key_scan_pump(in->call);
    return RUN_STARTED;
}

enum run run_randomkey(struct invocation *in)
{
    struct key_scan *scan = key_scan_new(in, KEY_SCAN_RANDOM);

    scan->wanted = RANDOM_KEYS;
    scan->position = scan->begin = random_below(in->clients, POSITION_END);
    key_scan_pump(in->call);
    return RUN_STARTED;
}

static void on_counted(struct call *call, const void *answer)
{
    const struct count_result *result = answer;
    struct reply reply = call_reply(call);
    struct op_result outcome = {.outcome = result->outcome};
    int64_t change = nested_of(call) == NULL ? 0 : nested_of(call)->keys_change;

    if (result->outcome == OUTCOME_DONE && call->state != NULL) {
        struct key_scan *scan = call->state;
        scan->seen = result->keys[call->database] + (uint64_t)change;
        key_scan_pump(call);
        return;
    }
    if (result->outcome == OUTCOME_DONE) {
        reply_integer(&reply, MAX((int64_t)result->keys[call->database] + change, (int64_t)0));
    } else if (result->outcome == OUTCOME_BUSY) {
        outcome_check(&reply, &outcome, false);
    } else {
        reply_error(&reply, "TRYAGAIN not enough nodes answered to count all keys");
    }
    finish(call);
}

enum run run_dbsize(struct invocation *in)
{
    if (in->session->listener_mode == LISTENER_CLUSTER) { /* Count this node's slots only. */
        key_scan_new(in, KEY_SCAN_COUNT);
        key_scan_pump(in->call);
        return RUN_STARTED;
    }
    const struct place *place = clients_view(in->clients)->place;
    struct count_query count = {
        .timeout_ms = in->call->consistency.timeout_ms,
        .regional = in->call->consistency.regional,
        .is_durable = true,
        .database = in->call->database,
        .watch = place == NULL ? 0 : watch_of(in->call, in->call->database, (struct bytes){0})};
    if (count.watch != 0) {
        count.regional = false;
        count.disputed = mem_alloc_zero(place->partitions_count, sizeof(bool));
        key_scan_new(in, KEY_SCAN_COUNT)->disputed = count.disputed;
    }
    operation_query(in->call, (struct cluster_query){CLUSTER_QUERY_COUNT, .count = count},
                    on_counted, &(struct count_result){.outcome = OUTCOME_BUSY});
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
    struct key_scan *scan = key_scan_new(in, KEY_SCAN_SLOT);
    scan->wanted = (uint32_t)MIN(count, (int64_t)WANTED_MAX);
    scan->position = (uint64_t)slot << 32;
    scan->limit = (uint64_t)(slot + 1) << 32;
    key_scan_pump(in->call);
    return RUN_STARTED;
}

enum run run_cluster_countkeysinslot(struct invocation *in)
{
    int64_t slot;

    if (!slot_parse(in, &slot, "ERR Invalid slot")) {
        return RUN_REPLIED;
    }
    struct key_scan *scan = key_scan_new(in, KEY_SCAN_COUNT);
    scan->position = (uint64_t)slot << 32;
    scan->limit = (uint64_t)(slot + 1) << 32;
    key_scan_pump(in->call);
    return RUN_STARTED;
}
