#include "redis/command/data/flush.h"

#include "redis/command/data/fanout.h"
#include "redis/command/data/key_scan.h"
#include "redis/resp/slot_map.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"
#include "redis/session/outcome.h"
#include "redis/session/routing.h"
#include "ring/slot.h"

/* Reply with OK, with the first error if nothing was deleted, or with counts after a partial
 * flush. */
static void on_end_flush(struct call *call)
{
    struct fanout *fanout = call->state;
    uint32_t done = 0;
    uint32_t unknown = 0;

    tracking_on_flush(call->clients);
    struct reply reply = call_reply(call);
    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        done += fanout->parts[i].outcome == OUTCOME_DONE;
        unknown += fanout->parts[i].outcome == OUTCOME_UNCERTAIN;
    }
    if (done == fanout->parts_count) {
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

/* Return the label of this command's range tombstones (quorum/vnode/range_tombstone.h). */
static struct bytes make_label(const struct invocation *in, struct arena *arena)
{
    bool is_whole = in->session->listener_mode == LISTENER_STANDALONE;
    struct buf label = arena_buf(arena, sizeof(uint64_t));

    buf_put_be64(&label, 1ULL << 63 | in->clients->now.ns << 16 |
                             (is_whole ? 0 : clients_view(in->clients)->self + 1));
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
    unsigned majority = view->n / 2 + 1;
    consistency->one_round = consistency->sloppy = false;
    if (database == KEY_DATABASE_ALL && in->consistency.scope == DATABASE_SCOPE_DEFAULT) {
        consistency->regional = consistency->regional || view->is_regional;
    }
    consistency->r = (uint8_t)MAX(consistency->r == 0 ? view->r : consistency->r, majority);
    consistency->w = (uint8_t)MAX(consistency->w == 0 ? view->w : consistency->w, majority);
    if (in->session->nested != NULL) {
        return database == KEY_DATABASE_ALL ? key_scan_flush(in, 0, QUORUM_DATABASES - 1)
                                            : key_scan_flush(in, database, database);
    }
    uint32_t partitions = view->place == NULL ? 0 : view->place->partitions_count;
    struct fanout *fanout = fanout_new(in->call, partitions);
    const struct bytes label = make_label(in, &fanout->arena);
    uint32_t count = 0;
    for (uint32_t i = 0; i < partitions; i++) {
        if (in->session->listener_mode == LISTENER_STANDALONE || slot_map_is_local(view, i) ||
            routing_was_local(in->session, i)) {
            uint16_t slot = (uint16_t)slot_partition_first(i, partitions);
            fanout->parts[count].value = label;
            fanout->parts[count++].key = key_encode_range_tombstone(&fanout->arena, database, slot);
        }
    }
    fanout->parts_count = count;
    fanout->kind = OP_SET;
    fanout->try_all = true; /* Otherwise no retry might ever reach the last partitions. */
    fanout->on_end = on_end_flush;
    fanout_pump(in->call);
    return RUN_STARTED;
}
