/* keyspace/changes/cut_over.c - ends the hold that the mark of a cut-over has on the dot log. */
#include "keyspace/changes/cut_over.h"

#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "quorum/vnode/holds.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

bool cut_over_is_mark(const struct log_hold *hold)
{
    const struct bytes prefix = BYTES_LITERAL(CURSOR_CUT_OVER_PREFIX);

    return hold->name_size > prefix.size && memcmp(hold->name + 1, prefix.data, prefix.size) == 0;
}

static bool has_field_ttls(const struct object *object)
{
    const struct version *top = object != NULL ? object_top(object) : NULL;

    return top != NULL && top->kind == VERSION_VALUE && top->type == VALUE_HASH &&
           page_head_ttls(top->type, top->payload).count > 0;
}

/* Return true if a client has certainly caused a change. Expiry also writes tombstones and hashes.
 * A write from before the cursor's renewal may arrive late, and the cursor has yet to pass it. */
static bool is_later_write(const struct object *before, const struct object *after,
                           const struct log_cursor *cursor)
{
    for (uint32_t i = 0; i < after->versions_count; i++) {
        const struct version *version = &after->versions[i];
        if (version->kind != VERSION_TOMBSTONE &&
            (int64_t)(version->timestamp >> 16) > cursor->renewed_ms &&
            !dotset_has(&cursor->dots, version->dot) &&
            (before == NULL || object_find(before, version->dot) == NULL)) {
            return !has_field_ttls(before);
        }
    }
    return false;
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct vnodes *vnodes = context;

    if (vnodes->holds.count == 0 || after == NULL || !key_has_slot(key) || key_is_internal(key)) {
        return;
    }
    uint16_t partition = partition_of_key(vnodes->env, key);
    for (const struct log_hold *hold = holds_first(vnodes, partition); hold != NULL;
         hold = hold->next) {
        if (hold->is_active && cut_over_is_mark(hold) &&
            is_later_write(before, after, &hold->cursor)) {
            holds_end(vnodes, partition, hold);
        }
    }
}

void cut_over_observe(struct vnodes *vnodes)
{
    vnodes_observe(vnodes, (struct vnode_observer){.context = vnodes, .on_change = on_change});
}
