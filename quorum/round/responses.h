/* quorum/round/responses.h - what the replicas were asked in one query, and what they responded.
 *
 * A read request lists the dots that this node holds. The response gives the status of each listed
 * dot by its position, and carries only the versions that were not listed. For example, n1 holds
 * version a, and lists it. n2 responds that it has replaced a, and sends b. If n1 asks again, it
 * lists b too, so that no replica sends b a second time.
 *
 * This module therefore remembers which list each replica was sent, recognizes a response to an
 * earlier list, and keeps every version until the query ends. round.c decides whom to ask and who
 * counts; record/merge.h interprets the responses. Masks are replica masks (record/tally.h). */
#pragma once

#include "quorum/record/merge.h"
#include "quorum/record/message.h"

struct env;

/* The struct starts zeroed. Other modules may read it. It owns no memory: everything that it points
 * to is in `arena`, and stays valid until the next query. */
struct responses {
    struct arena *arena;
    struct response *slots;       /* By replica. */
    const struct dot *dots;       /* The dots that read requests carry. */
    const struct version *known;  /* Every version that a response to this query has carried. */
    const struct version *listed; /* See struct merge_own. */
    unsigned count;               /* Of `slots`. 0 before the first query. */
    uint32_t dots_count, known_count, listed_count;
    uint16_t read_number; /* The number of the last read request, of any query. */
    bool is_contested;    /* A response has not vouched for its plain version (vnode/locks.h). */
};

/* Begin a query of `replicas_count` replicas, whose read requests list the dots of `local`. */
void responses_begin(struct responses *responses, struct arena *arena, const struct object *local,
                     unsigned replicas_count);
/* Discard the responses and their versions. No query is in progress afterwards. */
void responses_discard(struct responses *responses);
/* Make the later read requests list a copy of `count` other dots. */
void responses_list_dots(struct responses *responses, const struct dot *dots, uint32_t count);

/* Record that a read request with the current dots goes to `replica`, and return its number. */
uint16_t responses_on_request(struct responses *responses, unsigned replica);
/* Return true if `message` is a usable response to the latest read request to the replica. A
 * response to an earlier one would describe other dots. */
bool responses_expect(const struct responses *responses, unsigned replica,
                      const struct message *message, bool want_payloads);
/* Keep a copy of an expected response, and advance the node's clock past its versions. */
void responses_add(struct responses *responses, struct env *env, unsigned replica,
                   const struct message_read_response *body);

/* Record that the replicas in `mask` do not count. Their responses remain as evidence. */
void responses_leave_out(struct responses *responses, uint32_t mask);
/* Forget what one replica was asked, and what it has responded. */
void responses_forget(struct responses *responses, unsigned replica);
/* Forget the responses that are not complete, and the requests in flight, whose responses might not
 * be either. `self` and the replicas that are left out are skipped. Return the mask of the others
 * that have no response now. */
uint32_t responses_forget_incomplete(struct responses *responses, unsigned self);

/* Set the listed versions of `own`, and merge the responses with it. `merged` is allocated from
 * `step`. */
void responses_merge(struct responses *responses, struct merge_own *own, struct arena *step,
                     struct merged *merged);
/* Return the version with this dot if a response has carried it, or NULL. */
const struct version *responses_find_version(const struct responses *responses, struct dot dot);
