/* tests/unit/keyspace/gc/test_page_gc.c - the page collector, and other work on stored pages.
 *
 * The collections here have a real head, descriptor and page keys, but no tree. Each scenario
 * returns true if the collector behaved correctly, which it must not do with the scenario's mutant.
 */
#include "base/mutant.h"
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/env/placement.h"
#include "quorum/record/page.h"
#include "quorum/vnode/health.h"

#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum mutant mutant_on;

enum {
    STALL_MS = RANK_HORIZON_MS - 100, /* A replica still accepts a write or PREPARE of this age. */
    PROMPT_MS = 3000,
    LATE_MS = 15000, /* Enough for recovery, anti-entropy and the turns of all replicas. */
};

/* The replicas of the key "a", in order. The first one is responsible for it. */
static uint16_t first, second, third;

static struct txn_cluster *cluster_of(uint16_t count)
{
    struct txn_cluster *cluster = txn_cluster_new(count, 3, 2, 2);
    const struct env *env = &cluster->nodes[A].keyspace->env;
    const uint16_t *members =
        env->replicas[partition_of_key(env, txn_cluster_key(cluster, "a"))].members;

    first = members[0], second = members[1], third = members[2];
    for (uint16_t i = 0; i < count; i++) {
        keyspace_observe_wall_clock(cluster->nodes[i].keyspace, txn_cluster_now(cluster),
                                    txn_cluster_now(cluster).wall_ms);
    }
    return cluster;
}

static struct txn_access put(struct bytes key, uint8_t type, struct bytes value)
{
    return (struct txn_access){.read.key = key,
                               .blind = true,
                               .writes = true,
                               .write = {.live = true, .type = type, .value = value}};
}

static struct txn_access put_head(struct txn_cluster *cluster, const struct collection_id *id,
                                  const char *name)
{
    struct buf head = arena_buf(&cluster->arena, 1 + COLLECTION_ID_SIZE);

    page_head_begin(&head, id);
    return put(txn_cluster_key(cluster, name), VALUE_LIST, buf_bytes(&head));
}

static struct txn_access put_descriptor(struct txn_cluster *cluster, const struct collection_id *id,
                                        const char *name)
{
    return put(page_key(&cluster->arena, id, PAGE_DESCRIPTOR), VALUE_STRING,
               page_descriptor_encode(&cluster->arena, 0, bytes_of(name)));
}

static struct collection_id new_id(struct txn_cluster *cluster, const char *name)
{
    static uint64_t last;

    return collection_id_make(key_slot(txn_cluster_key(cluster, name)), 0, ++last);
}

static const struct outcome_of *put_pages(struct txn_cluster *cluster, uint16_t node,
                                          const struct collection_id *id, uint32_t count)
{
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, count);

    for (uint32_t i = 0; i < count; i++) {
        accesses[i] = put(page_key(&cluster->arena, id, i + 1), VALUE_STRING, bytes_of("page"));
    }
    return await(cluster, txn_cluster_commit(cluster, node, accesses, count));
}

/* Create a collection through the second replica of "a". A `ttl_ms` of 0 means none. */
static struct collection_id create(struct txn_cluster *cluster, const char *name,
                                   uint32_t pages_count, int64_t ttl_ms)
{
    const struct collection_id id = new_id(cluster, name);
    struct txn_access head = put_head(cluster, &id, name);

    head.write.expiry_ms = ttl_ms > 0 ? txn_cluster_now(cluster).wall_ms + ttl_ms : 0;
    ck_assert(
        await(cluster, commit_two(cluster, second, head, put_descriptor(cluster, &id, name)))->ok);
    ck_assert(put_pages(cluster, second, &id, pages_count)->ok);
    return id;
}

static void move(struct txn_cluster *cluster, const struct collection_id *id, const char *from,
                 const char *to)
{
    const struct txn_access accesses[] = {writes(cluster, second, from, NULL),
                                          put_head(cluster, id, to),
                                          put_descriptor(cluster, id, to)};

    ck_assert(await(cluster, txn_cluster_commit(cluster, second, accesses, 3))->ok);
}

/* Return the number of pages and descriptors that a node stores, without tombstones. */
static size_t pages_on(struct txn_cluster *cluster, uint16_t node)
{
    size_t count = 0;

    for (size_t i = 0; i < cluster->nodes[node].records_count; i++) {
        const struct quorum_scanned *record = &cluster->nodes[node].records[i];
        struct object object;
        if (key_is_page(record->key)) {
            ck_assert(object_decode(record->value, record->key, &cluster->arena, &object) == OK);
            count += txn_record_of(record->key, &object, 0, &cluster->arena).live;
        }
    }
    return count;
}

static const struct quorum_stats *stats_of(const struct txn_cluster *cluster, uint16_t node)
{
    return &cluster->nodes[node].keyspace->env.stats;
}

static void flush(struct txn_cluster *cluster)
{
    for (uint16_t i = 0; i < TXN_CLUSTER_PARTITIONS; i++) {
        uint32_t slot, end;
        partition_slots(&cluster->nodes[A].keyspace->env, i, &slot, &end);
        struct bytes all =
            key_encode_range_tombstone(&cluster->arena, KEY_DATABASE_ALL, (uint16_t)slot);
        ck_assert(txn_cluster_start(cluster, A, (struct op){.kind = OP_DEL, .key = all})->ok);
    }
}

/* -- Finding the garbage. */

TEST(one_replica_deletes_the_pages_soon_after_the_head_has_gone)
{
    enum { DELETED, OVERWRITTEN, REPLACED, EXPIRED, FLUSHED, WAYS };

    for (unsigned way = 0; way < WAYS; way++) {
        struct txn_cluster *cluster = cluster_of(3);
        create(cluster, "a", 150, way == EXPIRED ? 100 : 0);
        if (way == DELETED || way == OVERWRITTEN) {
            ck_assert(set(cluster, third, "a", way == DELETED ? NULL : "text")->ok);
        } else if (way == REPLACED) {
            create(cluster, "a", 1, 0);
        } else if (way == FLUSHED) {
            flush(cluster);
        }
        txn_cluster_run(cluster, PROMPT_MS);

        ck_assert_msg(pages_on(cluster, third) == (way == REPLACED ? 2 : 0), "way %u", way);
        ck_assert_uint_eq(stats_of(cluster, first)->page_gc_pages_deleted, 150);
        ck_assert_uint_eq(stats_of(cluster, first)->page_gc_collections_ended, 1);
        ck_assert_uint_eq(stats_of(cluster, second)->page_gc_collections_ended, 0);
        ck_assert_uint_eq(cluster->expired_count, way == EXPIRED ? 3 : 0);
        ck_assert(way != OVERWRITTEN || shows(get(cluster, A, "a"), "text"));
        txn_cluster_free(cluster);
    }
}

TEST(the_pages_follow_a_head_that_was_renamed_to_other_nodes)
{
    struct txn_cluster *cluster = cluster_of(6);
    const struct env *env = &cluster->nodes[A].keyspace->env;
    const struct collection_id id = create(cluster, "a", 5, 0);
    char name[] = "b";

    while (replica_index(
               env, partition_of_key(env, txn_cluster_key(cluster, "a")),
               env->replicas[partition_of_key(env, txn_cluster_key(cluster, name))].members[0]) >=
           0) {
        ck_assert(++name[0] <= 'z');
    }
    move(cluster, &id, "a", name);
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_eq(pages_on(cluster, first), 6);

    ck_assert(set(cluster, A, name, NULL)->ok);
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_eq(pages_on(cluster, first), 0);
    txn_cluster_free(cluster);
}

TEST(a_collection_whose_head_was_never_stored_is_collected)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct collection_id id = new_id(cluster, "a");

    ck_assert(put_pages(cluster, second, &id, 3)->ok);
    ck_assert(commit_two(cluster, second, writes(cluster, second, "a", NULL),
                         put_descriptor(cluster, &id, "a"))
                  ->ok);
    txn_cluster_run(cluster, PROMPT_MS);

    ck_assert_uint_eq(pages_on(cluster, third), 0);
    txn_cluster_free(cluster);
}

TEST(another_replica_goes_on_when_the_collecting_one_dies)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 300, 0);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    while (stats_of(cluster, first)->page_gc_pages_deleted == 0) {
        txn_cluster_run(cluster, 1);
    }
    ck_assert_uint_gt(pages_on(cluster, third), 200); /* Only one batch is deleted. */
    txn_cluster_kill(cluster, first, true /* noticed */);
    txn_cluster_run(cluster, 10000);

    ck_assert_uint_eq(pages_on(cluster, third), 0);
    txn_cluster_free(cluster);
}

TEST(pages_are_deleted_while_the_disks_are_too_full_for_writes)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 100, 0);
    for (uint16_t i = 0; i < 9; i++) {
        keyspace_set_disk_space(cluster->nodes[i / 3].keyspace, i % 3, DISK_SPACE_LOW);
    }
    ck_assert(set(cluster, third, "a", NULL)->ok);
    txn_cluster_run(cluster, PROMPT_MS);

    ck_assert_uint_eq(pages_on(cluster, third), 0);
    txn_cluster_free(cluster);
}

/* At the fixed rate, the deletes would take 250 ms. */
TEST(new_pages_pay_for_deletes_beyond_the_fixed_rate)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 1000, 0);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    while (stats_of(cluster, first)->page_gc_pages_deleted == 0) {
        txn_cluster_run(cluster, 1);
    }
    txn_cluster_run(cluster, 100);

    ck_assert_uint_eq(stats_of(cluster, first)->page_gc_pages_deleted, 1000);
    txn_cluster_free(cluster);
}

static enum fate park_reads(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->message->type == MESSAGE_READ ? FATE_PARK : FATE_DELIVER;
}

/* Under load each step is slow, so the number of reclaims in progress decides their rate. */
TEST(new_collections_let_more_reclaims_run_at_once)
{
    struct txn_cluster *cluster = cluster_of(3);

    for (unsigned i = 0; i < PAGE_RECLAIMS_MAX + 20; i++) {
        create(cluster, "a", 1, 0);
    }
    txn_cluster_filter(cluster, park_reads);
    txn_cluster_run(cluster, PROMPT_MS);

    ck_assert_uint_gt(page_gc_pending(&cluster->nodes[first].keyspace->page_gc), 100);
    txn_cluster_free(cluster);
}

TEST(live_collections_are_read_only_by_the_scrub_which_finds_stray_pages)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct collection_id stray = new_id(cluster, "a");

    create(cluster, "a", 300, 0);
    create(cluster, "{a}b", 300, 0);
    mutant_on = MUTANT_page_gc_no_queue;
    ck_assert(put_pages(cluster, second, &stray, 3)->ok);
    mutant_on = MUTANT_none;
    txn_cluster_run(cluster, LATE_MS);
    const struct quorum_stats before = *stats_of(cluster, first);
    txn_cluster_set_reach(cluster, third, REACH_DOWN);
    txn_cluster_set_reach(cluster, third, REACH_LIVE);
    txn_cluster_run(cluster, 60000);
    ck_assert_uint_eq(stats_of(cluster, first)->records_scanned, before.records_scanned);
    ck_assert_uint_eq(pages_on(cluster, third), 605);

    cluster->config.scrub_period_s = 10;
    txn_cluster_run(cluster, LATE_MS);
    ck_assert_uint_eq(pages_on(cluster, third), 602);
    txn_cluster_free(cluster);
}

TEST(the_index_is_empty_after_the_last_page)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 3, 0);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    txn_cluster_run(cluster, 2 * LATE_MS);

    for (uint16_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(cluster->nodes[i].records_count, 0);
        ck_assert_uint_eq(cluster->nodes[i].due_count, 0);
    }
    txn_cluster_free(cluster);
}

/* -- No order of events leaves garbage to the scrub. */

static bool is_a(struct bytes key)
{
    struct key_parts parts;

    return key_decode(key, &parts) == OK && bytes_equal(parts.user, bytes_of("a"));
}

static bool is_descriptor(struct bytes key)
{
    struct collection_id id;
    uint64_t number;

    return page_key_parse(key, &id, &number) && number == PAGE_DESCRIPTOR;
}

static bool is_about_a(const struct envelope *envelope)
{
    return mentions(envelope, is_a);
}

static bool is_about_descriptor(const struct envelope *envelope)
{
    return mentions(envelope, is_descriptor);
}

static const struct replica_list *replicas_of_name(struct txn_cluster *cluster, const char *name)
{
    const struct env *env = &cluster->nodes[A].keyspace->env;

    return &env->replicas[partition_of_key(env, txn_cluster_key(cluster, name))];
}

static void start_reclaim(struct txn_cluster *cluster, const struct collection_id *id)
{
    page_reclaim_start(&cluster->nodes[first].keyspace->page_gc.reclaims, id);
    txn_cluster_run(cluster, 10);
}

/* Let all messages flow, and check that every node loses its pages. Free the cluster. */
static void expect_no_pages(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, LATE_MS);
    for (uint16_t i = 0; i < cluster->count; i++) {
        ck_assert_uint_eq(pages_on(cluster, i), 0);
        ck_assert_uint_eq(page_gc_pending(&cluster->nodes[i].keyspace->page_gc), 0);
    }
    txn_cluster_free(cluster);
}

/* Anti-entropy makes no progress. */
static enum fate drop_reports(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->message->type == MESSAGE_REPORT ? FATE_DROP : FATE_DELIVER;
}

static enum fate first_hears_nothing(const struct txn_cluster *cluster, const struct envelope *e)
{
    return e->to == first ? FATE_DROP : drop_reports(cluster, e);
}

TEST(pages_that_reach_the_responsible_replica_after_its_reclaim_are_collected)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct collection_id id = create(cluster, "a", 2, 0);

    txn_cluster_filter(cluster, first_hears_nothing);
    ck_assert(put_pages(cluster, second, &id, 4)->ok);
    txn_cluster_filter(cluster, drop_reports);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    txn_cluster_run(cluster, LATE_MS);
    ck_assert_uint_eq(stats_of(cluster, first)->page_gc_pages_deleted, 2);

    expect_no_pages(cluster);
}

static uint64_t hidden_stamp; /* Of the attempt whose outcome `first` does not learn. */

static enum fate first_keeps_its_locks(const struct txn_cluster *cluster, const struct envelope *e)
{
    const struct message *message = e->message;

    if (message->type == MESSAGE_TXN_PREPARE && hidden_stamp == 0) {
        struct reader in = reader_of(message->txn_prepare.header);
        hidden_stamp = attempt_id_decode(&in).stamp;
    }
    bool learns = e->to == first && message->type == MESSAGE_TXN_LEARN &&
                  message->txn_learn.stamp == hidden_stamp;
    return learns || message->type == MESSAGE_TXN_INQUIRE ? FATE_PARK : drop_reports(cluster, e);
}

TEST(pages_that_were_only_locked_during_the_reclaim_are_collected)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct collection_id id = create(cluster, "a", 0, 0);

    txn_cluster_filter(cluster, first_keeps_its_locks);
    ck_assert(put_pages(cluster, second, &id, 2)->ok);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_eq(stats_of(cluster, first)->page_gc_collections_ended, 1);
    ck_assert_uint_eq(pages_on(cluster, first), 0);

    expect_no_pages(cluster);
}

static enum fate first_misses_a(const struct txn_cluster *cluster, const struct envelope *e)
{
    return e->to == first && is_about_a(e) ? FATE_DROP : drop_reports(cluster, e);
}

TEST(a_head_that_the_responsible_replica_never_stored_leads_to_its_pages)
{
    struct txn_cluster *cluster = cluster_of(3);
    char name[] = "b";

    while (replicas_of_name(cluster, name)->members[0] == first) {
        ck_assert(++name[0] <= 'z');
    }
    const struct collection_id id = create(cluster, name, 2, 0);
    txn_cluster_filter(cluster, first_misses_a);
    move(cluster, &id, name, "a");
    txn_cluster_run(cluster, LATE_MS);
    const struct outcome_of *deleted = set(cluster, third, "a", NULL);
    txn_cluster_run(cluster, 100);
    ck_assert(deleted->ok);

    expect_no_pages(cluster);
}

/* Create a collection as "a", and rename it to a key of which `first` is no replica. */
static struct collection_id create_elsewhere(struct txn_cluster *cluster, char name[2])
{
    const struct env *env = &cluster->nodes[A].keyspace->env;
    const struct collection_id id = create(cluster, "a", 2, 0);

    while (replica_index(env, partition_of_key(env, txn_cluster_key(cluster, name)), first) >= 0) {
        ck_assert(++name[0] <= 'z');
    }
    move(cluster, &id, "a", name);
    txn_cluster_run(cluster, LATE_MS);
    return id;
}

static enum fate park_replies_to_first(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->to == first && e->message->type == MESSAGE_TXN_RECORD ? FATE_PARK : FATE_DELIVER;
}

TEST(a_descriptor_that_is_deleted_while_a_reclaim_finds_the_head_leads_to_its_pages)
{
    struct txn_cluster *cluster = cluster_of(6);
    char name[] = "b";
    const struct collection_id id = create_elsewhere(cluster, name);

    txn_cluster_filter(cluster, park_replies_to_first);
    start_reclaim(cluster, &id);
    ck_assert(set(cluster, A, name, NULL)->ok);
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_eq(pages_on(cluster, first), 2);

    expect_no_pages(cluster);
}

static enum fate drop_descriptor(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return is_about_descriptor(e) || e->message->type == MESSAGE_TXN_READ ? FATE_DROP
                                                                          : FATE_DELIVER;
}

TEST(a_failed_reclaim_is_repeated_by_a_node_that_stores_only_the_head)
{
    struct txn_cluster *cluster = cluster_of(6);
    char name[] = "b";

    create_elsewhere(cluster, name);
    const uint16_t node = replicas_of_name(cluster, name)->members[0];
    txn_cluster_filter(cluster, drop_descriptor);
    ck_assert(set(cluster, node, name, NULL)->ok);
    txn_cluster_run(cluster, 60000);
    ck_assert_uint_eq(stats_of(cluster, node)->page_gc_failures, 1);

    expect_no_pages(cluster);
}

TEST(a_replica_that_becomes_responsible_collects_what_it_had_left_to_another)
{
    enum { FULL, EXCLUDED, BEHIND, WAYS };

    for (unsigned way = 0; way < WAYS; way++) {
        struct txn_cluster *cluster = cluster_of(3);
        struct keyspace *keyspace = cluster->nodes[second].keyspace;
        uint16_t partition = partition_of_key(&keyspace->env, txn_cluster_key(cluster, "a"));
        create(cluster, "a", 2, 0);
        cluster->nodes[first].paused = true;
        ck_assert(set(cluster, third, "a", NULL)->ok);
        txn_cluster_run(cluster, LATE_MS);
        ck_assert_uint_gt(pages_on(cluster, third), 0);

        if (way == FULL) {
            keyspace_set_disk_space(keyspace, first, DISK_SPACE_FULL);
        } else {
            (way == EXCLUDED ? health_note_peer_excluded : health_note_peer_behind)(
                &keyspace->vnode.health, partition, first, true);
        }
        txn_cluster_run(cluster, LATE_MS);
        ck_assert_msg(pages_on(cluster, third) == 0, "way %u", way);
        txn_cluster_free(cluster);
    }
}

TEST(a_former_replica_keeps_its_candidates_for_as_long_as_its_pages)
{
    struct txn_cluster *cluster = cluster_of(3);
    struct keyspace *keyspace = cluster->nodes[third].keyspace;
    uint16_t partition = partition_of_key(&keyspace->env, txn_cluster_key(cluster, "a"));
    struct replica_sets sets = {.epoch = 2, .new = {2, 2, 2, {first, second}}};

    create(cluster, "a", 2, 0);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    keyspace_set_replicas(cluster->nodes[first].keyspace, txn_cluster_now(cluster), partition,
                          &sets);
    keyspace_set_replicas(cluster->nodes[second].keyspace, txn_cluster_now(cluster), partition,
                          &sets);
    sets.leaving[sets.leaving_count++] = third; /* The others will never confirm this handoff. */
    keyspace_set_replicas(keyspace, txn_cluster_now(cluster), partition, &sets);
    txn_cluster_run(cluster, 2 * LATE_MS);
    ck_assert_uint_gt(pages_on(cluster, third), 0);
    ck_assert_uint_gt(page_gc_pending(&keyspace->page_gc), 0);

    sets.leaving_count = 0;
    keyspace_set_replicas(keyspace, txn_cluster_now(cluster), partition, &sets);
    txn_cluster_run(cluster, 2 * LATE_MS);
    ck_assert_uint_eq(pages_on(cluster, third), 0);
    ck_assert_uint_eq(page_gc_pending(&keyspace->page_gc), 0);
    txn_cluster_free(cluster);
}

TEST(new_pages_of_a_live_collection_cause_no_check)
{
    struct txn_cluster *cluster = cluster_of(3);
    const struct collection_id id = create(cluster, "a", 2, 0);

    txn_cluster_run(cluster, PROMPT_MS);
    uint64_t checked = stats_of(cluster, first)->page_gc_collections_checked;
    ck_assert(put_pages(cluster, second, &id, 100)->ok);
    txn_cluster_run(cluster, PROMPT_MS);

    ck_assert_uint_eq(stats_of(cluster, first)->page_gc_collections_checked, checked);
    ck_assert_uint_eq(stats_of(cluster, second)->page_gc_collections_checked, 0);
    txn_cluster_free(cluster);
}

/* -- Direct writes. */

/* Begin to create the collection "a", with direct writes of its pages. */
static const struct outcome_of *upload_as(struct txn_cluster *cluster, uint16_t node,
                                          struct collection_id id, uint32_t pages_count)
{
    struct txn_access *accesses = ARENA_ARRAY(&cluster->arena, struct txn_access, pages_count + 2);

    for (uint32_t i = 0; i < pages_count; i++) {
        accesses[i] = put(page_key(&cluster->arena, &id, i + 1), VALUE_STRING, bytes_of("page"));
        accesses[i].role = TXN_ROLE_DIRECT;
    }
    accesses[pages_count] = put_head(cluster, &id, "a");
    accesses[pages_count + 1] = put_descriptor(cluster, &id, "a");
    accesses[pages_count + 1].role = TXN_ROLE_GUARD;
    return txn_cluster_commit(cluster, node, accesses, pages_count + 2);
}

static const struct outcome_of *upload(struct txn_cluster *cluster, uint16_t node,
                                       uint32_t pages_count)
{
    return upload_as(cluster, node, new_id(cluster, "a"), pages_count);
}

static bool is_about_page(const struct envelope *e)
{
    return key_is_page(e->message->key) && !is_about_descriptor(e);
}

static unsigned page_writes_count;

static enum fate count_page_writes(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    page_writes_count += is_about_page(e) && e->message->type == MESSAGE_WRITE;
    return FATE_DELIVER;
}

TEST(a_new_page_is_sent_to_each_replica_once_and_so_is_its_delete)
{
    for (uint16_t node = 0; node < 4; node++) { /* One of them is no replica. */
        struct txn_cluster *cluster = cluster_of(4);
        page_writes_count = 0;
        txn_cluster_filter(cluster, count_page_writes);
        ck_assert(upload(cluster, node, 10)->ok);
        txn_cluster_run(cluster, LATE_MS);
        ck_assert_uint_eq(pages_on(cluster, third), 11);
        ck_assert_uint_eq(page_writes_count, 2 * 10);

        ck_assert(set(cluster, third, "a", NULL)->ok);
        txn_cluster_run(cluster, PROMPT_MS);
        ck_assert_uint_eq(page_writes_count, 4 * 10);
        expect_no_pages(cluster);
    }
}

static enum fate park_pages(const struct txn_cluster *cluster, const struct envelope *e)
{
    return is_about_page(e) ? FATE_PARK : drop_reports(cluster, e);
}

TEST(a_head_is_not_committed_before_its_pages_are_on_a_quorum)
{
    struct txn_cluster *cluster = cluster_of(3);

    txn_cluster_filter(cluster, park_pages);
    const struct outcome_of *outcome = upload(cluster, first, 3);
    txn_cluster_run(cluster, STALL_MS);
    ck_assert(!outcome->done);
    ck_assert(!peek(cluster, third, "a")->record.live);

    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, LATE_MS);
    ck_assert(outcome->ok);
    ck_assert_uint_eq(pages_on(cluster, third), 4);
    ck_assert_uint_eq(stats_of(cluster, first)->page_gc_failures, 0);
    txn_cluster_free(cluster);
}

static enum fate park_a(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return is_about_a(e) ? FATE_PARK : FATE_DELIVER;
}

TEST(the_pages_of_a_coordinator_that_dies_before_its_decision_are_collected)
{
    struct txn_cluster *cluster = cluster_of(3);

    txn_cluster_filter(cluster, park_a);
    ck_assert(!upload(cluster, second, 3)->done);
    txn_cluster_run(cluster, LATE_MS);
    ck_assert_uint_eq(pages_on(cluster, third), 3);
    txn_cluster_kill(cluster, second, true /* noticed */);
    txn_cluster_run(cluster, LATE_MS);

    ck_assert_uint_eq(pages_on(cluster, first), 0);
    ck_assert_uint_eq(pages_on(cluster, third), 0);
    txn_cluster_free(cluster);
}

TEST(new_pages_use_the_disk_reserve_only_if_a_quorum_needs_it)
{
    struct txn_cluster *cluster = cluster_of(3);

    for (uint16_t i = 0; i < 3; i++) {
        keyspace_set_disk_space(cluster->nodes[i].keyspace, third, DISK_SPACE_LOW);
    }
    ck_assert(upload(cluster, first, 3)->ok);
    ck_assert_uint_eq(pages_on(cluster, third), 0);

    for (uint16_t i = 0; i < 3; i++) {
        keyspace_set_disk_space(cluster->nodes[i].keyspace, second, DISK_SPACE_LOW);
    }
    ck_assert(upload(cluster, first, 3)->ok);
    ck_assert_uint_eq(pages_on(cluster, third), 4);
    txn_cluster_free(cluster);
}

/* -- Other work. */

TEST(active_expiry_skips_the_pages_of_its_slot)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 1000, 0);
    uint64_t scanned = stats_of(cluster, first)->records_scanned;
    ck_assert(txn_cluster_start(cluster, first,
                                (struct op){.kind = OP_SET,
                                            .key = txn_cluster_key(cluster, "{a}lock"),
                                            .expiry_ms = txn_cluster_now(cluster).wall_ms + 10})
                  ->ok);
    txn_cluster_run(cluster, 1000);

    ck_assert_uint_eq(cluster->expired_count, 3);
    ck_assert_uint_lt(stats_of(cluster, first)->records_scanned - scanned, 200);
    txn_cluster_free(cluster);
}

TEST(more_page_tombstones_than_the_queue_holds_are_collected)
{
    struct txn_cluster *cluster = cluster_of(3);

    create(cluster, "a", 2000, 0);
    txn_cluster_filter(cluster, drop_reports);
    ck_assert(set(cluster, first, "a", NULL)->ok);
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_gt(cluster->nodes[first].records_count, 2000);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, 12000);

    ck_assert_uint_eq(cluster->nodes[first].records_count, 0);
    txn_cluster_free(cluster);
}

/* -- Scenarios. */

static enum fate park_reads_of_a(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->from == first && e->message->type == MESSAGE_READ && is_about_a(e) ? FATE_PARK
                                                                                 : FATE_DELIVER;
}

/* `third` misses the head, and the write-back of the collector's read is slow. Nothing else that
 * `first` writes leaves it. */
static enum fate first_repairs_slowly(const struct txn_cluster *cluster, const struct envelope *e)
{
    enum message_type type = e->message->type;

    (void)cluster;
    bool is_cut = type == MESSAGE_READ && (e->to == first || (e->from == first && e->to == second));
    if (is_about_a(e) && ((e->from == second && e->to == third) || is_cut)) {
        return FATE_DROP;
    }
    bool is_slow = type == MESSAGE_REPORT || (is_about_a(e) && type == MESSAGE_REPAIR);
    return type == MESSAGE_WRITE && is_about_a(e) ? FATE_DROP : is_slow ? FATE_PARK : FATE_DELIVER;
}

static enum fate first_is_gone(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->from == first ? FATE_DROP : FATE_DELIVER;
}

static enum fate first_misses_votes(const struct txn_cluster *cluster, const struct envelope *e)
{
    if (e->to == first && e->message->type == MESSAGE_READ_RESPONSE) {
        return FATE_PARK;
    }
    return e->to == first && e->message->type == MESSAGE_TXN_PREPARE ? FATE_DROP
                                                                     : drop_reports(cluster, e);
}

/* Return true if a collection of two pages is still whole after all messages flow again. */
static bool stays_whole(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, PROMPT_MS);
    return pages_on(cluster, third) == 3;
}

static bool a_rename_overtakes_the_collector(struct txn_cluster *cluster)
{
    const struct collection_id id = create(cluster, "a", 2, 0);

    txn_cluster_filter(cluster, park_reads_of_a);
    start_reclaim(cluster, &id);
    move(cluster, &id, "a", "b");
    return stays_whole(cluster);
}

/* The collector has read the head through a quorum. Before it looks at its own copy, it alone
 * stores a write of the key, which is then lost with it. */
static bool a_lone_write_hides_the_head(struct txn_cluster *cluster, enum op_kind kind)
{
    txn_cluster_filter(cluster, first_repairs_slowly);
    const struct collection_id id = create(cluster, "a", 2, 0);
    start_reclaim(cluster, &id);
    txn_cluster_run(cluster, 20);
    (void)txn_cluster_start(
        cluster, first,
        (struct op){.kind = kind, .one_round = true, .key = txn_cluster_key(cluster, "a")});
    txn_cluster_deliver_parked(cluster);
    txn_cluster_run(cluster, 20);
    txn_cluster_kill(cluster, first, true /* noticed */);
    txn_cluster_filter(cluster, first_is_gone);
    return stays_whole(cluster);
}

static bool a_lone_delete_hides_the_head(struct txn_cluster *cluster)
{
    return a_lone_write_hides_the_head(cluster, OP_DEL);
}

static bool a_lone_string_hides_the_head(struct txn_cluster *cluster)
{
    return a_lone_write_hides_the_head(cluster, OP_SET);
}

/* The collector gets the direct writes of the pages, but not the descriptor. */
static bool a_collection_begins_after_its_descriptor_was_read(struct txn_cluster *cluster)
{
    const struct collection_id id = new_id(cluster, "a");

    txn_cluster_filter(cluster, first_misses_votes);
    start_reclaim(cluster, &id);
    ck_assert(await(cluster, upload_as(cluster, second, id, 2))->ok);
    txn_cluster_filter(cluster, drop_reports);
    txn_cluster_run(cluster, 10);
    return stays_whole(cluster);
}

static enum fate park_descriptor_of_second(const struct txn_cluster *cluster,
                                           const struct envelope *e)
{
    bool is_hidden = is_about_descriptor(e) && (e->from == second || e->to == second);
    return is_hidden ? FATE_PARK : drop_reports(cluster, e);
}

static bool the_vote_on_a_new_descriptor_is_slow(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, park_descriptor_of_second);
    const struct outcome_of *outcome = upload(cluster, second, 2);
    txn_cluster_run(cluster, STALL_MS);
    bool is_whole = stays_whole(cluster);
    ck_assert(outcome->ok);
    return is_whole;
}

static bool a_replica_is_late_to_expire_the_head(struct txn_cluster *cluster)
{
    create(cluster, "a", 2, 100);
    cluster->nodes[third].paused = true;
    txn_cluster_run(cluster, PROMPT_MS);
    ck_assert_uint_eq(pages_on(cluster, first), 0);
    cluster->wall_offset_ms = -2 * PROMPT_MS;
    return shows(peek(cluster, third, "a"), NULL);
}

static bool the_clocks_jump_and_are_corrected(struct txn_cluster *cluster)
{
    const struct collection_id id = create(cluster, "a", 2, 600000);

    cluster->wall_offset_ms = 3600000;
    ck_assert(shows(peek(cluster, first, "a"), NULL));
    start_reclaim(cluster, &id);
    txn_cluster_run(cluster, 10000);
    cluster->wall_offset_ms = 0;
    return stays_whole(cluster) && get(cluster, A, "a")->record.live;
}

static bool the_first_attempt_of_every_replica_fails(struct txn_cluster *cluster)
{
    create(cluster, "a", 2, 0);
    txn_cluster_filter(cluster, drop_descriptor);
    ck_assert(set(cluster, third, "a", NULL)->ok);
    txn_cluster_run(cluster, 180000);
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, LATE_MS);
    return pages_on(cluster, third) == 0;
}

static const struct {
    bool (*run)(struct txn_cluster *cluster);
    enum mutant mutant;
} SCENARIOS[] = {
    {a_rename_overtakes_the_collector, MUTANT_page_gc_descriptor_unvalidated},
    {a_lone_delete_hides_the_head, MUTANT_page_gc_head_unvalidated},
    {a_lone_string_hides_the_head, MUTANT_page_gc_head_not_confirmed},
    {a_collection_begins_after_its_descriptor_was_read, MUTANT_page_gc_absence_unvalidated},
    {the_vote_on_a_new_descriptor_is_slow, MUTANT_page_upload_unguarded},
    {a_replica_is_late_to_expire_the_head, MUTANT_page_gc_expired_head_kept},
    {the_clocks_jump_and_are_corrected, MUTANT_page_gc_jump_ignored},
    {the_first_attempt_of_every_replica_fails, MUTANT_page_gc_no_retry},
};

#define X(name, guarantee, guard) +1
static_assert(ARRAY_COUNT(SCENARIOS) == 0 MUTANT_PAGE_GC_LIST(X), "every mutant needs a scenario");
#undef X

TEST(each_scenario_passes_and_fails_with_its_mutant)
{
    for (size_t i = 0; i < 2 * ARRAY_COUNT(SCENARIOS); i++) {
        struct txn_cluster *cluster = cluster_of(3);
        bool mutated = i % 2 == 1;
        mutant_on = mutated ? SCENARIOS[i / 2].mutant : MUTANT_none;
        ck_assert_msg(SCENARIOS[i / 2].run(cluster) != mutated, "scenario %zu, mutant %d", i / 2,
                      mutated);
        txn_cluster_free(cluster);
    }
    mutant_on = MUTANT_none;
}

UNIT_MAIN(one_replica_deletes_the_pages_soon_after_the_head_has_gone,
          the_pages_follow_a_head_that_was_renamed_to_other_nodes,
          a_collection_whose_head_was_never_stored_is_collected,
          another_replica_goes_on_when_the_collecting_one_dies,
          pages_are_deleted_while_the_disks_are_too_full_for_writes,
          new_pages_pay_for_deletes_beyond_the_fixed_rate,
          new_collections_let_more_reclaims_run_at_once,
          live_collections_are_read_only_by_the_scrub_which_finds_stray_pages,
          the_index_is_empty_after_the_last_page,
          pages_that_reach_the_responsible_replica_after_its_reclaim_are_collected,
          pages_that_were_only_locked_during_the_reclaim_are_collected,
          a_head_that_the_responsible_replica_never_stored_leads_to_its_pages,
          a_descriptor_that_is_deleted_while_a_reclaim_finds_the_head_leads_to_its_pages,
          a_failed_reclaim_is_repeated_by_a_node_that_stores_only_the_head,
          a_replica_that_becomes_responsible_collects_what_it_had_left_to_another,
          a_former_replica_keeps_its_candidates_for_as_long_as_its_pages,
          new_pages_of_a_live_collection_cause_no_check, active_expiry_skips_the_pages_of_its_slot,
          a_new_page_is_sent_to_each_replica_once_and_so_is_its_delete,
          a_head_is_not_committed_before_its_pages_are_on_a_quorum,
          the_pages_of_a_coordinator_that_dies_before_its_decision_are_collected,
          new_pages_use_the_disk_reserve_only_if_a_quorum_needs_it,
          more_page_tombstones_than_the_queue_holds_are_collected,
          each_scenario_passes_and_fails_with_its_mutant)
