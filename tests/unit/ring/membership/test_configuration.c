/* tests/unit/ring/membership/test_configuration.c - encoding, validation and voter selection. */
#include "ring/membership/configuration.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

static void make(struct configuration *made, struct prng *prng, unsigned members_count)
{
    configuration_init(made, members_count, 8);
    made->number = 1 + prng_below(prng, 1000000);
    made->n = 3;
    made->r = made->w = 2;
    made->settled = (struct configured_replication){.n = 5, .r = 3, .w = 3};
    made->paused = prng_chance(prng, 2);
    made->quorum_databases = (uint16_t)prng_next(prng);
    made->copies = (uint32_t)prng_below(prng, 100);
    made->generation = 1 + (uint16_t)prng_below(prng, CONFIGURATION_GENERATION_MAX);
    made->closed = (uint16_t)(made->generation - prng_below(prng, 2));
    made->closed_number = prng_below(prng, made->number);
    for (unsigned i = 0; i < members_count; i++) {
        struct configured_member *member = &made->members[i];
        snprintf(member->ring.name, sizeof(member->ring.name), "n%u", i + 1);
        snprintf(member->ring.rack, sizeof(member->ring.rack), "r%u", (unsigned)i % 3);
        snprintf(member->address, sizeof(member->address), "10.0.0.%u:8379", i + 1);
        member->ring.weight = 1 + (unsigned)prng_below(prng, 10);
        member->epoch = (uint32_t)prng_below(prng, 5);
        member->status = i < 3 ? MEMBER_ACTIVE : (enum member_status)prng_below(prng, 4);
    }
    for (unsigned p = 0; p < made->partitions_count; p++) {
        struct configured_partition *partition = &made->partitions[p];
        partition->epoch = 1 + prng_below(prng, made->number);
        partition->new = (struct configured_set){.count = 2, .members = {2, 0}};
        if (prng_below(prng, 2) == 0) {
            partition->old = (struct configured_set){.count = 2, .members = {0, 1}};
        } else {
            partition->leaving_count = 1;
            partition->leaving[0] = 1;
        }
    }
}

TEST(a_configuration_round_trips)
{
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < 100; i++) {
        struct configuration made, read;
        struct buf one, two;
        make(&made, &prng, 3 + i % 9);
        buf_init(&one, SIZE_MAX);
        buf_init(&two, SIZE_MAX);
        configuration_encode(&made, &one);
        ck_assert_int_eq(configuration_decode(buf_bytes(&one), &read), OK);
        configuration_encode(&read, &two);
        ck_assert(bytes_equal(buf_bytes(&one), buf_bytes(&two)));
        ck_assert_uint_eq(read.number, made.number);
        ck_assert_uint_eq(read.generation, made.generation);
        ck_assert_uint_eq(read.quorum_databases, made.quorum_databases);
        ck_assert_uint_eq(read.closed, made.closed);
        ck_assert_uint_eq(read.closed_number, made.closed_number);
        ck_assert_uint_eq(read.partitions[3].epoch, made.partitions[3].epoch);
        ck_assert_str_eq(read.members[1].address, "10.0.0.2:8379");
        buf_release(&one);
        buf_release(&two);
        configuration_release(&made);
        configuration_release(&read);
    }
}

TEST(corrupt_input_is_rejected_or_decodes_to_a_valid_configuration)
{
    unsigned refused = 0;
    struct prng prng;

    prng_init(&prng, 2);
    for (unsigned i = 0; i < 20000; i++) {
        struct configuration made, read;
        struct buf bytes;
        make(&made, &prng, 4);
        buf_init(&bytes, SIZE_MAX);
        configuration_encode(&made, &bytes);
        size_t size = i % 4 == 0 ? prng_below(&prng, bytes.size) : bytes.size;
        for (unsigned j = 0; i % 4 != 0 && j < 1 + i % 3; j++) {
            bytes.data[prng_below(&prng, bytes.size)] = (uint8_t)prng_next(&prng);
        }
        if (configuration_decode((struct bytes){bytes.data, size}, &read) != OK) {
            refused++;
        } else {
            for (uint32_t p = 0; p < read.partitions_count; p++) {
                ck_assert(read.partitions[p].new.count > 0);
                ck_assert(read.partitions[p].new.members[0] < read.members_count);
                ck_assert(read.partitions[p].epoch <= read.number);
            }
            configuration_release(&read);
        }
        buf_release(&bytes);
        configuration_release(&made);
    }
    ck_assert_uint_gt(refused, 5000);
}

TEST(seven_voters_are_spread_over_the_racks)
{
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    struct configuration made;
    struct prng prng;
    unsigned racks[3] = {0};

    prng_init(&prng, 3);
    make(&made, &prng, 12);
    for (unsigned i = 0; i < 12; i++) { /* 8 of r0, 2 of r1, 2 of r2. */
        made.members[i].status = MEMBER_ACTIVE;
        snprintf(made.members[i].ring.rack, sizeof(made.members[i].ring.rack), "r%u",
                 i < 8 ? 0 : i % 2 + 1);
    }
    ck_assert_uint_eq(configuration_voters(&made, voters), 7);
    for (unsigned i = 0; i < 7; i++) {
        racks[made.members[voters[i]].ring.rack[1] - '0']++;
    }
    ck_assert_uint_eq(racks[0], 3);
    ck_assert_uint_eq(racks[1], 2);
    ck_assert_uint_eq(racks[2], 2);
    made.members[voters[0]].status = MEMBER_LEAVING;
    uint16_t gone = voters[0];
    ck_assert_uint_eq(configuration_voters(&made, voters), 7);
    for (unsigned i = 0; i < 7; i++) {
        ck_assert_uint_ne(voters[i], gone);
    }
    configuration_release(&made);
}

TEST(a_name_rack_or_address_with_other_characters_is_refused)
{
    struct prng prng;

    prng_init(&prng, 2);
    for (unsigned i = 0; i < 3; i++) {
        struct configuration made, read;
        struct buf bytes;
        make(&made, &prng, 4);
        char *texts[] = {made.members[1].ring.name, made.members[1].ring.rack,
                         made.members[1].address};
        memcpy(texts[i], "a\"\n", 4);
        buf_init(&bytes, SIZE_MAX);
        configuration_encode(&made, &bytes);
        ck_assert_int_eq(configuration_decode(buf_bytes(&bytes), &read), ERR_MALFORMED);
        buf_release(&bytes);
        configuration_release(&made);
    }
}

UNIT_MAIN(a_name_rack_or_address_with_other_characters_is_refused, a_configuration_round_trips,
          corrupt_input_is_rejected_or_decodes_to_a_valid_configuration,
          seven_voters_are_spread_over_the_racks)
