#include "node/command/data/flush.h"

#include "node/command/data/fanout.h"
#include "node/info/audit.h"
#include "node/resp/slot_map.h"
#include "node/session/consistency.h"
#include "node/session/invocation.h"
#include "node/session/outcome.h"
#include "node/session/routing.h"
#include "ring/slot.h"

/* FLUSHALL, FLUSHDB [ASYNC | SYNC]: one write per partition, which deletes whatever keys there are
 * (quorum/vnode/range_tombstone.c). Both answer when it is done. On the cluster face: the
 * partitions whose primary this node is. */

/* Reply with OK, with the first error if nothing was deleted, or with counts after a partial
 * flush. */
static void on_end_flush(struct call *call)
{
    struct multi *multi = call->multi;
    struct reply reply = call_reply(call);
    uint32_t done = 0;
    uint32_t unknown = 0;

    for (uint32_t i = 0; i < multi->parts_count; i++) {
        done += multi->parts[i].outcome == OUTCOME_DONE;
        unknown += multi->parts[i].outcome == OUTCOME_UNCERTAIN;
    }
    if (done == multi->parts_count) {
        reply_ok(&reply);
    } else if (done + unknown == 0) {
        outcome_check(&reply, &multi->first_bad, true);
    } else {
        reply_error_printf(&reply,
                           "UNCERTAIN %s: done in %u of %u partitions, unknown in %u, nothing "
                           "deleted in %u",
                           call->command->variant == 1 ? "FLUSHALL" : "FLUSHDB", done,
                           multi->parts_count, unknown, multi->parts_count - done - unknown);
    }
    call_finish(call);
}

enum run run_flush(struct invocation *in)
{
    const struct view *view = clients_view(in->clients);
    bool known = in->argc == 1 || bytes_match_option(in->argv[1], "ASYNC") ||
                 bytes_match_option(in->argv[1], "SYNC");
    uint8_t database = in->command->variant == 1 ? KEY_DATABASE_ALL : in->session->database;

    if (in->argc > 2 || !known) {
        return invocation_syntax_error(in);
    }
    audit_log_command(in);
    uint32_t partitions = view->place == NULL ? 0 : view->place->partitions_count;
    struct multi *multi = multi_new(in->call, partitions);
    uint32_t count = 0;
    for (uint32_t i = 0; i < partitions; i++) {
        if (in->session->listener_mode == LISTENER_STANDALONE || slot_map_is_local(view, i) ||
            routing_was_local(in->session, i)) {
            uint16_t slot = (uint16_t)slot_partition_first(i, partitions);
            multi->parts[count++].key = key_encode_clear(&multi->arena, database, slot);
        }
    }
    /* Use at least majority quorums, whatever the database's options are, so that the flush covers
     * every write that a majority holds. */
    struct consistency_options *terms = &in->call->consistency;
    unsigned majority = view->n / 2 + 1;
    terms->one_round = terms->sloppy = false;
    terms->r = (uint8_t)MAX(terms->r == 0 ? view->r : terms->r, majority);
    terms->w = (uint8_t)MAX(terms->w == 0 ? view->w : terms->w, majority);
    multi->parts_count = count;
    multi->kind = OP_SET;
    multi->try_all = true; /* Otherwise no retry might ever reach the last partitions. */
    multi->on_end = on_end_flush;
    multi_pump(in->call);
    return RUN_STARTED;
}
