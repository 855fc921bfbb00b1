/* node/cluster/change.c - an operator wants the members changed: is that possible, is it agreed,
 * how far has it come?
 *
 * `ringfort join` and the like ask again and again, any member, until it is done. What is not
 * agreed yet is proposed by node/cluster/paxos.c. */
#include "node/cluster/handshake.h"
#include "node/env/state.h"

#include <string.h>

enum { WISH_MS = 5000 }; /* Who asked for a change asks again, or is forgotten. */

static bool same_wish(const struct change_request *a, const struct change_request *b)
{
    return a->kind == b->kind && a->force == b->force &&
           strcmp(a->member.ring.name, b->member.ring.name) == 0 &&
           memcmp(a->weights, b->weights, sizeof(a->weights)) == 0 &&
           memcmp(&a->replication, &b->replication, sizeof(a->replication)) == 0;
}

/* One at a time. Who asks for something else meanwhile asks again, and has its turn. Return
 * true if this call has started the vote. */
static bool vote_wish(struct node *node, const struct change_request *wish)
{
    struct topology *topology = &node->topology;

    if (node->state != NODE_SERVING ||
        (topology->wish.kind != CHANGE_NONE && !same_wish(&topology->wish, wish))) {
        return false;
    }
    bool is_new = topology->wish.kind == CHANGE_NONE;
    if (is_new) {
        topology->wish = *wish;
        topology->wish_grants = topology->known.grants;
    }
    topology->wish_until_ns = node->now.ns + (uint64_t)WISH_MS * 1000000;
    return is_new;
}

/* Who is alive elsewhere must not be taken for dead, or for the node that asks. */
static const char *member_problem(const struct node *node, const struct change_request *wish,
                                  int index)
{
    if (index < 0 || (!node->members[index].live && index != node->self)) {
        return NULL;
    }
    const struct configured_member *member = &node->topology.known.members[index];
    if (wish->kind == CHANGE_REMOVE && member->status < MEMBER_REMOVED) {
        return "it is alive: have it leave, or stop it first";
    }
    return wish->kind == CHANGE_JOIN && strcmp(member->address, wish->member.address) != 0
               ? "a member of this name is alive at another address: choose another node-name"
               : NULL;
}

void operator_on_port(struct node *node, enum err err)
{
    node->port = err == OK ? PORT_OPEN : err == ERR_NOT_FOUND ? PORT_CLOSED : PORT_FAILED;
    if (err == OK && node->state >= NODE_FORMING) {
        node->peers_at_ns = node->now.ns;
    }
}

static bool is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strncmp(address, "localhost:", 10) == 0 ||
           strncmp(address, "[::1]:", 6) == 0;
}

/* Open it for the first one that wants to join. Why that cannot be; NULL: it is open, or will be.
 */
static const char *port_problem(struct node *node, const struct change_request *wish)
{
    if (node->options.peer_listen[0] == '\0') {
        return "this node was started with peer-listen off: start it with a port for other members";
    }
    if (is_loopback(hello_address(node)) && !is_loopback(wish->member.address)) {
        return "this node's peer-listen is an address of its own machine only: start it with one "
               "that other machines reach, and secret-file";
    }
    if (node->port == PORT_CLOSED) {
        node->port = PORT_ASKED;
        (void)effect_add(node, EFFECT_PEER_LISTEN);
    }
    return node->port == PORT_FAILED
               ? "this node cannot open its peer-listen, as its log says: start it with another"
               : NULL;
}

/* The configuration, for who joins. */
static struct bytes encoded(struct node *node)
{
    struct buf bytes;

    topology_complete(node);
    buf_init(&bytes, SIZE_MAX);
    configuration_encode(&node->topology.known, &bytes);
    struct bytes copy = arena_copy_bytes(&node->step, buf_bytes(&bytes));
    buf_release(&bytes);
    return copy;
}

/* Said to who was told that it is agreed, and follows it. */
static const char *undone(const struct change_request *wish)
{
    return wish->follows
               ? "it was agreed, and is so no more: another operator has cancelled it, or "
                 "changed it again"
               : NULL;
}

/* How far a member is that is to join, leave or be removed. */
static void look_at_member(const struct node *node, const struct change_request *wish, int index,
                           struct change_result *out)
{
    const struct configuration *known = &node->topology.known;

    out->agreed = change_request_is_applied(known, wish);
    if (!out->agreed) {
        out->problem = out->problem == NULL ? undone(wish) : out->problem;
        return;
    }
    out->done = wish->kind == CHANGE_JOIN || known->members[index].status == MEMBER_GONE;
    for (uint32_t p = 0; p < known->partitions_count && wish->kind != CHANGE_JOIN; p++) {
        out->left += configured_partition_has(&known->partitions[p], (uint16_t)index);
    }
}

/* What we know may be old, and what it says be over. More than half of the voters have answered
 * since the question came: whoever of them knew a newer configuration told it before. */
static bool is_newest(struct node *node, enum change_kind question)
{
    struct topology *topology = &node->topology;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    unsigned count = configuration_voters(&topology->known, voters), have = 0;
    bool asks = node->now.ns >= topology->questions[question].until_ns;

    if (asks) {
        topology->questions[question].since_ns = node->now.ns;
    }
    topology->questions[question].until_ns = node->now.ns + (uint64_t)WISH_MS * 1000000;
    for (unsigned i = 0; i < count; i++) {
        const struct node_member *voter = &node->members[voters[i]];
        have +=
            voters[i] == node->self || voter->alive_ns >= topology->questions[question].since_ns;
        if (asks && voter->connection != NULL) {
            recall_ping(node, voter->connection);
        }
    }
    return 2 * have > count;
}

/* Another n is there once every partition has it; all else is done when nothing moves any more. */
static void look_at_all(struct node *node, const struct change_request *wish,
                        struct change_result *out)
{
    const struct configuration *known = &node->topology.known;
    bool waits = wish->kind != CHANGE_PAUSE && wish->kind != CHANGE_RESUME;
    bool is_granted = change_request_is_applied(known, wish);

    if (!is_newest(node, wish->kind)) {
        return;
    }
    out->agreed = is_granted;
    out->problem = is_granted ? NULL : undone(wish);
    out->left = wish->kind == CHANGE_REPLICATION ? change_replication_copies_left(known)
                                                 : MAX(known->copies, change_moving(known));
    out->done = out->agreed && (!waits || out->left == 0);
    if (out->done) {
        node->topology.questions[wish->kind].until_ns = 0;
    }
}

/* It is not agreed yet. */
static void ask_for(struct node *node, const struct change_request *wish, struct change_result *out)
{
    struct change_request wanted = *wish;

    out->problem = change_request_error(&node->topology.known, wish);
    out->waits = change_request_blocker(&node->topology.known, wish);
    if (wish->kind == CHANGE_JOIN) {
        node_random(node, wanted.member.id, sizeof(wanted.member.id));
    }
    if (out->problem == NULL && out->waits == NULL) {
        out->proposed = vote_wish(node, &wanted);
    }
}

void operator_change(struct node *node, const struct change_request *wish,
                     struct change_result *out)
{
    if (wish->kind == CHANGE_JOIN && node->port != PORT_OPEN) {
        *out = (struct change_result){.problem = port_problem(node, wish)};
        return; /* It asks again. */
    }
    const struct configuration *known = &node->topology.known;
    bool about_member = wish->kind <= CHANGE_REMOVE;
    int index = about_member ? configuration_find(known, wish->member.ring.name) : -1;

    *out = (struct change_result){.problem = member_problem(node, wish, index)};
    if (about_member) {
        look_at_member(node, wish, index, out);
    } else {
        look_at_all(node, wish, out);
    }
    /* What was chosen stays so, and while much moves the next one is soon chosen: how far it is can
     * be told at once. But nothing is done before it is in force. */
    if (out->done && node->topology.in_force != known->number) {
        out->agreed = out->done = false;
    }
    out->paused = known->paused;
    if (!out->agreed && out->problem == NULL && !wish->follows) {
        ask_for(node, wish, out);
    }
    if (out->agreed && wish->kind == CHANGE_JOIN) {
        out->configuration = encoded(node);
    }
}
