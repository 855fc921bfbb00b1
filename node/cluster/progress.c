/* node/cluster/progress.c - who has stored the configuration, and how far members are with what it
 * says.
 *
 * Every PING carries both, once there is more to say than `initial-members` did: so whoever is to
 * have the next configuration chosen knows what the last one has come to, and no message is needed
 * when nothing moves. */
#include "node/env/state.h"

#include "base/pack.h"
#include "quorum/membership.h"

enum {
    PING_STORED = 2,
    PING_REPORTS = 3,
    PING_PROMISE = 7, /* 1, 4 to 6: see node/identity/peer_record.c. */
    REPORT_SIZE = 11,
    MOVES_MIN = 2,
    MOVES_MS = 500, /* By then all have said how they fare. */
};

/* What a member tells of a partition: its number, the epoch that is meant, and this. */
enum report { REPORT_JOINED = 1, REPORT_DRAINED = 2 };

static void see_force(struct node *node)
{
    struct topology *topology = &node->topology;
    const struct configuration *known = &topology->known;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    unsigned have = 0;

    if (topology->in_force == known->number) {
        return;
    }
    unsigned count = configuration_voters(known, voters);
    for (unsigned i = 0; i < count; i++) {
        uint64_t stored =
            voters[i] == node->self ? topology->stored : node->members[voters[i]].stored;
        have += stored >= known->number;
    }
    if (2 * have <= count) {
        return;
    }
    topology->in_force = known->number;
    topology->tell = topology->look = true;
    if (topology->obeyed < known->number) {
        topology_obey(node);
    }
    if (known->members[node->self].status == MEMBER_GONE) {
        gone_in_order(node);
    }
}

static void put_report(struct buf *out, uint32_t p, uint64_t epoch, enum report report)
{
    buf_put_be16(out, (uint16_t)p);
    buf_put_be64(out, epoch);
    buf_put_u8(out, (uint8_t)report);
}

static void put_reports(struct node *node, struct buf *out)
{
    const struct configuration *known = &node->topology.known;

    for (uint32_t p = 0; p < known->partitions_count && known->number > 1; p++) {
        const struct configured_partition *partition = &known->partitions[p];
        if (quorum_replica_sets(node->quorum, (uint16_t)p)->epoch != partition->epoch) {
            continue; /* It is not obeyed yet: what would be said is about another one. */
        }
        if (partition->old.count > 0 && configured_set_has(&partition->new, node->self) &&
            quorum_joined(node->quorum, (uint16_t)p)) {
            put_report(out, p, partition->epoch, REPORT_JOINED);
        } else if (partition->old.count == 0 && partition->leaving_count > 0 &&
                   configured_partition_has(partition, node->self) &&
                   !configured_set_has(&partition->new, node->self) &&
                   quorum_drained(node->quorum, (uint16_t)p)) {
            put_report(out, p, partition->epoch, REPORT_DRAINED);
        }
    }
}

static void take_report(struct node *node, uint16_t member, uint32_t p, uint64_t epoch,
                        enum report report)
{
    const struct configuration *known = &node->topology.known;

    if (p >= known->partitions_count || known->partitions[p].epoch != epoch) {
        return; /* It will say it again. */
    }
    const struct configured_partition *partition = &known->partitions[p];
    struct change_report *reports = &node->topology.reports[p];
    struct change_report before = *reports;
    for (unsigned i = 0; i < partition->new.count &&report == REPORT_JOINED; i++) {
        reports->joined |= (uint8_t)((partition->new.members[i] == member) << i);
    }
    for (unsigned i = 0; i < partition->leaving_count && report == REPORT_DRAINED; i++) {
        reports->drained |= (uint16_t)((partition->leaving[i] == member) << i);
    }
    node->topology.look |= before.joined != reports->joined || before.drained != reports->drained;
}

static void take_reports(struct node *node, uint16_t member, struct bytes reports)
{
    for (size_t i = 0; i + REPORT_SIZE <= reports.size; i += REPORT_SIZE) {
        const uint8_t *at = reports.data + i;
        take_report(node, member, be16_at(at), be64_at(at + 2), (enum report)at[10]);
    }
}

void topology_note_pace(struct node *node)
{
    struct topology *topology = &node->topology;
    const struct configuration *known = &topology->known;

    eta_update(&topology->copies_eta, node->now.ns, known->paused ? 0 : known->copies);
}

/* As many as there are members, so that each has part in some four of them. Twice as many after
 * each time in which nobody was late. */
uint32_t progress_moves(struct node *node)
{
    struct topology *topology = &node->topology;
    uint32_t few = MAX((uint32_t)node->members_count, (uint32_t)MOVES_MIN);
    bool late = quorum_transfers_delay_clients(node->quorum);

    for (uint16_t i = 0; i < node->members_count; i++) {
        late = late || (i != node->self && node->members[i].live && node->members[i].late);
    }
    if (late || change_moving(&topology->known) == 0) {
        topology->moves = few;
    } else if (node->now.ns - topology->moves_at_ns < (uint64_t)MOVES_MS * 1000000) {
        return topology->moves;
    } else {
        topology->moves = MIN(2 * MAX(topology->moves, few), (uint32_t)CHANGE_MOVES_MAX);
    }
    topology->moves_at_ns = node->now.ns;
    return topology->moves;
}

uint32_t topology_eta_s(const struct node *node)
{
    const struct topology *topology = &node->topology;

    if (topology->known.copies == 0 && change_moving(&topology->known) == 0) {
        return 0;
    }
    /* A paused handoff, and the cleanup after the last copy, have no rate. */
    return topology->copies_eta.left == 0 ? ETA_UNKNOWN
                                          : eta_seconds(&topology->copies_eta, node->now.ns);
}

unsigned topology_put_ping(struct node *node, struct buf *body)
{
    const struct topology *topology = &node->topology;

    if (topology->known.number == 1) {
        return 0;
    }
    if (body != NULL) {
        pack_u64(body, PING_STORED);
        pack_u64(body, topology->stored);
        pack_u64(body, PING_REPORTS);
        pack_bin(body, buf_bytes(&topology->own_reports));
        pack_u64(body, PING_PROMISE);
        pack_u64(body, retire_promised(node));
    }
    return 3;
}

void topology_on_ping(struct node *node, struct connection *connection, uint64_t field,
                      struct unpack *in)
{
    struct node_member *member = &node->members[connection->member];

    if (field == PING_STORED) {
        uint64_t stored = unpack_u64(in);
        if (!in->failed) {
            member->stored = stored;
            see_force(node);
        }
    } else if (field == PING_PROMISE) {
        uint64_t promise = unpack_u64(in);
        if (!in->failed) {
            retire_on_promise(node, connection->member, promise);
        }
    } else if (field == PING_REPORTS) {
        struct bytes reports = unpack_bin(in);
        if (!in->failed) {
            take_reports(node, connection->member, reports);
        }
    } else {
        unpack_skip(in);
    }
}

void progress_share_events(struct node *node)
{
    uint32_t events = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        events |= i != node->self && node->members[i].live ? node->members[i].notify_events : 0;
    }
    clients_set_peer_notify_events(node->clients, events);
}

void topology_on_timer(struct node *node)
{
    struct topology *topology = &node->topology;
    struct buf reports;

    progress_share_events(node);
    if (topology->events_told != node->options.notify_events) {
        topology->events_told = node->options.notify_events; /* CONFIG SET */
        topology->tell = true;
    }
    if (node->state != NODE_SERVING && node->state != NODE_FORMING) {
        return;
    }
    see_force(node);
    buf_init(&reports, SIZE_MAX);
    put_reports(node, &reports);
    topology->tell |= !bytes_equal(buf_bytes(&reports), buf_bytes(&topology->own_reports));
    take_reports(node, node->self, buf_bytes(&reports)); /* A new configuration forgets them. */
    buf_release(&topology->own_reports);
    topology->own_reports = reports;
    for (uint16_t i = 0; i < node->members_count && topology->tell; i++) {
        if (node->members[i].connection != NULL) {
            recall_ping(node, node->members[i].connection);
        }
    }
    topology->tell = false;
    if (topology->gone_at_ns != 0 && node->now.ns >= topology->gone_at_ns) {
        stop_begin(node);
        return;
    }
    /* By now more partitions may be on their way. */
    topology->look |= topology->known.copies > 0 &&
                      node->now.ns - topology->moves_at_ns >= (uint64_t)MOVES_MS * 1000000;
    retire_on_timer(node);
    vote_on_timer(node);
}
