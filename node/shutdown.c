/* node/shutdown.c - the orderly stop.
 *
 * The others are told first, and pass on nothing more. What they had passed on before they answer
 * has come by then, since a connection keeps the order, and is finished. The mark `clean` is the
 * last thing that is written. */
#include "node/env/state.h"

enum {
    STOP_TELL_MS = 500,   /* So long a stop waits for the others to know of it. */
    STOP_DRAIN_MS = 5000, /* And for what is in flight. The shell ends it after SERVER_STOP_MS. */
    STOP_SILENT_MS = 100, /* Cluster clients that were sent to another node say no more. */
    STOP_SENDS_MS = 1000, /* So long they are waited for. */
};

static bool all_know(const struct node *node)
{
    bool all = true;

    for (uint16_t i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        all = all && (!member->live || member->alive_ns >= node->stop_ns);
    }
    return all || node->now.ns >= node->stop_ns + (uint64_t)STOP_TELL_MS * 1000000;
}

/* A command that is on its way when its connection ends is lost, and its client does not know
 * whether it was done. A cluster client that reads MOVED instead goes on at the node that it names,
 * fetches the new map, and sends nothing more. */
static bool all_have_gone_on(const struct node *node)
{
    return clients_are_redirected(node->clients, node->now.ns - STOP_SILENT_MS * 1000000ULL) ||
           node->now.ns - node->stop_ns >= STOP_SENDS_MS * 1000000ULL;
}

static bool is_publishing(const struct node *node)
{
    return publish_is_busy(node) &&
           node->now.ns < node->stop_ns + (uint64_t)STOP_DRAIN_MS * 1000000;
}

void stop_begin(struct node *node)
{
    if (node->state < NODE_FORMING) {
        (void)effect_add(node, EFFECT_STOPPED); /* Nothing was promised yet. */
        node->state = NODE_STOPPED;
        return;
    }
    if (node->state != NODE_STOPPING) {
        bool served = view_of(node)->serving;
        node_log(node, LOG_INFO, "stopping: finishing what is in flight");
        node->state = NODE_STOPPING;
        node->stop_ns = node->now.ns;
        node->view_dirty = true;
        for (uint16_t i = 0; i < node->members_count; i++) {
            if (node->members[i].connection != NULL) {
                recall_ping(node, node->members[i].connection);
            }
        }
        clients_drain(node->clients, node->now, served);
        quorum_drain(node->quorum, node->now, node->now.ns + (uint64_t)STOP_DRAIN_MS * 1000000);
    }
    stop_step(node);
}

void stop_step(struct node *node)
{
    if (node->state != NODE_STOPPING || node->stop_sequence != 0 ||
        !clients_are_idle(node->clients) || !quorum_idle(node->quorum) || !all_know(node) ||
        is_publishing(node)) {
        return;
    }
    if (!all_have_gone_on(node)) {
        clients_close_standalone(node->clients, node->now);
        return;
    }
    /* From here on node.c lets nothing in that could write behind the mark. */
    detect_leave(node);
    peers_flush(node); /* The last results. */
    peers_release(node);
    recall_keep(node, true /* now */);
    meta_put_u64(node, BYTES_LITERAL("hlc"), quorum_hlc(node->quorum) + 1);
    meta_put(node, BYTES_LITERAL("clean"), "1", 1);
    node->stop_sequence = quorum_sequence(node->quorum);
}

void stop_on_durable(struct node *node, uint64_t sequence)
{
    if (node->stop_sequence != 0 && sequence >= node->stop_sequence) {
        (void)effect_add(node, EFFECT_STOPPED);
        node->state = NODE_STOPPED;
    }
}
