#include "node/command/data/fanout.h"

#include "node/command/data/object.h"
#include "node/session/admission.h"
#include "node/session/call.h"
#include "node/session/consistency.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/session/session.h"
#include "ring/slot.h"

#include <string.h>

enum {
    MULTI_BLOCK_SIZE = 4096,
    MULTI_MEMORY_PART = 2, /* All MGETs together may hold 1/2 of maxmemory-clients. */
};

static void on_part(struct call *call, uint32_t part, const struct op_result *result);

static void multi_free(struct call *call)
{
    struct multi *multi = call->multi;

    arena_release(&multi->arena);
    buf_release(&multi->walk.found);
    buf_release(&multi->walk.after);
    mem_free((void *)(uintptr_t)multi->walk.pattern.data);
    mem_free(multi);
}

struct multi *multi_new(struct call *call, uint32_t parts_count)
{
    struct multi *multi = mem_alloc_zero(1, sizeof(*multi));

    ASSERT(call->multi == NULL);
    arena_init(&multi->arena, MULTI_BLOCK_SIZE);
    buf_init(&multi->walk.found, (size_t)1 << 46);
    buf_init(&multi->walk.after, (size_t)2 * KEY_USER_MAX);
    multi->parts = arena_alloc_zero(&multi->arena, sizeof(*multi->parts) * parts_count);
    multi->parts_count = parts_count;
    call->multi = multi;
    call->on_free = multi_free;
    call->on_op = on_part;
    return multi;
}

void multi_set_key(struct call *call, struct multi_part *part, struct bytes user)
{
    struct multi *multi = call->multi;

    part->key = key_encode(&multi->arena, call->database, user);
    part->user = arena_copy_bytes(&multi->arena, user);
    if ((call->command->traits & COMMAND_RESETS_IDLE) != 0 && !call->session->mode.no_touch) {
        use_note(call->clients, call->database, key_position(part->key));
    }
}

/* Return true if no more parts should start: the client has disconnected, or a read has failed. The
 * failure of one write does not cancel the others. */
static bool is_cancelled(const struct call *call)
{
    const struct multi *multi = call->multi;

    return call->session == NULL || (multi->failed && !call->writes);
}

static void start_part(struct call *call, uint32_t index)
{
    struct multi *multi = call->multi;
    struct multi_part *part = multi->parts + index;
    struct op op = operation_for_key(call, multi->kind, part->key);

    if (multi->kind == OP_SET) {
        op.value = part->value;
        op.stamp = multi->stamp;
    }
    multi->in_flight++;
    call->value_use = multi->keep_values ? VALUE_WHOLE : VALUE_UNUSED;
    operation_start(call, index, &op);
}

static void request_timestamp(struct call *call);

/* Restart the call with a newer timestamp if a replica rejected the current one as stale. This is
 * safe only if no key can have been written. Return true if the call restarted. */
static bool retry_with_new_timestamp(struct call *call)
{
    struct multi *multi = call->multi;
    uint64_t until_ns = call->started_ns + (uint64_t)call->consistency.timeout_ms * 1000000;

    if (!multi->stale || multi->stamps == MULTI_STAMPS_MAX || call->session == NULL ||
        call->clients->now.ns >= until_ns) {
        return false;
    }
    for (uint32_t i = 0; i < multi->parts_count; i++) {
        enum outcome outcome = multi->parts[i].outcome;
        if (outcome == OUTCOME_DONE || outcome == OUTCOME_UNCERTAIN) {
            return false;
        }
    }
    for (uint32_t i = 0; i < multi->parts_count; i++) {
        multi->parts[i].outcome = OUTCOME_DONE;
    }
    multi->next = multi->timeouts = 0;
    multi->failed = multi->stale = false;
    request_timestamp(call);
    return true;
}

/* Return true if another part may start. An otherwise idle node allows more parts, because they
 * share one fsync. With `try_all`, parts that only wait for unresponsive replicas do not count, so
 * that their timeouts overlap. */
static bool may_start(const struct call *call)
{
    uint32_t in_flight = call->multi->in_flight;
    uint32_t stalled = call->multi->try_all ? admission_stalled_count(call->clients) : 0;

    return in_flight < MULTI_CONCURRENCY + MIN(stalled, (uint32_t)MULTI_HOPING_MAX) ||
           (in_flight < MULTI_CONCURRENCY_MAX && admission_has_spare(call->clients));
}

void multi_pump(struct call *call)
{
    struct multi *multi = call->multi;

    if (multi->pumping) {
        return; /* A part completed synchronously. The outer call continues the loop. */
    }
    multi->pumping = true;
    uint32_t yield_at = multi->next + MULTI_SLICE;
    while (multi->next < multi->parts_count && may_start(call) && !is_cancelled(call)) {
        if (multi->next == yield_at) {
            multi->pumping = false;
            if (multi->in_flight == 0) { /* Otherwise the next completion resumes the loop. */
                call_sleep(call, call->clients->now.ns + 1, multi_pump);
            }
            return;
        }
        uint32_t index = multi->next++;
        if (multi->parts[index].outcome ==
            OUTCOME_DONE) { /* Skip parts that were already refused. */
            start_part(call, index);
        }
    }
    multi->pumping = false;
    if (multi->in_flight == 0 && !retry_with_new_timestamp(call)) {
        multi->on_end(call);
    }
}

/* ---- One timestamp for all writes ---- */

static uint16_t partition_of(const struct call *call, const struct multi_part *part)
{
    const struct place *place = clients_view(call->clients)->place;

    return slot_partition(key_slot(part->key), place->partitions_count);
}

/* Fail all remaining parts with OUTCOME_BUSY. */
static void refuse_all(struct multi *multi)
{
    for (; multi->next < multi->parts_count; multi->next++) {
        multi->parts[multi->next].outcome = OUTCOME_BUSY;
    }
    multi->failed = true;
    multi->first_bad =
        (struct op_result){.outcome = OUTCOME_BUSY, .slot = key_slot(multi->parts[0].key)};
}

static void record_failure(struct multi *multi, enum outcome outcome,
                           const struct op_result *result)
{
    if (!multi->failed) {
        multi->failed = true;
        multi->first_bad = (struct op_result){
            .outcome = outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
    }
}

/* Start the writes, except in partitions where too few replicas reported their clocks. */
static void on_stamped(struct call *call, const struct stamp_result *result)
{
    struct multi *multi = call->multi;

    if (result == NULL) {
        refuse_all(multi);
        multi_pump(call);
        return;
    }
    multi->stamp = result->timestamp;
    if (result->unmet_count > 0) {
        const struct place *place = clients_view(call->clients)->place;
        bool *unmet = arena_alloc_zero(&multi->arena, place->partitions_count);
        for (uint32_t i = 0; i < result->unmet_count; i++) {
            unmet[result->unmet[i]] = true;
        }
        for (uint32_t i = 0; i < multi->parts_count; i++) {
            struct multi_part *part = &multi->parts[i];
            part->outcome = unmet[partition_of(call, part)] ? result->why.outcome : part->outcome;
        }
        record_failure(multi, result->why.outcome, &result->why);
    }
    multi_pump(call);
}

static void request_timestamp(struct call *call)
{
    struct multi *multi = call->multi;
    struct bytes *keys = ARENA_ARRAY(&multi->arena, struct bytes, multi->parts_count);

    for (uint32_t i = 0; i < multi->parts_count; i++) {
        keys[i] = multi->parts[i].key;
    }
    const struct view *view = clients_view(call->clients);
    const struct consistency_options *terms = &call->consistency;
    unsigned w = terms->w != 0 ? terms->w : view->w;
    multi->stamps++;
    operation_stamp(call,
                    &(struct stamp_query){
                        .keys = keys,
                        .count = multi->parts_count,
                        .timeout_ms = call->consistency.timeout_ms,
                        .waited_ms = call->consistency.waited_ms,
                        .one_round = terms->one_round,
                        .few = terms->sloppy || w < view->r,
                    },
                    on_stamped);
}

void multi_pump_stamped(struct call *call)
{
    if (call->multi->parts_count == 1 || clients_view(call->clients)->place == NULL) {
        multi_pump(call);
    } else {
        request_timestamp(call);
    }
}

/* ---- Results ---- */

/* Keep a value for the reply. The reply must fit client-output-max-bytes, and the values of all
 * calls must fit half of maxmemory-clients, because a reply is copied while it is sent. A call that
 * exceeds a limit by itself gets a permanent error instead of -BUSY. */
static void keep_value(struct call *call, struct multi_part *part, const struct op_result *result)
{
    struct multi *multi = call->multi;
    struct clients *clients = call->clients;
    uint64_t budget = clients->options->clients_max_bytes / MULTI_MEMORY_PART;
    uint64_t call_bytes = call->kept_bytes + result->value.size;

    if (call_bytes > clients->options->client_output_max_bytes) {
        call->exceeded_limit = "client-output-max-bytes";
    } else if (budget != 0 && call_bytes > budget) {
        call->exceeded_limit = "half of maxmemory-clients";
    }
    if (call->exceeded_limit != NULL ||
        (budget != 0 && calls_kept_bytes(clients) + result->value.size > budget)) {
        part->outcome = OUTCOME_BUSY;
        return;
    }
    call_keep_bytes(call, result->value.size);
    part->value = arena_copy_bytes(&multi->arena, result->value);
}

/* Count a part that timed out. After MULTI_TIMEOUTS_MAX of them, fail the parts that have not
 * started. Otherwise unresponsive replicas could delay a large write for minutes. */
static void count_timeout(struct call *call, const struct op_result *result)
{
    struct multi *multi = call->multi;

    if (multi->try_all || result->outcome == OUTCOME_DONE ||
        result->waited_ms < call->consistency.timeout_ms / 2 ||
        ++multi->timeouts < MULTI_TIMEOUTS_MAX) {
        return;
    }
    while (multi->next < multi->parts_count) {
        multi->parts[multi->next++].outcome = OUTCOME_NO_QUORUM;
    }
}

static void on_part(struct call *call, uint32_t index, const struct op_result *result)
{
    struct multi *multi = call->multi;
    struct multi_part *part = multi->parts + index;

    ASSERT(index < multi->parts_count);
    ASSERT(multi->in_flight > 0);
    multi->in_flight--;
    part->outcome = result->outcome;
    part->found = result->found;
    count_timeout(call, result);
    if (call->writes) {
        outcome_record_write(call, result);
    }
    if (result->outcome == OUTCOME_DONE && multi->keep_values && result->found) {
        keep_value(call, part, result);
    }
    multi->stale = multi->stale || result->stale;
    if (part->outcome != OUTCOME_DONE) {
        record_failure(multi, part->outcome, result);
    }
    multi_pump(call);
}

bool multi_read_failed(struct call *call, struct reply *reply)
{
    if (call->exceeded_limit != NULL) {
        reply_error_printf(reply, "ERR the reply is larger than %s; ask for fewer keys at a time",
                           call->exceeded_limit);
        return true;
    }
    return call->multi->failed && !outcome_check(reply, &call->multi->first_bad, false);
}
