/* tests/unit/node/test_upkeep.c - what a node does for compactions, backups and monitoring. */
#include "base/time_units.h"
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

TEST(a_store_that_reports_a_corrupt_file_is_set_aside)
{
    const struct shell_stats stats = {.disk_free_bytes = UINT64_MAX,
                                      .storage.has_corrupt_file = true};

    start(3);
    call("SET k v");
    cluster_deliver(&cluster, 1, &(struct event){.type = EVENT_STATS, .stats = &stats});
    cluster_run(&cluster, 20 * NS_PER_SECOND);
    ck_assert_ptr_null(cluster.hosts[1].core);
    ck_assert_str_eq(cluster.hosts[1].fatal, "the node must restart with an empty directory");
    ck_assert(cluster_serves(&cluster, 0) && cluster_serves(&cluster, 2));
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
          the_metrics_have_the_round_trip_to_each_peer,
          a_new_hold_displaces_the_one_that_is_least_likely_to_be_needed)
