#include "node/cluster/liveness.h"

#include "base/time_units.h"

#include <string.h>

enum {
    SYNC_PEERS = 16, /* A starting node exchanges the full state with about this many members. */
    SYNC_PERIOD_MS = 30000, /* The interval of the exchanges with one random member. */
    IN_FLIGHT_MS = 1000,    /* A datagram can arrive this long after its sender has failed. */
    RECENT_PERIODS = 20,    /* An older datagram says nothing about the present. */
    START_MS = 20000,       /* On a busy machine, a new member has needed five seconds to start. */
};

/* -- Callbacks of the failure detector. */

static void send_datagram(void *context, uint16_t member, const char *address,
                          struct bytes datagram)
{
    struct liveness *liveness = context;
    struct node_env *env = liveness->env;

    ASSERT(member < liveness->members->count);
    struct effect *effect = node_env_effect(env, EFFECT_PEER_UDP);
    effect->peer_udp.member = member;
    effect->peer_udp.address =
        node_env_copy_text(env, address != NULL ? address : link_address(liveness->links, member));
    effect->peer_udp.bytes = arena_copy_bytes(&env->step, datagram);
}

static void on_changed(void *context, uint16_t member)
{
    struct liveness *liveness = context;
    struct node_env *env = liveness->env;
    const char *name = member_table_name(liveness->members, member);
    struct verdict verdict;

    liveness_describe(liveness, member, &verdict);
    node_env_mark(env, DIRTY_VIEW);
    if (verdict.state == RUMOR_ALIVE) {
        if (!link_is_refused(liveness->links)) {
            link_dial_soon(liveness->links, member);
        }
        node_env_log_change(env, LOG_INFO, "gossip: %s is alive", name);
    } else if (verdict.state == RUMOR_LEFT) {
        node_env_log_change(env, LOG_INFO, "gossip: %s has stopped gracefully", name);
    } else {
        bool is_dead = verdict.state == RUMOR_DEAD;
        node_env_log_change(env, is_dead ? LOG_WARNING : LOG_INFO,
                            "gossip: %s is %s, reported by %s", name,
                            is_dead ? "dead" : "suspected", verdict.accusers);
    }
}

static void on_moved(void *context, uint16_t member, struct bytes address)
{
    const struct liveness *liveness = context;

    addresses_on_announced(liveness->addresses, member, address);
}

static const char *address_of(void *context, uint16_t member)
{
    const struct liveness *liveness = context;

    return member < liveness->members->count ? link_address(liveness->links, member) : NULL;
}

/* Return whether there has been any rumor about a member. */
static bool is_known(const struct table_record *record)
{
    return record->rumor.incarnation != 0 || record->rumor.state != RUMOR_ALIVE;
}

/* A new member starts gossip only after it has learned of its admission and stored the cluster.
 * It could not refute a suspicion before that. It may also never start, so the wait is limited. */
static bool is_starting(const struct liveness *liveness, uint16_t member)
{
    const struct table_record *record = gossip_record(liveness->gossip, member);

    return liveness->members->items[member].status == MEMBER_JOINING && !is_known(record) &&
           node_env_since_ms(liveness->env, record->since_ns) < START_MS;
}

static bool was_seen(void *context, uint16_t member, uint64_t since_ns)
{
    const struct liveness *liveness = context;

    ASSERT(member < CONFIGURATION_MEMBERS_MAX);
    const struct connection *connection = liveness->links->peers[member].connection;
    return is_starting(liveness, member) ||
           (connection != NULL && connection->received_ns >= since_ns);
}

/* -- Starting, and following the members. */

void liveness_release(struct liveness *liveness)
{
    if (liveness->gossip != NULL) {
        gossip_free(liveness->gossip);
        roster_release(&liveness->roster);
        liveness->gossip = NULL;
    }
}

static void start(struct liveness *liveness, uint64_t incarnation)
{
    const struct identity *identity = liveness->identity;
    struct node_env *env = liveness->env;
    struct gossip_options options = {
        .roster = &liveness->roster,
        .timers = env->timers,
        .self = liveness->members->self,
        .incarnation = incarnation,
        .run_id = identity->run_id,
        .seed = identity->run_id,
        .probe_ms = env->options.gossip_probe_ms,
        .io = {.context = liveness,
               .send = send_datagram,
               .changed = on_changed,
               .moved = on_moved,
               .where = address_of,
               .was_seen = was_seen},
    };
    const char *address = node_env_address(env, ADDRESS_PEER);

    ASSERT(identity->phase >= PHASE_STORED);
    liveness_release(liveness);
    memcpy(options.key.cluster_id, identity->cluster_id, sizeof(options.key.cluster_id));
    if (strlen(address) < sizeof(options.address)) {
        memcpy(options.address, address, strlen(address) + 1);
    }
    roster_init(&liveness->roster, CONFIGURATION_MEMBERS_MAX);
    bool added = roster_add(&liveness->roster, options.self, identity->node_id);
    ASSERT(added);
    liveness->gossip = gossip_new(&options, env->now.ns);
    liveness->incarnation = incarnation;
    liveness->sync_at_ns = node_env_after_ns(env, SYNC_PERIOD_MS);
}

void liveness_forget_member(struct liveness *liveness, uint16_t member)
{
    ASSERT(member_table_is_peer(liveness->members, member));
    if (liveness->gossip != NULL && gossip_record(liveness->gossip, member)->is_member) {
        gossip_remove(liveness->gossip, member);
        roster_remove(&liveness->roster, member);
    }
}

/* Make the participants match the member table, including the node ids. */
static void follow_members(struct liveness *liveness)
{
    const struct member_table *members = liveness->members;

    ASSERT(liveness->gossip != NULL);
    for (uint16_t i = 0; i < members->count; i++) {
        const struct member_entry *member = &members->items[i];
        bool takes_part = gossip_record(liveness->gossip, i)->is_member;
        bool should_take_part = member->id_known && member->status != MEMBER_GONE;
        if (i == members->self ||
            (takes_part && should_take_part &&
             memcmp(roster_id(&liveness->roster, i), member->id, NODE_ID_SIZE) == 0)) {
            continue;
        }
        liveness_forget_member(liveness, i);
        if (should_take_part && roster_add(&liveness->roster, i, member->id)) {
            gossip_add(liveness->gossip, liveness->env->now.ns, i);
        }
    }
}

/* -- Full state exchange over TCP. */

static void send_state(struct liveness *liveness, struct connection *connection, bool wants_reply)
{
    struct buf body;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    buf_init(&body, CONFIGURATION_MEMBERS_MAX * RUMOR_SIZE_MAX);
    gossip_put_state(liveness->gossip, &body);
    link_send_control(liveness->links, connection,
                      (struct control){.type = WIRE_GOSSIP_STATE,
                                       .gossip_state = {buf_bytes(&body), wants_reply}});
    buf_release(&body);
}

static void exchange_with_random_member(struct liveness *liveness)
{
    struct node_env *env = liveness->env;
    struct connection *chosen = NULL;
    unsigned seen = 0;

    for (uint16_t i = 0; i < liveness->members->count; i++) {
        struct connection *connection = liveness->links->peers[i].connection;
        if (connection != NULL && prng_below(&env->prng, ++seen) == 0) {
            chosen = connection;
        }
    }
    ASSERT((chosen != NULL) == (seen > 0));
    if (chosen != NULL) {
        send_state(liveness, chosen, true /* wants_reply */);
    }
    liveness->sync_at_ns = node_env_after_ns(env, SYNC_PERIOD_MS);
}

void liveness_on_tick(struct liveness *liveness)
{
    const struct identity *identity = liveness->identity;
    const struct node_env *env = liveness->env;
    uint64_t incarnation = rumor_incarnation(liveness->durability->marker.epoch, identity->boot);
    bool is_running = env->state == NODE_BOOTSTRAPPING || env->state == NODE_SERVING;

    if (!is_running || identity->phase < PHASE_STORED || liveness->members->count == 1 ||
        env->options.gossip_probe_ms == 0) {
        return;
    }
    if (liveness->gossip == NULL || incarnation > liveness->incarnation) {
        start(liveness, incarnation);
    }
    ASSERT(memcmp(roster_id(&liveness->roster, liveness->members->self), identity->node_id,
                  NODE_ID_SIZE) == 0);
    follow_members(liveness);
    if (liveness->sync_at_ns <= env->now.ns) {
        exchange_with_random_member(liveness);
    }
}

void liveness_on_established(struct liveness *liveness, struct connection *connection)
{
    const struct member_table *members = liveness->members;
    unsigned stride = (members->count + SYNC_PEERS - 1U) / SYNC_PEERS;

    if (liveness->gossip != NULL && connection->dialed &&
        ((unsigned)members->self + connection->member) % stride == 0) {
        send_state(liveness, connection, true /* wants_reply */);
    }
}

void liveness_on_state(struct liveness *liveness, struct connection *connection,
                       const struct control *control)
{
    ASSERT(control->type == WIRE_GOSSIP_STATE);
    if (liveness->gossip == NULL) {
        return;
    }
    if (gossip_on_state(liveness->gossip, liveness->env->now.ns, control->gossip_state.rumors) !=
        OK) {
        link_close_malformed(liveness->links, connection, control->type);
    } else if (control->gossip_state.wants_reply) {
        send_state(liveness, connection, false /* wants_reply */);
    }
}

/* -- Datagrams and shutdown. */

void liveness_on_datagram(struct liveness *liveness, const char *address, struct bytes datagram)
{
    if (liveness->gossip != NULL) {
        gossip_on_datagram(liveness->gossip, liveness->env->now.ns, address, datagram);
    }
}

void liveness_leave(struct liveness *liveness)
{
    ASSERT(liveness->env->state == NODE_STOPPING);
    if (liveness->gossip != NULL) {
        gossip_leave(liveness->gossip, liveness->env->now.ns);
    }
}

/* -- Queries. */

void liveness_describe(const struct liveness *liveness, uint16_t member, struct verdict *out)
{
    ASSERT(member < liveness->members->count);
    *out = (struct verdict){.state = RUMOR_ALIVE};
    if (liveness->gossip == NULL || !gossip_record(liveness->gossip, member)->is_member) {
        return;
    }
    const struct table_record *record = gossip_record(liveness->gossip, member);
    const struct rumor *rumor = &record->rumor;
    size_t size = 0;
    out->is_known = member == liveness->members->self || is_known(record);
    out->state = (enum rumor_state)rumor->state;
    out->incarnation = rumor->incarnation;
    out->since_ms = node_env_since_ms(liveness->env, record->since_ns);
    for (unsigned i = 0; i < rumor->accusers_count && rumor->state != RUMOR_ALIVE; i++) {
        if (rumor->accusers[i] >= liveness->members->count) {
            continue;
        }
        const char *name = member_table_name(liveness->members, rumor->accusers[i]);
        if (size > 0) {
            out->accusers[size++] = ' ';
        }
        ASSERT(size + strlen(name) < sizeof(out->accusers));
        memcpy(out->accusers + size, name, strlen(name) + 1);
        size += strlen(name);
    }
}

/* Return whether a datagram that arrived at `at_ns` shows that a member which is not live runs. */
static bool is_sign_of_life(const struct liveness *liveness, uint16_t member, uint64_t at_ns)
{
    const struct node_env *env = liveness->env;

    return at_ns > liveness->links->peers[member].changed_ns + IN_FLIGHT_MS * NS_PER_MS &&
           node_env_since_ms(env, at_ns) < (uint64_t)RECENT_PERIODS * env->options.gossip_probe_ms;
}

enum udp_state liveness_udp_state(const struct liveness *liveness, uint16_t member)
{
    if (liveness->gossip == NULL) {
        return UDP_LIKE_TCP;
    }
    if (link_is_up(liveness->links, member)) {
        return gossip_is_udp_blocked(liveness->gossip, member) ? UDP_BLOCKED : UDP_LIKE_TCP;
    }
    struct gossip_contact contact = gossip_contact(liveness->gossip, member);
    if (is_sign_of_life(liveness, member, contact.acked_ns)) {
        return UDP_WORKS;
    }
    return is_sign_of_life(liveness, member, contact.received_ns) ? UDP_ONLY_ARRIVES : UDP_LIKE_TCP;
}

bool liveness_may_be_alive(const struct liveness *liveness, uint16_t member)
{
    return liveness->gossip != NULL &&
           gossip_record(liveness->gossip, member)->rumor.state < (int)RUMOR_DEAD;
}

bool liveness_all_alive(const struct liveness *liveness)
{
    if (liveness->gossip == NULL) {
        return liveness->members->count == 1;
    }
    for (uint16_t i = 0; i < liveness->members->count; i++) {
        const struct table_record *record = gossip_record(liveness->gossip, i);
        if (!member_table_has_left(liveness->members, i) &&
            (!record->is_member || record->rumor.state != RUMOR_ALIVE)) {
            return false;
        }
    }
    return true;
}
