/* tests/lib/fakes/change_fake.h - initial configurations and change requests for the tests of
 * ring/. */
#pragma once

#include "ring/membership/change.h"
#include "ring/placement/place.h"

#include <stdio.h>
#include <string.h>

enum { PARTITIONS = 128, STEPS_MAX = 400 };

/* Return a first configuration in which members n1, n2, ... share all partitions. */
static inline void first(struct configuration *made, unsigned members_count, uint8_t n)
{
    struct ring_member ring[CONFIGURATION_MEMBERS_MAX];
    struct place place;

    configuration_init(made, members_count, PARTITIONS);
    made->number = 1;
    made->feature_level = made->required_level = feature_level_supported();
    made->n = n;
    made->r = made->w = (uint8_t)(n / 2 + 1);
    for (unsigned i = 0; i < members_count; i++) {
        struct configured_member *member = &made->members[i];
        *member = (struct configured_member){
            .ring = {.weight = 1}, .status = MEMBER_ACTIVE, .replaces = CONFIGURATION_NO_MEMBER};
        snprintf(member->ring.name, sizeof(member->ring.name), "n%u", i + 1);
        ring[i] = member->ring;
    }
    place_init(&place, ring, members_count, PARTITIONS, n, NULL);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        struct configured_partition *partition = &made->partitions[p];
        partition->epoch = 1;
        partition->new.count = (uint8_t)place_replicas_count(&place);
        memcpy(partition->new.members, place_replicas(&place, p),
               partition->new.count * sizeof(uint16_t));
    }
    place_release(&place);
    configuration_set_baseline(made);
}

struct members {
    bool live[CONFIGURATION_MEMBERS_MAX];
    uint32_t epochs[CONFIGURATION_MEMBERS_MAX];
};

/* Return a request about member n`number`. */
static inline struct change_request wish_of(enum change_kind kind, unsigned number)
{
    struct change_request request = {.kind = kind,
                                     .force = true,
                                     .feature_level = feature_level_supported(),
                                     .member = {.ring = {.weight = 1}}};

    snprintf(request.member.ring.name, sizeof(request.member.ring.name), "n%u", number);
    return request;
}
