#include "redis/info/move_waits.h"

enum { NAMED_MAX = 8 };

/* Return what a member has yet to do, or NULL if the change does not wait for it. */
static const char *reason_of(struct clients *clients, uint16_t index)
{
    const struct view_member *member = &clients_view(clients)->members[index];
    const struct move_state *move = &member->move;
    struct arena *arena = &clients->arena;

    if (!member->live || member->status >= MEMBER_REMOVED) {
        return NULL;
    }
    if (move->waits.copies > 0 && !member->has_configuration) {
        return "has not stored the latest configuration";
    }
    if (move->awaits_compaction) {
        return "takes no more data until its compaction has caught up";
    }
    if (move->cleanups_count > 0 && !move->is_advancing &&
        clients->io.incoming(clients->io.context, index) > 0) {
        return arena_printf(arena,
                            "is deleting its former copies of %u partitions, which cannot return "
                            "to it before that ends",
                            move->cleanups_count);
    }
    if (move->waits.copies > 0 && !move->is_advancing) {
        return arena_printf(arena, "is not advancing in copying %u partitions", move->waits.copies);
    }
    if (move->waits.handoffs > 0) {
        return arena_printf(arena, "has yet to hand off %u partitions", move->waits.handoffs);
    }
    if (move->waits.merges > 0 && move->is_receiving && !move->is_advancing) {
        return "is not advancing in merging the partitions that are handed off";
    }
    return NULL;
}

const char *move_waits_describe(struct clients *clients)
{
    const struct cluster_view *view = clients_view(clients);
    const char *text = "";
    unsigned count = 0;

    if (view->copies_eta_s != ETA_UNKNOWN || view->agreed->paused) {
        return text;
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        const char *reason = reason_of(clients, i);
        if (reason != NULL && count++ < NAMED_MAX) {
            text = arena_printf(&clients->arena, "%s%s%s %s%s", text, count > 1 ? "; " : "",
                                member->name, reason,
                                member->disk_is_slow ? ", and its disk or compaction is slow" : "");
        }
    }
    if (count > NAMED_MAX) {
        return arena_printf(&clients->arena, "%s; and %u more members", text, count - NAMED_MAX);
    }
    return text;
}
