/* tests/unit/node/cluster/test_topology.c - which configurations a node takes for malformed. */
#include "node/cluster/topology.h"

#include "tests/lib/unit.h"

enum { PARTITIONS = 4, LATEST = 5, MEMBERS = 4 };

/* Offer a configuration to a node whose latest one has the number LATEST and MEMBERS members. */
static bool is_accepted(uint64_t number, uint16_t members_count, uint8_t cluster)
{
    static struct node_env env = {.state = NODE_BOOTSTRAPPING};
    static struct member_table members = {.count = MEMBERS};
    static struct identity identity = {.phase = PHASE_SERVING};
    struct topology topology = {.env = &env,
                                .members = &members,
                                .identity = &identity,
                                .latest = {.number = LATEST, .partitions_count = PARTITIONS}};
    struct configuration other;
    struct buf encoded;

    configuration_init(&other, members_count, PARTITIONS);
    other.number = number;
    other.n = other.r = other.w = 1;
    other.cluster_id[0] = cluster;
    for (uint16_t i = 0; i < members_count; i++) {
        struct configured_member *member = &other.members[i];
        snprintf(member->ring.name, sizeof(member->ring.name), "n%u", i);
        snprintf(member->address, sizeof(member->address), "10.0.0.%u:8379", i);
        member->ring.weight = 1;
        member->status = MEMBER_ACTIVE;
        member->replaces = CONFIGURATION_NO_MEMBER;
    }
    for (unsigned p = 0; p < PARTITIONS; p++) {
        other.partitions[p].epoch = 1;
        other.partitions[p].new.count = 1;
    }
    configuration_set_baseline(&other);
    buf_init(&encoded, SIZE_MAX);
    configuration_encode(&other, &encoded);
    bool is_valid = topology_learn(&topology, buf_bytes(&encoded));
    ck_assert_uint_eq(topology.latest.number, LATEST);
    buf_release(&encoded);
    configuration_release(&other);
    return is_valid;
}

TEST(a_late_configuration_is_ignored_although_it_has_fewer_members)
{
    ck_assert(is_accepted(LATEST - 1, MEMBERS, 0));
    ck_assert(is_accepted(LATEST - 1, MEMBERS - 1, 0));
}

TEST(a_newer_configuration_with_fewer_members_or_one_of_another_cluster_is_malformed)
{
    ck_assert(!is_accepted(LATEST + 1, MEMBERS - 1, 0));
    ck_assert(!is_accepted(LATEST - 1, MEMBERS, 1));
}

UNIT_MAIN(a_late_configuration_is_ignored_although_it_has_fewer_members,
          a_newer_configuration_with_fewer_members_or_one_of_another_cluster_is_malformed)
