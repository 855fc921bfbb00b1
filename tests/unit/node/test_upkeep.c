/* tests/unit/node/test_upkeep.c - what a node does for compactions, backups and monitoring. */
#include "base/time_units.h"
#include "keyspace/maintenance.h"
#include "node/wiring.h"
#include "quorum/record/cursor.h"

#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

static struct cluster cluster;

static void start(unsigned nodes_count)
{
    cluster_init(&cluster, nodes_count);
    cluster_set_members(&cluster, nodes_count);
    cluster.options->partitions = 1;
    for (unsigned i = 0; i < nodes_count; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
}

static void call(const char *command)
{
    struct resp_value reply = cluster_call(&cluster, 0, 0, "%s", command);

    ck_assert_msg(reply.type != RESP_ERROR, "%.*s", (int)reply.text.size, reply.text.data);
}

static bool contains(struct bytes bytes, const char *text)
{
    return bytes.size > 0 && memmem(bytes.data, bytes.size, text, strlen(text)) != NULL;
}

static uint64_t total_shrinkage(void)
{
    const uint64_t *ranges = node_shrinkage(cluster.hosts[0].core);
    uint64_t total = 0;

    for (unsigned i = 0; i < STORAGE_RANGES_COUNT; i++) {
        total += ranges[i];
    }
    return total;
}

TEST(a_delete_counts_as_space_that_a_compaction_can_free)
{
    start(1);
    call("SETRANGE k 999 x");
    ck_assert_uint_eq(total_shrinkage(), 0);
    call("DEL k");
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    ck_assert_uint_ge(total_shrinkage(), 1000);
    ck_assert_uint_lt(total_shrinkage(), 1200);
    cluster_release(&cluster);
}

static void find_secret(void *context, struct bytes key, struct bytes value)
{
    *(bool *)context |= contains(key, "secret") || contains(value, "secret");
}

static bool meta_names_secret(void)
{
    bool is_found = false;

    memory_for_each(cluster.hosts[0].directory.storage, STORAGE_META, find_secret, &is_found);
    return is_found;
}

TEST(a_compaction_erases_the_name_of_a_deleted_key_from_the_journal)
{
    start(3);
    call("SET secret v");
    call("DEL secret");
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert(meta_names_secret());
    call("RF.COMPACT START");
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert(!meta_names_secret());
    cluster_release(&cluster);
}

static void report_corrupt_file(unsigned index)
{
    const struct shell_stats stats = {.disk_free_bytes = UINT64_MAX,
                                      .storage.has_corrupt_file = true};

    cluster_deliver(&cluster, index, &(struct event){.type = EVENT_STATS, .stats = &stats});
}

TEST(a_store_that_reports_a_corrupt_file_is_set_aside)
{
    start(3);
    call("SET k v");
    report_corrupt_file(1);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_ptr_null(cluster.hosts[1].core);
    ck_assert_str_eq(cluster.hosts[1].fatal, "the node must restart with an empty directory");
    ck_assert(cluster_serves(&cluster, 0) && cluster_serves(&cluster, 2));
    cluster_release(&cluster);
}

enum { DROP_KEYS = 40 };

/* Report to n2 a corrupt file that spans the slots from `first_slot` to before `end_slot`. */
static void start_with_corrupt_slots(uint32_t first_slot, uint32_t end_slot)
{
    const struct shell_stats stats = {.disk_free_bytes = UINT64_MAX,
                                      .storage = {.has_corrupt_file = true,
                                                  .corrupt_first_slot = first_slot,
                                                  .corrupt_end_slot = end_slot}};

    cluster_init(&cluster, 3);
    cluster_set_members(&cluster, 3);
    cluster.options->partitions = 4;
    for (unsigned i = 0; i < 3; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    for (unsigned i = 0; i < DROP_KEYS; i++) {
        ck_assert_int_ne(cluster_call(&cluster, 0, 0, "RF.WITH W 3 SET k%u v", i).type, RESP_ERROR);
    }
    cluster.hosts[1].drop_ns = NS_PER_SECOND;
    cluster_deliver(&cluster, 1, &(struct event){.type = EVENT_STATS, .stats = &stats});
}

static uint64_t records_of_n2(void)
{
    return memory_keys(cluster.hosts[1].directory.storage, STORAGE_DATA);
}

TEST(a_corrupt_file_that_spans_all_partitions_is_not_dropped)
{
    start_with_corrupt_slots(4095, 3 * 4096 + 1);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_ptr_null(cluster.hosts[1].core);
    ck_assert_uint_eq(records_of_n2(), DROP_KEYS);
    cluster_release(&cluster);
}

/* n2 is killed when it has dropped one of three partitions. In the second round, it also loses its
 * commit marker, so that a rebuild after a data loss must follow the drops. */
TEST(the_partitions_of_a_corrupt_file_are_rebuilt_after_a_kill)
{
    for (unsigned round = 0; round < 2; round++) {
        start_with_corrupt_slots(4095, 3 * 4096);
        for (unsigned step = 0; records_of_n2() == DROP_KEYS; step++) {
            ck_assert_uint_lt(step, 200);
            cluster_run(&cluster, 100 * NS_PER_MS);
        }
        cluster_kill(&cluster, 1, false /* power */);
        cluster.hosts[1].directory.has_marker = round == 0;
        cluster_start(&cluster, 1);
        cluster_run(&cluster, 20 * NS_PER_SECOND);
        ck_assert_uint_eq(records_of_n2(), DROP_KEYS);
        for (unsigned i = 0; i < DROP_KEYS; i++) {
            ck_assert_int_eq(cluster_call(&cluster, 1, 0, "RF.WITH R 3 GET k%u", i).type,
                             RESP_BULK);
        }
        struct quorum_stats stats;
        keyspace_stats(node_keyspace(cluster.hosts[1].core), &stats);
        ck_assert_uint_eq(stats.scrub_rebuilds_completed, round == 0 ? 3 : 0);
        ck_assert_uint_eq(stats.scrub_corrupt_vnodes, 0);
        cluster_release(&cluster);
    }
}

static uint64_t proof;

static bool note_proof(struct cluster *unused, unsigned index, struct effect *effect)
{
    (void)unused;
    (void)index;
    if (effect->type == EFFECT_DISK_CORRUPT) {
        proof = effect->disk_corrupt.proof;
    }
    return true;
}

static void restart(unsigned index, bool loses_store)
{
    struct directory *directory = &cluster.hosts[index].directory;

    cluster_kill(&cluster, index, false /* power */);
    if (loses_store) {
        struct directory old = cluster_take_directory(&cluster, index);
        storage_close(old.storage);
        directory->marker = old.marker;
        directory->has_marker = old.has_marker;
    }
    cluster_start(&cluster, index);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
}

static uint64_t digest_of_n2(void)
{
    return node_replicas_digest(cluster.hosts[1].core);
}

/* Let n2 find a corrupt file, and run until it has set its store aside. */
static void set_aside_n2(void)
{
    proof = UINT64_MAX;
    cluster.hooks.effect = note_proof;
    report_corrupt_file(1);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
}

static void start_with_proof(void)
{
    start(3);
    call("SET k v");
    set_aside_n2();
    restart(1, true /* loses_store */);
    ck_assert_uint_ne(proof, 0);
    ck_assert_uint_eq(digest_of_n2(), proof);
    ck_assert(!node_sees_damaged_replica(cluster.hosts[1].core));
}

TEST(a_proof_is_suspended_while_a_replica_is_down)
{
    start_with_proof();
    cluster_kill(&cluster, 2, false /* power */);
    cluster_run(&cluster, NS_PER_SECOND);
    ck_assert_uint_eq(digest_of_n2(), 0);
    restart(2, false /* loses_store */);
    ck_assert_uint_eq(digest_of_n2(), proof);
    cluster_release(&cluster);
}

TEST(a_proof_ends_when_a_replica_loses_data_unseen)
{
    start_with_proof();
    cluster_kill(&cluster, 1, false /* power */);
    restart(2, true /* loses_store */);
    restart(1, false /* loses_store */);
    ck_assert(cluster_serves(&cluster, 2));
    ck_assert_uint_ne(digest_of_n2(), 0);
    ck_assert_uint_ne(digest_of_n2(), proof);
    cluster_release(&cluster);
}

TEST(a_proof_ends_when_a_replica_is_removed)
{
    start_with_proof();
    cluster_kill(&cluster, 2, false /* power */);
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    call("RF.REMOVE n3 FORCE");
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_uint_ne(digest_of_n2(), proof);
    cluster_release(&cluster);
}

TEST(the_corrupt_file_of_a_replica_is_remembered_after_its_restart)
{
    start_with_proof();
    cluster.hosts[0].scan_ns = 60 * NS_PER_SECOND; /* This keeps n3 from setting its store aside. */
    report_corrupt_file(2);
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    ck_assert_uint_eq(digest_of_n2(), 0);
    restart(2, false /* loses_store */);
    ck_assert(node_sees_damaged_replica(cluster.hosts[1].core));
    cluster_release(&cluster);
}

TEST(a_store_whose_loss_an_operator_accepts_has_no_proof)
{
    cluster_init(&cluster, 3);
    cluster_set_members(&cluster, 3);
    cluster.options->partitions = 1;
    cluster.options->r = 3;
    cluster.options->w = 1;
    for (unsigned i = 0; i < 3; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    set_aside_n2();
    ck_assert_uint_eq(proof, UINT64_MAX);
    struct node *core = cluster.hosts[1].core;
    ck_assert(keyspace_rebuild(core->env.keyspace, core->env.now, 0));
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_uint_eq(proof, 0);
    cluster_release(&cluster);
}

TEST(the_metrics_have_the_round_trip_to_each_peer)
{
    struct buf page;

    start(2);
    cluster.network_ns = 10 * NS_PER_MS;
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    struct node *core = cluster.hosts[0].core;
    buf_init(&page, SIZE_MAX);
    (void)clients_page(core->clients, core->env.now, BYTES_LITERAL("/metrics"), &page);
    ck_assert(contains(buf_bytes(&page), "member_round_trip_seconds{member=\"n2\"} 0.02"));
    ck_assert(!contains(buf_bytes(&page), "member_round_trip_seconds{member=\"n1\"}"));
    buf_release(&page);
    cluster_release(&cluster);
}

/* Return whether a cursor of this name exists. The number of cursors must be at its limit. */
static bool has_cursor(const char *name)
{
    struct resp_value list = cluster_call(&cluster, 0, 0, "RF.CHANGES LIST");
    bool is_found = false;

    ck_assert_uint_eq(list.items_count, CURSORS_MAX);
    for (uint32_t i = 0; i < list.items_count; i++) {
        is_found |= bytes_equal(list.items[i].items[0].text, bytes_of(name));
    }
    return is_found;
}

/* The hold of a first backup that has not finished goes first, and then the oldest. */
TEST(a_new_hold_displaces_the_one_that_is_least_likely_to_be_needed)
{
    start(1);
    call("RF.SNAPSHOT HOLD oldest");
    cluster_run(&cluster, NS_PER_SECOND);
    call("RF.SNAPSHOT HOLD backup-first-1");
    for (unsigned i = 2; i < CURSORS_MAX; i++) {
        ck_assert_int_ne(cluster_call(&cluster, 0, 0, "RF.SNAPSHOT HOLD h%u", i).type, RESP_ERROR);
    }
    call("RF.SNAPSHOT HOLD new");
    ck_assert(has_cursor("new") && has_cursor("oldest") && !has_cursor("backup-first-1"));
    call("RF.SNAPSHOT HOLD newer");
    ck_assert(has_cursor("newer") && has_cursor("new") && !has_cursor("oldest"));
    cluster_release(&cluster);
}

UNIT_MAIN(a_delete_counts_as_space_that_a_compaction_can_free,
          a_compaction_erases_the_name_of_a_deleted_key_from_the_journal,
          a_store_that_reports_a_corrupt_file_is_set_aside,
          a_corrupt_file_that_spans_all_partitions_is_not_dropped,
          the_partitions_of_a_corrupt_file_are_rebuilt_after_a_kill,
          a_proof_is_suspended_while_a_replica_is_down,
          a_proof_ends_when_a_replica_loses_data_unseen, a_proof_ends_when_a_replica_is_removed,
          the_corrupt_file_of_a_replica_is_remembered_after_its_restart,
          a_store_whose_loss_an_operator_accepts_has_no_proof,
          the_metrics_have_the_round_trip_to_each_peer,
          a_new_hold_displaces_the_one_that_is_least_likely_to_be_needed)
