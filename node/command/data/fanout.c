#include "node/command/data/fanout.h"

#include "ring/slot.h"

#include <string.h>

enum {
    MULTI_BLOCK_SIZE = 4096,
    MULTI_MEMORY_PART = 2, /* Of maxmemory-clients. */
};

static void on_part(struct call *call, uint32_t part, const struct op_result *result);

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
    call->on_op = on_part;
    return multi;
}

void multi_free(struct clients *clients, struct multi *multi)
{
    ASSERT(clients->multi_bytes >= multi->value_bytes);
    clients->multi_bytes -= multi->value_bytes;
    arena_release(&multi->arena);
    buf_release(&multi->walk.found);
    buf_release(&multi->walk.after);
    mem_free((void *)(uintptr_t)multi->walk.pattern.data);
    mem_free(multi);
}

void multi_set_key(struct call *call, struct multi_part *part, struct bytes user)
{
    struct multi *multi = call->multi;

    part->key = key_encode(&multi->arena, call->database, user);
    part->user = arena_copy_bytes(&multi->arena, user);
    if ((call->command->traits & COMMAND_USES) != 0 && !call->session->no_touch) {
        use_note(call->clients, call->database, key_position(part->key));
    }
}

/* What a client that went away, or a failure that settles the answer, makes needless. Writes go on:
 * one that has been asked for is not taken back because another failed. */
static bool is_over(const struct call *call)
{
    const struct multi *multi = call->multi;

    return call->session == NULL || (multi->failed && !call->writes);
}

static void start_part(struct call *call, uint32_t index)
{
    struct multi *multi = call->multi;
    struct multi_part *part = multi->parts + index;
    struct op op = command_op_on(call, multi->kind, part->key);

    if (multi->kind == OP_SET) {
        op.value = part->value;
        op.stamp = multi->stamp;
    }
    multi->in_flight++;
    call->skims = !multi->keep_values;
    call_start(call, index, &op);
}

static void ask_stamp(struct call *call);

/* An owner could not write its key under this timestamp. Where no key was written nobody has seen
 * it, and a newer one is as good. */
static bool begins_again(struct call *call)
{
    struct multi *multi = call->multi;
    uint64_t until_ns = call->started_ns + (uint64_t)call->terms.timeout_ms * 1000000;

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
    ask_stamp(call);
    return true;
}

/* Some are always under way; more where nobody else has use for the node, since a sync of the disk
 * serves all that wait for it. Who tries all would else wait for silent members once
 * for each few. */
static bool may_start(const struct call *call)
{
    uint32_t in_flight = call->multi->in_flight;
    uint32_t hoping = call->multi->try_all ? turns_hoping(call->clients) : 0;

    return in_flight < MULTI_CONCURRENCY + MIN(hoping, (uint32_t)MULTI_HOPING_MAX) ||
           (in_flight < MULTI_CONCURRENCY_MAX && turns_are_spare(call->clients));
}

void multi_pump(struct call *call)
{
    struct multi *multi = call->multi;

    if (multi->pumping) {
        return; /* A part ended while it was being started: the loop below goes on. */
    }
    multi->pumping = true;
    uint32_t yield_at = multi->next + MULTI_SLICE;
    while (multi->next < multi->parts_count && may_start(call) && !is_over(call)) {
        if (multi->next == yield_at) {
            multi->pumping = false;
            if (multi->in_flight == 0) { /* Otherwise the next part that ends continues. */
                call_sleep(call, call->clients->now.ns + 1);
            }
            return;
        }
        uint32_t index = multi->next++;
        if (multi->parts[index].outcome == OUTCOME_DONE) { /* Else it was refused before. */
            start_part(call, index);
        }
    }
    multi->pumping = false;
    if (multi->in_flight == 0 && !begins_again(call)) {
        multi->on_end(call);
    }
}

/* ---- One timestamp for all ---- */

static uint16_t partition_of(const struct call *call, const struct multi_part *part)
{
    const struct place *place = clients_view(call->clients)->place;

    return slot_partition(key_slot(part->key), place->partitions_count);
}

/* The node has too much to do even to ask for a timestamp. */
static void refuse_all(struct multi *multi)
{
    for (; multi->next < multi->parts_count; multi->next++) {
        multi->parts[multi->next].outcome = OUTCOME_BUSY;
    }
    multi->failed = true;
    multi->first_bad =
        (struct op_result){.outcome = OUTCOME_BUSY, .slot = key_slot(multi->parts[0].key)};
}

static void note_bad(struct multi *multi, enum outcome outcome, const struct op_result *result)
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

/* Keys in partitions whose owners have not told their clocks are not written. */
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
        note_bad(multi, result->why.outcome, &result->why);
    }
    multi_pump(call);
}

static void ask_stamp(struct call *call)
{
    struct multi *multi = call->multi;
    struct bytes *keys = ARENA_ARRAY(&multi->arena, struct bytes, multi->parts_count);

    for (uint32_t i = 0; i < multi->parts_count; i++) {
        keys[i] = multi->parts[i].key;
    }
    const struct view *view = clients_view(call->clients);
    const struct terms *terms = &call->terms;
    unsigned w = terms->w != 0 ? terms->w : view->w;
    multi->stamps++;
    call->on_stamped = on_stamped;
    call_stamp(call, &(struct stamp_query){
                         .keys = keys,
                         .count = multi->parts_count,
                         .timeout_ms = call->terms.timeout_ms,
                         .waited_ms = call->terms.waited_ms,
                         .one_round = terms->one_round,
                         .few = terms->sloppy || w < view->r,
                     });
}

void multi_pump_stamped(struct call *call)
{
    if (call->multi->parts_count == 1 || clients_view(call->clients)->place == NULL) {
        multi_pump(call);
    } else {
        ask_stamp(call);
    }
}

/* ---- Results ---- */

/* Keep what MGET will show. Its whole reply must fit what a client may leave unread; and what all
 * MGETs keep a part of what clients may take, since each reply is there several times when it
 * leaves. Who would need more than that alone is told so: to come again would not help. */
static void take_value(struct call *call, struct multi_part *part, const struct op_result *result)
{
    struct multi *multi = call->multi;
    struct clients *clients = call->clients;
    uint64_t most = clients->options->clients_max_bytes / MULTI_MEMORY_PART;
    uint64_t own = multi->value_bytes + result->value.size;

    if (own > clients->options->client_output_max_bytes) {
        multi->too_large = "client-output-max-bytes";
    } else if (most != 0 && own > most) {
        multi->too_large = "half of maxmemory-clients";
    }
    if (multi->too_large != NULL ||
        (most != 0 && clients->multi_bytes + result->value.size > most)) {
        part->outcome = OUTCOME_BUSY;
        return;
    }
    multi->value_bytes = own;
    clients->multi_bytes += result->value.size;
    part->value = arena_copy_bytes(&multi->arena, result->value);
}

/* Owners that are silent cost each key its whole time. A write of many would hold its client up for
 * minutes, so that what has not been begun by then never is, and counts as refused. */
static void note_wait(struct call *call, const struct op_result *result)
{
    struct multi *multi = call->multi;

    if (multi->try_all || result->outcome == OUTCOME_DONE ||
        result->waited_ms < call->terms.timeout_ms / 2 || ++multi->timeouts < MULTI_TIMEOUTS_MAX) {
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
    note_wait(call, result);
    if (call->writes) {
        command_note_write(call, result);
    }
    if (result->outcome == OUTCOME_DONE && multi->keep_values && result->found) {
        take_value(call, part, result);
    }
    multi->stale = multi->stale || result->stale;
    if (part->outcome != OUTCOME_DONE) {
        note_bad(multi, part->outcome, result);
    }
    multi_pump(call);
}

bool multi_read_failed(struct call *call, struct reply *reply)
{
    if (call->multi->too_large != NULL) {
        reply_error_printf(reply, "ERR the reply is larger than %s; ask for fewer keys at a time",
                           call->multi->too_large);
        return true;
    }
    return call->multi->failed && !command_outcome(reply, &call->multi->first_bad, false);
}
