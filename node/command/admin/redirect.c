/* node/command/admin/redirect.c - a cluster client that cannot be told of a change is made to ask.
 *
 * Most clients fetch the map of slots again only when a connection breaks or they read MOVED. A
 * node that is silent breaks none: what they send there waits for it, a third of all keys with
 * three nodes. So after each change that others are told by a push (node/command/admin/slot_push.c)
 * every connection of the cluster face gets one MOVED, to another node that is there: nothing was
 * applied, the client sends the command to that one, which coordinates any key, and fetches the new
 * map.
 *
 * ioredis shows a MOVED within a pipeline to the application, so a command that comes alone is
 * waited for: a while, if the node that had the slots is gone. Else all that the client sends is
 * served where it goes, and there is time. */
#include "node/command/dispatch.h"

static const uint64_t ALONE_NS = 500000000;

void hints_begin(struct clients *clients, bool from_dead)
{
    LIST_FOR (item, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        bool told = session->maint && session->resp >= 3;
        bool begins_to_press = from_dead && !session->hint_presses;
        if (session->listener_mode == LISTENER_CLUSTER && !told) {
            /* While one change follows the other the first one counts: else it would wait on. */
            if (session->hint_ns == 0 || begins_to_press) {
                session->hint_ns = clients->now.ns;
            }
            session->hint_presses = session->hint_presses || from_dead;
        }
    }
}

bool hint_is_due(const struct invocation *in)
{
    const struct session *session = in->session;
    bool alone = session->comes_alone && session->calls_count == 0;

    /* What has waited for its key, or has been taken in in pieces, is not to be sent again; nor is
     * a transaction, for which few clients know how. */
    return session->hint_ns != 0 && in->call == NULL && session->intake == NULL &&
           session->transaction == NULL &&
           (alone || (session->hint_presses && in->clients->now.ns - session->hint_ns >= ALONE_NS));
}
