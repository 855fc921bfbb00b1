/* tests/unit/keyspace/snapshot/test_snapshot_reader.c - the reader finds a committed state in the
 * stores of a cluster that is stopped at any point of a transaction. */
#include "keyspace/snapshot/reader.h"

#include "quorum/record/counter.h"
#include "quorum/record/page.h"
#include "ring/membership/feature_level.h"
#include "ring/slot.h"
#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum { REPLIES_MAX = 64 };

/* The values of the keys x, y and z before and after change_all; '-' if absent. */
static const char BEFORE[] = "00-", AFTER[] = "1-1";

/* The nodes are given as bit masks. */
struct plan {
    unsigned absent;  /* These nodes make no copy. */
    unsigned failing; /* These fail after `lifetime` replies. */
    unsigned lifetime;
    unsigned logless;       /* These have no segments, and no dot log. */
    unsigned batch_entries; /* 0 stands for 1. */
    void (*edit)(struct snapshot_description *description);
};

/* Serves the stores of a stopped cluster. */
struct backup {
    struct txn_cluster *cluster;
    struct plan plan;
    struct snapshot_sources sources;
    struct snapshot_reader reader;
    struct {
        struct bytes replies[REPLIES_MAX];
        unsigned due[REPLIES_MAX]; /* When each arrives. */
        unsigned sent, received;
        size_t bytes; /* Of all replies. */
    } nodes[TXN_CLUSTER_MAX];
    unsigned round_trips;  /* The virtual time. */
    char values[3];        /* '+' stands for several siblings. */
    unsigned others_count; /* The other keys that were visited. */
};

static struct bytes segment_of(const struct txn_cluster_node *node, struct bytes name)
{
    const struct txn_cluster_write *writes = (const void *)node->writes.data;

    for (size_t i = node->writes.size / sizeof(*writes); i > 0; i--) {
        if (writes[i - 1].family == QUORUM_FAMILY_META && bytes_equal(writes[i - 1].key, name)) {
            return writes[i - 1].value;
        }
    }
    return (struct bytes){NULL, 0};
}

static struct bytes batch_of(struct backup *backup, const struct txn_cluster_node *node,
                             const struct snapshot_request *request)
{
    const struct quorum_scanned *at = node->records, *end = at + node->records_count;
    struct snapshot_selection selection;
    struct snapshot_batch batch;
    bool is_complete = false;

    ck_assert(snapshot_selection_decode(request->options, &selection));
    selection.entries_max = MAX(backup->plan.batch_entries, 1U);
    struct prefix_filter filter = prefix_filter_of(selection.prefixes);
    snapshot_batch_init(&batch, &selection, request->key);
    for (; at < end && !is_complete && bytes_compare(at->key, request->end) < 0; at++) {
        if (bytes_compare(at->key, buf_bytes(&batch.next)) >= 0 &&
            prefix_filter_test(&filter, at->key) == PREFIX_MATCHES) {
            is_complete = snapshot_batch_add(&batch, at, 1, true /* more */);
        }
    }
    ck_assert(is_complete || snapshot_batch_add(&batch, NULL, 0, false /* more */));
    struct buf body = arena_buf(&backup->cluster->arena, 8 + batch.next.size + batch.body.size);
    snapshot_batch_encode(&batch, &body);
    snapshot_batch_release(&batch);
    return buf_bytes(&body);
}

/* The page has the writes of all nodes, whose own logs may have been collected. */
static struct bytes log_page_of(struct backup *backup, struct bytes partition)
{
    struct buf page = arena_buf(&backup->cluster->arena, 64 * 1024);

    buf_put_be64(&page, UINT64_MAX);
    for (unsigned n = 0; n < backup->cluster->count; n++) {
        const struct buf *all = &backup->cluster->nodes[n].writes;
        const struct txn_cluster_write *writes = (const void *)all->data;
        for (size_t i = 0; i < all->size / sizeof(*writes); i++) {
            bool is_segment = writes[i].family == QUORUM_FAMILY_LOG && writes[i].key.size == 8;
            for (struct reader in = reader_of(writes[i].value);
                 is_segment && reader_left(&in) > 0;) {
                bool is_wanted = reader_be16(&in) == partition.data[0] - '0';
                const uint8_t *start = in.at;
                (void)reader_be64(&in);
                (void)reader_varint(&in);
                is_wanted = reader_sized(&in).size > 0 && is_wanted;
                buf_put(&page, start, is_wanted ? (size_t)(in.at - start) : 0);
            }
        }
    }
    return buf_bytes(&page);
}

static void on_send(void *context, unsigned source, const struct snapshot_request *request)
{
    struct backup *backup = context;
    const struct txn_cluster_node *node = &backup->cluster->nodes[source];
    struct bytes reply = {NULL, 0};

    if (request->action == SNAPSHOT_SCAN) {
        reply = batch_of(backup, node, request);
    } else if ((backup->plan.logless >> source & 1) == 0) {
        reply = request->action == SNAPSHOT_LOG ? log_page_of(backup, request->key)
                                                : segment_of(node, request->key);
    }
    backup->nodes[source].bytes += reply.size;
    backup->nodes[source].due[backup->nodes[source].sent % REPLIES_MAX] = backup->round_trips + 1;
    ck_assert_uint_lt(backup->nodes[source].sent, backup->nodes[source].received + REPLIES_MAX);
    backup->nodes[source].replies[backup->nodes[source].sent++ % REPLIES_MAX] = reply;
}

static bool on_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct backup *backup = context;
    unsigned index = backup->nodes[source].received++;

    ck_assert_uint_lt(index, backup->nodes[source].sent);
    if ((backup->plan.failing >> source & 1) != 0 && index >= backup->plan.lifetime) {
        return false;
    }
    backup->round_trips = MAX(backup->round_trips, backup->nodes[source].due[index % REPLIES_MAX]);
    *body = arena_copy_bytes(arena, backup->nodes[source].replies[index % REPLIES_MAX]);
    return true;
}

static char value_of(struct backup *backup, const struct object *object)
{
    struct version shown;

    if (!object_visible_value(object, backup->sources.wall_ms, &backup->cluster->arena, &shown)) {
        return '-';
    }
    return (char)(object->versions_count > 1 ? '+' : shown.payload.data[0]);
}

static bool visit(void *context, struct bytes key, const struct object *object)
{
    struct backup *backup = context;
    struct key_parts parts;

    ck_assert_int_eq(key_decode(key, &parts), OK);
    ck_assert_uint_eq(parts.tag, KEY_TAG_STRING);
    if (parts.user.size == 1) {
        backup->values[parts.user.data[0] - 'x'] = value_of(backup, object);
    } else {
        ck_assert_int_eq(value_of(backup, object), '1');
        backup->others_count++;
    }
    return true;
}

static struct bytes describe(struct txn_cluster *cluster, unsigned node)
{
    static const uint8_t CLUSTER_ID[SNAPSHOT_CLUSTER_ID_SIZE] = {1};
    struct buf description = arena_buf(&cluster->arena, 4096);

    snapshot_description_encode(&cluster->nodes[node].keyspace->txn.voter, CLUSTER_ID, 0,
                                &description);
    return buf_bytes(&description);
}

static void backup_init(struct backup *backup, struct txn_cluster *cluster, struct plan plan)
{
    *backup = (struct backup){.cluster = cluster, .plan = plan, .values = {'-', '-', '-'}};
    snapshot_sources_init(&backup->sources, cluster->count);
    for (unsigned i = 0; i < cluster->count; i++) {
        if ((plan.absent >> i & 1) != 0) {
            continue;
        }
        ck_assert_ptr_null(snapshot_sources_add(&backup->sources, i, describe(cluster, i)));
        if (plan.edit != NULL) {
            plan.edit(&backup->sources.descriptions[i]);
        }
    }
    snapshot_reader_init(&backup->reader, &backup->sources,
                         (struct snapshot_io){backup, on_send, on_receive});
}

static void backup_release(struct backup *backup)
{
    snapshot_reader_release(&backup->reader);
    snapshot_sources_release(&backup->sources);
}

static bool backup_scan(struct backup *backup)
{
    return snapshot_reader_scan(&backup->reader, (struct snapshot_visitor){visit, backup});
}

static char backup_get(struct backup *backup, struct bytes key)
{
    struct object object;

    ck_assert(snapshot_reader_get(&backup->reader, &key, 1, &backup->cluster->arena, &object));
    return value_of(backup, &object);
}

/* Return the values of x, y and z as a string, or "quorum" or "corrupt" after that failure. */
static const char *back_up(struct txn_cluster *cluster, struct plan plan)
{
    struct backup backup;

    backup_init(&backup, cluster, plan);
    bool is_ok = backup_scan(&backup);
    for (char name[] = "x"; is_ok && name[0] <= 'z'; name[0]++) {
        ck_assert_int_eq(backup_get(&backup, txn_cluster_key(cluster, name)),
                         backup.values[name[0] - 'x']);
    }
    backup_release(&backup);
    return is_ok ? arena_printf(&cluster->arena, "%.3s", backup.values)
           : backup.reader.failure == SNAPSHOT_FAILURE_QUORUM ? "quorum"
                                                              : "corrupt";
}

static const char *back_up_without(struct txn_cluster *cluster, unsigned absent)
{
    return back_up(cluster, (struct plan){.absent = absent});
}

static struct txn_cluster *cluster_with_x_and_y(uint16_t nodes)
{
    struct txn_cluster *cluster = txn_cluster_new(nodes, 3, 2, 2);

    ck_assert(set(cluster, A, "x", "0")->ok);
    ck_assert(set(cluster, A, "y", "0")->ok);
    return cluster;
}

/* Overwrite x, delete y and create z through A. Return true if that is acknowledged. */
static bool change_all(struct txn_cluster *cluster,
                       enum fate (*filter)(const struct txn_cluster *, const struct envelope *))
{
    const struct txn_access accesses[] = {
        writes(cluster, A, "x", "1"), writes(cluster, A, "y", NULL), writes(cluster, A, "z", "1")};

    txn_cluster_filter(cluster, filter);
    return await(cluster, txn_cluster_commit(cluster, A, accesses, ARRAY_COUNT(accesses)))->ok;
}

static struct entry *first_entry(struct txn_cluster *cluster, unsigned node)
{
    const struct list *all = &cluster->nodes[node].keyspace->txn.voter.entries.all;

    ck_assert(!list_empty(all));
    return CONTAINER_OF(all->next, struct entry, link);
}

/* Let a node have copied all partitions, so many epochs after the present one. */
static void set_copied(struct txn_cluster *cluster, unsigned node, uint64_t epochs)
{
    struct keyspace *keyspace = cluster->nodes[node].keyspace;

    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        keyspace->vnode.vnodes.handoffs[p].copied_epoch = keyspace->env.replicas[p].epoch + epochs;
    }
}

/* Remove the record of a key from a node's disk, as the collection of its tombstone does. */
static void collect(struct txn_cluster *cluster, unsigned index, const char *name)
{
    struct txn_cluster_node *node = &cluster->nodes[index];
    size_t kept = 0;

    for (size_t i = 0; i < node->records_count; i++) {
        if (!bytes_equal(node->records[i].key, txn_cluster_key(cluster, name))) {
            node->records[kept++] = node->records[i];
        }
    }
    ck_assert_uint_eq(kept + 1, node->records_count--);
}

/* -- Filters. */

static enum fate isolate_c(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return envelope->to == C || envelope->from == C ? FATE_DROP : FATE_DELIVER;
}

static enum fate drop_votes(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    return envelope->to == A ? FATE_DROP : FATE_DELIVER;
}

static enum fate drop_votes_and_isolate_c(const struct txn_cluster *cluster,
                                          const struct envelope *envelope)
{
    return envelope->to == A ? FATE_DROP : isolate_c(cluster, envelope);
}

static enum fate park_outcomes_and_isolate_c(const struct txn_cluster *cluster,
                                             const struct envelope *envelope)
{
    return isolate_c(cluster, envelope) == FATE_DROP ? FATE_DROP : park_outcomes(cluster, envelope);
}

static enum fate park_outcomes_for_c(const struct txn_cluster *cluster,
                                     const struct envelope *envelope)
{
    return envelope->to == C ? park_outcomes(cluster, envelope) : FATE_DELIVER;
}

static unsigned messages_left;
static bool is_c_silent;

static enum fate stop_after_some(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    (void)cluster;
    if (messages_left == 0 ||
        (is_c_silent && envelope->to == C && envelope->message->type == MESSAGE_TXN_PREPARE)) {
        return FATE_DROP;
    }
    messages_left--;
    return FATE_DELIVER;
}

/* -- Transactions. */

static void check_all_backups(struct txn_cluster *cluster, bool is_acknowledged)
{
    for (unsigned node = 0; node < cluster->count; node++) {
        for (unsigned lifetime = 0; lifetime <= 10; lifetime++) {
            const char *found =
                lifetime == 10
                    ? back_up_without(cluster, 1U << node)
                    : back_up(cluster, (struct plan){.failing = 1U << node, .lifetime = lifetime});
            ck_assert_msg(strcmp(found, AFTER) == 0 ||
                              (strcmp(found, BEFORE) == 0 && !is_acknowledged),
                          "%s if node %u fails after %u replies", found, node, lifetime);
        }
    }
}

TEST(a_transaction_is_whole_or_absent_after_any_message_and_with_any_failing_source)
{
    enum { HEALTHY, C_IS_SILENT, C_IS_DOWN, CASES };

    for (unsigned i = 0; i < 2 * CASES; i++) {
        bool is_finished = false;
        for (unsigned messages = 0; !is_finished; messages++) {
            struct txn_cluster *cluster = cluster_with_x_and_y(i < CASES ? 3 : 5);
            if (i % CASES == C_IS_DOWN) {
                txn_cluster_set_reach(cluster, C, REACH_DOWN);
            }
            is_c_silent = i % CASES == C_IS_SILENT;
            messages_left = messages;
            bool is_acknowledged = change_all(cluster, stop_after_some);
            is_finished = messages_left > 0;
            ck_assert(is_acknowledged || !is_finished);
            check_all_backups(cluster, is_acknowledged);
            txn_cluster_free(cluster);
        }
    }
}

TEST(an_attempt_has_committed_if_all_copies_have_said_yes)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(change_all(cluster, park_outcomes));
    ck_assert_str_eq(back_up_without(cluster, 1U << A), AFTER);
    txn_cluster_free(cluster);
}

static void rebuild_c(struct snapshot_description *description)
{
    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS && description->member == C; p++) {
        description->partitions[p].trust = SNAPSHOT_UNUSABLE;
    }
}

/* A move to A, B and C has begun, and C was no replica before. */
static void add_c(struct snapshot_description *description)
{
    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        struct snapshot_partition *state = &description->partitions[p];
        state->epoch++;
        state->old = state->new;
        state->new = (struct replica_set){3, 2, 2, {A, B, C}};
        state->trust = SNAPSHOT_INTACT;
    }
}

TEST(a_missing_yes_aborts_only_if_it_is_that_of_a_voter_whose_copy_counts)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct replica_sets sets[TXN_CLUSTER_PARTITIONS];

    ck_assert(!change_all(cluster, drop_votes_and_isolate_c));
    ck_assert_str_eq(back_up_without(cluster, 0), BEFORE);
    ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << C}), BEFORE);
    ck_assert_str_eq(back_up(cluster, (struct plan){.edit = rebuild_c}), AFTER);
    first_entry(cluster, B)->has_yes = false; /* It has only promised. */
    ck_assert_str_eq(back_up_without(cluster, 1U << C), BEFORE);
    txn_cluster_free(cluster);

    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        sets[p] = (struct replica_sets){.epoch = 1, .new = {2, 1, 2, {A, B}}};
    }
    cluster = txn_cluster_new_placed(3, sets);
    ck_assert(change_all(cluster, park_outcomes));
    ck_assert_str_eq(back_up(cluster, (struct plan){.absent = 1U << A, .edit = add_c}), AFTER);
    txn_cluster_free(cluster);
}

TEST(votes_do_not_commit_a_two_round_attempt)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    ck_assert(!change_all(cluster, drop_votes_and_isolate_c));
    ck_assert(first_entry(cluster, A)->has_yes && first_entry(cluster, B)->has_yes);
    ck_assert_str_eq(back_up_without(cluster, 1U << C), BEFORE);
    txn_cluster_free(cluster);
}

TEST(an_accepted_commit_outweighs_a_missing_yes)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(change_all(cluster, park_outcomes_and_isolate_c));
    ck_assert_str_eq(back_up_without(cluster, 1U << A), AFTER);
    txn_cluster_free(cluster);
}

TEST(the_proposal_with_the_highest_ballot_is_the_outcome)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(!change_all(cluster, drop_votes));
    for (unsigned highest = A; highest <= C; highest++) {
        for (unsigned commits = 0; commits <= 1; commits++) {
            for (unsigned node = A; node <= C; node++) {
                struct entry *entry = first_entry(cluster, node);
                entry->accepted = (node == highest) == commits ? TXN_COMMIT : TXN_ABORT;
                entry->accepted_ballot = node == highest ? 9 : node;
            }
            ck_assert_str_eq(back_up_without(cluster, 0), commits ? AFTER : BEFORE);
        }
    }
    txn_cluster_free(cluster);
}

TEST(a_known_outcome_outweighs_everything_else)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(change_all(cluster, park_outcomes));
    set_copied(cluster, C, 1 /* epochs */);
    ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << A}), AFTER);
    txn_cluster_free(cluster);

    cluster = cluster_with_x_and_y(3);
    ck_assert(!change_all(cluster, drop_votes));
    first_entry(cluster, B)->accepted = TXN_COMMIT;
    first_entry(cluster, C)->outcome = TXN_ABORT;
    ck_assert_str_eq(back_up_without(cluster, 0), BEFORE);
    txn_cluster_free(cluster);
}

TEST(a_successor_that_knows_of_no_commit_aborts_the_attempt)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct keyspace *c = cluster->nodes[C].keyspace;

    ck_assert(!change_all(cluster, drop_votes));
    first_entry(cluster, B)->accepted = TXN_COMMIT;
    c->txn.voter.log_epoch++;
    ck_assert_str_eq(back_up_without(cluster, 0), AFTER); /* It has yet to be rebuilt. */
    set_copied(cluster, C, 0 /* epochs */);
    ck_assert_str_eq(back_up_without(cluster, 0), BEFORE);
    c->txn.voter.log_epoch--;
    ck_assert_str_eq(back_up_without(cluster, 0), AFTER); /* It has voted after its copy. */
    c->env.members[C].admitted++;
    ck_assert_str_eq(back_up_without(cluster, 0), BEFORE);
    c->env.members[C].admitted--;
    set_copied(cluster, C, 1 /* epochs */);
    ck_assert_str_eq(back_up_without(cluster, 0), BEFORE);
    txn_cluster_free(cluster);
}

static void end_a_move(struct snapshot_description *description)
{
    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        description->partitions[p].epoch += 2;
    }
}

/* C has left, and is joining again. */
static void rejoin_c(struct snapshot_description *description)
{
    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        description->partitions[p].epoch += 3;
        description->partitions[p].old = (struct replica_set){2, 1, 2, {A, B}};
    }
}

/* C is joining, and had no records when the snapshots were taken. */
static void empty_c(struct snapshot_description *description)
{
    rejoin_c(description);
    for (unsigned p = 0; description->member == C && p < TXN_CLUSTER_PARTITIONS; p++) {
        description->partitions[p].vector.count = description->partitions[p].stored.count = 0;
    }
}

/* A store shows the files of a fill to its older snapshots. Here, C has a key that way. */
TEST(records_that_a_fill_loads_after_the_snapshot_are_not_read)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct backup backup;

    backup_init(&backup, cluster, (struct plan){.edit = empty_c});
    ck_assert(await(cluster, set(cluster, A, "z", "1"))->ok);
    collect(cluster, A, "z");
    collect(cluster, B, "z");
    ck_assert(backup_scan(&backup));
    ck_assert_mem_eq(backup.values, BEFORE, sizeof(backup.values));
    ck_assert_int_eq(backup_get(&backup, txn_cluster_key(cluster, "z")), '-');
    backup_release(&backup);
    txn_cluster_free(cluster);
}

/* A committed change of the TTL is locked on all copies, and a snapshot quorum needs them all. Only
 * C, which joins, can have said yes without the value. */
TEST(only_a_joining_replica_counts_without_the_value_that_its_locked_write_keeps)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    const struct bytes key = txn_cluster_key(cluster, "x");
    struct version held = {.dot = {1ULL << 50, 1},
                           .timestamp = 1,
                           .kind = VERSION_VALUE,
                           .flags = VERSION_SEPARATE,
                           .payload_size = 1,
                           .payload = BYTES_LITERAL("0")};
    const struct attempt_item expire = {.stamp = {.timestamp = held.timestamp, .origin = held.dot},
                                        .version = {.timestamp = 2,
                                                    .expiry_ms = INT64_MAX,
                                                    .kind = VERSION_VALUE,
                                                    .flags = VERSION_SEPARATE | VERSION_HAS_ORIGIN,
                                                    .payload_absent = true}};
    struct buf record = arena_buf(&cluster->arena, 256);
    struct backup backup;
    struct object merged;

    object_encode(&(struct object){.versions = &held, .versions_count = 1}, key, &record);
    backup_init(&backup, cluster, (struct plan){0});
    for (unsigned node = A; node <= C; node++) {
        struct snapshot_partition *state = &backup.sources.descriptions[node].partitions[0];
        state->old = (struct replica_set){2, 2, 1, {A, B}};
        state->new = (struct replica_set){3, 3, 1, {A, B, C}};
    }
    for (unsigned lacking = A; lacking <= C; lacking++) {
        struct snapshot_copies copies = snapshot_sources_copies(&backup.sources, 0);
        for (unsigned node = A; node <= C; node++) {
            copies.items[node].locked = &expire;
            copies.items[node].record = node == lacking ? (struct bytes){0} : buf_bytes(&record);
        }
        ck_assert_int_eq(
            snapshot_sources_merge(&backup.sources, &copies, key, &cluster->arena, &merged),
            lacking == C ? SNAPSHOT_MERGED_ALL : SNAPSHOT_MERGED_TOO_FEW);
    }
    ck_assert_int_eq(value_of(&backup, &merged), '0');
    ck_assert_int_eq(object_top(&merged)->expiry_ms, INT64_MAX);
    backup_release(&backup);
    txn_cluster_free(cluster);
}

TEST(a_locked_write_does_not_revive_a_key_that_was_deleted_since)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(change_all(cluster, park_outcomes_for_c));
    ck_assert(await(cluster, set(cluster, A, "x", NULL))->ok);
    collect(cluster, A, "x");
    collect(cluster, B, "x");
    ck_assert_str_eq(back_up_without(cluster, 0), "--1");

    collect(cluster, C, "x"); /* C loses the tombstone only if it leaves the partition. */
    ck_assert_str_eq(back_up(cluster, (struct plan){.edit = rejoin_c}), "--1");
    set_copied(cluster, C, 1 /* epochs */);
    ck_assert_str_eq(back_up(cluster, (struct plan){.edit = end_a_move}), "--1");
    txn_cluster_free(cluster);
}

TEST(a_replica_that_stays_through_a_move_applies_its_locked_writes)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(change_all(cluster, park_outcomes));
    ck_assert_str_eq(back_up(cluster, (struct plan){.absent = 1U << A, .edit = end_a_move}), AFTER);
    txn_cluster_free(cluster);
}

/* B does not hear the outcome of the first attempt, nor C that of the second. */
static enum fate park_one_outcome_each(const struct txn_cluster *cluster,
                                       const struct envelope *envelope)
{
    const struct list *all = &cluster->nodes[A].keyspace->txn.voter.entries.all;

    if (envelope->message->type != MESSAGE_TXN_LEARN) {
        return FATE_DELIVER;
    }
    bool is_first = envelope->message->txn_learn.stamp ==
                    CONTAINER_OF(all->next, const struct entry, link)->id.stamp;
    return envelope->to == (is_first ? B : C) ? FATE_PARK : FATE_DELIVER;
}

TEST(a_part_that_was_applied_is_ignored_although_its_segment_remains)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    const struct txn_access x = writes(cluster, A, "x", "1"), y = writes(cluster, A, "y", "1");

    txn_cluster_filter(cluster, park_one_outcome_each);
    const struct outcome_of *first = txn_cluster_begin_commit(cluster, A, &x, 1);
    ck_assert(txn_cluster_commit(cluster, A, &y, 1)->ok && first->ok);
    ck_assert(await(cluster, set(cluster, A, "x", NULL))->ok);
    collect(cluster, A, "x");
    collect(cluster, C, "x");
    ck_assert_str_eq(back_up_without(cluster, 0), "-1-");
    txn_cluster_free(cluster);
}

TEST(a_locked_write_replaces_the_siblings_that_it_names)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    const struct op op = {
        .kind = OP_CAUSAL_SET, .key = txn_cluster_key(cluster, "z"), .value = BYTES_LITERAL("0")};

    ck_assert(txn_cluster_start(cluster, A, op)->ok && txn_cluster_start(cluster, B, op)->ok);
    ck_assert_str_eq(back_up_without(cluster, 0), "00+");
    ck_assert(change_all(cluster, park_outcomes));
    ck_assert_str_eq(back_up_without(cluster, 1U << A), AFTER);
    txn_cluster_free(cluster);
}

TEST(a_large_attempt_is_read_from_all_its_parts_and_is_in_memory_once)
{
    enum { KEYS = 24, VALUE_SIZE = 32 * 1024 };
    static const uint8_t VALUE[VALUE_SIZE] = {'1'};
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    const struct bytes page = page_key(&cluster->arena, &(struct collection_id){{1}}, 1);
    struct txn_access accesses[KEYS + 3];
    struct backup backup;

    for (unsigned i = 0; i <= KEYS; i++) {
        const char *name = arena_printf(&cluster->arena, "key %u", i);
        accesses[i] =
            (struct txn_access){.read.key = i < KEYS ? txn_cluster_key(cluster, name) : page,
                                .blind = true,
                                .writes = true,
                                .write = {.live = true, .value = {VALUE, VALUE_SIZE}}};
    }
    accesses[KEYS + 1] = reads(cluster, A, "only read");
    uint64_t hlc = hlc_next(&cluster->nodes[A].keyspace->env, 0);
    accesses[KEYS + 2] = (struct txn_access){.read.key = key_of_job(&cluster->arena, 0, A, hlc),
                                             .blind = true,
                                             .writes = true,
                                             .write = {.live = true, .value = BYTES_LITERAL("+OK")},
                                             .job = {.sent = hlc, .end = hlc + (10000ULL << 16)}};
    txn_cluster_filter(cluster, park_outcomes);
    ck_assert(await(cluster, txn_cluster_commit(cluster, A, accesses, KEYS + 3))->ok);
    ck_assert_uint_gt(first_entry(cluster, B)->parts_count, 2);
    backup_init(&backup, cluster, (struct plan){.absent = 1U << A});
    ck_assert(backup_scan(&backup));
    ck_assert_uint_eq(backup.others_count, KEYS);
    ck_assert_mem_eq(backup.values, BEFORE, sizeof(backup.values));
    ck_assert_int_eq(backup_get(&backup, page), '1');
    ck_assert_uint_lt(backup.reader.commits.arena.used, (KEYS + 2) * VALUE_SIZE);
    backup_release(&backup);
    txn_cluster_free(cluster);
}

/* Return the head of a hash whose root is an inner node with one child (redis/types/tree/node.h).
 */
static struct bytes head_with_pages(struct arena *arena, const struct collection_id *id)
{
    /* No header; version 1; next page 3; level 1; one child with an empty key, page 1, version 1,
     * and 2 elements of 20 bytes. */
    static const uint8_t ROOT[] = {0, 1, 3, 1, 1, 0, 1, 1, 2, 20};
    struct buf head = arena_buf(arena, 64);

    page_head_begin(&head, id);
    buf_put(&head, ROOT, sizeof(ROOT));
    return buf_bytes(&head);
}

/* Ask for the pages 2, 9 and 1 of a collection, of which page 9 does not exist. */
static void expect_pages(struct backup *backup, const struct collection_id *id)
{
    struct arena *arena = &backup->cluster->arena;
    const struct bytes keys[] = {page_key(arena, id, 2), page_key(arena, id, 9),
                                 page_key(arena, id, 1)};
    struct object pages[ARRAY_COUNT(keys)];

    ck_assert(snapshot_reader_get(&backup->reader, keys, ARRAY_COUNT(keys), arena, pages));
    ck_assert_int_eq(value_of(backup, &pages[0]), '2');
    ck_assert_int_eq(value_of(backup, &pages[1]), '-');
    ck_assert_int_eq(value_of(backup, &pages[2]), '1');
}

static unsigned requests_count(const struct backup *backup)
{
    return backup->nodes[A].sent + backup->nodes[B].sent + backup->nodes[C].sent;
}

static bool visit_head(void *context, struct bytes key, const struct object *object)
{
    struct backup *backup = context;
    struct reader in = reader_of(object_top(object)->payload);
    struct collection_id id;
    unsigned before = requests_count(backup);

    (void)key;
    ck_assert(page_head_read(&in, &id));
    expect_pages(backup, &id);
    ck_assert_uint_eq(requests_count(backup), before);
    backup->others_count++;
    return true;
}

TEST(a_scan_has_read_the_pages_of_a_collection_when_it_visits_the_head)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct arena *arena = &cluster->arena;
    const struct bytes key = txn_cluster_key(cluster, "h");
    const struct collection_id id = collection_id_make(key_slot(key), 1, 2);
    const struct bytes keys[] = {key, page_key(arena, &id, 1), page_key(arena, &id, 2)};
    const struct bytes values[] = {head_with_pages(arena, &id), BYTES_LITERAL("1"),
                                   BYTES_LITERAL("2")};
    struct txn_access accesses[ARRAY_COUNT(keys)];
    struct backup backup;

    for (unsigned i = 0; i < ARRAY_COUNT(keys); i++) {
        accesses[i] = (struct txn_access){.read.key = keys[i],
                                          .blind = true,
                                          .writes = true,
                                          .write = {.live = true, .value = values[i]}};
    }
    accesses[0].write.type = VALUE_HASH;
    ck_assert(await(cluster, txn_cluster_commit(cluster, A, accesses, ARRAY_COUNT(keys)))->ok);
    backup_init(&backup, cluster, (struct plan){0});
    ck_assert(snapshot_reader_scan(&backup.reader, (struct snapshot_visitor){visit_head, &backup}));
    ck_assert_uint_eq(backup.others_count, 1);
    /* Outside the scan, the same pages must be requested. */
    unsigned before = requests_count(&backup);
    expect_pages(&backup, &id);
    ck_assert_uint_gt(requests_count(&backup), before);
    backup_release(&backup);
    txn_cluster_free(cluster);
}

TEST(a_copy_without_its_log_counts_toward_no_quorum)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    ck_assert(!change_all(cluster, drop_votes));
    ck_assert_str_eq(back_up(cluster, (struct plan){.logless = 1U << B}), AFTER);
    ck_assert_str_eq(back_up(cluster, (struct plan){.logless = 1U << B | 1U << C}), "quorum");
    txn_cluster_free(cluster);
}

/* -- Records and descriptions. */

TEST(a_stale_replica_hides_no_write_and_revives_no_key)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    txn_cluster_filter(cluster, isolate_c);
    ck_assert(set(cluster, A, "x", "1")->ok);
    ck_assert(set(cluster, A, "y", NULL)->ok);
    for (unsigned node = A; node <= C; node++) {
        ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << node}), "1--");
    }
    ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << A | 1U << B}), "quorum");
    ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << A | 1U << B, .lifetime = 3}),
                     "quorum");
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
        ck_assert_str_eq(back_up(cluster, (struct plan){.failing = 1U << node}), "-2-");
    }
    txn_cluster_free(cluster);
}

TEST(a_corrupt_record_counts_toward_no_quorum)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);

    for (unsigned node = A; node <= B; node++) {
        struct bytes record = cluster->nodes[node].records[0].value;
        ((uint8_t *)(uintptr_t)record.data)[record.size - 2] ^= 1;
        ck_assert_str_eq(back_up_without(cluster, 0), node == A ? "00-" : "corrupt");
    }
    txn_cluster_free(cluster);
}

TEST(a_malformed_repeated_or_foreign_description_is_refused)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct snapshot_sources sources;

    ck_assert(!change_all(cluster, drop_votes));
    struct bytes first = describe(cluster, A), foreign = describe(cluster, B);
    snapshot_sources_init(&sources, 2);
    for (size_t size = 0; size < first.size; size++) {
        ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 0, (struct bytes){first.data, size}));
    }
    ck_assert_ptr_null(snapshot_sources_add(&sources, 0, first));
    ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 1, first));
    ((uint8_t *)(uintptr_t)foreign.data)[1] = FEATURE_LEVEL_MAX;
    ck_assert_ptr_nonnull(snapshot_sources_add(&sources, 1, foreign));
    ((uint8_t *)(uintptr_t)foreign.data)[1] = 0;
    ((uint8_t *)(uintptr_t)foreign.data)[2] ^= 1;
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

/* -- Round trips and bytes. */

enum { LARGE_COUNT = 20, LARGE_SIZE = 1000 };

static void set_large(struct txn_cluster *cluster, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        ck_assert(set(cluster, A, arena_printf(&cluster->arena, "key %u", i),
                      arena_printf(&cluster->arena, "1%*d", LARGE_SIZE - 1, 0))
                      ->ok);
    }
}

TEST(values_come_from_the_nearest_copy_and_only_differences_from_the_others)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct backup backup;

    set_large(cluster, LARGE_COUNT);
    for (unsigned missed = 0; missed <= 1; missed++) {
        backup_init(&backup, cluster, (struct plan){.batch_entries = 100});
        backup.sources.round_trips_us[A] = backup.sources.round_trips_us[B] = 100000;
        ck_assert(backup_scan(&backup));
        ck_assert_uint_eq(backup.others_count, LARGE_COUNT);
        ck_assert_uint_eq(backup.round_trips, 1 + missed);
        ck_assert_uint_eq(backup.nodes[A].bytes / LARGE_SIZE, missed);
        ck_assert_uint_ge(backup.nodes[C].bytes / LARGE_SIZE, LARGE_COUNT);
        backup_release(&backup);
        txn_cluster_set_reach(cluster, C, REACH_DOWN);
        txn_cluster_filter(cluster, isolate_c);
        set_large(cluster, 1);
    }
    txn_cluster_free(cluster);
}

TEST(malformed_or_excessive_options_are_refused)
{
    struct snapshot_selection out;
    uint8_t many[4 + SNAPSHOT_PREFIXES_MAX + 1] = {0, 1, 1, 0};

    ck_assert(snapshot_selection_decode((struct bytes){many, sizeof(many) - 1}, &out));
    ck_assert(!snapshot_selection_decode((struct bytes){many, sizeof(many)}, &out));
    ck_assert(!snapshot_selection_decode(BYTES_LITERAL("\0\1\1"), &out));
    ck_assert(!snapshot_selection_decode(BYTES_LITERAL("\4\1\1\0"), &out));
    ck_assert(!snapshot_selection_decode(BYTES_LITERAL("\0\0\1\0"), &out));
    ck_assert(!snapshot_selection_decode(BYTES_LITERAL("\0\1\xff\xff\xff\x7f\0"), &out));
}

/* -- Increments. */

struct chain {
    struct backup backup;
    struct bytes cursors[TXN_CLUSTER_PARTITIONS];
    uint32_t replaced; /* In any partition. */
};

static bool on_begin(void *context, uint16_t partition, uint32_t replaced)
{
    (void)partition;
    ((struct chain *)context)->replaced |= replaced;
    return true;
}

static bool on_change(void *context, uint16_t partition, struct bytes key,
                      const struct object *object)
{
    (void)partition;
    return visit(&((struct chain *)context)->backup, key, object);
}

static bool on_end(void *context, uint16_t partition, struct bytes cursor)
{
    struct chain *chain = context;

    chain->cursors[partition] = arena_copy_bytes(&chain->backup.cluster->arena, cursor);
    return true;
}

/* Return the values of x, y and z, or '.' if not visited, and then the replaced databases. */
static const char *add_increment(struct chain *chain, struct txn_cluster *cluster, struct plan plan)
{
    backup_init(&chain->backup, cluster, plan);
    memset(chain->backup.values, '.', sizeof(chain->backup.values));
    chain->replaced = 0;
    ck_assert(snapshot_reader_read(
        &chain->backup.reader, chain->cursors,
        (struct snapshot_changes_visitor){on_begin, on_change, on_end, chain}));
    backup_release(&chain->backup);
    return chain->replaced == SNAPSHOT_WHOLE
               ? arena_printf(&cluster->arena, "%.3s whole", chain->backup.values)
               : arena_printf(&cluster->arena, "%.3s %x", chain->backup.values, chain->replaced);
}

TEST(an_increment_has_only_the_changes_even_if_a_tombstone_was_collected)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct chain it = {0};

    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "... 0");
    ck_assert_uint_eq(it.backup.round_trips, 0);
    ck_assert(set(cluster, A, "y", NULL)->ok);
    ck_assert(set(cluster, A, "z", "1")->ok);
    for (unsigned node = A; node <= C; node++) {
        collect(cluster, node, "y");
    }
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){.logless = 1U << A | 1U << B}),
                     ".-1 0");
    ck_assert(set(cluster, A, "x", "2")->ok);
    ck_assert(strstr(add_increment(&it, cluster, (struct plan){.logless = 7}), "whole") != NULL);
    ck_assert_int_eq(it.backup.values[0], '2');
    txn_cluster_free(cluster);
}

TEST(a_cursor_has_the_version_vector_of_its_partition)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct chain it = {0};
    unsigned written_count = 0;

    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    for (uint32_t p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        const struct dotset *vector =
            &cluster->nodes[A].keyspace->vnode.vnodes.partitions[p].vector;
        struct buf expected = arena_buf(&cluster->arena, 1024);
        dotset_encode(vector, &expected);
        ck_assert(bytes_equal(snapshot_cursor_vector(it.cursors[p]), buf_bytes(&expected)));
        written_count += vector->count > 0;
    }
    ck_assert_uint_gt(written_count, 0);
    struct buf empty = arena_buf(&cluster->arena, 16);
    dotset_encode(&(struct dotset){0}, &empty);
    ck_assert(bytes_equal(snapshot_cursor_vector(BYTES_LITERAL("damaged")), buf_bytes(&empty)));
    txn_cluster_free(cluster);
}

TEST(a_reader_tells_whether_it_has_lost_a_source)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct backup backup;

    for (unsigned fails = 0; fails <= 1; fails++) {
        backup_init(&backup, cluster, (struct plan){.failing = fails << A});
        ck_assert(backup_scan(&backup));
        ck_assert(snapshot_reader_has_lost_source(&backup.reader) == fails);
        backup_release(&backup);
    }
    txn_cluster_free(cluster);
}

TEST(a_flush_replaces_only_its_database)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct chain it = {0};

    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    for (uint32_t p = 0; p < TXN_CLUSTER_PARTITIONS; p++) {
        const struct bytes key = key_encode_range_tombstone(
            &cluster->arena, 0 /* database */, slot_partition_first(p, TXN_CLUSTER_PARTITIONS));
        ck_assert(txn_cluster_start(cluster, A, (struct op){.kind = OP_SET, .key = key})->ok);
    }
    ck_assert(set(cluster, A, "z", "2")->ok);
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "..2 1");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "... 0");
    txn_cluster_free(cluster);
}

TEST(a_locked_write_is_read_again_because_the_cluster_may_abort_it)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct chain it = {0};

    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    ck_assert(!change_all(cluster, drop_votes));
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "1-1 0");
    first_entry(cluster, B)->outcome = TXN_ABORT;
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00- 0");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "... 0");
    first_entry(cluster, B)->outcome = TXN_UNDECIDED;
    txn_cluster_free(cluster);
}

TEST(a_version_that_a_copy_denies_is_read_again_because_the_others_may_drop_it)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    struct chain it = {0};

    collect(cluster, A, "x");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    collect(cluster, B, "x");
    collect(cluster, C, "x");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "-.. 0");
    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "... 0");
    txn_cluster_free(cluster);
}

static void store_unknown_dot(struct snapshot_description *description)
{
    for (unsigned p = 0; p < TXN_CLUSTER_PARTITIONS && description->member == C; p++) {
        (void)dotset_add(&description->partitions[p].stored, (struct dot){1ULL << 50, 1});
    }
}

TEST(a_partition_comes_whole_once_if_a_copy_may_have_an_unlisted_orphan)
{
    struct txn_cluster *cluster = cluster_with_x_and_y(3);
    const struct plan plan = {.edit = store_unknown_dot};
    struct chain it = {0};

    ck_assert_str_eq(add_increment(&it, cluster, (struct plan){0}), "00. whole");
    ck_assert_str_eq(add_increment(&it, cluster, plan), "00. whole");
    ck_assert_str_eq(add_increment(&it, cluster, plan), "... 0");
    txn_cluster_free(cluster);
}

TEST(one_wrong_clock_does_not_move_the_time_of_a_snapshot)
{
    struct snapshot_description descriptions[] = {{.partitions_count = 1, .wall_ms = 9000},
                                                  {.partitions_count = 1, .wall_ms = 10},
                                                  {.wall_ms = 0},
                                                  {.partitions_count = 1, .wall_ms = 500}};
    const struct snapshot_sources sources = {descriptions, .count = 4, .wall_ms = 10};

    ck_assert_int_eq(snapshot_sources_time_ms(&sources), 500);
}

UNIT_MAIN(values_come_from_the_nearest_copy_and_only_differences_from_the_others,
          malformed_or_excessive_options_are_refused,
          an_increment_has_only_the_changes_even_if_a_tombstone_was_collected,
          a_flush_replaces_only_its_database,
          a_locked_write_is_read_again_because_the_cluster_may_abort_it,
          a_version_that_a_copy_denies_is_read_again_because_the_others_may_drop_it,
          a_partition_comes_whole_once_if_a_copy_may_have_an_unlisted_orphan,
          a_transaction_is_whole_or_absent_after_any_message_and_with_any_failing_source,
          an_attempt_has_committed_if_all_copies_have_said_yes,
          a_missing_yes_aborts_only_if_it_is_that_of_a_voter_whose_copy_counts,
          votes_do_not_commit_a_two_round_attempt, an_accepted_commit_outweighs_a_missing_yes,
          the_proposal_with_the_highest_ballot_is_the_outcome,
          a_known_outcome_outweighs_everything_else,
          a_successor_that_knows_of_no_commit_aborts_the_attempt,
          a_locked_write_does_not_revive_a_key_that_was_deleted_since,
          a_replica_that_stays_through_a_move_applies_its_locked_writes,
          a_part_that_was_applied_is_ignored_although_its_segment_remains,
          a_locked_write_replaces_the_siblings_that_it_names,
          a_large_attempt_is_read_from_all_its_parts_and_is_in_memory_once,
          a_copy_without_its_log_counts_toward_no_quorum,
          a_stale_replica_hides_no_write_and_revives_no_key,
          a_range_tombstone_deletes_the_keys_of_a_replica_that_missed_it,
          a_corrupt_record_counts_toward_no_quorum,
          a_scan_has_read_the_pages_of_a_collection_when_it_visits_the_head,
          a_cursor_has_the_version_vector_of_its_partition,
          a_reader_tells_whether_it_has_lost_a_source,
          a_malformed_repeated_or_foreign_description_is_refused,
          one_wrong_clock_does_not_move_the_time_of_a_snapshot,
          a_handoff_needs_both_sets_in_the_latest_epoch,
          only_a_joining_replica_counts_without_the_value_that_its_locked_write_keeps,
          records_that_a_fill_loads_after_the_snapshot_are_not_read)
