/* cli/migrate/old_configuration.c - the members and replicas of an old cluster. */
#include "cli/migrate/old_configuration.h"

#include "cli/migrate/old_record.h"
#include "client/flags.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

enum {
    /* The encodings of the configuration that were released. */
    FORMAT_FIRST = 3,
    FORMAT_CONSISTENCY = 4,
    FORMAT_ADMISSIONS = 5,
    /* Fields that a migration does not need. */
    HEADER_CHANGE_SIZE = 24,
    MEMBER_STATE_SIZE = 9,
    MEMBER_TEXTS_COUNT = 3,

    DEFAULT_N = 3,
    SAMPLES_COUNT = 256,
};

uint16_t old_configuration_member(const struct old_configuration *configuration,
                                  const struct old_store *store)
{
    /* A node that has left and joined again has its latest number. */
    for (uint16_t i = configuration->members_count; i-- > 0;) {
        if (memcmp(configuration->member_ids[i], store->node_id, OLD_ID_SIZE) == 0) {
            return i;
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* -- A stored configuration. */

struct cluster_quorum {
    uint8_t n, r, w;
};

static void read_member(struct reader *in, uint8_t format, uint8_t id[OLD_ID_SIZE])
{
    for (unsigned i = 0; i < MEMBER_TEXTS_COUNT; i++) {
        (void)reader_bytes(in, reader_u8(in));
    }
    (void)reader_be16(in); /* The weight. */
    const struct bytes stored = reader_bytes(in, OLD_ID_SIZE);
    (void)reader_bytes(in, MEMBER_STATE_SIZE);
    if (format >= FORMAT_ADMISSIONS) {
        (void)reader_varint(in);
    }
    if (!in->failed) {
        memcpy(id, stored.data, OLD_ID_SIZE);
    }
}

static struct replica_set read_set(struct reader *in, struct cluster_quorum quorum)
{
    struct replica_set set = {.count = reader_u8(in)};

    in->failed = in->failed || set.count > REPLICA_SET_MAX;
    for (unsigned i = 0; i < set.count && !in->failed; i++) {
        set.members[i] = (uint16_t)reader_varint(in);
    }
    set.r = reader_u8(in);
    set.w = reader_u8(in);
    if (!in->failed && set.count > 0 && set.r == 0) {
        replica_set_init_quorums(&set, quorum.n, quorum.r, quorum.w);
    }
    return set;
}

static struct old_replicas read_partition(struct reader *in, struct cluster_quorum quorum,
                                          uint16_t members_count)
{
    struct replica_sets sets = {.epoch = 1};

    (void)reader_varint(in); /* The epoch. */
    sets.old = read_set(in, quorum);
    sets.new = read_set(in, quorum);
    for (unsigned leaving = reader_u8(in); leaving > 0; leaving--) {
        (void)reader_varint(in);
    }
    in->failed = in->failed || !replica_sets_are_valid(&sets, members_count);
    return (struct old_replicas){sets.old, sets.new};
}

bool old_configuration_decode(struct bytes record, struct arena *arena,
                              struct old_configuration *out)
{
    struct reader in = reader_of(record);
    uint8_t format = reader_u8(&in);
    struct old_configuration found = {.number = reader_be64(&in)};
    struct cluster_quorum quorum;

    (void)reader_bytes(&in, OLD_ID_SIZE + OLD_ID_SIZE); /* The id and the bootstrap hash. */
    quorum.n = reader_u8(&in);
    quorum.r = reader_u8(&in);
    quorum.w = reader_u8(&in);
    (void)reader_bytes(&in, HEADER_CHANGE_SIZE);
    if (format >= FORMAT_CONSISTENCY) {
        (void)reader_be16(&in);
    }
    found.members_count = reader_be16(&in);
    found.partitions_count = reader_be32(&in);
    if (in.failed || format < FORMAT_FIRST || format > FORMAT_ADMISSIONS ||
        !slot_partitions_count_valid(found.partitions_count) || MIN(quorum.r, quorum.w) == 0 ||
        MAX(quorum.r, quorum.w) > quorum.n || quorum.n > REPLICA_SET_MAX) {
        return false;
    }
    found.member_ids = arena_alloc_zero(arena, (size_t)found.members_count * OLD_ID_SIZE);
    for (unsigned i = 0; i < found.members_count; i++) {
        read_member(&in, format, found.member_ids[i]);
    }
    found.partitions = ARENA_ARRAY(arena, struct old_replicas, found.partitions_count);
    for (uint32_t p = 0; p < found.partitions_count && !in.failed; p++) {
        found.partitions[p] = read_partition(&in, quorum, found.members_count);
    }
    if (!in.failed) { /* The counts of the regions may follow. */
        *out = found;
    }
    return !in.failed;
}

/* -- The number of partitions. */

enum { PARTITION_COUNTS = 15 }; /* The powers of two up to SLOTS_COUNT. */

/* Add 1 to `scores[i]` for each sampled record that fits a ring of 2^i partitions. */
static void score_samples(const struct old_node *node, uint64_t scores[PARTITION_COUNTS])
{
    enum { STEP = SLOTS_COUNT / SAMPLES_COUNT };
    struct old_cursor cursor;
    struct object object;
    struct arena arena;

    arena_init(&arena, 4096);
    old_cursor_init(&cursor, node->store, OLD_FAMILY_DATA);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot += STEP) {
        arena_reset(&arena);
        if (!old_cursor_seek_slots(&cursor, (uint16_t)slot, (uint16_t)(slot + STEP)) ||
            !old_record_decode(cursor.value, cursor.key, &arena, &object) ||
            object.versions_count == 0) {
            continue;
        }
        for (unsigned i = 0; i < PARTITION_COUNTS; i++) {
            uint16_t partition = slot_partition(key_slot(cursor.key), 1U << i);
            scores[i] += dotset_has(&node->vnodes.items[partition].vector, object.versions[0].dot);
        }
    }
    old_cursor_release(&cursor);
    arena_release(&arena);
}

/* Version vectors are stored by the number of their partition, and records by their slot. A record
 * fits a count of partitions if the vector of its partition then has the record's dot.
 *
 * For example, a cluster has one key, in slot 5000, and only the vector of partition 312 is not
 * empty. With 512 partitions, the key would be in partition 156, so there are 1024. */
static uint32_t infer_partitions_count(const struct old_node *nodes, unsigned count)
{
    uint64_t scores[PARTITION_COUNTS] = {0};
    unsigned best = 0;

    for (unsigned i = 0; i < count; i++) {
        score_samples(&nodes[i], scores);
        while (1U << best < nodes[i].vnodes.used_count) {
            best++;
        }
    }
    for (unsigned i = best + 1; i < PARTITION_COUNTS; i++) {
        if (scores[i] > scores[best]) {
            best = i;
        }
    }
    return 1U << best;
}

/* -- The replicas. */

/* Add `member` to the sets of the partitions of which a node has anything. Return false if that
 * makes more replicas than a partition can have. */
static bool add_holder(struct old_configuration *configuration, const struct old_node *node,
                       uint16_t member)
{
    uint32_t count = configuration->partitions_count;
    struct old_cursor cursor;
    bool fits = true;

    old_cursor_init(&cursor, node->store, OLD_FAMILY_DATA);
    for (uint32_t p = 0; p < count && fits; p++) {
        struct replica_set *set = &configuration->partitions[p].new;
        if (node->vnodes.items[p].vector.count == 0 &&
            !old_cursor_seek_slots(&cursor, slot_partition_first(p, count),
                                   slot_partition_first(p + 1, count))) {
            continue;
        }
        fits = set->count < REPLICA_SET_MAX;
        if (fits) {
            set->members[set->count++] = member;
        }
    }
    old_cursor_release(&cursor);
    return fits;
}

/* Fill up the replicas of a partition to `n`. A replica that has never got a write of the partition
 * looks like any other member, so those that cannot count toward a quorum are taken first. */
static void fill_up(struct old_configuration *configuration, uint32_t partition,
                    const struct old_node *const *by_member, unsigned n)
{
    struct replica_set *set = &configuration->partitions[partition].new;

    for (unsigned pass = 0; pass < 2; pass++) {
        for (uint16_t i = 0; i < configuration->members_count && set->count < n; i++) {
            bool counts = by_member[i] != NULL &&
                          by_member[i]->vnodes.items[partition].trust > SNAPSHOT_UNVERIFIED;
            if (counts == (pass == 1) && replica_set_index(set, i) < 0) {
                set->members[set->count++] = i;
            }
        }
    }
}

/* Replace the zeros in `quorum`. If no partition has two holders, each key may have had one copy.
 */
static struct old_quorum complete_quorum(const struct old_configuration *configuration,
                                         struct old_quorum quorum)
{
    uint64_t most = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        most = MAX(most, (uint64_t)configuration->partitions[p].new.count);
    }
    if (quorum.w == 0) {
        quorum.w = most < 2 && quorum.n < 2 ? 1 : 2;
    }
    quorum.n = MAX(quorum.n == 0 ? DEFAULT_N : quorum.n, most);
    return quorum;
}

bool old_configuration_infer(const struct old_node *nodes, unsigned count, struct old_quorum quorum,
                             struct arena *arena, struct old_configuration *out)
{
    const struct bytes ids = arena_copy_bytes(arena, nodes[0].store->initial_ids);
    struct old_configuration found = {.number = 1,
                                      .member_ids = (void *)ids.data,
                                      .members_count = (uint16_t)(ids.size / OLD_ID_SIZE),
                                      .partitions_count = infer_partitions_count(nodes, count)};
    const struct old_node **by_member =
        arena_alloc_zero(arena, found.members_count * sizeof(const struct old_node *));

    found.partitions = arena_alloc_zero(arena, found.partitions_count * sizeof(*found.partitions));
    for (unsigned i = 0; i < count; i++) {
        uint16_t member = old_configuration_member(&found, nodes[i].store);
        if (member == QUORUM_MEMBER_NONE || !add_holder(&found, &nodes[i], member)) {
            return old_store_refuse_damage(nodes[i].store, "the list of members");
        }
        by_member[member] = &nodes[i];
    }
    quorum = complete_quorum(&found, quorum);
    for (uint32_t p = 0; p < found.partitions_count; p++) {
        struct replica_set *set = &found.partitions[p].new;
        fill_up(&found, p, by_member, (unsigned)quorum.n);
        /* R is unknown. With the highest one, a quorum must meet every write quorum. */
        set->r = set->count;
        set->w = (uint8_t)MIN(quorum.w, (uint64_t)set->count);
    }
    if (count < found.members_count) {
        (void)flags_refuse("migrate",
                           "the old cluster has %u members, and %u directories are given; "
                           "assuming that it has n = %u and w = %u, which --n and --w override",
                           found.members_count, count, (unsigned)quorum.n, (unsigned)quorum.w);
    }
    *out = found;
    return true;
}
