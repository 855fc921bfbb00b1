#include "redis/command/data/flush.h"

#include "quorum/record/flush_record.h"
#include "quorum/record/tally.h"
#include "redis/command/data/fanout.h"
#include "redis/command/data/key_scan.h"
#include "redis/discovery/routing.h"
#include "redis/resp/slot_map.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/tracking/tracking.h"
#include "ring/slot.h"

/* Reply with OK, with the first error if nothing was deleted, or with counts after a partial
 * flush. */
static void reply_to_flush(struct call *call)
{
    struct fanout *fanout = call->state;
    uint32_t done = 0;
    uint32_t unknown = 0;

    struct reply reply = call_reply(call);
    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        done += fanout->parts[i].outcome == OUTCOME_DONE;
        unknown += fanout->parts[i].outcome == OUTCOME_UNCERTAIN;
    }
    if (done == fanout->parts_count && fanout->has_lost_lock) {
        reply_error_printf(&reply,
                           "UNCERTAIN %s: done in all partitions, but too many nodes have failed "
                           "meanwhile, so a transaction may have kept a value",
                           call->command->variant == 1 ? "FLUSHALL" : "FLUSHDB");
    } else if (done == fanout->parts_count) {
        reply_ok(&reply);
    } else if (done + unknown == 0) {
        outcome_check(&reply, &fanout->first_failure, true);
    } else {
        reply_error_printf(&reply,
                           "UNCERTAIN %s: done in %u of %u partitions, unknown in %u, nothing "
                           "deleted in %u",
                           call->command->variant == 1 ? "FLUSHALL" : "FLUSHDB", done,
                           fanout->parts_count, unknown, fanout->parts_count - done - unknown);
    }
    call_finish(call);
}

/* The flush has taken effect even if its record has failed. An undo then says that it cannot tell
 * which partitions were empty. */
static void on_recorded(struct call *call, const void *result)
{
    (void)result;
    reply_to_flush(call);
}

/* Describe the parts that may have deleted something. Return false if there are none, or if the
 * partition of the record has just failed, so that the client would wait for it again. */
static bool describe(struct call *call, struct flush_record *record)
{
    struct fanout *fanout = call->state;
    const struct place *place = clients_view(call->clients)->place;
    uint32_t partitions_count = place == NULL ? 0 : place->partitions_count;
    uint8_t *bits = arena_alloc_zero(&fanout->arena, partitions_count / 8 + 1);

    *record = (struct flush_record){.partitions = {bits, 0}};
    for (uint32_t i = 0; i < fanout->next; i++) {
        const struct fanout_part *part = &fanout->parts[i];
        uint32_t partition = slot_partition(key_slot(part->key), partitions_count);
        if (part->outcome != OUTCOME_DONE &&
            partition == slot_partition(flush_record_slot(), partitions_count)) {
            return false;
        }
        if (part->written != 0 || part->outcome == OUTCOME_UNCERTAIN) {
            bits[partition / 8] |= (uint8_t)(1U << partition % 8);
            record->partitions.size = MAX(record->partitions.size, (size_t)partition / 8 + 1);
            record->label = be64_at(part->value.data);
            record->database = key_database(part->key);
            record->timestamp = MAX(record->timestamp, part->written);
        }
    }
    if (record->timestamp == 0) {
        record->timestamp = (uint64_t)call->clients->now.wall_ms << 16;
    }
    return record->partitions.size > 0;
}

static void record_flush(struct call *call)
{
    struct fanout *fanout = call->state;
    uint32_t undo_s = options_flush_undo_s(call->clients->options);
    struct flush_record record;

    if (undo_s == 0 || !describe(call, &record)) {
        reply_to_flush(call);
        return;
    }
    struct op op = operation_for_key(call, OP_SET, flush_record_key(&record, &fanout->arena));
    op.one_round = true; /* The key is new. */
    op.value = flush_record_encode(&record, &fanout->arena);
    op.expiry_ms = flush_record_expiry_ms(call->clients->now.wall_ms, undo_s);
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_OPERATION, .op = &op}, on_recorded,
                    NULL /* busy */);
}

static void on_released(struct call *call, const void *answer)
{
    struct fanout *fanout = call->state;
    const struct range_result *result = answer;

    if (result->outcome == OUTCOME_BUSY) { /* The lock must end although nothing can wait for it. */
        const struct range_lock_query release = {.id = fanout->range_lock};
        call->clients->io.query(
            call->clients->io.context,
            &(struct cluster_query){CLUSTER_QUERY_RANGE_LOCK, .range_lock = &release});
    }
    fanout->has_lost_lock = result->outcome != OUTCOME_DONE;
    record_flush(call);
}

static void query_lock(struct call *call, struct range_lock_query query,
                       void (*on_result)(struct call *, const void *))
{
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_RANGE_LOCK, .range_lock = &query},
                    on_result, &(struct range_result){.outcome = OUTCOME_BUSY});
}

static void on_end_flush(struct call *call)
{
    const struct fanout *fanout = call->state;

    tracking_on_flush(call->clients);
    if (fanout->range_lock == 0) {
        record_flush(call);
    } else {
        query_lock(call, (struct range_lock_query){.id = fanout->range_lock}, on_released);
    }
}

static void on_locked(struct call *call, const void *answer)
{
    struct fanout *fanout = call->state;
    const struct range_result *result = answer;
    struct reply reply = call_reply(call);

    if (result->outcome == OUTCOME_DONE) {
        fanout->range_lock = result->id;
        fanout_pump(call);
        return;
    }
    if (result->outcome == OUTCOME_SLOW_QUORUM) {
        reply_error(&reply,
                    "TRYAGAIN not enough nodes answered to begin the flush; nothing was deleted");
    } else {
        outcome_reply_txn_error(&reply, call->clients,
                                &(struct txn_result){.outcome = result->outcome,
                                                     .partition = result->blocking_partition});
    }
    call_finish(call);
}

/* The partitions are flushed one by one, so no transaction may commit meanwhile: it could see half
 * of the flush, or move a value into a partition that is done. */
static void lock_and_flush(struct call *call, uint8_t database, const bool *partitions)
{
    struct range_lock_query lock = {.partitions = partitions,
                                    .timeout_ms = call->consistency.timeout_ms};

    for (uint8_t i = 0; i < QUORUM_DATABASES; i++) {
        if ((database == i || database == KEY_DATABASE_ALL) &&
            options_has_transactions(call->clients->options, i)) {
            lock.databases |= (uint16_t)(1U << i);
        }
    }
    if (lock.databases == 0 || ((struct fanout *)call->state)->parts_count == 0) {
        fanout_pump(call);
    } else {
        query_lock(call, lock, on_locked);
    }
}

/* Return the label of this command's range tombstones (quorum/vnode/range_tombstone.h). */
static struct bytes make_label(const struct invocation *in, struct arena *arena)
{
    bool is_whole = in->session->listener_mode == LISTENER_STANDALONE;
    struct buf label = arena_buf(arena, sizeof(uint64_t));
    uint16_t member = (uint16_t)(is_whole ? 0 : clients_view(in->clients)->self + 1);

    /* Two flushes can begin in one step. With one label, an undo would take the record of one for
     * that of the other. */
    in->clients->flush_ns = MAX(in->clients->now.ns, in->clients->flush_ns + 1);
    buf_put_be64(&label, flush_record_label(in->clients->flush_ns, member));
    return buf_bytes(&label);
}

enum run run_flush(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    bool known = in->argc == 1 || bytes_match_option(in->argv[1], "ASYNC") ||
                 bytes_match_option(in->argv[1], "SYNC");
    uint8_t database = in->command->variant == 1 ? KEY_DATABASE_ALL : in->session->database;

    if (in->argc > 2 || !known) {
        return invocation_syntax_error(in);
    }
    /* Use at least majority quorums, whatever the database's options are, so that the flush covers
     * every write that a majority holds. With a regional scope, the coordinator raises them
     * further, so that they include a majority of this region. */
    struct consistency_options *consistency = &in->call->consistency;
    unsigned majority = tally_majority_size(view->n);
    consistency->one_round = consistency->sloppy = false;
    if (database == KEY_DATABASE_ALL && in->consistency.scope == DATABASE_SCOPE_DEFAULT) {
        consistency->regional = consistency->regional || view->is_regional;
    }
    consistency->r = (uint8_t)MAX(consistency->r == 0 ? view->r : consistency->r, majority);
    consistency->w = (uint8_t)MAX(consistency->w == 0 ? view->w : consistency->w, majority);
    consistency->needs_majority = consistency->chosen_r == 0 && consistency->chosen_w == 0;
    consistency->chosen_r = consistency->r;
    consistency->chosen_w = consistency->w;
    if (in->session->nested != NULL) {
        return database == KEY_DATABASE_ALL ? key_scan_flush(in, 0, QUORUM_DATABASES - 1)
                                            : key_scan_flush(in, database, database);
    }
    uint32_t partitions = view->place == NULL ? 0 : view->place->partitions_count;
    struct fanout *fanout = fanout_new(in->call, partitions);
    const struct bytes label = make_label(in, &fanout->arena);
    bool *is_flushed = arena_alloc_zero(&fanout->arena, partitions);
    uint32_t count = 0;
    for (uint32_t i = 0; i < partitions; i++) {
        if (in->session->listener_mode == LISTENER_STANDALONE || slot_map_is_local(view, i) ||
            routing_was_local(in->session, i)) {
            uint16_t slot = (uint16_t)slot_partition_first(i, partitions);
            is_flushed[i] = true;
            fanout->parts[count].value = label;
            fanout->parts[count++].key = key_encode_range_tombstone(&fanout->arena, database, slot);
        }
    }
    fanout->parts_count = count;
    fanout->kind = OP_SET;
    fanout->try_all = true; /* Otherwise no retry might ever reach the last partitions. */
    fanout->on_end = on_end_flush;
    lock_and_flush(in->call, database, is_flushed);
    return RUN_STARTED;
}
