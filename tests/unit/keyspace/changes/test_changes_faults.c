/* tests/unit/keyspace/changes/test_changes_faults.c - the change stream with a faulty peer or a
 * slow disk. */
#include "keyspace/dispatch.h"
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/env/placement.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

static enum fate park_pages(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return envelope->message->type == MESSAGE_CHANGES_PAGE ? FATE_PARK : FATE_DELIVER;
}

static void on_created(void *context, uint64_t token, const void *answer)
{
    const struct changes_result *result = answer;

    (void)token;
    ck_assert_int_eq(result->failure.outcome, OUTCOME_DONE);
    ck_assert_int_eq(result->refusal, CHANGES_ACCEPTED);
    ck_assert_uint_eq(result->changes_count, 0);
    *(bool *)context = true;
}

TEST(keys_in_the_response_to_a_create_are_ignored)
{
    struct txn_cluster *cluster = txn_cluster_new(2, 1, 1, 1);
    const struct changed_key key = {.key = txn_cluster_key(cluster, "x")};
    bool is_created = false;
    size_t forged_count = 0;

    cluster->config.request_timeout_ms = 2000;
    txn_cluster_filter(cluster, park_pages);
    consumers_start(&cluster->nodes[A].keyspace->consumers,
                    &(struct changes_query){CHANGES_CREATE, .name = bytes_of("cname")},
                    (struct callback){on_created, &is_created, 0});
    for (unsigned ms = 0; ms < 100 && !is_created; ms++) {
        txn_cluster_run(cluster, 1);
        for (size_t i = 0; i < cluster->parked_count; i++, forged_count++) {
            struct message *page = message_copy(cluster->parked[i].message, &cluster->arena);
            page->changes_page.keys = &key;
            page->changes_page.keys_count = 1;
            cluster->parked[i].message = page;
        }
        txn_cluster_deliver_parked(cluster);
    }
    ck_assert(is_created);
    ck_assert_uint_gt(forged_count, 0);
    txn_cluster_free(cluster);
}

/* Ask the only replica of `partition` for one key of database 1, in the name of the other node. The
 * replica then needs one scan for each key of database 0. */
static void request_listing(struct txn_cluster *cluster, uint16_t replica, uint16_t partition)
{
    struct buf cursor = arena_buf(&cluster->arena, 64);

    log_cursor_encode(&(struct log_cursor){.phase = CURSOR_LISTING, .databases = 1 << 1}, &cursor);
    change_source_on_request(&cluster->nodes[replica].keyspace->change_source, replica == A ? B : A,
                             &(struct message){.type = MESSAGE_CHANGES,
                                               .partition = partition,
                                               .request = 1,
                                               .changes = {buf_bytes(&cursor), 1}});
}

static void start_flush(struct txn_cluster *cluster, uint16_t replica, uint16_t partition)
{
    uint32_t first, end;

    partition_slots(&cluster->nodes[replica].keyspace->env, partition, &first, &end);
    (void)txn_cluster_start(
        cluster, replica,
        (struct op){.kind = OP_DEL,
                    .key = key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)first)});
}

/* Return a cluster in which the only replica of a partition has some keys and a stalled disk. */
static struct txn_cluster *stalled_cluster_new(uint16_t *replica, uint16_t *partition)
{
    struct txn_cluster *cluster = txn_cluster_new(2, 1, 1, 1);
    const struct env *env = &cluster->nodes[A].keyspace->env;

    *partition = partition_of_key(env, txn_cluster_key(cluster, "x"));
    *replica = env->replicas[*partition].members[0];
    for (char name[] = "{x}0"; name[3] <= '9'; name[3]++) {
        ck_assert(set(cluster, *replica, name, "v")->ok);
    }
    cluster->config.request_timeout_ms = 2000;
    txn_cluster_filter(cluster, park_pages);
    cluster->nodes[*replica].stalled = true;
    return cluster;
}

/* A crash undoes a flush that is not durable. A listing that had passed the flushed keys would
 * never send them. */
TEST(a_listing_waits_until_a_flush_is_durable)
{
    uint16_t replica, partition;
    struct txn_cluster *cluster = stalled_cluster_new(&replica, &partition);

    start_flush(cluster, replica, partition);
    txn_cluster_run(cluster, 300);
    request_listing(cluster, replica, partition);
    txn_cluster_run(cluster, 10);
    ck_assert_uint_eq(cluster->parked_count, 0);

    cluster->nodes[replica].stalled = false;
    txn_cluster_run(cluster, 10);
    ck_assert_uint_eq(cluster->parked_count, 1);
    ck_assert_uint_gt(cluster->parked[0].message->changes_page.cursor.size, 0);
    txn_cluster_free(cluster);
}

TEST(a_flush_during_the_scan_leaves_the_cursor_where_it_is)
{
    uint16_t replica, partition;
    struct txn_cluster *cluster = stalled_cluster_new(&replica, &partition);

    request_listing(cluster, replica, partition);
    start_flush(cluster, replica, partition);
    txn_cluster_run(cluster, 300);
    ck_assert_uint_eq(cluster->parked_count, 1);
    ck_assert_uint_eq(cluster->parked[0].message->changes_page.cursor.size, 0);
    txn_cluster_free(cluster);
}

static enum fate park_all(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    (void)envelope;
    return FATE_PARK;
}

TEST(a_slow_read_fails_a_page_with_an_outcome_that_version_2_0_knows)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    const struct op op = {.kind = OP_SET,
                          .key = key_encode(&cluster->arena, 1, bytes_of("x")),
                          .value = bytes_of("v")};
    enum outcome outcome = OUTCOME_DONE;

    ck_assert(txn_cluster_start(cluster, A, op)->ok);
    cluster->config.request_timeout_ms = 100;
    txn_cluster_filter(cluster, park_all);
    request_listing(cluster, A, partition_of_key(&cluster->nodes[A].keyspace->env, op.key));
    txn_cluster_run(cluster, 200);
    for (size_t i = 0; i < cluster->parked_count; i++) {
        if (cluster->parked[i].message->type == MESSAGE_CHANGES_PAGE) {
            outcome = cluster->parked[i].message->changes_page.outcome;
        }
    }
    ck_assert_int_eq(outcome, OUTCOME_NO_QUORUM);
    txn_cluster_free(cluster);
}

UNIT_MAIN(a_slow_read_fails_a_page_with_an_outcome_that_version_2_0_knows,
          keys_in_the_response_to_a_create_are_ignored, a_listing_waits_until_a_flush_is_durable,
          a_flush_during_the_scan_leaves_the_cursor_where_it_is)
