/* node/cluster/liveness.c - the failure detector's place in the node: who takes part, where its
 * messages go, and what is said of it.
 *
 * It begins once the cluster has formed, since then all members know each other's node ids. What it
 * finds changes neither routing nor ownership: a request asks the peers that are live by our own
 * connection to them (node/peer/link.c), and gossip adds who is really dead, and on whose word. */
#include "node/cluster/handshake.h"
#include "node/config/address.h"
#include "node/env/state.h"

#include <string.h>

enum { PUSH_ASKS = 1 }; /* The request number of a frame that wants an answer. */

/* Where it has said that it listens; where the configuration says, when nobody answers there. */
const char *detect_address(const struct node *node, uint16_t member)
{
    const struct node_member *it = &node->members[member];

    ASSERT(member < node->members_count);
    return it->moved[0] != '\0' && !it->moved_fails ? it->moved : it->address;
}

static void io_send(void *context, uint16_t member, const char *address, struct bytes datagram)
{
    struct node *node = context;

    if (member >= node->members_count) {
        return; /* The table of members has just changed; follow_members comes next. */
    }
    struct effect *effect = effect_add(node, EFFECT_PEER_UDP);
    const char *to = address != NULL ? address : detect_address(node, member);

    effect->peer_udp.member = member;
    effect->peer_udp.address = arena_copy(&node->step, to, strlen(to) + 1);
    effect->peer_udp.bytes = arena_copy_bytes(&node->step, datagram);
}

/* It was away, and is back: who has tried in vain for longer and longer need not wait any more. */
static void dial_soon(struct node *node, struct node_member *member)
{
    if (node->now.ns >= node->memory.twin_until_ns) {
        member->dial_at_ns = MIN(member->dial_at_ns, node->now.ns);
        member->backoff_ms = PEER_BACKOFF_MIN_MS;
    }
}

static void io_changed(void *context, uint16_t member)
{
    struct node *node = context;
    const char *name = node->members[member].ring.name;
    struct verdict verdict;

    if (member >= node->members_count) {
        return;
    }
    detect_verdict(node, member, &verdict);
    node->view_dirty = true;
    if (verdict.state == RUMOR_ALIVE) {
        dial_soon(node, &node->members[member]);
        node_log_change(node, LOG_INFO, "gossip: %s is alive", name);
    } else if (verdict.state == RUMOR_LEFT) {
        node_log_change(node, LOG_INFO, "gossip: %s has stopped on purpose", name);
    } else {
        node_log_change(node, verdict.state == RUMOR_DEAD ? LOG_WARNING : LOG_INFO,
                        "gossip: %s is %s, says %s", name,
                        verdict.state == RUMOR_DEAD ? "dead" : "suspected", verdict.accusers);
    }
}

/* A member came back on another address. Its old one stays the way to try when this one fails. */
static void io_moved(void *context, uint16_t index, struct bytes address)
{
    struct node *node = context;
    struct node_member *member = &node->members[index];
    char text[sizeof(member->moved)];
    char host[128];
    uint16_t port;

    if (address.size >= sizeof(text) || bytes_equal(address, bytes_of(member->address))) {
        member->moved[0] = '\0';
        return;
    }
    if (bytes_equal(address, bytes_of(member->moved))) {
        return;
    }
    memcpy(text, address.data, address.size);
    text[address.size] = '\0';
    if (!address_parse(text, host, &port)) {
        return;
    }
    memcpy(member->moved, text, sizeof(text));
    member->moved_fails = false;
    member->dial_at_ns = node->now.ns;
    member->backoff_ms = PEER_BACKOFF_MIN_MS;
    node_log(node, LOG_INFO, "%s listens at %s now", member->ring.name, member->moved);
}

static const char *io_where(void *context, uint16_t member)
{
    const struct node *node = context;

    return member < node->members_count ? detect_address(node, member) : NULL;
}

static bool io_was_heard(void *context, uint16_t member, uint64_t since_ns)
{
    const struct node *node = context;
    const struct connection *connection = node->members[member].connection;

    return member < node->members_count && connection != NULL && connection->heard_ns >= since_ns;
}

/* -- Life. */

void detect_release(struct node *node)
{
    if (node->gossip != NULL) {
        gossip_free(node->gossip);
        roster_release(&node->roster);
        node->gossip = NULL;
    }
}

static void begin(struct node *node, uint64_t incarnation)
{
    struct gossip_options options = {
        .key.secret = {node->options.secret, node->options.secret_size},
        .key.accept = {node->options.accept_secret, node->options.accept_secret_size},
        .roster = &node->roster,
        .self = node->self,
        .incarnation = incarnation,
        .run_id = node->memory.run_id,
        .seed = node->memory.run_id,
        .timing = node->options.gossip,
        .io = {.context = node,
               .send = io_send,
               .changed = io_changed,
               .moved = io_moved,
               .where = io_where,
               .was_seen = io_was_heard},
    };
    const char *address = hello_address(node);

    detect_release(node);
    memcpy(options.key.cluster_id, node->cluster_id, sizeof(options.key.cluster_id));
    if (strlen(address) < sizeof(options.address)) {
        memcpy(options.address, address, strlen(address) + 1);
    }
    roster_init(&node->roster, CONFIGURATION_MEMBERS_MAX);
    bool added = roster_add(&node->roster, node->self, node->id);
    ASSERT(added);
    node->gossip = gossip_new(&options, node->now.ns);
    node->gossip_incarnation = incarnation;
    node->push_at_ns = node->now.ns + (uint64_t)node->options.gossip_push_pull_ms * 1000000;
}

/* Whoever is a member takes part, under the node id that it has. */
static void follow_members(struct node *node)
{
    uint16_t end = MAX(node->members_count, node->gossip_end);

    node->gossip_end = node->members_count;
    for (uint16_t i = 0; i < end; i++) {
        const uint8_t *known = roster_id(&node->roster, i);
        bool takes_part = gossip_record(node->gossip, i)->is_member;
        bool is_member = i < node->members_count && node->members[i].id_known &&
                         node->members[i].status != MEMBER_GONE;
        if (i == node->self ||
            (takes_part && is_member && memcmp(known, node->members[i].id, NODE_ID_SIZE) == 0)) {
            continue;
        }
        if (takes_part) {
            gossip_remove(node->gossip, i);
            roster_remove(&node->roster, i);
        }
        if (is_member && roster_add(&node->roster, i, node->members[i].id)) {
            gossip_add(node->gossip, node->now.ns, i);
        }
    }
}

static void push(struct node *node, struct connection *connection, uint64_t request)
{
    struct buf body;

    buf_init(&body, CONFIGURATION_MEMBERS_MAX * RUMOR_SIZE_MAX);
    gossip_put_state(node->gossip, &body);
    peers_send_request(node, connection, WIRE_RUMORS, request, buf_bytes(&body));
    buf_release(&body);
}

/* With any connected member, now and then; and at once with each new one. */
static void push_one(struct node *node)
{
    struct connection *chosen = NULL;
    unsigned seen = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        if (connection != NULL && prng_below(&node->prng, ++seen) == 0) {
            chosen = connection;
        }
    }
    if (chosen != NULL) {
        push(node, chosen, PUSH_ASKS);
    }
    node->push_at_ns = node->now.ns + (uint64_t)node->options.gossip_push_pull_ms * 1000000;
}

void detect_step(struct node *node)
{
    uint64_t incarnation = rumor_incarnation(node->memory.commit_marker.epoch, node->boot);
    bool formed = node->phase >= PHASE_STORED && node->members_count > 1 &&
                  (node->state == NODE_FORMING || node->state == NODE_SERVING);

    if (!formed || node->options.gossip.probe_ms == 0) {
        return;
    }
    if (node->gossip == NULL || incarnation > node->gossip_incarnation ||
        memcmp(roster_id(&node->roster, node->self), node->id, NODE_ID_SIZE) != 0) {
        begin(node, incarnation);
    }
    follow_members(node);
    if (node->push_at_ns <= node->now.ns) {
        push_one(node);
    }
}

void detect_on_connected(struct node *node, struct connection *connection)
{
    if (node->gossip != NULL && connection->dialed) {
        push(node, connection, PUSH_ASKS);
    }
}

bool detect_on_rumors(struct node *node, struct connection *connection, const struct frame *frame)
{
    if (node->gossip == NULL) {
        return true;
    }
    if (gossip_on_state(node->gossip, node->now.ns, frame->body) != OK) {
        return false;
    }
    if (frame->request == PUSH_ASKS) {
        push(node, connection, 0);
    }
    return true;
}

void detect_on_datagram(struct node *node, const struct event_peer_udp *event)
{
    if (node->gossip != NULL) {
        gossip_on_datagram(node->gossip, node->now.ns, event->address, event->bytes);
    } else {
        known_on_datagram(node, event->bytes);
    }
}

void detect_on_timer(struct node *node)
{
    if (node->gossip != NULL) {
        gossip_on_timer(node->gossip, node->now.ns);
    }
}

uint64_t detect_deadline_ns(const struct node *node)
{
    return node->gossip != NULL ? gossip_deadline_ns(node->gossip) : UINT64_MAX;
}

void detect_leave(struct node *node)
{
    if (node->gossip != NULL) {
        gossip_leave(node->gossip, node->now.ns);
    }
}

/* -- What is said of a member. */

bool node_hears_all(const struct node *node)
{
    for (uint16_t i = 0; i < node->members_count && node->gossip != NULL; i++) {
        const struct table_record *record = gossip_record(node->gossip, i);
        bool is_gone = node->members[i].status == MEMBER_GONE;
        if (!is_gone && (!record->is_member || record->rumor.state != RUMOR_ALIVE)) {
            return false;
        }
    }
    return node->gossip != NULL || node->members_count == 1;
}

void detect_verdict(const struct node *node, uint16_t member, struct verdict *out)
{
    *out = (struct verdict){.state = RUMOR_ALIVE};
    if (node->gossip == NULL || !gossip_record(node->gossip, member)->is_member) {
        return;
    }
    const struct table_record *record = gossip_record(node->gossip, member);
    const struct rumor *rumor = &record->rumor;
    size_t size = 0;
    out->is_known = member == node->self || rumor->incarnation != 0 || rumor->state != RUMOR_ALIVE;
    out->state = (enum rumor_state)rumor->state;
    out->incarnation = rumor->incarnation;
    out->since_ms = (node->now.ns - MIN(record->since_ns, node->now.ns)) / 1000000;
    for (unsigned i = 0; i < rumor->accusers_count && rumor->state != RUMOR_ALIVE; i++) {
        if (rumor->accusers[i] >= node->members_count) {
            continue; /* No member any more. */
        }
        const char *name = node->members[rumor->accusers[i]].ring.name;
        if (size > 0) {
            out->accusers[size++] = ' ';
        }
        memcpy(out->accusers + size, name, strlen(name) + 1);
        size += strlen(name);
    }
}
