/* redis/tracking/invalidations.h - sends a tracking client its invalidations, in the right order.
 *
 * An invalidation must follow the reply that it invalidates, and that of the client's own write, as
 * in Redis. It is therefore held behind the newest unanswered call that may concern its key, and
 * behind a running EXEC. It then goes to the client or to its REDIRECT target, which may be
 * connected to another node. If too many are held, they are replaced by one that invalidates
 * everything. Pure. */
#pragma once

#include "base/list.h"
#include "quorum/record/key_state.h"

struct call;
struct clients;
struct refbuf;
struct session;
struct tracking_client;

struct invalidation {
    struct bytes key;   /* Encoded. Empty: the keys of `names`, or all keys if that is empty too. */
    struct bytes names; /* See invalidations_put_name. */
    struct refbuf *share; /* NULL, or the result of invalidations_share for `names`. */
    /* With `prefix`, the state after the change. Otherwise the state that the client has read. */
    struct key_state state;
    const void *prefix; /* The keys of one prefix may share a message. NULL for a tracked key. */
    bool is_final;      /* With `prefix`: a transaction has written the key, or it has expired. */
    bool is_of_read;    /* The client's latest read of the key must not be cached. */
};

/* Return the hash, never 0, by which other nodes recognize the user of a session. */
uint64_t invalidations_user_of(const struct session *session);
/* Return this node's client with the id `target` if it has authenticated as `user`, a result of
 * invalidations_user_of or 0 for any user. Otherwise return NULL. */
struct session *invalidations_find_target(const struct clients *clients, uint64_t target,
                                          uint64_t user);
/* Append the name of an encoded key to the names of one message. */
void invalidations_put_name(struct buf *names, struct bytes key);
/* Return the encoding of `names` for many clients, or NULL if copies are cheaper. The caller
 * releases it. */
struct refbuf *invalidations_share(struct bytes names);
/* Send a copy of an invalidation, now or after the replies that must precede it. No reply may be
 * half written. */
void invalidations_send(struct tracking_client *client, const struct invalidation *invalidation);
/* Drop the oldest held invalidation of `key` for which `is_needless` returns true. `call` is what
 * it is held behind, or NULL. Return false if there is none. */
bool invalidations_drop(struct tracking_client *client, struct bytes key,
                        bool (*is_needless)(const struct invalidation *, const struct call *call,
                                            const void *context),
                        const void *context);
/* Send what was held behind `call`, which has been answered or has begun to wait. */
void invalidations_on_reply(struct tracking_client *client, const struct call *call);
/* Free the held invalidations of a client. */
void invalidations_discard(struct tracking_client *client);
/* Tell the client's REDIRECT target to drop everything, without waiting for any reply. */
void invalidations_send_last(struct tracking_client *client);
/* Record that the client's REDIRECT target is gone, and tell a client that uses RESP3. */
void invalidations_break_redirect(struct tracking_client *client);
/* Write one message to the target of a REDIRECT. If `names` is empty or malformed, the message
 * invalidates all keys. */
void invalidations_push(struct session *target, struct bytes names);
