/* tests/unit/quorum/coordinator/test_edit.c - a convergent hash on three replicas: concurrent
 * edits, deletes, TTLs and compaction. */
#include "base/mutant.h"
#include "keyspace/keyspace.h"
#include "quorum/env/placement.h"
#include "quorum/record/convergent.h"
#include "quorum/record/number.h"
#include "ring/slot.h"

#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/steps.h"

enum mutant mutant_on;

enum { SETTLE_MS = 20000 };

/* A program is an operator, a name of one letter and a value. '=' sets the field, '-' removes it,
 * '+' adds to it as HINCRBYFLOAT does, and '!' replaces the key. */
static void on_edit(void *context, const struct edit_input *input, struct arena *arena,
                    struct edit *out)
{
    struct edit_change *change = arena_alloc(arena, sizeof(*change));
    struct bytes program = input->program, name = {program.data + 1, 1}, old = {NULL, 0};
    struct reader in = elements_reader(input->value);
    struct elements_item item;

    (void)context;
    if (input->found && input->type != VALUE_HASH && program.data[0] != '!') {
        out->output = bytes_of("WRONGTYPE");
        return;
    }
    while (value_is_elements(input->type, input->value) && elements_next(&in, &item)) {
        if (bytes_equal(item.name, name)) {
            old = item.value;
        }
    }
    *change = (struct edit_change){program.data[0] == '-' ? EDIT_REMOVE : EDIT_PUT,
                                   {name, {program.data + 2, program.size - 2}}};
    if (program.data[0] == '+') {
        change->kind = EDIT_INCREMENT;
        ASSERT(number_increment_float(old.size > 0 ? old : bytes_of("0"), change->element.value,
                                      arena, &change->element.value) == NUMBER_OK);
    }
    *out = (struct edit){.type = VALUE_HASH,
                         .changes = change,
                         .changes_count = change->kind != EDIT_REMOVE || old.size > 0,
                         .replaces = program.data[0] == '!',
                         .output = change->element.value};
}

static struct txn_cluster *cluster_new(void)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);
    struct now now = txn_cluster_now(cluster);

    for (uint16_t i = 0; i < 3; i++) {
        cluster->nodes[i].keyspace->env.options.io.edit = on_edit;
        keyspace_observe_wall_clock(cluster->nodes[i].keyspace, now, now.wall_ms);
    }
    return cluster;
}

/* Return a key whose first replica, which compacts it, is node A. */
static struct bytes key_of(struct txn_cluster *cluster)
{
    const struct env *env = &cluster->nodes[A].keyspace->env;

    for (char name[] = "a";; name[0]++) {
        struct bytes key = txn_cluster_key(cluster, name);
        ck_assert_int_le(name[0], 'z');
        if (env->replicas[partition_of_key(env, key)].self == 0) {
            return key;
        }
    }
}

/* Start an operation on the key. Node C needs no other replica, like a region of its own. */
static const struct outcome_of *start(struct txn_cluster *cluster, uint16_t node, struct op op)
{
    if (op.key.size == 0) {
        op.key = key_of(cluster);
    }
    op.one_round = true;
    op.r = op.w = node == C ? 1 : 2;
    return txn_cluster_start(cluster, node, op);
}

static const char *run(struct txn_cluster *cluster, uint16_t node, struct op op)
{
    const struct outcome_of *outcome = start(cluster, node, op);

    do {
        txn_cluster_run(cluster, 10);
    } while (!outcome->done);
    ck_assert(outcome->ok);
    return arena_printf(&cluster->arena, "%.*s", (int)outcome->record.value.size,
                        outcome->record.value.data);
}

static const char *edit(struct txn_cluster *cluster, uint16_t node, const char *program)
{
    return run(cluster, node, (struct op){.kind = OP_EDIT, .value = bytes_of(program)});
}

static void expire_in(struct txn_cluster *cluster, uint16_t node, int64_t ms)
{
    run(cluster, node,
        (struct op){.kind = OP_EXPIRE, .expiry_ms = txn_cluster_now(cluster).wall_ms + ms});
}

/* Return the fields as "a1 b2 ". */
static const char *fields(struct txn_cluster *cluster, uint16_t node)
{
    const struct outcome_of *read = start(cluster, node, (struct op){.kind = OP_GET});
    struct elements_item item;
    const char *text = "";

    txn_cluster_run(cluster, 200);
    ck_assert(read->ok);
    for (struct reader in = elements_reader(read->record.value); elements_next(&in, &item);) {
        text = arena_printf(&cluster->arena, "%s%c%.*s ", text, item.name.data[0],
                            (int)item.value.size, item.value.data);
    }
    return text;
}

static enum fate cut_off_c(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster;
    return e->from == C || e->to == C ? FATE_DROP : FATE_DELIVER;
}

static void heal(struct txn_cluster *cluster)
{
    txn_cluster_filter(cluster, NULL);
    txn_cluster_run(cluster, SETTLE_MS);
}

/* Return true if the replicas have equal disks with `count` records, and nothing left to do. */
static bool is_settled(const struct txn_cluster *cluster, size_t count)
{
    bool same = true;

    for (uint16_t i = 0; i < 3; i++) {
        const struct txn_cluster_node *node = &cluster->nodes[i];
        same = same && node->records_count == count && node->due_count == 0 &&
               (count == 0 || bytes_equal(node->records->value, cluster->nodes[A].records->value));
    }
    return same;
}

static uint64_t keys_count(struct txn_cluster *cluster, uint16_t node)
{
    struct keyspace *keyspace = cluster->nodes[node].keyspace;
    struct key_counts counts;

    summary_counts(&keyspace->vnode.summary, partition_of_key(&keyspace->env, key_of(cluster)),
                   &counts);
    return counts.keys[0];
}

TEST(both_sides_of_a_split_converge)
{
    struct txn_cluster *cluster = cluster_new();

    edit(cluster, A, "=a1");
    edit(cluster, B, "=b1");
    edit(cluster, C, "+n10");
    txn_cluster_filter(cluster, cut_off_c);
    edit(cluster, C, "=b1");
    edit(cluster, A, "-a");
    edit(cluster, A, "-b");
    ck_assert_str_eq(edit(cluster, B, "+n1"), "11");
    ck_assert_str_eq(edit(cluster, C, "+n0.5"), "10.5");
    heal(cluster);

    ck_assert(is_settled(cluster, 1));
    ck_assert_str_eq(fields(cluster, A), "n11.5 b1 ");
    ck_assert_str_eq(fields(cluster, C), "n11.5 b1 ");
    txn_cluster_free(cluster);
}

TEST(successive_increments_give_the_results_of_one_server)
{
    static const char *const AMOUNTS[] = {"0.1", "0.1", "1e30", "0.1", "-1e30", "5.0e3", "1e-17"};
    struct txn_cluster *cluster = cluster_new();
    struct bytes total = bytes_of("2.50");

    edit(cluster, A, "=n2.50");
    for (size_t i = 0; i < ARRAY_COUNT(AMOUNTS); i++) {
        ck_assert_int_eq(
            number_increment_float(total, bytes_of(AMOUNTS[i]), &cluster->arena, &total),
            NUMBER_OK);
        edit(cluster, (uint16_t)(i % 3), arena_printf(&cluster->arena, "+n%s", AMOUNTS[i]));
        ck_assert_str_eq(fields(cluster, A),
                         arena_printf(&cluster->arena, "n%.*s ", (int)total.size, total.data));
    }
    txn_cluster_free(cluster);
}

static enum fate park(const struct txn_cluster *cluster, const struct envelope *e)
{
    (void)cluster, (void)e;
    return FATE_PARK;
}

TEST(concurrent_edits_of_one_key_count_once_and_query_once)
{
    enum { EDITS = 60 };
    struct txn_cluster *cluster = cluster_new();
    const struct outcome_of *outcomes[EDITS];
    uint64_t reads = 0;

    txn_cluster_filter(cluster, park);
    for (unsigned i = 0; i < EDITS; i++) {
        outcomes[i] = start(cluster, i % 2, (struct op){.kind = OP_EDIT, .value = bytes_of("+n1")});
        if (i % 7 == 0) {
            txn_cluster_deliver_parked(cluster);
        }
    }
    heal(cluster);

    for (unsigned i = 0; i < EDITS; i++) {
        ck_assert(outcomes[i]->ok);
        reads += i < 3 ? cluster->nodes[i].keyspace->env.stats.replica_reads : 0;
    }
    ck_assert_uint_eq(reads, EDITS);
    ck_assert_str_eq(fields(cluster, C), "n60 ");
    txn_cluster_free(cluster);
}

/* C adds to the hash without having seen a DEL or a flush, whose tombstone is then collected. */
static bool deleted_fields_stay_deleted(bool flushes)
{
    struct txn_cluster *cluster = cluster_new();
    uint16_t partition = slot_partition(key_slot(key_of(cluster)), TXN_CLUSTER_PARTITIONS);
    uint16_t slot = (uint16_t)slot_partition_first(partition, TXN_CLUSTER_PARTITIONS);

    edit(cluster, A, "=a1");
    expire_in(cluster, A, 3 * SETTLE_MS);
    txn_cluster_filter(cluster, cut_off_c);
    edit(cluster, C, "=b2");
    if (flushes) {
        const struct op flush = {.kind = OP_DEL,
                                 .key = key_encode_range_tombstone(&cluster->arena, 0, slot)};
        txn_cluster_start(cluster, A, flush);
    } else {
        run(cluster, A, (struct op){.kind = OP_DEL});
    }
    txn_cluster_run(cluster, 1000);
    edit(cluster, C, "=c3");
    heal(cluster);

    bool stays = is_settled(cluster, 1) && txn_cluster_leftovers(cluster) == 0 &&
                 strcmp(fields(cluster, B), "c3 ") == 0 && keys_count(cluster, C) == 1;
    txn_cluster_free(cluster);
    return stays;
}

TEST(a_delete_or_flush_removes_older_fields_from_a_concurrent_version)
{
    for (int flushes = 0; flushes < 2; flushes++) {
        ck_assert(deleted_fields_stay_deleted(flushes));
        mutant_on = MUTANT_convergent_not_trimmed;
        ck_assert(!deleted_fields_stay_deleted(flushes));
        mutant_on = MUTANT_convergent_flush_not_trimmed;
        ck_assert(deleted_fields_stay_deleted(flushes) != flushes);
        mutant_on = MUTANT_none;
    }
}

TEST(an_emptied_or_expired_hash_leaves_no_record)
{
    struct txn_cluster *cluster = cluster_new();

    edit(cluster, A, "=a1");
    ck_assert_uint_eq(keys_count(cluster, B), 1);
    edit(cluster, B, "-a");
    ck_assert_uint_eq(keys_count(cluster, B), 0);
    heal(cluster);
    ck_assert(is_settled(cluster, 0));

    edit(cluster, A, "=a1");
    edit(cluster, A, "=b1");
    txn_cluster_filter(cluster, cut_off_c); /* Only the join of the two sides is empty. */
    edit(cluster, A, "-a");
    edit(cluster, C, "-b");
    heal(cluster);
    ck_assert(is_settled(cluster, 0));
    ck_assert_uint_eq(cluster->expired_count, 0);

    edit(cluster, A, "=a1");
    expire_in(cluster, B, 100);
    heal(cluster);
    ck_assert(is_settled(cluster, 0));
    ck_assert_uint_eq(cluster->expired_count, 1);
    txn_cluster_free(cluster);
}

TEST(an_expired_hash_costs_nothing_while_a_replica_is_down)
{
    struct txn_cluster *cluster = cluster_new();
    const struct quorum_stats *stats = &cluster->nodes[A].keyspace->env.stats;

    edit(cluster, A, "=a1");
    expire_in(cluster, A, 2000);
    txn_cluster_run(cluster, 1000);
    txn_cluster_filter(cluster, cut_off_c);
    txn_cluster_set_reach(cluster, C, REACH_DOWN);
    txn_cluster_run(cluster, SETTLE_MS);
    ck_assert_uint_eq(stats->due_entries_read, 1);
    ck_assert_str_eq(fields(cluster, A), "");

    txn_cluster_set_reach(cluster, C, REACH_LIVE);
    heal(cluster);
    ck_assert(is_settled(cluster, 0));
    txn_cluster_free(cluster);
}

/* C responds to queries, but its writes do not spread. */
static enum fate only_queries_of_c(const struct txn_cluster *cluster, const struct envelope *e)
{
    bool is_query = e->message->type == MESSAGE_READ || e->message->type == MESSAGE_READ_RESPONSE;

    return is_query ? FATE_DELIVER : cut_off_c(cluster, e);
}

static bool extended_hash_survives(void)
{
    struct txn_cluster *cluster = cluster_new();

    edit(cluster, A, "=a1");
    expire_in(cluster, A, 2000);
    txn_cluster_filter(cluster, cut_off_c);
    expire_in(cluster, C, 10 * SETTLE_MS);
    txn_cluster_run(cluster, SETTLE_MS);
    ck_assert_str_eq(fields(cluster, A), "");
    txn_cluster_filter(cluster, only_queries_of_c);
    txn_cluster_run(cluster, SETTLE_MS);
    heal(cluster);

    bool survives = strcmp(fields(cluster, A), "a1 ") == 0;
    txn_cluster_free(cluster);
    return survives;
}

TEST(a_hash_survives_if_one_replica_has_extended_its_ttl)
{
    ck_assert(extended_hash_survives());
    mutant_on = MUTANT_convergent_compact_early;
    ck_assert(!extended_hash_survives());
    mutant_on = MUTANT_convergent_replica_expires_version;
    ck_assert(!extended_hash_survives());
    mutant_on = MUTANT_none;
}

/* C reports an older version to each compaction, and then extends the TTL that it knows. */
static bool lagging_replica_extends_hash(void)
{
    struct txn_cluster *cluster = cluster_new();

    edit(cluster, A, "=a1");
    expire_in(cluster, A, 10 * SETTLE_MS);
    txn_cluster_filter(cluster, only_queries_of_c);
    expire_in(cluster, A, 100);
    txn_cluster_run(cluster, SETTLE_MS);
    txn_cluster_filter(cluster, cut_off_c);
    expire_in(cluster, C, 10 * SETTLE_MS);
    heal(cluster);

    bool survives = strcmp(fields(cluster, A), "a1 ") == 0;
    txn_cluster_free(cluster);
    return survives;
}

TEST(a_compaction_waits_until_every_replica_knows_the_ttl)
{
    ck_assert(lagging_replica_extends_hash());
    mutant_on = MUTANT_convergent_compact_despite_differences;
    ck_assert(!lagging_replica_extends_hash());
    mutant_on = MUTANT_none;
}

TEST(strings_and_hashes_replace_each_other)
{
    const struct op increment = {.kind = OP_INCREMENT, .value = bytes_of("1")};
    struct txn_cluster *cluster = cluster_new();

    edit(cluster, A, "=a1");
    ck_assert(!start(cluster, B, increment)->ok);
    ck_assert(!start(cluster, B, (struct op){.kind = OP_CAUSAL_GET})->ok);
    edit(cluster, A, "-a");
    ck_assert_str_eq(run(cluster, B, increment), "1");
    ck_assert_str_eq(edit(cluster, A, "=a1"), "WRONGTYPE");
    edit(cluster, A, "!b2");
    ck_assert_str_eq(fields(cluster, B), "b2 ");

    run(cluster, B, (struct op){.kind = OP_SET, .value = bytes_of("5")});
    txn_cluster_filter(cluster, cut_off_c);
    ck_assert_str_eq(run(cluster, C, increment), "6"); /* It ends with the string, though unseen. */
    edit(cluster, A, "!c3");
    heal(cluster);
    ck_assert(is_settled(cluster, 1));
    ck_assert_str_eq(fields(cluster, C), "c3 ");
    txn_cluster_free(cluster);
}

UNIT_MAIN(both_sides_of_a_split_converge, successive_increments_give_the_results_of_one_server,
          concurrent_edits_of_one_key_count_once_and_query_once,
          a_delete_or_flush_removes_older_fields_from_a_concurrent_version,
          an_emptied_or_expired_hash_leaves_no_record,
          an_expired_hash_costs_nothing_while_a_replica_is_down,
          a_hash_survives_if_one_replica_has_extended_its_ttl,
          a_compaction_waits_until_every_replica_knows_the_ttl,
          strings_and_hashes_replace_each_other)
