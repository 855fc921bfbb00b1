/* quorum/ask.c - round one: what do R owners hold of this key? */
#include "quorum/request.h"

#include "quorum/choose.h"
#include "quorum/hint.h"
#include "quorum/stamp.h"

bool request_wants_payloads(const struct request *request)
{
    bool set = request->op.kind == OP_SET && !request->op.want_old;

    return (!set && request->op.kind != OP_DEL && request->op.kind != OP_EXPLAIN &&
            request->op.kind != OP_REAP && !request_is_causal(request)) ||
           key_is_clear(request->op.key);
}

void request_ask(struct quorum *quorum, struct request *request, unsigned owner)
{
    struct answer *answer = &request->answers[owner];
    struct message message = {
        .type = MESSAGE_ASK,
        .partition = request->partition,
        .request = request->id,
        .key = request->op.key,
        .dots = request->mine,
        .dots_count = request->mine_count,
        .payloads = request_wants_payloads(request),
        .question = ++request->questions,
        .position = expiry_told(quorum),
        .complete = request->op.kind == OP_SETTLE,
    };

    ASSERT(owner != request->self);
    *answer = (struct answer){
        .asked = request->mine, .asked_count = request->mine_count, .question = message.question};
    request->asked |= 1U << owner;
    request->answered &= ~(1U << owner);
    latency_sent(&quorum->members[request->owners[owner]].latencies[LATENCY_ANSWER], request->id,
                 quorum->now.ns);
    send_message(quorum, request->owners[owner], &message);
}

/* How many of the sets that lack an owner would have one more with `bit`. */
static unsigned sets_helped(const struct request *request, uint32_t open, uint32_t bit,
                            unsigned more)
{
    unsigned helped = 0;

    for (unsigned i = 0; i < 2; i++) {
        uint32_t set = request->sets[i];
        helped += (bit & set) != 0 && owner_bits(open & set) < request->r[i] + more;
    }
    return helped;
}

/* Ask owners in `among`, beginning at a random one, so that load spreads; while a partition moves,
 * with those that count in both sets. Return who has been asked by then. */
static uint32_t ask_among(struct quorum *quorum, struct request *request, uint32_t among,
                          uint32_t open, unsigned more)
{
    unsigned start = (unsigned)prng_below(&quorum->prng, request->owners_count);

    for (unsigned wanted = request->sets[1] != 0 ? 2 : 1; wanted > 0; wanted--) {
        for (unsigned i = 0; i < request->owners_count; i++) {
            unsigned owner = (start + i) % request->owners_count;
            uint32_t bit = 1U << owner;
            if ((bit & among & ~open) != 0 && sets_helped(request, open, bit, more) >= wanted) {
                request_ask(quorum, request, owner);
                open |= bit;
            }
        }
    }
    return open;
}

bool request_ask_more(struct quorum *quorum, struct request *request, unsigned more)
{
    uint32_t live = request_ready(quorum, request), self = request_self_bit(request);
    uint32_t open = (request->asked & ~request->failed & live) | request->answered | self;
    uint32_t able = live & ~request->failed, slow = owners_slow(quorum, request->partition, able);

    open = ask_among(quorum, request, able & ~slow, open, more);
    if (slow != 0) {
        open = ask_among(quorum, request, able, open, more);
    }
    return request_met(request, open, request->r);
}

/* Remember what we hold, as the dots that the question carries. */
static void request_note_mine(const struct quorum *quorum, struct request *request,
                              const struct object *object)
{
    request->mine = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    request->mine_count = object->versions_count;
    request->held = object->versions_count > 0;
    request->held_value = request->ends = false;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        request->mine[i] = object->versions[i].dot;
        request->ends = request->ends || expiry_is_near(quorum, &object->versions[i]);
        request->held_value = request->held_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
}

/* The time in which 95 % of its recent answers came; until that is known, hedge-ms. */
uint64_t request_patience_ns(const struct quorum *quorum, uint16_t member)
{
    uint64_t p95_ns = hedge_p95_ns(&quorum->members[member].times);

    return MAX(p95_ns != 0 ? p95_ns : (uint64_t)quorum->options.hedge_ms * 1000000,
               (uint64_t)1000000);
}

/* Half of its time is over then: who still waits for one that has fallen silent needs another. */
static uint64_t half_time_ns(const struct request *request)
{
    return request->start_ns + (request->deadline_ns - request->start_ns) / 2;
}

/* When the slowest that was asked has taken too long. */
static uint64_t hedge_at_ns(const struct quorum *quorum, const struct request *request)
{
    uint64_t after_ns = 0, half_ns = half_time_ns(request);

    for (unsigned i = 0; i < request->owners_count; i++) {
        if ((request->asked >> i & 1) != 0) {
            after_ns = MAX(after_ns, request_patience_ns(quorum, request->owners[i]));
        }
    }
    uint64_t at_ns = quorum->now.ns + after_ns;
    return half_ns > quorum->now.ns ? MIN(at_ns, half_ns) : at_ns;
}

void request_round_one(struct quorum *quorum, struct request *request, const struct object *object,
                       uint64_t sequence)
{
    bool explain = request_asks_all(request);

    request_note_mine(quorum, request, object);
    stamp_note(quorum, request, object);
    absence_ask(quorum, request);
    if (!explain && request_met(request, request_self_bit(request), request->r)) {
        request_decide(quorum, request, object, sequence);
        return;
    }
    request->state = REQUEST_ASKING;
    if (!request_ask_more(quorum, request, explain ? QUORUM_OWNERS_MAX : 0) && !explain) {
        request_unanswered(quorum, request, OUTCOME_NO_QUORUM,
                           request->asked | request_self_bit(request));
        return;
    }
    if (request->asked == 0) { /* With nobody else there. */
        request_decide(quorum, request, object, sequence);
        return;
    }
    request->asked_ns = quorum->now.ns;
    quorum->stats.asking++;
    hedge_earn(&quorum->hedges);
    if (owner_bits(request->asked) + 1 < request->owners_count || request->asks_owners) {
        request_arm(quorum, request, hedge_at_ns(quorum, request));
    }
    request_probe_slow(quorum, request);
}

bool request_may_hedge(struct quorum *quorum, struct request *request)
{
    bool overload = quorum->requests.count > quorum->options.requests_max / 2;
    bool affordable = !overload && hedge_take(&quorum->hedges);
    /* The budget is for those who would be answered later; this one would fail. */
    bool late = !overload && !affordable && quorum->now.ns >= half_time_ns(request);

    if (!affordable && !late && !MUTANT(hedge_unbounded)) {
        quorum->stats.hedges_denied++;
        if (!overload) { /* Perhaps there is some budget later. */
            request_arm(quorum, request,
                        quorum->now.ns + (uint64_t)quorum->options.hedge_ms * 1000000);
        }
        return false;
    }
    request->hedged = true;
    quorum->stats.hedges += !late;
    quorum->stats.hedges_late += late;
    return true;
}

void request_hedge(struct quorum *quorum, struct request *request)
{
    uint64_t half_ns = half_time_ns(request);
    bool late = quorum->now.ns >= half_ns;

    if (late && stamp_refuses(quorum, request)) {
        return;
    }
    if ((request->hedged && !late) || !request_may_hedge(quorum, request)) {
        return;
    }
    /* Several may have fallen silent, the next one too: then there is no time to try one by one. */
    (void)request_ask_more(quorum, request, late ? QUORUM_OWNERS_MAX : 1);
    if (!late && request->alone_at_ns == 0) {
        request_arm(quorum, request, half_ns);
    }
}

/* How long its owner took to answer, as far as it is known: not when it was asked later. */
static void note_time(struct quorum *quorum, const struct request *request, uint16_t from)
{
    if (request->asked_ns != 0 && !request->hedged) {
        hedge_note(&quorum->members[from].times, quorum->now.ns - request->asked_ns);
    }
}

bool request_is_answered(const struct quorum *quorum, const struct request *request)
{
    if (request_asks_all(request)) {
        uint32_t open = request->asked & ~request->failed & request_ready(quorum, request);
        return (open & ~request->answered) == 0;
    }
    return request_met(request, request->answered | request_self_bit(request), request->r);
}

/* Keep what was told: an owner that is asked again does not repeat the versions named in the
 * question, and the one that first told of them may be gone by then. */
static void request_learn(struct request *request, const struct version *versions, uint32_t count)
{
    struct version *known =
        ARENA_ARRAY(&request->arena, struct version, request->known_count + count);

    for (uint32_t i = 0; i < request->known_count; i++) {
        known[i] = request->known[i];
    }
    for (uint32_t i = 0; i < count; i++) {
        known[request->known_count + i] = versions[i];
    }
    if (count > 0) {
        request->known = known;
        request->known_count += count;
    }
}

void request_on_answer(struct quorum *quorum, uint16_t from, const struct message *message)
{
    struct request *request = request_find(quorum, message->request);
    int owner = owner_index(quorum, message->partition, from);

    latency_heard(&quorum->members[from].latencies[LATENCY_ANSWER], message->request,
                  quorum->now.ns);
    if (request == NULL || request->partition != message->partition || owner < 0 ||
        (request->state != REQUEST_ASKING && request->state != REQUEST_DECIDING)) {
        return;
    }
    uint32_t bit = 1U << owner;
    struct answer *answer = &request->answers[owner];
    bool payloads = request_wants_payloads(request);
    /* A second copy of an earlier answer would pass for one about other dots. */
    bool fits = message->question == answer->question &&
                (message->statuses.size == 0 || message->statuses.size == answer->asked_count);
    for (uint32_t i = 0; i < message->versions_count; i++) {
        fits = fits && !(payloads && message->versions[i].payload_absent);
    }
    if ((request->asked & bit) == 0 || (request->answered & bit) != 0 || !fits) {
        return;
    }
    struct version *versions =
        arena_copy(&request->arena, message->versions, message->versions_count * sizeof(*versions));
    for (uint32_t i = 0; i < message->versions_count; i++) {
        struct blob_ref ref;
        versions[i].payload = arena_copy_bytes(&request->arena, versions[i].payload);
        hear_hlc(quorum, versions[i].timestamp);
        if (version_blob(&versions[i], &ref)) {
            request_keep_pieces(quorum, request, &ref);
        }
    }
    note_time(quorum, request, from);
    request_learn(request, versions, message->versions_count);
    answer->answered = true;
    answer->doubts = message->truncated;
    if (message->clocks_count == 1) {
        const struct clock *clock = &message->clocks[0].clock;
        struct clock *copy = arena_copy(&request->arena, clock, sizeof(*clock));
        copy->intervals = arena_copy(&request->arena, clock->intervals,
                                     clock->count * sizeof(clock->intervals[0]));
        answer->clock = copy;
        answer->empty = message->complete;
    }
    answer->statuses = arena_copy_bytes(&request->arena, message->statuses);
    answer->versions = versions;
    answer->versions_count = message->versions_count;
    request->answered |= bit;
    /* While our own record is being read the answer is kept: there is nothing to start. */
    if (request->state == REQUEST_ASKING && request_is_answered(quorum, request)) {
        request_load(quorum, request, REQUEST_DECIDING);
    }
}

void request_unanswered(struct quorum *quorum, struct request *request, enum outcome outcome,
                        uint32_t mask)
{
    if (absence_end(request)) { /* Fewer will do. */
        if (request_is_answered(quorum, request)) {
            request_load(quorum, request, REQUEST_DECIDING);
            return;
        }
        if (request_ask_more(quorum, request, 0)) {
            return;
        }
    }
    if (stamp_refuses(quorum, request)) {
        return;
    }
    request_fail_short(quorum, request, outcome, NEED_R, mask);
}

void request_owner_failed(struct quorum *quorum, struct request *request, unsigned owner,
                          enum outcome outcome)
{
    request->failed |= 1U << owner;
    request->asked_ns = 0;
    if (request->state != REQUEST_ASKING) {
        return;
    }
    if (!request_asks_all(request) && !request_ask_more(quorum, request, 0)) {
        request_unanswered(quorum, request, outcome, request->answered | request_self_bit(request));
    } else if (request_is_answered(quorum, request)) {
        request_load(quorum, request, REQUEST_DECIDING);
    }
}

/* It has answered: that it is not slow, or that it has too much to do. */
static void latencies_refused(struct member *member, const struct message *refuse, uint64_t now_ns)
{
    for (unsigned kind = 0; kind < LATENCY_KINDS; kind++) {
        latency_heard(&member->latencies[kind], refuse->request & ~HINT_ID, now_ns);
    }
    if (refuse->reason == REFUSE_BUSY) {
        latency_busy(&member->latencies[LATENCY_ANSWER], now_ns);
    }
}

void request_on_refuse(struct quorum *quorum, uint16_t from, const struct message *message)
{
    struct request *request = request_find(quorum, message->request & ~HINT_ID);
    int owner = owner_index(quorum, message->partition, from);

    latencies_refused(&quorum->members[from], message, quorum->now.ns);
    if (message->reason == REFUSE_EPOCH) {
        follow_on_refuse(quorum, request, from, message);
        return;
    }
    if (message->reason == REFUSE_SYNCING) {
        syncing_note(quorum, message->partition, from, true);
    }
    if (request != NULL && request->state == REQUEST_FORWARDED && request->forwarded_to == from &&
        message->question == 0) { /* For any reason, also one of a newer version. */
        request->failed |= owner >= 0 ? 1U << owner : 0;
        request->stale = request->stale || message->reason == REFUSE_STAMP;
        request_forward(quorum, request); /* Nothing was applied there: another coordinates. */
        return;
    }
    if (message->reason == REFUSE_NO_ROOM && quorum->members[from].room == ROOM_ENOUGH) {
        quorum->members[from].room = ROOM_SHORT; /* Until its next ping says more. */
    }
    bool round = message->reason == REFUSE_NO_ROOM || message->reason == REFUSE_BUSY;
    bool lacks = message->reason == REFUSE_VALUE && owner >= 0;
    if (request != NULL && request->state == REQUEST_WRITING && lacks) {
        send_message(quorum, from, request->round); /* Whole, this time. */
        return;
    }
    if (request != NULL && request->state == REQUEST_WRITING) {
        if (round && owner >= 0 && request->partition == message->partition) {
            request_on_round_refused(quorum, request, (unsigned)owner);
        } else {
            sloppy_on_refuse(quorum, request, from);
        }
        return;
    }
    if (request == NULL || request->partition != message->partition || owner < 0 ||
        (request->asked >> owner & 1) == 0 || (request->answered >> owner & 1) != 0 ||
        (message->question != 0 && message->question != request->answers[owner].question)) {
        return;
    }
    request_owner_failed(quorum, request, (unsigned)owner,
                         message->reason == REFUSE_UNREADABLE ? OUTCOME_UNREADABLE
                         : message->reason == REFUSE_BUSY     ? OUTCOME_BUSY
                                                              : OUTCOME_NO_QUORUM);
}
