/* tests/unit/quorum/snapshot/test_snapshot_reader.c - the reader finds a committed state in the
 * stores of a cluster that is stopped at any point of a transaction. */
#include "quorum/snapshot/reader.h"

#include "quorum/record/counter.h"
#include "ring/slot.h"
#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/quorum/txn/steps.h"

enum { REPLIES_MAX = 8 };

/* Serves the stores of a stopped cluster, in batches of one record. */
struct backup {
    struct txn_cluster *cluster;
    struct snapshot_sources sources;
    struct snapshot_reader reader;
    struct {
        struct bytes replies[REPLIES_MAX];
        unsigned sent, received;
        unsigned lifetime; /* The source fails after this many replies. */
    } nodes[TXN_CLUSTER_MAX];
    char values[2]; /* The values of the keys x and y; '-' if absent. */
};

static void on_send(void *context, unsigned source, const struct snapshot_request *request)
{
    struct backup *backup = context;
    const struct txn_cluster_node *node = &backup->cluster->nodes[source];
    const struct quorum_scanned *at = node->records, *end = at + node->records_count;
    struct buf reply = arena_buf(&backup->cluster->arena, 4096);

    while (at < end && bytes_compare(at->key, request->key) < 0) {
        at++;
    }
    if (request->action == SNAPSHOT_SCAN) {
        bool is_found = at < end && bytes_compare(at->key, request->end) < 0;
        snapshot_batch_encode(at, is_found, is_found, &reply);
    } else if (at < end && bytes_equal(at->key, request->key)) {
        buf_put_bytes(&reply, at->value);
    }
    backup->nodes[source].replies[backup->nodes[source].sent++ % REPLIES_MAX] = buf_bytes(&reply);
}

static bool on_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct backup *backup = context;
    unsigned index = backup->nodes[source].received++;

    ck_assert_uint_lt(index, backup->nodes[source].sent);
    if (index >= backup->nodes[source].lifetime) {
        return false;
    }
    *body = arena_copy_bytes(arena, backup->nodes[source].replies[index % REPLIES_MAX]);
    return true;
}

static bool visit(void *context, struct bytes key, const struct object *object)
{
    struct backup *backup = context;
    struct key_parts parts;
    struct version shown;

    ck_assert_int_eq(key_decode(key, &parts), OK);
    if (object_visible_value(object, backup->sources.wall_ms, &backup->cluster->arena, &shown)) {
        backup->values[parts.user.data[0] - 'x'] = (char)shown.payload.data[0];
    }
    return true;
}

static struct bytes describe(struct txn_cluster *cluster, unsigned node)
{
    static const uint8_t CLUSTER_ID[SNAPSHOT_CLUSTER_ID_SIZE] = {1};
    struct buf description = arena_buf(&cluster->arena, 4096);

    snapshot_description_encode(&cluster->nodes[node].quorum->vnode, CLUSTER_ID, &description);
    return buf_bytes(&description);
}

/* Return the values of x and y as a string, or "quorum" or "corrupt" after that failure. The nodes
 * in the bit mask `failing` fail after `lifetime` replies. */
static const char *back_up(struct txn_cluster *cluster, unsigned failing, unsigned lifetime)
{
    struct backup backup = {.cluster = cluster, .values = {'-', '-'}};
    bool is_ok = true;

    snapshot_sources_init(&backup.sources, cluster->count);
    for (unsigned i = 0; i < cluster->count; i++) {
        backup.nodes[i].lifetime = (failing >> i & 1) != 0 ? lifetime : UINT32_MAX;
        ck_assert_ptr_null(snapshot_sources_add(&backup.sources, i, describe(cluster, i)));
    }
    snapshot_reader_init(&backup.reader, &backup.sources,
                         (struct snapshot_io){&backup, on_send, on_receive});
    for (uint16_t p = 0; p < TXN_CLUSTER_PARTITIONS && is_ok; p++) {
        is_ok = snapshot_reader_scan(&backup.reader, p, (struct snapshot_visitor){visit, &backup});
    }
    snapshot_reader_release(&backup.reader);
    snapshot_sources_release(&backup.sources);
    return is_ok ? arena_printf(&cluster->arena, "%.2s", backup.values)
           : backup.reader.failure == SNAPSHOT_FAILURE_QUORUM ? "quorum"
                                                              : "corrupt";
}

static struct txn_cluster *cluster_with_x_and_y(uint16_t nodes)
{
    struct txn_cluster *cluster = txn_cluster_new(nodes, 3, 2, 2);

    ck_assert(set(cluster, A, "x", "0")->ok);
    ck_assert(set(cluster, A, "y", "0")->ok);
    return cluster;
}

static unsigned messages_left;

static enum fate stop_after_some(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster, (void)envelope;
    if (messages_left == 0) {
        return FATE_DROP;
    }
    messages_left--;
    return FATE_DELIVER;
}

static enum fate isolate_c(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return envelope->to == C || envelope->from == C ? FATE_DROP : FATE_DELIVER;
}

TEST(a_transaction_is_whole_or_absent_after_any_message_and_with_any_failing_source)
{
    for (uint16_t nodes = 3; nodes <= 4; nodes++) {
        bool is_finished = false;
        for (unsigned messages = 0; !is_finished; messages++) {
            struct txn_cluster *cluster = cluster_with_x_and_y(nodes);
            struct txn_access x = writes(cluster, A, "x", "1"), y = writes(cluster, A, "y", NULL);
            messages_left = messages;
            txn_cluster_filter(cluster, stop_after_some);
            bool is_acknowledged = commit_two(cluster, A, x, y)->ok;
            is_finished = messages_left > 0;
            ck_assert(is_acknowledged || !is_finished);
            for (unsigned i = 0; i < nodes * 10U; i++) {
                const char *found = back_up(cluster, 1U << i % nodes, i / nodes);
                ck_assert_msg(strcmp(found, "1-") == 0 ||
                                  (strcmp(found, "00") == 0 && !is_acknowledged),
                              "%s after %u messages, case %u", found, messages, i);
            }
            txn_cluster_free(cluster);
        }
    }
}

TEST(a_stale_replica_hides_no_write_and_revives_no_key)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    txn_cluster_filter(cluster, isolate_c);
    ck_assert(set(cluster, A, "x", "1")->ok);
    ck_assert(set(cluster, A, "y", NULL)->ok);
    for (unsigned node = A; node <= C; node++) {
        ck_assert_str_eq(back_up(cluster, 1U << node, 0), "1-");
    }
    ck_assert_str_eq(back_up(cluster, 1U << A | 1U << B, 0), "quorum");
    ck_assert_str_eq(back_up(cluster, 1U << A | 1U << B, 3), "quorum");
    txn_cluster_free(cluster);
}

TEST(a_range_tombstone_deletes_the_keys_of_a_replica_that_missed_it)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    txn_cluster_filter(cluster, isolate_c);
    for (uint32_t p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        struct bytes key = key_encode_range_tombstone(
            &cluster->arena, KEY_DATABASE_ALL, slot_partition_first(p, TXN_CLUSTER_PARTITIONS));
        ck_assert(txn_cluster_start(cluster, A, (struct op){.kind = OP_SET, .key = key})->ok);
    }
    ck_assert(set(cluster, A, "y", "2")->ok);
    for (unsigned node = A; node <= C; node++) {
        ck_assert_str_eq(back_up(cluster, 1U << node, 0), "-2");
    }
    txn_cluster_free(cluster);
}

TEST(a_corrupt_record_counts_toward_no_quorum)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    for (unsigned node = A; node <= B; node++) {
        struct bytes record = cluster->nodes[node].records[0].value;
        ((uint8_t *)(uintptr_t)record.data)[record.size - 2] ^= 1;
        ck_assert_str_eq(back_up(cluster, 0, 0), node == A ? "00" : "corrupt");
    }
    txn_cluster_free(cluster);
}

TEST(a_malformed_repeated_or_foreign_description_is_refused)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct bytes first = describe(cluster, A), foreign = describe(cluster, B);
    struct snapshot_sources sources;

    snapshot_sources_init(&sources, 2);
    for (size_t size = 0; size < first.size; size++) {
        ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 0, (struct bytes){first.data, size}));
    }
    ck_assert_ptr_null(snapshot_sources_add(&sources, 0, first));
    ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 1, first));
    ((uint8_t *)(uintptr_t)foreign.data)[1] ^= 1;
    ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 1, foreign));
    snapshot_sources_release(&sources);
    txn_cluster_free(cluster);
}

TEST(a_handoff_needs_both_sets_in_the_latest_epoch)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(4);
    struct snapshot_sources sources;

    snapshot_sources_init(&sources, 4);
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_ptr_null(snapshot_sources_add(&sources, i, describe(cluster, i)));
    }
    for (unsigned current = 1; current < 16; current++) {
        for (unsigned i = 0; i < 4; i++) {
            struct snapshot_partition *state = &sources.descriptions[i].partitions[0];
            state->epoch = 1 + (current >> i & 1);
            state->old = (struct replica_set){3, 2, 2, {0, 1, 2}};
            state->new = (struct replica_set){3, 2, 2, {1, 2, 3}};
            state->trust = SNAPSHOT_INTACT;
        }
        const struct snapshot_copies copies = snapshot_sources_copies(&sources, 0);
        ck_assert(snapshot_sources_have_quorum(&sources, &copies) ==
                  (replica_count(current & 7) >= 2 && replica_count(current & 14) >= 2));
    }
    snapshot_sources_release(&sources);
    txn_cluster_free(cluster);
}

UNIT_MAIN(a_transaction_is_whole_or_absent_after_any_message_and_with_any_failing_source,
          a_stale_replica_hides_no_write_and_revives_no_key,
          a_range_tombstone_deletes_the_keys_of_a_replica_that_missed_it,
          a_corrupt_record_counts_toward_no_quorum,
          a_malformed_repeated_or_foreign_description_is_refused,
          a_handoff_needs_both_sets_in_the_latest_epoch)
