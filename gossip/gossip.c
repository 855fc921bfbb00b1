#include "gossip/gossip.h"

#include "base/mutant.h"
#include "base/prng.h"
#include "base/time_units.h"
#include "gossip/probe_order.h"
#include "gossip/replay_window.h"

#include <string.h>

enum {
    RELAYS_MAX = 32,    /* Concurrent probes for other members. Further requests are dropped. */
    DEAD_PINGS_MAX = 3, /* Pings to dead members per period. */
    LEAVE_MESSAGES_MAX = 16, /* Members that are notified of a graceful shutdown. */
    MISSED_PROBES_MAX = 6,   /* So many unanswered probes in a row mean that UDP is blocked. */
};

/* Per-member state, created when the member's first valid datagram arrives. */
struct link {
    struct replay_window window;
    uint32_t srtt_us, rttvar_us; /* Smoothed round-trip time and its variation (RFC 6298). */
};

/* This period's probe: idle -> direct (PING sent) -> indirect (PING_REQs sent) -> idle. */
struct probe {
    uint16_t member; /* ROSTER_NONE when idle. */
    uint32_t number;
    bool acked, answered;           /* Any ACK arrived; a direct ACK arrived. */
    uint64_t began_ns, indirect_ns; /* Start of the probe and of its indirect phase. */
    uint16_t asked[TIMING_INDIRECT_PROBES];
    unsigned asked_count, nacks; /* Bit i of `nacks`: asked[i] sent a NACK. */
};

/* A probe on behalf of another member. */
struct relay {
    uint16_t target; /* ROSTER_NONE if the entry is free. */
    uint16_t asker;
    uint32_t number, asker_number;
    uint64_t began_ns, end_ns;
};

struct gossip {
    struct gossip_options options;
    struct prng prng;
    struct table table;
    struct link **links;             /* Indexed by member. */
    struct gossip_contact *contacts; /* Indexed by member. */
    uint32_t missed;                 /* Like gossip_contact.missed, but over all members. */
    struct probe_order order;
    struct probe probe;
    struct relay relays[RELAYS_MAX];
    struct timer timer;
    uint64_t period_ns; /* Start of the next period. */
    uint64_t relays_ns; /* Earliest relay timeout, or UINT64_MAX. */
    uint32_t number;    /* Last probe number. Pings that need no reply use 0. */
    uint64_t sequence;
    struct buf out;
    struct gossip_stats stats;
};

/* The addressing and header fields of an outgoing datagram. */
struct envelope {
    uint16_t to;
    const char *address; /* NULL selects the member's known address. */
    uint64_t to_run_id;
    enum datagram_kind kind;
    uint32_t number;
    uint16_t about;
    const char *about_address; /* Relayed ACK: the address of `about`, or NULL. */
    bool brief;                /* Include only the rumor about the receiver. */
};

/* -- Sending. */

static unsigned transmits_max(const struct gossip *gossip)
{
    return timing_transmits(gossip->table.active_count);
}

/* Lifeguard's buddy system: a datagram to a suspect starts with the rumor about that suspect. */
static void put_accusation(struct gossip *gossip, uint16_t to)
{
    const struct link *link = gossip->links[to];
    const struct rumor *rumor = &gossip->table.records[to].rumor;
    bool outdated = link != NULL && rumor->incarnation > link->window.incarnation;

    if ((rumor->state != RUMOR_ALIVE || outdated) && !MUTANT(gossip_no_buddy)) {
        rumor_put(&gossip->out, gossip->options.roster, rumor);
    }
}

/* Fill the datagram with the least transmitted rumors. */
static void put_broadcasts(struct gossip *gossip, uint16_t to)
{
    enum { LIST_MAX = DATAGRAM_SIZE_MAX / RUMOR_SIZE_MIN };
    uint16_t members[LIST_MAX];
    struct buf *out = &gossip->out;
    const struct table_record *records = gossip->table.records;
    size_t capacity = DATAGRAM_SIZE_MAX - DATAGRAM_MAC_SIZE;
    unsigned count = broadcast_list(&gossip->table.broadcast, members, LIST_MAX);

    for (unsigned i = 0; i < count && out->size + RUMOR_SIZE_MAX <= capacity; i++) {
        if (members[i] != to) {
            rumor_put(out, gossip->options.roster, &records[members[i]].rumor);
            broadcast_mark_sent(&gossip->table.broadcast, members[i], transmits_max(gossip));
        }
    }
}

static void send_datagram(struct gossip *gossip, const struct envelope *envelope)
{
    const struct gossip_options *options = &gossip->options;
    const char *about_address =
        envelope->kind == DATAGRAM_PING ? options->address : envelope->about_address;
    const struct datagram datagram = {
        .from = roster_id(options->roster, options->self),
        .about = roster_id(options->roster, envelope->about),
        .incarnation = gossip->table.records[options->self].rumor.incarnation,
        .run_id = options->run_id,
        .to_run_id = envelope->to_run_id,
        .sequence = ++gossip->sequence,
        .kind = envelope->kind,
        .number = envelope->number,
        .address = about_address != NULL ? bytes_of(about_address) : (struct bytes){NULL, 0},
    };

    ASSERT(envelope->to != options->self);
    buf_clear(&gossip->out);
    datagram_begin(&gossip->out, &options->key, &datagram);
    if (envelope->to_run_id != 0) { /* The receiver ignores rumors without its run id. */
        put_accusation(gossip, envelope->to);
        if (!envelope->brief) {
            put_broadcasts(gossip, envelope->to);
        }
    }
    datagram_seal(&gossip->out, &options->key);
    gossip->stats.sent++;
    gossip->stats.bytes_sent += gossip->out.size;
    options->io.send(options->io.context, envelope->to, envelope->address, buf_bytes(&gossip->out));
}

/* Send a datagram to the member's known address and run id. */
static void send_to_member(struct gossip *gossip, uint16_t to, enum datagram_kind kind,
                           uint32_t number, uint16_t about)
{
    const struct link *link = gossip->links[to];
    const struct envelope envelope = {
        .to = to,
        .to_run_id = link != NULL ? link->window.run_id : 0,
        .kind = kind,
        .number = number,
        .about = about,
    };

    send_datagram(gossip, &envelope);
}

static void send_ping(struct gossip *gossip, uint16_t to, uint32_t number)
{
    send_to_member(gossip, to, DATAGRAM_PING, number, to);
}

/* -- Probing. */

/* Record evidence that this node is slow (Lifeguard, section IV-A). */
static void worsen_health(struct gossip *gossip, unsigned by)
{
    gossip->stats.health = MIN(gossip->stats.health + by, (unsigned)TIMING_HEALTH_MAX);
}

static void update_rtt(struct link *link, uint64_t rtt_ns)
{
    uint32_t rtt_us = (uint32_t)MIN(rtt_ns / 1000 + 1, (uint64_t)UINT32_MAX / 8);

    if (link->srtt_us == 0) {
        link->srtt_us = rtt_us;
        link->rttvar_us = rtt_us / 2;
        return;
    }
    uint32_t deviation = rtt_us > link->srtt_us ? rtt_us - link->srtt_us : link->srtt_us - rtt_us;
    link->rttvar_us = (3 * link->rttvar_us + deviation) / 4;
    link->srtt_us = (7 * link->srtt_us + rtt_us) / 8;
}

static bool was_seen(const struct gossip *gossip, uint16_t member, uint64_t since_ns)
{
    const struct gossip_io *io = &gossip->options.io;

    return io->was_seen != NULL && io->was_seen(io->context, member, since_ns);
}

/* Adopt the address from a relayed ACK if the member is otherwise unreachable. Two members that
 * both restarted on new addresses have no other way to find each other. */
static void learn_address(struct gossip *gossip, uint16_t member, struct bytes address)
{
    const struct gossip_io *io = &gossip->options.io;
    const struct probe *probe = &gossip->probe;

    ASSERT(member == probe->member);
    if (address.size > 0 && io->moved != NULL && !probe->answered &&
        !was_seen(gossip, member, probe->began_ns) && !MUTANT(gossip_address_not_relayed)) {
        io->moved(io->context, member, address);
    }
}

/* Forward the target's ACK to the member that requested the probe. */
static void relay_ack(struct gossip *gossip, const struct relay *relay)
{
    const struct gossip_io *io = &gossip->options.io;
    const struct link *link = gossip->links[relay->asker];
    const char *where = io->where != NULL ? io->where(io->context, relay->target) : NULL;
    const struct envelope envelope = {
        .to = relay->asker,
        .to_run_id = link != NULL ? link->window.run_id : 0,
        .kind = DATAGRAM_ACK,
        .number = relay->asker_number,
        .about = relay->target,
        .about_address = where != NULL && strlen(where) <= DATAGRAM_ADDRESS_MAX ? where : NULL,
    };

    ASSERT(relay->target != ROSTER_NONE);
    send_datagram(gossip, &envelope);
}

/* Handle a direct or relayed ACK, for this node's probe or for a relay. */
static void probe_on_ack(struct gossip *gossip, uint64_t now_ns, uint16_t from, uint16_t about,
                         const struct datagram *ack)
{
    struct probe *probe = &gossip->probe;
    uint32_t number = ack->number;

    if (number != 0 && probe->number == number && probe->member == about) {
        if (from == about && !probe->answered) {
            update_rtt(gossip->links[from], now_ns - probe->began_ns);
            probe->answered = true;
            table_restart_suspicion(&gossip->table, now_ns, from);
        } else if (from != about) {
            learn_address(gossip, about, ack->address);
        }
        probe->acked = true;
    }
    for (unsigned i = 0; i < RELAYS_MAX && number != 0; i++) {
        struct relay *relay = &gossip->relays[i];
        if (relay->target == from && relay->number == number) {
            relay_ack(gossip, relay);
            relay->target = ROSTER_NONE;
        }
    }
}

static void probe_on_nack(struct gossip *gossip, uint16_t from, uint32_t number)
{
    struct probe *probe = &gossip->probe;

    ASSERT(probe->asked_count <= TIMING_INDIRECT_PROBES);
    for (unsigned i = 0; i < probe->asked_count && probe->number == number; i++) {
        if (probe->asked[i] == from) {
            probe->nacks |= 1U << i;
        }
    }
}

/* Probe `target` for `asker`. The relay times out after 0.3 periods, because the asker waits for
 * only about half a period. */
static void probe_on_ask(struct gossip *gossip, uint64_t now_ns, uint16_t asker, uint16_t target,
                         uint32_t number)
{
    if (target == ROSTER_NONE || target == gossip->options.self || target == asker) {
        return;
    }
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];
        if (relay->target == ROSTER_NONE) {
            *relay = (struct relay){
                .target = target,
                .asker = asker,
                .number = ++gossip->number,
                .asker_number = number,
                .began_ns = now_ns,
                .end_ns = now_ns + gossip->options.probe_ms * 300000ULL,
            };
            gossip->relays_ns = MIN(gossip->relays_ns, relay->end_ns);
            send_ping(gossip, target, relay->number);
            return;
        }
    }
}

/* Return the next alive or suspect member to probe, or ROSTER_NONE. Ping the dead members that are
 * skipped, so that they can rejoin. */
static uint16_t next_target(struct gossip *gossip)
{
    unsigned dead_pings = 0;

    for (unsigned i = 0; i < gossip->order.count; i++) {
        uint16_t member = probe_order_next(&gossip->order, &gossip->prng);
        if (table_is_active(&gossip->table, member)) {
            return member;
        }
        if (dead_pings++ < DEAD_PINGS_MAX && !MUTANT(gossip_dead_not_probed)) {
            send_ping(gossip, member, 0);
        }
    }
    return ROSTER_NONE;
}

static void probe_begin(struct gossip *gossip, uint64_t now_ns)
{
    const uint32_t probe_ms = gossip->options.probe_ms;
    struct probe *probe = &gossip->probe;
    unsigned health = gossip->stats.health;

    *probe = (struct probe){.member = next_target(gossip), .began_ns = now_ns};
    gossip->period_ns = now_ns + timing_period_ms(probe_ms, health) * NS_PER_MS;
    if (probe->member == ROSTER_NONE) {
        probe->indirect_ns = UINT64_MAX;
        return;
    }
    const struct link *link = gossip->links[probe->member];
    uint32_t timeout_ms =
        timing_timeout_ms(probe_ms, health, link ? link->srtt_us : 0, link ? link->rttvar_us : 0);
    probe->indirect_ns = now_ns + timeout_ms * NS_PER_MS;
    probe->number = ++gossip->number;
    gossip->stats.probes++;
    send_ping(gossip, probe->member, probe->number);
}

/* Ask other members to probe the target, in case the direct path is at fault (SWIM, section
 * 3.1). */
static void probe_indirect(struct gossip *gossip)
{
    struct probe *probe = &gossip->probe;
    unsigned seen = 0;

    ASSERT(probe->member != ROSTER_NONE);
    ASSERT(probe->asked_count == 0);
    probe->indirect_ns = UINT64_MAX;
    if (probe->acked || MUTANT(gossip_no_indirect)) {
        return;
    }
    /* Reservoir sampling of the alive members. */
    for (unsigned i = 0; i < gossip->order.count; i++) {
        uint16_t member = gossip->order.members[i];
        const struct table_record *record = &gossip->table.records[member];
        if (member == probe->member || record->rumor.state != RUMOR_ALIVE) {
            continue;
        }
        uint64_t at = seen < TIMING_INDIRECT_PROBES ? seen : prng_below(&gossip->prng, seen + 1);
        if (at < TIMING_INDIRECT_PROBES) {
            probe->asked[at] = member;
        }
        seen++;
    }
    probe->asked_count = MIN(seen, TIMING_INDIRECT_PROBES);
    for (unsigned i = 0; i < probe->asked_count; i++) {
        send_to_member(gossip, probe->asked[i], DATAGRAM_PING_REQ, probe->number, probe->member);
    }
}

static void count_missed_probe(struct gossip *gossip)
{
    const struct probe *probe = &gossip->probe;
    struct gossip_contact *contact = &gossip->contacts[probe->member];

    if (contact->acked_ns < probe->began_ns && was_seen(gossip, probe->member, probe->began_ns)) {
        contact->missed++;
        gossip->missed++;
    }
}

static void probe_end(struct gossip *gossip, uint64_t now_ns)
{
    struct probe *probe = &gossip->probe;

    if (probe->member == ROSTER_NONE || !gossip->table.records[probe->member].is_member) {
        return;
    }
    count_missed_probe(gossip);
    if (probe->acked || was_seen(gossip, probe->member, probe->began_ns)) {
        gossip->stats.health -= gossip->stats.health > 0;
        return;
    }
    /* Each helper owes an ACK or a NACK. A missing reply suggests that this node is at fault. */
    unsigned nacks = (unsigned)__builtin_popcount(probe->nacks);
    ASSERT(nacks <= probe->asked_count);
    worsen_health(gossip, probe->asked_count == 0 ? 1 : probe->asked_count - nacks);
    gossip->stats.probes_failed++;
    table_accuse(&gossip->table, now_ns, probe->member);
}

static void relays_end(struct gossip *gossip, uint64_t now_ns)
{
    gossip->relays_ns = UINT64_MAX;
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];
        if (relay->target == ROSTER_NONE) {
            continue;
        }
        if (relay->end_ns > now_ns) {
            gossip->relays_ns = MIN(gossip->relays_ns, relay->end_ns);
            continue;
        }
        bool alive = was_seen(gossip, relay->target, relay->began_ns);
        send_to_member(gossip, relay->asker, alive ? DATAGRAM_ACK : DATAGRAM_NACK,
                       relay->asker_number, relay->target);
        relay->target = ROSTER_NONE;
    }
}

/* Set the timer. Any event may have begun a probe, a relay or a suspicion. */
static void schedule(struct gossip *gossip)
{
    uint64_t at_ns = MIN(MIN(gossip->period_ns, gossip->probe.indirect_ns),
                         MIN(gossip->table.expire_ns, gossip->relays_ns));

    timer_set(gossip->options.timers, &gossip->timer, gossip->table.left ? UINT64_MAX : at_ns);
}

/* Detect that this process was paused, and compensate. The replies to its probes are probably
 * waiting in the socket, so the pause must not count against other members. */
static bool was_paused(struct gossip *gossip, uint64_t now_ns)
{
    uint64_t late_ns = now_ns - MIN(now_ns, gossip->period_ns);

    if (late_ns < gossip->options.probe_ms * NS_PER_MS || MUTANT(gossip_pause_ignored)) {
        return false;
    }
    gossip->stats.pauses++;
    worsen_health(gossip, 1);
    table_extend_suspicions(&gossip->table, late_ns);
    return true;
}

static void on_timer(void *context, struct timer *timer)
{
    struct gossip *gossip = context;
    uint64_t now_ns = timers_now_ns(timer->group);

    if (was_paused(gossip, now_ns)) {
        gossip->probe.member = ROSTER_NONE;
    }
    if (gossip->probe.indirect_ns <= now_ns && gossip->probe.member != ROSTER_NONE) {
        probe_indirect(gossip);
    }
    if (gossip->relays_ns <= now_ns) {
        relays_end(gossip, now_ns);
    }
    if (gossip->period_ns <= now_ns) {
        probe_end(gossip, now_ns);
        probe_begin(gossip, now_ns);
    }
    table_expire(&gossip->table, now_ns);
    schedule(gossip);
}

/* -- Receiving. */

static void merge_rumor(struct gossip *gossip, uint64_t now_ns, const struct rumor *rumor)
{
    if (table_merge(&gossip->table, now_ns, rumor) != TABLE_REFUTED) {
        return;
    }
    gossip->stats.refutations++;
    for (unsigned i = 0; i < rumor->accusers_count; i++) {
        /* A node that receives nothing accuses everyone, so only a live accuser counts against
         * local health. */
        if (gossip->table.records[rumor->accusers[i]].rumor.state == RUMOR_ALIVE) {
            worsen_health(gossip, 1);
            return;
        }
    }
}

static void merge_rumors(struct gossip *gossip, uint64_t now_ns, struct bytes rumors)
{
    struct reader in = reader_of(rumors);
    struct rumor rumor;

    while (reader_left(&in) > 0 && rumor_get(&in, gossip->options.roster, &rumor)) {
        merge_rumor(gossip, now_ns, &rumor);
    }
}

/* Send an ACK to the source address and run id of `in`. */
static void send_ack(struct gossip *gossip, uint16_t to, const char *address,
                     const struct datagram *in, bool brief)
{
    const struct envelope envelope = {.to = to,
                                      .address = address,
                                      .to_run_id = in->run_id,
                                      .kind = DATAGRAM_ACK,
                                      .number = in->kind == DATAGRAM_PING ? in->number : 0,
                                      .about = gossip->options.self,
                                      .brief = brief};

    send_datagram(gossip, &envelope);
}

/* Handle an authenticated datagram that is addressed to this run and is not a replay. */
static void on_fresh_datagram(struct gossip *gossip, uint64_t now_ns, uint16_t from,
                              const char *address, const struct datagram *in)
{
    const struct rumor sender_alive = {.member = from, .incarnation = in->incarnation};
    uint16_t about = roster_find(gossip->options.roster, in->about);

    ASSERT(from != gossip->options.self);
    ASSERT(gossip->links[from] != NULL);
    merge_rumor(gossip, now_ns, &sender_alive);
    merge_rumors(gossip, now_ns, in->rumors);
    if (in->kind == DATAGRAM_PING && in->address.size > 0 && gossip->options.io.moved != NULL) {
        gossip->options.io.moved(gossip->options.io.context, from, in->address);
    }
    switch (in->kind) {
    case DATAGRAM_PING:
        send_ack(gossip, from, address, in, false /* brief */);
        return;
    case DATAGRAM_ACK:
        probe_on_ack(gossip, now_ns, from, about, in);
        return;
    case DATAGRAM_PING_REQ:
        probe_on_ask(gossip, now_ns, from, about, in->number);
        return;
    case DATAGRAM_NACK:
        probe_on_nack(gossip, from, in->number);
        return;
    case DATAGRAM_RUMORS:
    case DATAGRAM_KINDS:
        return;
    }
}

/* Return the member that sent `in`, or ROSTER_NONE if the datagram must be ignored. */
static uint16_t sender_of(const struct gossip *gossip, const struct datagram *in)
{
    const struct gossip_options *options = &gossip->options;
    uint16_t from = roster_find(options->roster, in->from);

    if (from == ROSTER_NONE || from == options->self || !gossip->table.records[from].is_member) {
        return ROSTER_NONE;
    }
    /* Addresses get reused, so a PING may be meant for another node. */
    bool misdirected =
        in->kind == DATAGRAM_PING &&
        memcmp(in->about, roster_id(options->roster, options->self), ROSTER_ID_SIZE) != 0;
    return misdirected ? ROSTER_NONE : from;
}

static void note_contact(struct gossip *gossip, uint64_t now_ns, uint16_t from, bool is_ack)
{
    struct gossip_contact *contact = &gossip->contacts[from];

    contact->received_ns = now_ns;
    if (is_ack) {
        contact->acked_ns = now_ns;
        contact->missed = 0;
        gossip->missed = 0;
    }
}

void gossip_on_datagram(struct gossip *gossip, uint64_t now_ns, const char *address,
                        struct bytes datagram)
{
    struct datagram in;

    gossip->stats.received++;
    gossip->stats.bytes_received += datagram.size;
    if (datagram_get(datagram, &gossip->options.key, &in) != OK) {
        gossip->stats.refused++;
        return;
    }
    uint16_t from = sender_of(gossip, &in);
    if (from == ROSTER_NONE || gossip->table.left) {
        gossip->stats.refused++;
        return;
    }
    note_contact(gossip, now_ns, from, in.kind == DATAGRAM_ACK);
    if (in.to_run_id != gossip->options.run_id && !MUTANT(gossip_replay)) {
        /* The sender does not know this run yet, or the datagram is a replay. Ignore its contents,
         * but reply so that a real sender learns the current run id. */
        gossip->stats.replayed += in.to_run_id != 0;
        if (in.kind == DATAGRAM_PING) {
            send_ack(gossip, from, address, &in, true /* brief */);
        }
        return;
    }
    struct link *link = gossip->links[from];
    if (link == NULL) {
        link = gossip->links[from] = mem_alloc_zero(1, sizeof(*link));
    }
    uint64_t run_id = link->window.run_id;
    if (!replay_window_accept(&link->window, &in)) {
        gossip->stats.replayed++;
        if (run_id != in.run_id) { /* The reply makes a restarted sender raise its incarnation. */
            send_ack(gossip, from, address, &in, true /* brief */);
        }
        return;
    }
    on_fresh_datagram(gossip, now_ns, from, address, &in);
    schedule(gossip);
    if (run_id != link->window.run_id && in.kind == DATAGRAM_ACK) {
        send_ping(gossip, from, 0); /* Earlier datagrams had the wrong run id and were ignored. */
    }
}

/* -- Push-pull. */

void gossip_put_state(const struct gossip *gossip, struct buf *out)
{
    for (unsigned i = 0; i < gossip->table.capacity; i++) {
        if (gossip->table.records[i].is_member) {
            rumor_put(out, gossip->options.roster, &gossip->table.records[i].rumor);
        }
    }
}

enum err gossip_on_state(struct gossip *gossip, uint64_t now_ns, struct bytes state)
{
    struct reader in = reader_of(state);
    struct rumor rumor;

    while (reader_left(&in) > 0) {
        if (!rumor_get(&in, gossip->options.roster, &rumor)) {
            return ERR_MALFORMED;
        }
        if (!gossip->table.left) {
            merge_rumor(gossip, now_ns, &rumor);
            schedule(gossip);
        }
    }
    return OK;
}

/* -- Lifecycle. */

struct gossip *gossip_new(const struct gossip_options *options, uint64_t now_ns)
{
    struct gossip *gossip = mem_alloc_zero(1, sizeof(*gossip));
    uint16_t capacity = options->roster->capacity;

    ASSERT(options->run_id != 0);
    ASSERT(options->probe_ms > 0);
    gossip->options = *options;
    prng_init(&gossip->prng, options->seed);
    table_init(&gossip->table, capacity, options->self, gossip->options.probe_ms,
               options->io.changed, options->io.context);
    table_add(&gossip->table, now_ns, options->self, options->incarnation);
    gossip->links = mem_alloc_zero(capacity, sizeof(gossip->links[0]));
    gossip->contacts = mem_alloc_zero(capacity, sizeof(gossip->contacts[0]));
    probe_order_init(&gossip->order, capacity);
    gossip->probe = (struct probe){.member = ROSTER_NONE, .indirect_ns = UINT64_MAX};
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        gossip->relays[i].target = ROSTER_NONE;
    }
    gossip->relays_ns = UINT64_MAX;
    gossip->period_ns = now_ns + prng_below(&gossip->prng, options->probe_ms * NS_PER_MS);
    buf_init(&gossip->out, DATAGRAM_SIZE_MAX);
    gossip->timer = (struct timer){.fire = on_timer, .context = gossip};
    schedule(gossip);
    return gossip;
}

void gossip_free(struct gossip *gossip)
{
    for (unsigned i = 0; i < gossip->table.capacity; i++) {
        mem_free(gossip->links[i]);
    }
    timer_cancel(gossip->options.timers, &gossip->timer);
    buf_release(&gossip->out);
    probe_order_release(&gossip->order);
    mem_free(gossip->links);
    mem_free(gossip->contacts);
    table_release(&gossip->table);
    mem_free(gossip);
}

void gossip_add(struct gossip *gossip, uint64_t now_ns, uint16_t member)
{
    table_add(&gossip->table, now_ns, member, 0);
    probe_order_add(&gossip->order, &gossip->prng, member);
}

void gossip_remove(struct gossip *gossip, uint16_t member)
{
    table_remove(&gossip->table, member);
    mem_free(gossip->links[member]);
    gossip->links[member] = NULL;
    gossip->contacts[member] = (struct gossip_contact){0};
    probe_order_remove(&gossip->order, member);
    for (unsigned i = 0; i < RELAYS_MAX; i++) {
        struct relay *relay = &gossip->relays[i];
        if (relay->target == member || relay->asker == member) {
            relay->target = ROSTER_NONE;
        }
    }
}

void gossip_leave(struct gossip *gossip, uint64_t now_ns)
{
    unsigned notified = 0;

    if (gossip->table.left) {
        return;
    }
    table_leave(&gossip->table, now_ns);
    schedule(gossip);
    for (unsigned i = 0; i < gossip->order.count && notified < LEAVE_MESSAGES_MAX; i++) {
        if (table_is_active(&gossip->table, gossip->order.members[i])) {
            send_to_member(gossip, gossip->order.members[i], DATAGRAM_RUMORS, 0,
                           gossip->options.self);
            notified++;
        }
    }
}

const struct table_record *gossip_record(const struct gossip *gossip, uint16_t member)
{
    ASSERT(member < gossip->table.capacity);
    return &gossip->table.records[member];
}

struct gossip_contact gossip_contact(const struct gossip *gossip, uint16_t member)
{
    ASSERT(member < gossip->table.capacity);
    return gossip->contacts[member];
}

/* In a large cluster each member is probed rarely, so a node that gets no answers at all does not
 * wait for several turns of the same member. */
bool gossip_is_udp_blocked(const struct gossip *gossip, uint16_t member)
{
    uint32_t missed = gossip_contact(gossip, member).missed;

    return missed > 0 && MAX(missed, gossip->missed) >= MISSED_PROBES_MAX;
}

void gossip_stats(const struct gossip *gossip, struct gossip_stats *out)
{
    *out = gossip->stats;
}
