/* quorum/env/upload.h - sends a large value to its replicas before the write that uses it begins.
 *
 * A write must reach its replicas soon after it gets its rank (vnode/settling.h), but a value takes
 * as long as the link needs. On a slow link, the value therefore travels first, as an upload, which
 * the replicas keep in memory and show to nobody. The write then runs with its usual deadline, and
 * its messages name the upload in place of the value.
 *
 * An upload has no part in the protocols. The receiver restores the whole message before any module
 * sees it, and refuses one whose upload it lacks. It forgets an upload when the sender says so, or
 * when their connection ends. model/upload_model.py is the specification. */
#pragma once

#include "base/callback.h"
#include "quorum/env/pending.h"
#include "quorum/record/message.h"
#include "quorum/record/replicas.h"
#include "quorum/record/tally.h"

/* An upload of this node. The owner provides the memory. All zero is one that has not begun. */
struct upload {
    struct pending_request pending;
    uint16_t members[QUORUM_REPLICAS_MAX]; /* The replicas when the last wait began. */
    unsigned members_count;
    uint32_t sent, awaited, held, refused; /* Bit i stands for members[i]. */
    uint32_t extended;                     /* upload_extend waits for each member at most once. */
    struct tally need;
    uint64_t start_ns;
    uint64_t parent;
    struct callback waiter;
    bool has_called;
    /* The owner of a forwarded write sets this to the value, and keeps that until upload_end. If
     * this node is a replica, the coordinator's write then need not carry the value back. */
    struct bytes kept;
};

struct upload_options {
    uint16_t partition;
    struct bytes value; /* Borrowed during the call. */
    struct tally need;  /* The replicas that the write needs. */
    uint32_t timeout_ms;
    uint64_t parent; /* The id of a request whose deadline moves with that of the upload, or 0. */
    struct callback waiter; /* Its answer is NULL. */
};

/* -- The sender. */

/* Return the mask of the live replicas of `partition` that would take long to receive `size` bytes.
 * It is empty for a small size. */
uint32_t upload_slow_replicas(const struct env *env, uint16_t partition, uint64_t size);
/* Return the mask of the slow replicas whose links are full, so that a large message must wait. */
uint32_t upload_congested_replicas(const struct env *env, uint16_t partition, uint64_t size);
/* Send the value to the other live replicas, of which there must be one. The waiter is called once,
 * in a later step: when all have answered, soon after `need` is met, when it cannot be met without
 * a suspect replica, or when the value has not moved for the timeout. In each case the write may
 * begin. */
void upload_start(struct env *env, struct upload *upload, const struct upload_options *options);
/* After the waiter has been called, do as upload_start for another write of the same value, but
 * send it only to the replicas that lack it. */
void upload_resume(struct env *env, struct upload *upload, const struct upload_options *options);
/* Call this just before the write gets its rank, because the replicas may have changed since the
 * waiter was called. Send the same value to the slow replicas that have been added or have
 * connected meanwhile. Return true if there are any, or if the write now needs a replica to which
 * the value is still on its way. The waiter is then called once more. `size` is that of the message
 * which would otherwise carry the value, in bytes. */
MUST_CHECK bool upload_extend(struct env *env, struct upload *upload,
                              const struct upload_options *options, uint64_t size);
/* Return true if `member` has confirmed that it holds the value. */
bool upload_is_held(const struct upload *upload, uint16_t member);
/* Return true if the value is still on its way to `member`. */
bool upload_is_awaited(const struct upload *upload, uint16_t member);
/* Return true if `quorum` needs a replica to which the value is still on its way. Once the waiter
 * has been called, such an upload has stalled, and its time was a wait for a missing quorum. */
bool upload_holds_up(const struct upload *upload, struct tally quorum);
/* Let the replicas forget the value. No callback follows. Nothing happens if it has not begun. */
void upload_end(struct env *env, struct upload *upload);

/* -- The receiver. */

/* Keep the value of a MESSAGE_UPLOAD and confirm that, or refuse it for lack of memory. */
void upload_on_value(struct env *env, uint16_t from, const struct message *message);
/* Handle a MESSAGE_UPLOAD_END. */
void upload_on_end(struct env *env, uint16_t from, const struct message *message);
/* Return `message` if it names no upload, and otherwise a copy with the values, which is valid
 * during the current step. If a value is missing, refuse the message and return NULL. */
const struct message *upload_restore(struct env *env, uint16_t from, const struct message *message);
/* Free the uploads of other members. */
void uploads_release(struct env *env);
