/* quorum/vnode/holds.c - the cursors of this node's partitions, which hold the dot log. */
#include "quorum/vnode/holds.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

/* Concurrent requests can create more names than CURSORS_MAX. */
enum { PARTITION_HOLDS_MAX = 4 * CURSORS_MAX };

int64_t holds_max_age_ms(const struct vnodes *vnodes)
{
    const struct options *config = vnodes->env->config;

    return MIN(config->log_hold_max_age_s, config->deleted_data_max_age_s / 2) * INT64_C(1000);
}

static bool may_hold(const struct vnodes *vnodes, const struct log_hold *hold)
{
    return !hold->is_ended &&
           vnodes->env->now.wall_ms - hold->cursor.renewed_ms < holds_max_age_ms(vnodes);
}

/* Give the vnode the dots that all active cursors have. */
static void publish(struct vnodes *vnodes, uint16_t partition)
{
    struct dotset common = {0};
    bool is_held = false;

    for (struct log_hold *hold = vnodes->holds.partitions[partition]; hold != NULL;
         hold = hold->next) {
        vnodes->holds.count -= hold->is_active;
        hold->is_active = may_hold(vnodes, hold);
        vnodes->holds.count += hold->is_active;
        if (hold->is_active) {
            (is_held ? dotset_intersect : dotset_copy)(&common, &hold->cursor.dots);
            is_held = true;
        }
    }
    vnode_set_hold(&vnodes->partitions[partition],
                   is_held && !MUTANT(log_hold_ignored) ? &common : NULL);
    dotset_release(&common);
}

void holds_expire(struct vnodes *vnodes, uint16_t partition)
{
    for (struct log_hold *hold = vnodes->holds.partitions[partition]; hold != NULL;
         hold = hold->next) {
        if (hold->is_active != may_hold(vnodes, hold)) {
            publish(vnodes, partition);
        }
    }
}

void holds_end(struct vnodes *vnodes, uint16_t partition, const struct log_hold *ended)
{
    for (struct log_hold *hold = vnodes->holds.partitions[partition]; hold != NULL;
         hold = hold->next) {
        hold->is_ended |= hold == ended;
    }
    publish(vnodes, partition);
}

static void unlink_and_free(struct holds *holds, struct log_hold **link)
{
    struct log_hold *hold = *link;

    *link = hold->next;
    holds->count -= hold->is_active;
    dotset_release(&hold->cursor.dots);
    mem_free(hold);
}

/* Replace the cursor of `name`. Return false if it has none now, because `encoded` is not a cursor
 * or the partition has too many. */
static bool replace(struct vnodes *vnodes, uint16_t partition, struct bytes name,
                    struct bytes encoded)
{
    struct log_hold **link = &vnodes->holds.partitions[partition];
    struct log_hold hold = {.name_size = (uint8_t)name.size};
    unsigned count = 0;

    for (; *link != NULL && !bytes_equal(hold_name(*link), name); link = &(*link)->next) {
        count++;
    }
    if (*link != NULL) {
        unlink_and_free(&vnodes->holds, link);
    }
    bool is_kept = count < PARTITION_HOLDS_MAX && name.size > 0 && name.size <= sizeof(hold.name) &&
                   log_cursor_decode(encoded, &hold.cursor);
    if (is_kept) {
        memcpy(hold.name, name.data, name.size);
        hold.cursor.position = (struct bytes){NULL, 0};
        hold.next = *link;
        *link = mem_alloc(sizeof(hold));
        **link = hold;
    }
    publish(vnodes, partition);
    return is_kept;
}

static struct bytes record_name(struct vnodes *vnodes, uint16_t partition, struct bytes name)
{
    struct buf out = arena_buf(&vnodes->env->step, sizeof(HOLD_RECORD_PREFIX) + 2 + name.size);

    buf_put_bytes(&out, BYTES_LITERAL(HOLD_RECORD_PREFIX));
    buf_put_be16(&out, partition);
    buf_put_bytes(&out, name);
    return buf_bytes(&out);
}

void holds_drop(struct vnodes *vnodes, uint16_t partition)
{
    struct log_hold **first = &vnodes->holds.partitions[partition];

    while (*first != NULL) {
        group_commit_put_meta(vnodes->commit, record_name(vnodes, partition, hold_name(*first)),
                              NULL);
        unlink_and_free(&vnodes->holds, first);
    }
    publish(vnodes, partition);
}

static void on_record(void *context, struct bytes key, const struct object *object)
{
    struct vnodes *vnodes = context;
    struct key_parts parts;

    if (!key_is_cursor(key) || key_decode(key, &parts) != OK) {
        return;
    }
    uint16_t partition = partition_of_key(vnodes->env, key);
    struct bytes encoded = object != NULL
                               ? log_cursor_newest(object->versions, object->versions_count)
                               : (struct bytes){NULL, 0};

    group_commit_put_meta(vnodes->commit, record_name(vnodes, partition, parts.user),
                          replace(vnodes, partition, parts.user, encoded) ? &encoded : NULL);
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    (void)before;
    on_record(context, key, after);
}

void holds_recover(struct vnodes *vnodes, struct bytes key, struct bytes value)
{
    struct reader in = reader_of(key);
    uint16_t partition = reader_be16(&in);

    if (!in.failed && partition < vnodes->env->options.partitions_count) {
        (void)replace(vnodes, partition, reader_bytes(&in, reader_left(&in)), value);
    }
}

void holds_init(struct vnodes *vnodes)
{
    vnodes->holds =
        (struct holds){.partitions = mem_alloc_zero(vnodes->env->options.partitions_count,
                                                    sizeof(struct log_hold *))};
    vnodes_observe(vnodes, (struct vnode_observer){
                               .context = vnodes, .on_change = on_change, .on_discard = on_record});
}

void holds_release(struct vnodes *vnodes)
{
    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        while (vnodes->holds.partitions[i] != NULL) {
            unlink_and_free(&vnodes->holds, &vnodes->holds.partitions[i]);
        }
    }
    ASSERT(vnodes->holds.count == 0);
    mem_free(vnodes->holds.partitions);
}

const struct log_hold *holds_first(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    return vnodes->holds.partitions[partition];
}

const struct log_hold *holds_find(const struct vnodes *vnodes, uint16_t partition,
                                  struct bytes name)
{
    const struct log_hold *hold = holds_first(vnodes, partition);

    while (hold != NULL && !bytes_equal(hold_name(hold), name)) {
        hold = hold->next;
    }
    return hold;
}
