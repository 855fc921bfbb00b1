#include "cli/bulk/pace.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "client/redis_client.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

enum {
    KEY_COST = 128,
    BATCH_COST = 32 << 10,
    QUESTION_COST = PACE_WINDOW / 32, /* A smaller load asks nothing. */
    QUESTION_MAX_MS = 50,
    MEMBERS_PER_MS = 16, /* Each question costs a message to every member. */
    LACKING_MIN = 1000,  /* Anti-entropy repairs fewer writes in a moment. */
    SAY_AFTER_MS = 2000,
    TEXT_SIZE = 512,
};

/* The reply of RF.BULKLOAD BACKLOG. */
enum { REPLY_NODE, REPLY_NOW_NS, REPLY_MEMBERS };
enum { NAME, EXCUSE, REACHED_NS, TOOK_NS, MISSING, OVERDUE, IS_BUSY, IS_WORKING, FIELDS_COUNT };

struct pace_member {
    const char *name;
    uint64_t reached_ns, reached_cost;
    uint64_t window;
    uint64_t missing_count;
    uint64_t least_missing; /* Since the load began. Only further writes are the load's doing. */
    uint64_t progress_ms, seen_ms;
    uint64_t held_ms; /* For how long the load has waited while it was busy or lacked writes. */
    bool has_said_held, has_said_slowest;
    uint64_t said_excuse; /* The hash of the last excuse that was printed. */
};

/* Of the members in one reply that hold the load back if they are behind. */
struct lateness {
    unsigned prompt_count, late_count;
    struct pace_member *late; /* One that is late, and has no known cause for it; or NULL. */
};

void pace_init(struct pace *pace, void (*say)(void *context, const char *text), void *context)
{
    *pace = (struct pace){.say = say, .context = context, .limit_cost = PACE_WINDOW_MIN};
    map_init(&pace->members);
    arena_init(&pace->arena, 4096);
}

void pace_release(struct pace *pace)
{
    map_release(&pace->members);
    arena_release(&pace->arena);
}

void pace_turn_off(struct pace *pace)
{
    pace->is_off = true;
}

void pace_on_written(struct pace *pace, size_t size, uint32_t batch_keys)
{
    pace->cost += size + (batch_keys > 0 ? BATCH_COST + (uint64_t)batch_keys * KEY_COST : KEY_COST);
}

/* A wait is often over within milliseconds, so the questions begin quickly, and then slow down. */
bool pace_begin_question(struct pace *pace, uint64_t now_ms)
{
    bool is_waiting = pace->waiting_ms != 0;
    uint64_t pause_ms = is_waiting ? MIN((now_ms - pace->waiting_ms) / 4, QUESTION_MAX_MS) : 0;

    if (pace->is_off || pace->is_asking ||
        now_ms - pace->asked_ms <= pause_ms + pace->members.count / MEMBERS_PER_MS ||
        (!is_waiting && pace->cost - pace->asked_cost < QUESTION_COST)) {
        return false;
    }
    pace->is_asking = true;
    pace->asked_cost = pace->cost;
    pace->asked_ms = now_ms;
    return true;
}

/* -- Replies. */

static uint64_t number_at(const redisReply *array, size_t index)
{
    return (uint64_t)array->element[index]->integer;
}

static uint64_t hash_at(const redisReply *array, size_t index)
{
    return hash_seeded(redis_reply_bytes(array->element[index]), 0);
}

static bool is_well_formed(const redisReply *reply)
{
    for (size_t i = REPLY_MEMBERS; i < reply->elements; i++) {
        const redisReply *row = reply->element[i];
        if (row->elements < FIELDS_COUNT || row->element[NAME]->str == NULL ||
            row->element[EXCUSE]->str == NULL) {
            return false;
        }
    }
    return reply->elements >= REPLY_MEMBERS;
}

/* Another node, or one on a restarted machine, has another clock. */
static void add_mark(struct pace *pace, const redisReply *reply)
{
    const struct pace_mark mark = {pace->asked_cost, number_at(reply, REPLY_NOW_NS)};
    const struct pace_mark *last = &pace->marks[(pace->marks_count - 1) % PACE_MARKS_COUNT];

    if (pace->node != hash_at(reply, REPLY_NODE) || mark.node_ns < last->node_ns) {
        pace->node = hash_at(reply, REPLY_NODE);
        pace->marks_count = 0;
    }
    if (pace->marks_count == 0 || mark.cost != last->cost) {
        pace->marks[pace->marks_count++ % PACE_MARKS_COUNT] = mark;
    }
}

static struct pace_member *member_of(struct pace *pace, const redisReply *row, uint64_t now_ms)
{
    struct pace_member *member = map_get(&pace->members, hash_at(row, NAME));

    if (member == NULL) {
        member = arena_alloc(&pace->arena, sizeof(*member));
        *member =
            (struct pace_member){.name = arena_printf(&pace->arena, "%s", row->element[NAME]->str),
                                 .window = PACE_WINDOW_MIN,
                                 .least_missing = UINT64_MAX,
                                 .progress_ms = now_ms,
                                 .seen_ms = now_ms};
        (void)map_set(&pace->members, hash_at(row, NAME), member);
    }
    return member;
}

static void say_excuse(struct pace *pace, struct pace_member *member, const char *excuse)
{
    uint64_t hash = hash_seeded(bytes_of(excuse), 0);
    char text[TEXT_SIZE];

    if (member->said_excuse != hash) {
        member->said_excuse = hash;
        (void)snprintf(text, sizeof(text), "not waiting for %s, which %s", member->name, excuse);
        pace->say(pace->context, text);
    }
}

static void say_slowing(struct pace *pace, const struct pace_member *member, const char *reason)
{
    char text[TEXT_SIZE];

    (void)snprintf(text, sizeof(text), "slowing down for %s, which %s", member->name, reason);
    pace->say(pace->context, text);
}

/* Return for how long the load has waited since the previous reply. */
static uint64_t waited_ms(const struct pace *pace, uint64_t now_ms)
{
    return pace->waiting_ms == 0 ? 0 : now_ms - MAX(pace->replied_ms, pace->waiting_ms);
}

static void count_wait(struct pace *pace, struct pace_member *member, const char *reason,
                       uint64_t now_ms)
{
    member->held_ms += waited_ms(pace, now_ms);
    if (member->held_ms >= SAY_AFTER_MS && !member->has_said_held) {
        member->has_said_held = true;
        say_slowing(pace, member, reason);
    }
}

/* A load that is faster than the cluster waits for all members, or for each in turn, which is no
 * news. Name a member only if it is the only late one for most of the time that the load waits. */
static void find_slowest(struct pace *pace, struct lateness lateness, uint64_t now_ms)
{
    struct pace_member *only =
        lateness.late_count == 1 && lateness.prompt_count > 0 ? lateness.late : NULL;
    uint64_t ms = lateness.late_count > 0 ? waited_ms(pace, now_ms) : 0;

    if (pace->slowest_lead_ms == 0) {
        pace->slowest = only;
    }
    if (only == NULL || only != pace->slowest) {
        pace->slowest_lead_ms -= MIN(pace->slowest_lead_ms, ms);
        return;
    }
    pace->slowest_lead_ms = MIN(pace->slowest_lead_ms + ms, (uint64_t)SAY_AFTER_MS);
    if (pace->slowest_lead_ms == SAY_AFTER_MS && !only->has_said_slowest) {
        only->has_said_slowest = true;
        say_slowing(pace, only, "stores the writes more slowly than the other members");
    }
}

/* Take the member's answer. Return true if it is a new one. The node may still have an answer from
 * before the load, which says nothing about the present. */
static bool take_answer(struct pace *pace, struct pace_member *member, const redisReply *row)
{
    bool is_new = member->reached_ns != number_at(row, REACHED_NS), is_of_load = false;

    member->reached_ns = number_at(row, REACHED_NS);
    for (uint64_t i = 0; i < MIN(pace->marks_count, (uint64_t)PACE_MARKS_COUNT); i++) {
        if (pace->marks[i].node_ns <= member->reached_ns) {
            member->reached_cost = MAX(member->reached_cost, pace->marks[i].cost);
            is_of_load = true;
        }
    }
    if (is_of_load) {
        member->least_missing = MIN(member->least_missing, number_at(row, MISSING));
    }
    if (is_new && number_at(row, TOOK_NS) >= PACE_LATE_MS * NS_PER_MS) {
        member->window = MAX(member->window / 2, (uint64_t)PACE_WINDOW_MIN);
    } else if (is_new && number_at(row, TOOK_NS) < PACE_LATE_MS / 2 * NS_PER_MS) {
        member->window = MIN(member->window + member->window / 8, (uint64_t)PACE_WINDOW);
    }
    return is_new;
}

static void judge_member(struct pace *pace, struct pace_member *member, const redisReply *row,
                         uint64_t now_ms, struct lateness *lateness)
{
    bool has_answered = take_answer(pace, member, row);
    uint64_t overdue_count = number_at(row, OVERDUE);
    bool is_busy = number_at(row, IS_BUSY) != 0;
    bool lacks = overdue_count - MIN(overdue_count, member->least_missing) >= LACKING_MIN;
    bool has_fetched = number_at(row, MISSING) < member->missing_count;

    member->missing_count = number_at(row, MISSING);
    if (has_answered && (is_busy ? number_at(row, IS_WORKING) != 0 : !lacks || has_fetched)) {
        member->progress_ms = now_ms;
    }
    if (now_ms - member->progress_ms >= PACE_PATIENCE_MS) {
        say_excuse(pace, member, "has made no progress for ten seconds");
        return;
    }
    pace->reached_cost = MIN(pace->reached_cost, member->reached_cost);
    pace->limit_cost = MIN(pace->limit_cost, member->reached_cost + member->window);
    if (is_busy || lacks) {
        pace->burdened = member->name;
        count_wait(pace, member,
                   is_busy ? "has a store that is behind" : "is fetching writes that it has missed",
                   now_ms);
    }
    if (pace->cost - member->reached_cost < member->window / 2) {
        lateness->prompt_count++;
    } else {
        lateness->late_count++;
        lateness->late = is_busy || lacks ? NULL : member;
    }
}

/* A node of 2.3 knows RF.BULKLOAD, but takes no argument. */
static const char *failure_of(const redisReply *reply)
{
    if (reply->type != REDIS_REPLY_ERROR) {
        return "its reply is malformed";
    }
    return strstr(reply->str, "wrong number of arguments") != NULL
               ? "the node runs a version before 3.0"
               : reply->str;
}

static void turn_off_for(struct pace *pace, const redisReply *reply)
{
    char text[TEXT_SIZE];

    (void)snprintf(text, sizeof(text),
                   "not waiting for any replica, because RF.BULKLOAD BACKLOG has failed: %s",
                   failure_of(reply));
    pace->say(pace->context, text);
    pace_turn_off(pace);
}

void pace_on_reply(struct pace *pace, const redisReply *reply, uint64_t now_ms)
{
    struct lateness lateness = {0};

    pace->is_asking = false;
    if (pace->is_off) {
        return;
    }
    if (!is_well_formed(reply)) {
        turn_off_for(pace, reply);
        return;
    }
    add_mark(pace, reply);
    pace->reached_cost = pace->asked_cost;
    pace->limit_cost = pace->asked_cost + PACE_WINDOW;
    pace->burdened = NULL;
    for (size_t i = REPLY_MEMBERS; i < reply->elements; i++) {
        const redisReply *row = reply->element[i];
        struct pace_member *member = member_of(pace, row, now_ms);
        /* A member that is not asked, as while the load reads its input, can show no progress. */
        if (now_ms - member->seen_ms >= PACE_PATIENCE_MS / 2) {
            member->progress_ms += now_ms - member->seen_ms;
        }
        if (row->element[EXCUSE]->len > 0) {
            say_excuse(pace, member, row->element[EXCUSE]->str);
            member->progress_ms = now_ms;
        } else {
            judge_member(pace, member, row, now_ms, &lateness);
        }
        member->seen_ms = now_ms;
    }
    find_slowest(pace, lateness, now_ms);
    pace->replied_ms = now_ms;
}

/* -- Decisions. */

static bool decide(struct pace *pace, bool may_go_on, uint64_t now_ms)
{
    if (may_go_on || pace->is_off) {
        pace->waiting_ms = 0;
    } else if (pace->waiting_ms == 0) {
        pace->waiting_ms = now_ms;
    }
    return pace->waiting_ms == 0;
}

bool pace_may_write(struct pace *pace, size_t pending_size, uint64_t now_ms)
{
    pace->ended_ms = 0;
    if (pace->burdened == NULL || now_ms - pace->free_ms >= PACE_TRICKLE_MS) {
        pace->free_cost = pace->cost;
        pace->free_ms = now_ms;
    }
    bool has_room = pace->cost + pending_size < pace->limit_cost;
    return decide(pace, has_room && pace->cost - pace->free_cost < PACE_TRICKLE, now_ms);
}

/* A load of less than a window has burdened nobody. */
bool pace_may_end(struct pace *pace, uint64_t now_ms)
{
    if (pace->ended_ms == 0) {
        pace->ended_ms = now_ms;
    }
    if (!pace->is_off && pace->burdened != NULL && now_ms - pace->ended_ms >= PACE_END_MS) {
        char text[TEXT_SIZE];
        (void)snprintf(text, sizeof(text),
                       "not waiting any longer for %s, which is still behind; see ringfort status",
                       pace->burdened);
        pace->say(pace->context, text);
        pace_turn_off(pace);
    }
    bool has_recovered = pace->burdened == NULL || pace->cost < PACE_WINDOW;
    return decide(pace,
                  pace->cost < QUESTION_COST || (pace->reached_cost == pace->cost && has_recovered),
                  now_ms);
}
