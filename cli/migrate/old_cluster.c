/* cli/migrate/old_cluster.c - the data directories of a stopped cluster of format 2 or 5. */
#include "cli/migrate/old_cluster.h"

#include "client/clock.h"
#include "client/flags.h"
#include "client/progress.h"

/* Return false after printing an error unless the last node fits those before it. */
static bool check_identity(const struct old_cluster *cluster, unsigned last)
{
    const struct old_store *store = cluster->nodes[last].store;

    for (unsigned i = 0; i < last; i++) {
        const struct old_store *other = cluster->nodes[i].store;
        if (memcmp(store->cluster_id, other->cluster_id, OLD_ID_SIZE) != 0) {
            return flags_refuse("migrate",
                                "%s and %s belong to different clusters; give the directories of "
                                "one cluster",
                                other->directory, store->directory);
        }
        if (memcmp(store->node_id, other->node_id, OLD_ID_SIZE) == 0) {
            return flags_refuse("migrate",
                                "%s and %s belong to the same node; give one directory for each",
                                other->directory, store->directory);
        }
    }
    return true;
}

static bool open_nodes(struct old_cluster *cluster, char *const *directories)
{
    struct progress progress = {0};

    progress_begin(&progress);
    for (unsigned i = 0; i < cluster->count; i++) {
        struct old_node *node = &cluster->nodes[i];
        progress_update(&progress, "opening the directories", 0, i, cluster->count);
        progress_clear(&progress);
        node->store = old_store_new(directories[i]);
        if (node->store == NULL || !check_identity(cluster, i) ||
            !old_vnodes_init(&node->vnodes, node->store)) {
            return false;
        }
        if (node->store->loss == OLD_LOSS_SYNCED) {
            (void)flags_refuse("migrate",
                               "the store in %s has lost commits, so it counts toward no quorum",
                               directories[i]);
        }
    }
    return true;
}

/* Set `*latest`, which must be zeroed, to the latest configuration. */
static bool find_configuration(const struct old_cluster *cluster, struct old_quorum quorum,
                               struct arena *arena, struct old_configuration *latest)
{
    for (unsigned i = 0; i < cluster->count; i++) {
        const struct old_store *store = cluster->nodes[i].store;
        struct old_configuration stored = {0};
        struct bytes record;
        if (!old_store_get(store, OLD_FAMILY_META, BYTES_LITERAL("CONFIGURATION"), arena,
                           &record) ||
            (record.size > 0 && !old_configuration_decode(record, arena, &stored))) {
            return old_store_refuse_damage(store, "the configuration of the cluster");
        }
        if (stored.number > latest->number) {
            *latest = stored;
        }
    }
    return latest->number > 0 ||
           old_configuration_infer(cluster->nodes, cluster->count, quorum, arena, latest);
}

/* Return about when the cluster has stopped, in Unix ms. Values are read as of that time, and the
 * loader decides what has expired since, as it does for a backup. */
static int64_t find_stop_ms(const struct old_cluster *cluster, struct arena *arena)
{
    int64_t now_ms = clock_unix_ms(), stop_ms = 0;

    for (unsigned i = 0; i < cluster->count; i++) {
        struct bytes bound;
        if (old_store_get(cluster->nodes[i].store, OLD_FAMILY_META, BYTES_LITERAL("hlc"), arena,
                          &bound) &&
            bound.size == sizeof(uint64_t)) {
            stop_ms = MAX(stop_ms, (int64_t)(be64_at(bound.data) >> 16));
        }
    }
    return stop_ms == 0 ? now_ms : MIN(stop_ms, now_ms);
}

static bool describe_nodes(struct old_cluster *cluster,
                           const struct old_configuration *configuration)
{
    cluster->sources.partitions_count = configuration->partitions_count;
    for (unsigned i = 0; i < cluster->count; i++) {
        const struct old_node *node = &cluster->nodes[i];
        struct snapshot_description *description = &cluster->sources.descriptions[i];
        if (!old_vnodes_describe(&node->vnodes, node->store, configuration->partitions_count,
                                 description)) {
            return false;
        }
        description->member = old_configuration_member(configuration, node->store);
        for (uint32_t p = 0; p < configuration->partitions_count; p++) {
            struct snapshot_partition *state = &description->partitions[p];
            state->old = configuration->partitions[p].old;
            state->new = configuration->partitions[p].new;
            /* A former replica may still have keys whose tombstones the others have collected. */
            if (replica_set_index(&state->old, description->member) < 0 &&
                replica_set_index(&state->new, description->member) < 0) {
                state->trust = SNAPSHOT_UNUSABLE;
            }
        }
    }
    return true;
}

void old_cluster_salvage(struct old_cluster *cluster, uint32_t partition)
{
    struct replica_set remaining = {.r = 1, .w = 1};

    cluster->salvaged_count += !cluster->is_salvaged[partition];
    cluster->is_salvaged[partition] = true;
    for (unsigned i = 0; i < cluster->count; i++) {
        uint16_t member = cluster->sources.descriptions[i].member;
        struct snapshot_partition *state = &cluster->sources.descriptions[i].partitions[partition];
        bool is_replica = replica_set_index(&state->old, member) >= 0 ||
                          replica_set_index(&state->new, member) >= 0;
        if (is_replica && !cluster->nodes[i].vnodes.items[partition].is_dropping &&
            remaining.count < REPLICA_SET_MAX) {
            state->trust = MAX(state->trust, SNAPSHOT_SUSPECT);
            remaining.members[remaining.count++] = member;
        }
    }
    for (unsigned i = 0; i < cluster->count; i++) {
        struct snapshot_partition *state = &cluster->sources.descriptions[i].partitions[partition];
        state->old = (struct replica_set){0};
        state->new = remaining;
    }
}

static bool check_quorums(struct old_cluster *cluster)
{
    cluster->is_salvaged = mem_alloc_zero(cluster->sources.partitions_count, sizeof(bool));
    for (uint32_t p = 0; p < cluster->sources.partitions_count; p++) {
        const struct snapshot_copies copies =
            snapshot_sources_copies(&cluster->sources, (uint16_t)p);
        if (!snapshot_sources_have_quorum(&cluster->sources, &copies)) {
            old_cluster_salvage(cluster, p);
        }
    }
    return cluster->salvaged_count == 0 || cluster->salvages ||
           flags_refuse("migrate",
                        "the directories have no quorum of %u of the %u partitions, so "
                        "acknowledged writes could be missing; nothing was written. Give the "
                        "directories of all members. A replica that was being rebuilt does not "
                        "count. If the others are lost, `--salvage` takes what remains",
                        cluster->salvaged_count, cluster->sources.partitions_count);
}

bool old_cluster_init(struct old_cluster *cluster, const struct old_cluster_options *options)
{
    struct old_configuration configuration = {0};
    struct arena arena;

    *cluster =
        (struct old_cluster){.nodes = mem_alloc_zero(options->count, sizeof(*cluster->nodes)),
                             .count = options->count,
                             .salvages = options->salvages};
    snapshot_sources_init(&cluster->sources, options->count);
    arena_init(&arena, 4096);
    bool is_open = open_nodes(cluster, options->directories) &&
                   find_configuration(cluster, options->quorum, &arena, &configuration) &&
                   describe_nodes(cluster, &configuration) && check_quorums(cluster);
    if (is_open) {
        cluster->sources.wall_ms = find_stop_ms(cluster, &arena);
    }
    arena_release(&arena);
    return is_open;
}

void old_cluster_release(struct old_cluster *cluster)
{
    snapshot_sources_release(&cluster->sources);
    for (unsigned i = 0; i < cluster->count; i++) {
        old_vnodes_release(&cluster->nodes[i].vnodes);
        old_store_free(cluster->nodes[i].store);
    }
    mem_free(cluster->is_salvaged);
    mem_free(cluster->nodes);
}
