/* ring/configuration.h - who the members are and who owns what, agreed by all, one number at a
 * time.
 *
 * Configuration e + 1 is chosen by the voters of configuration e (ring/paxos.h) and says everything
 * that must be the same on every node: members, racks, weights, n, r, w, and for each partition its
 * owners and the configuration that last changed them: its epoch. A member's number is its index
 * here plus one and is never given again: who has gone keeps its place in the list.
 *
 *     JOINING ----> ACTIVE ----> LEAVING ----> GONE
 *     named, not    votes, owns  hands over    owns nothing; its
 *     heard yet     partitions   what it owns  name may not return
 *                      |            |            ^
 *                      +------------+--> REMOVED-+
 *                                        dead: the others take over without it
 *
 * Encoded it is the value of an agreement and a record in each member's store. Pure. */
#pragma once

#include "ring/ring.h"

enum {
    CONFIGURATION_MEMBERS_MAX = 256,
    CONFIGURATION_OWNERS_MAX = 7,
    CONFIGURATION_LEAVING_MAX = 14,
    CONFIGURATION_VOTERS_MAX = 7,
    CONFIGURATION_NOBODY = 0xffff,
    CONFIGURATION_GENERATION_MAX = 4095,
};

/* The characters that a member's texts may contain besides ASCII letters and digits. These texts
 * appear unescaped in logs, replies, metrics and web pages. */
#define CONFIGURATION_NAME_CHARACTERS "._-"
#define CONFIGURATION_RACK_CHARACTERS "._-/"
#define CONFIGURATION_ADDRESS_CHARACTERS "._-:[]%"

enum standing {
    STANDING_JOINING,
    STANDING_ACTIVE,
    STANDING_LEAVING,
    STANDING_REMOVED,
    STANDING_GONE,
};

struct configured_member {
    struct ring_member ring;
    char address[128]; /* Of its peer port. */
    uint8_t id[16];    /* Node id. */
    uint32_t epoch;    /* The store epoch under which it may vote. */
    enum standing standing;
    uint16_t replaces; /* Who leaves when this one is taken in, or has; or CONFIGURATION_NOBODY. */
    uint16_t settled;  /* Its weight when no change was under way last; 0: it was no member. */
};

/* How many copies there are, and how many of them a read and a write need. */
struct configured_shape {
    uint8_t n, r, w;
};

struct configured_set {
    uint8_t count;
    uint8_t r, w; /* 0: what configuration_shape makes of the configuration's. */
    uint16_t members[CONFIGURATION_OWNERS_MAX]; /* In order of preference. */
};

/* As struct owners of quorum/owners.h, which says what each field means to reads and writes. */
struct configured_partition {
    uint64_t epoch;
    struct configured_set old, new;
    uint8_t leaving_count;
    uint16_t leaving[CONFIGURATION_LEAVING_MAX];
};

struct configuration {
    uint64_t number; /* From 1, which is what `initial-members` say. */
    uint8_t cluster_id[16], genesis[16];
    uint8_t n, r, w;
    struct configured_shape settled; /* The same when no change was under way last. */
    bool paused;                     /* No partition begins to move, and nothing is copied. */
    uint32_t copies;                 /* Vnodes that are still to be copied. */
    uint32_t grants;                 /* Of wishes but for members to come or go (ring/wish.h). */
    uint16_t generation, closed;     /* Of actors; and closed_number: see ring/renew.h. */
    uint64_t closed_number;
    uint16_t members_count;
    uint32_t partitions_count;
    struct configured_member *members;
    struct configured_partition *partitions;
};

/* Room for so many members and partitions, all zero. */
void configuration_init(struct configuration *configuration, unsigned members_count,
                        uint32_t partitions_count);
void configuration_release(struct configuration *configuration);
/* `more` members are added, all zero. */
void configuration_copy(struct configuration *copy, const struct configuration *from,
                        unsigned more);

void configuration_encode(const struct configuration *configuration, struct buf *out);
/* Return ERR_MALFORMED, making nothing, for what breaks any rule above or any limit. */
MUST_CHECK enum err configuration_decode(struct bytes bytes, struct configuration *out);

/* Who chooses the next one: the ACTIVE members, or CONFIGURATION_VOTERS_MAX of them from as many
 * racks as can be. Return how many. */
unsigned configuration_voters(const struct configuration *configuration,
                              uint16_t voters[CONFIGURATION_VOTERS_MAX]);
/* R and W of a set of owners: while they are fewer than n, majorities. */
void configuration_shape(const struct configuration *configuration,
                         const struct configured_set *set, uint8_t *r, uint8_t *w);
/* Change n, r and w; every set of owners keeps the R and W that it has until its partition moves.
 */
void configuration_reshape(struct configuration *configuration, struct configured_shape shape);
/* No change is under way: what there is now is what a cancelled one comes back to. */
void configuration_settle(struct configuration *configuration);
/* Index of the member with that name; -1: there is none. */
int configuration_find(const struct configuration *configuration, const char *name);
bool configured_set_has(const struct configured_set *set, uint16_t member);
/* It owns the partition, will own it, or still has to hand it over. */
bool configured_partition_has(const struct configured_partition *partition, uint16_t member);
