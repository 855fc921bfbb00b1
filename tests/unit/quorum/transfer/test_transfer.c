/* tests/unit/quorum/transfer/test_transfer.c - transfers that meet malformed input from a peer or a
 * disk, and the rows of the kinds. The transcripts cover the protocol. */
#include "quorum/transfer/transfer.h"

#include "keyspace/dispatch.h"
#include "keyspace/keyspace.h"
#include "keyspace/recovery.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/kinds.h"
#include "quorum/vnode/range_tombstone.h"
#include "ring/slot.h"

#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

static const struct dot DOT = {7ULL << 44, 1};

static const struct message *parked_chunk;

static enum fate park_keys(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    if (envelope->message->type == MESSAGE_CHUNK && envelope->message->chunk.keys_count > 0) {
        parked_chunk = envelope->message;
        return FATE_PARK;
    }
    return FATE_DELIVER;
}

/* Return two nodes, of which only B has the key k, and A begins to rebuild. */
static struct txn_cluster *begin_rebuild(void)
{
    struct txn_cluster *cluster = txn_cluster_new(2, 2, 2, 1);

    cluster->config.transfer_chunk_keys = 4;
    cluster->config.transfer_bytes_per_second = 1 << 30;
    txn_cluster_filter(cluster, park_keys);
    ck_assert(set(cluster, B, "k", "v")->ok);
    txn_cluster_run(cluster, 10);
    struct keyspace *keyspace = cluster->nodes[A].keyspace;
    summary_invalidate(&keyspace->vnode.summary,
                       partition_of_key(&keyspace->env, txn_cluster_key(cluster, "k")));
    keyspace_on_data_loss(keyspace, txn_cluster_now(cluster), 1);
    return cluster;
}

/* Deliver `chunk` in place of the parked one, and check that the rebuild ends all the same. */
static void finish_with(struct txn_cluster *cluster, const struct message *chunk)
{
    struct keyspace *keyspace = cluster->nodes[A].keyspace;

    keyspace_on_message(keyspace, txn_cluster_now(cluster), B, chunk);
    txn_cluster_run(cluster, 10);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 3000);
    ck_assert(!keyspace_has_lost_data(keyspace));
    ck_assert_uint_eq(keyspace->vnode.vnodes.range_tombstones_count, 0);
    ck_assert(get(cluster, A, "k")->ok);
    txn_cluster_free(cluster);
}

TEST(a_chunk_may_omit_only_values)
{
    struct txn_cluster *cluster = begin_rebuild();

    txn_cluster_run(cluster, 200);
    struct message chunk = *parked_chunk;
    const struct version version = {
        .dot = DOT, .timestamp = 1, .kind = VERSION_RANGE_TOMBSTONE, .payload_absent = true};
    uint32_t slot = slot_partition_first(chunk.partition, TXN_CLUSTER_PARTITIONS);
    const struct message_key keys[] = {
        {key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)slot), &version, 1, NULL, 0},
        chunk.chunk.keys[0]};
    chunk.chunk.keys = keys;
    chunk.chunk.keys_count = ARRAY_COUNT(keys);
    ck_assert(dotset_add(
        &cluster->nodes[A].keyspace->vnode.vnodes.partitions[chunk.partition].vector, DOT));
    finish_with(cluster, &chunk);
}

TEST(a_range_tombstone_with_an_invalid_dot_is_not_stored)
{
    struct txn_cluster *cluster = begin_rebuild();
    struct buf list;

    txn_cluster_run(cluster, 200);
    struct message chunk = *parked_chunk;
    buf_init(&list, SIZE_MAX);
    range_tombstone_put(&(struct range_tombstone){.dot = {DOT.actor, UINT64_MAX}, .timestamp = 1},
                        &list);
    chunk.chunk.range_tombstones = buf_bytes(&list);
    finish_with(cluster, &chunk);
    buf_release(&list);
}

TEST(stored_keys_without_a_slot_are_passed_over)
{
    struct txn_cluster *cluster = begin_rebuild();
    const struct bytes value = BYTES_LITERAL("damaged");
    const struct bytes keys[] = {{txn_cluster_key(cluster, "k").data, 3},
                                 BYTES_LITERAL("\xff\xff beyond the last slot")};

    for (unsigned i = 0; i < 2 * ARRAY_COUNT(keys); i++) {
        const struct quorum_io *io = &cluster->nodes[i % 2].keyspace->env.options.io;
        io->put(io->context, QUORUM_FAMILY_DATA, keys[i / 2], &value);
    }
    summary_invalidate(&cluster->nodes[A].keyspace->vnode.summary, TXN_CLUSTER_PARTITIONS - 1);
    txn_cluster_run(cluster, 200);
    finish_with(cluster, parked_chunk);
}

TEST(every_reason_has_a_row_with_the_required_functions)
{
    ck_assert_ptr_null(TRANSFER_KINDS[TRANSFER_NONE]);
    for (unsigned reason = TRANSFER_NONE + 1; reason < TRANSFER_REASONS; reason++) {
        const struct transfer_kind *kind = TRANSFER_KINDS[reason];
        ck_assert_ptr_nonnull(kind);
        ck_assert_uint_eq(kind->reason, reason);
        ck_assert((kind->save == NULL) == (kind->recover == NULL));
        if (kind->step == NULL) {
            ck_assert(kind->sources != NULL && kind->sources_needed != NULL);
            ck_assert(kind->score != NULL && kind->has_enough != NULL);
            ck_assert(!kind->effects.is_untrusted || kind->on_unreadable != NULL);
        }
    }
}

UNIT_MAIN(a_chunk_may_omit_only_values, a_range_tombstone_with_an_invalid_dot_is_not_stored,
          stored_keys_without_a_slot_are_passed_over,
          every_reason_has_a_row_with_the_required_functions)
