/* node/cluster/topology.c - the configuration that this node knows, and obeys.
 *
 *     known     the newest one that was chosen: by us, or told by a member
 *     stored    its number once it is durable here; every PING says it
 *     in force  once more than half of its own voters have stored it: only then owners change, the
 *               next one may be chosen, and who is no member any more may go
 * (model/topology_model.py)
 *
 * Number 1 is what `initial-members` say and is never stored. Whoever learns a configuration tells
 * all members that it is connected with, and each that connects later and knows an older one. */
#include "node/env/state.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "quorum/membership.h"

#include <string.h>

enum { ASK_MS = 100 };

/* -- From a configuration to what the node works with. */

static void fill_member(struct node *node, uint16_t index, const struct configured_member *from)
{
    struct node_member *member = &node->members[index];

    if (index >= node->members_count) {
        *member =
            (struct node_member){.backoff_ms = PEER_BACKOFF_MIN_MS, .changed_ns = node->now.ns};
    }
    member->ring = from->ring;
    member->status = from->status;
    memcpy(member->address, from->address, sizeof(member->address));
    memcpy(member->id, from->id, NODE_ID_SIZE);
    member->id_known = member->id_durable = true;
}

static void fill_members(struct node *node)
{
    const struct configuration *known = &node->topology.known;

    for (uint16_t i = 0; i < known->members_count; i++) {
        fill_member(node, i, &known->members[i]);
    }
    node->members_count = known->members_count;
}

/* Whoever has just been taken in is there, and soon counts as an owner: dial it now, however often
 * that was in vain, and let requests wait for it. */
static void expect(struct node *node, uint16_t index)
{
    struct node_member *member = &node->members[index];

    COVERAGE_MARK(new_member_not_connected, true);
    member->expected_until_ns = node->now.ns + (uint64_t)PEER_EXPECTED_MS * 1000000;
    member->dial_at_ns = node->now.ns;
    member->backoff_ms = PEER_BACKOFF_MIN_MS;
    peers_set_live(node, index);
}

/* Those who have everything: newcomers are shown once they have joined. */
static const struct configured_set *shown_of(const struct configuration *known, uint32_t p)
{
    const struct configured_partition *partition = &known->partitions[p];

    return partition->old.count > 0 ? &partition->old : &partition->new;
}

/* The table that clients see. Sets of owners can differ in size while members are fewer than n; it
 * shows as many of each partition as all have. */
static void fill_place(struct node *node)
{
    const struct configuration *known = &node->topology.known;
    unsigned count = CONFIGURATION_REPLICAS_MAX;

    for (uint32_t p = 0; p < known->partitions_count; p++) {
        count = MIN(count, (unsigned)shown_of(known, p)->count);
    }
    place_release(&node->place);
    node->place = (struct place){
        .replicas = mem_alloc_zero((size_t)known->partitions_count * count, sizeof(uint16_t)),
        .fallbacks = mem_alloc_zero(1, sizeof(uint16_t)),
        .names = mem_alloc_zero(known->members_count, sizeof(node->place.names[0])),
        .partitions_count = known->partitions_count,
        .members_count = known->members_count,
        .replicas_count = count,
    };
    for (uint32_t p = 0; p < known->partitions_count; p++) {
        memcpy(&node->place.replicas[(size_t)p * count], shown_of(known, p)->members,
               count * sizeof(uint16_t));
    }
    for (unsigned m = 0; m < known->members_count; m++) {
        memcpy(node->place.names[m], known->members[m].ring.name, sizeof(node->place.names[m]));
    }
    node->view_dirty = true; /* It shows this table, and must know all who are in it. */
}

void topology_from_options(struct node *node)
{
    struct topology *topology = &node->topology;
    const struct options *options = &node->options;
    struct configuration *first = &topology->known;

    configuration_init(first, node->members_count, options->partitions);
    first->number = topology->stored = topology->in_force = 1;
    first->n = (uint8_t)options->n;
    first->r = (uint8_t)options->r;
    first->w = (uint8_t)options->w;
    for (unsigned i = 0; i < node->members_count; i++) {
        first->members[i].ring = node->members[i].ring;
        first->members[i].status = node->members[i].status = MEMBER_ACTIVE;
        first->members[i].replaces = CONFIGURATION_NO_MEMBER;
        memcpy(first->members[i].address, node->members[i].address,
               sizeof(first->members[i].address));
    }
    for (uint32_t p = 0; p < options->partitions; p++) {
        struct configured_set *set = &first->partitions[p].new;
        first->partitions[p].epoch = 1;
        set->count = (uint8_t)place_replicas_count(&node->place);
        memcpy(set->members, place_replicas(&node->place, p), set->count * sizeof(uint16_t));
    }
    configuration_set_baseline(first);
    buf_init(&topology->encoded, SIZE_MAX);
    buf_init(&topology->own_reports, SIZE_MAX);
    topology->reports = mem_alloc_zero(options->partitions, sizeof(topology->reports[0]));
    voter_init(&topology->voter);
    voter_begin(&topology->voter, 2);
    proposal_init(&topology->proposal);
}

void topology_release(struct node *node)
{
    struct topology *topology = &node->topology;

    for (size_t i = 0; i < topology->answers_count; i++) {
        buf_release(&topology->answers[i].body);
    }
    mem_free(topology->answers);
    mem_free(topology->reports);
    buf_release(&topology->encoded);
    buf_release(&topology->own_reports);
    mem_free(topology->incoming);
    voter_release(&topology->voter);
    proposal_release(&topology->proposal);
    configuration_release(&topology->known);
}

/* Number 1 does not know what was drawn when the cluster formed. */
void topology_complete(struct node *node)
{
    struct configuration *known = &node->topology.known;

    if (known->number == 1) {
        memcpy(known->cluster_id, node->cluster_id, sizeof(known->cluster_id));
        memcpy(known->genesis, node->genesis, sizeof(known->genesis));
        for (unsigned i = 0; i < known->members_count; i++) {
            memcpy(known->members[i].id, node->members[i].id, NODE_ID_SIZE);
        }
    }
}

/* -- Owners. */

static void set_of(const struct configuration *known, const struct configured_set *from,
                   struct replica_set *to)
{
    to->count = from->count;
    memcpy(to->members, from->members, sizeof(to->members));
    if (to->count > 0) {
        configuration_quorums(known, from, &to->r, &to->w);
    }
}

static bool rack_is_used(const struct configuration *known, const struct replica_sets *owners,
                         uint16_t member)
{
    for (unsigned i = 0; i < owners->new.count; i++) {
        const struct configured_member *owner = &known->members[owners->new.members[i]];
        if (strcmp(owner->ring.rack, known->members[member].ring.rack) == 0) {
            return true;
        }
    }
    return false;
}

/* Who is no owner stands in, those of other racks first; beginning elsewhere for each partition. */
static void set_fallbacks(const struct configuration *known, uint32_t p,
                          struct replica_sets *owners)
{
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < known->members_count; i++) {
            uint16_t member = (uint16_t)((p + i) % known->members_count);
            if (owners->fallbacks_count < REPLICAS_FALLBACKS_MAX &&
                known->members[member].status == MEMBER_ACTIVE &&
                !configured_partition_has(&known->partitions[p], member) &&
                rack_is_used(known, owners, member) == (round == 1)) {
                owners->fallbacks[owners->fallbacks_count++] = member;
            }
        }
    }
}

static uint8_t owners_max(const struct configuration *known)
{
    uint8_t max = 0;

    for (uint32_t p = 0; p < known->partitions_count; p++) {
        max = MAX(max, MAX(known->partitions[p].old.count, known->partitions[p].new.count));
    }
    return max;
}

/* Bit i: members[i] was given up. */
static uint8_t lost_of(const struct configuration *known, const struct configured_set *set)
{
    uint8_t lost = 0;

    for (unsigned i = 0; i < set->count; i++) {
        bool given_up = known->members[set->members[i]].status >= MEMBER_REMOVED;
        lost = (uint8_t)(lost | (unsigned)given_up << i);
    }
    return lost;
}

static void owners_as_known(const struct configuration *known, uint32_t p,
                            struct replica_sets *owners)
{
    const struct configured_partition *partition = &known->partitions[p];

    *owners =
        (struct replica_sets){.epoch = partition->epoch, .leaving_count = partition->leaving_count};
    set_of(known, &partition->old, &owners->old);
    set_of(known, &partition->new, &owners->new);
    memcpy(owners->leaving, partition->leaving, sizeof(owners->leaving));
    owners->lost = lost_of(known, partition->old.count > 0 ? &partition->old : &partition->new);
    set_fallbacks(known, p, owners);
}

void topology_begin(struct node *node)
{
    const struct configuration *known = &node->topology.known;
    struct replica_sets owners;

    for (uint32_t p = 0; p < known->partitions_count; p++) {
        if (known->partitions[p].epoch == 1) {
            owners_as_known(known, p, &owners);
            quorum_set_initial_replicas(node->quorum, (uint16_t)p, &owners);
        }
    }
}

/* The configuration that is known counts from now on. */
void topology_obey(struct node *node)
{
    const struct configuration *known = &node->topology.known;
    struct replica_sets owners;

    node->options.n = known->n;
    node->options.r = known->r;
    node->options.w = known->w;
    quorum_set_replication(node->quorum, known->n, known->r, known->w, owners_max(known));
    quorum_set_handoff_paused(node->quorum, known->paused);
    retire_obey(node);
    for (uint32_t p = 0; p < known->partitions_count; p++) {
        owners_as_known(known, p, &owners);
        quorum_set_replicas(node->quorum, node->now, (uint16_t)p, &owners);
    }
    node->topology.obeyed = known->number;
    fill_place(node);
    node->view_dirty = true;
}

void topology_behind(void *context, uint16_t member, uint16_t partition, uint64_t epoch)
{
    struct node *node = context;

    MAYBE(partition == 0);
    if (epoch > node->topology.behind_epoch) {
        node->topology.behind_epoch = epoch;
        node->topology.behind_member = member;
    }
}

/* Whoever obeys a configuration has seen that it is in force, or is about to: so do we. */
void topology_catch_up(struct node *node)
{
    struct topology *topology = &node->topology;
    uint64_t again_ns = topology->asked_ns + (uint64_t)ASK_MS * 1000000;

    if (topology->behind_epoch == 0 || node->state == NODE_STOPPED) {
        return;
    }
    const struct connection *connection = node->members[topology->behind_member].connection;
    if (topology->known.number >= topology->behind_epoch) {
        if (topology->obeyed < topology->known.number) {
            topology_obey(node);
        }
    } else if (connection != NULL && node->now.ns >= again_ns) {
        topology->asked_ns = node->now.ns;
        peers_send_frame(node, node->members[topology->behind_member].connection,
                         WIRE_CONFIGURATION, (struct bytes){NULL, 0});
    }
    topology->behind_epoch = 0;
}

/* -- Learning. */

static void learn_members(struct node *node)
{
    bool joined[CONFIGURATION_MEMBERS_MAX] = {false};

    for (uint16_t i = 0; i < node->members_count; i++) {
        joined[i] = node->members[i].status == MEMBER_JOINING &&
                    node->topology.known.members[i].status == MEMBER_ACTIVE;
    }
    fill_members(node);
    quorum_set_members(node->quorum, node->now, node->members_count);
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (joined[i] && node->members[i].connection == NULL && i != node->self) {
            expect(node, i);
        }
    }
}

static void log_member_change(struct node *node, const struct configuration *next, unsigned index)
{
    static const char *const STANDINGS[] = {
        [MEMBER_JOINING] = "is joining", [MEMBER_ACTIVE] = "is a member",
        [MEMBER_LEAVING] = "is leaving", [MEMBER_REMOVED] = "is removed",
        [MEMBER_GONE] = "has left",
    };
    const struct configuration *known = &node->topology.known;
    const struct configured_member *now = &next->members[index];
    const struct configured_member *was =
        index < known->members_count ? &known->members[index] : NULL;

    if (was == NULL || was->status != now->status || was->ring.weight != now->ring.weight ||
        strcmp(was->address, now->address) != 0) {
        node_log_change(node, LOG_INFO, "configuration %llu: %s %s (address %s, weight %u)",
                        (unsigned long long)next->number, now->ring.name, STANDINGS[now->status],
                        now->address, now->ring.weight);
    }
}

/* Log how `next` differs from the known configuration, apart from the progress of handoff. */
static void log_changes(struct node *node, const struct configuration *next)
{
    const struct configuration *known = &node->topology.known;
    unsigned long long number = next->number;

    for (unsigned i = 0; i < next->members_count; i++) {
        log_member_change(node, next, i);
    }
    if (next->n != known->n || next->r != known->r || next->w != known->w) {
        node_log_change(node, LOG_INFO, "configuration %llu: n %u, r %u, w %u (was %u, %u, %u)",
                        number, next->n, next->r, next->w, known->n, known->r, known->w);
    }
    if (next->paused != known->paused) {
        node_log_change(node, LOG_INFO, "configuration %llu: handoff is %s", number,
                        next->paused ? "paused" : "resumed");
    }
}

/* Take a configuration for the known one. Return false when it cannot be ours. */
static bool take(struct node *node, struct bytes bytes)
{
    struct topology *topology = &node->topology;
    struct configuration told;

    if (configuration_decode(bytes, &told) != OK) {
        return false;
    }
    bool ours =
        told.members_count >= node->members_count &&
        told.partitions_count == topology->known.partitions_count &&
        (node->phase == PHASE_EMPTY || memcmp(told.cluster_id, node->cluster_id, 16) == 0) &&
        memcmp(told.genesis, node->genesis, 16) == 0;
    if (!ours || told.number <= topology->known.number) {
        configuration_release(&told);
        return ours;
    }
    for (uint32_t p = 0; p < told.partitions_count; p++) {
        const struct configured_partition *was = &topology->known.partitions[p];
        if (memcmp(was, &told.partitions[p], sizeof(*was)) != 0) {
            topology->reports[p] = (struct change_report){0};
        }
    }
    log_changes(node, &told);
    configuration_release(&topology->known);
    topology->known = told;
    buf_clear(&topology->encoded);
    buf_put_bytes(&topology->encoded, bytes);
    voter_begin(&topology->voter, told.number + 1);
    topology->promised_ns = 0;
    topology->proposal.number = 0;
    topology->propose_at_ns = 0;
    topology_note_pace(node);
    return true;
}

void topology_tell(struct node *node, struct connection *connection)
{
    if (node->topology.known.number > 1) {
        peers_send_frame(node, connection, WIRE_CONFIGURATION, buf_bytes(&node->topology.encoded));
    }
}

bool topology_learn(struct node *node, struct bytes bytes)
{
    struct topology *topology = &node->topology;
    uint64_t before = topology->known.number;

    if (!take(node, bytes)) {
        return false;
    }
    if (topology->known.number == before) {
        return true;
    }
    learn_members(node);
    topology_store(node);
    if (node->phase == PHASE_EMPTY) {
        /* What it says we own we have lost, or never had: it must be known before FORM comes. */
        topology->in_force = topology->known.number;
        topology_obey(node);
    }
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (node->members[i].connection != NULL) {
            topology_tell(node, node->members[i].connection);
        }
    }
    node->view_dirty = true;
    return true;
}

void topology_store(struct node *node)
{
    struct topology *topology = &node->topology;
    struct bytes value = buf_bytes(&topology->encoded);

    if (topology->known.number > 1 && !MUTANT(configuration_not_persisted)) {
        quorum_put_meta(node->quorum, BYTES_LITERAL(NODE_CONFIGURATION_RECORD), &value);
        topology->store_sequence = quorum_sequence(node->quorum);
        topology->store_number = topology->known.number;
    }
}

/* At the start: from the store, or from the cluster that takes us in. Nothing has begun yet. */
bool topology_load(struct node *node, struct bytes bytes)
{
    struct topology *topology = &node->topology;
    struct configuration told;

    if (configuration_decode(bytes, &told) != OK) {
        return false;
    }
    int self = configuration_find(&told, node->options.node_name);
    if (self < 0 || told.members[self].status == MEMBER_GONE) {
        gone_fatal(node, (struct bytes){NULL, 0});
        configuration_release(&told);
        return true;
    }
    if (!formed_is_known(node, &told)) {
        node_fatal(node,
                   "the data directory %s belongs to a cluster of other members than "
                   "initial-members names: name those that ringfort status shows, or give a new "
                   "data-dir",
                   node->options.data_dir);
        configuration_release(&told);
        return true;
    }
    node->self = (uint16_t)self;
    node->port = PORT_OPEN; /* The shell has seen that we are not alone any more. */
    node->options.partitions = told.partitions_count;
    node->options.n = told.n;
    node->options.r = told.r;
    node->options.w = told.w;
    memcpy(node->genesis, told.genesis, 16);
    configuration_release(&topology->known);
    topology->known = told;
    topology->stored = told.number;
    topology->in_force = told.number - 1; /* As far as we know. */
    topology->reports =
        mem_resize(topology->reports, told.partitions_count * sizeof(topology->reports[0]));
    memset(topology->reports, 0, told.partitions_count * sizeof(topology->reports[0]));
    buf_clear(&topology->encoded);
    buf_put_bytes(&topology->encoded, bytes);
    voter_begin(&topology->voter, told.number + 1);
    topology_note_pace(node);
    node->members_count = 0; /* All of them are new. */
    fill_members(node);
    formed_addresses(node);
    fill_place(node);
    return true;
}

void topology_on_durable(struct node *node, uint64_t sequence)
{
    struct topology *topology = &node->topology;

    if (topology->store_sequence != 0 && sequence >= topology->store_sequence) {
        topology->store_sequence = 0;
        topology->stored = topology->store_number;
        topology->tell = true;
    }
    retire_on_durable(node, sequence);
    vote_on_durable(node, sequence);
}
