#include "redis/command/data/fanout.h"

#include "redis/pubsub/outbox.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/consistency.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/session/session.h"

#include <string.h>

enum { FANOUT_BLOCK_SIZE = 4096, PART_WORK = 128 };

static void on_part(struct call *call, uint32_t part, const struct op_result *result);

static void fanout_release(struct call *call)
{
    struct fanout *fanout = call->state;

    arena_release(&fanout->arena);
}

struct fanout *fanout_new(struct call *call, uint32_t parts_count)
{
    struct fanout *fanout = mem_alloc_zero(1, sizeof(*fanout));

    arena_init(&fanout->arena, FANOUT_BLOCK_SIZE);
    fanout->parts = arena_alloc_zero(&fanout->arena, sizeof(*fanout->parts) * parts_count);
    fanout->parts_count = parts_count;
    call_count_request(call, fanout->arena.used + call->request_bytes); /* Keys are kept twice. */
    call->on_op = on_part;
    return call_set_state(call, fanout, fanout_release);
}

void fanout_set_key(struct call *call, struct fanout_part *part, struct bytes user)
{
    struct fanout *fanout = call->state;

    part->user = arena_copy_bytes(&fanout->arena, user);
}

struct fanout *fanout_of_keys(struct invocation *in, uint32_t step, enum op_kind kind)
{
    enum { PART_SIZE_MIN = 128 }; /* With the copies of a short key. */
    uint32_t count = (in->argc - 1) / step;
    const struct budget *budget = in->clients->io.budget;
    uint64_t counted_size = count * sizeof(struct fanout_part) + 2 * in->call->request_bytes;

    /* Above the whole budget, the connection would be closed once the keys had been copied. */
    if ((uint64_t)count * PART_SIZE_MIN > budget_claim_max(budget) ||
        (*budget->limit != 0 && counted_size > *budget->limit)) {
        reply_error(&in->reply, "ERR the keys need more memory than three quarters of "
                                "maxmemory-clients; use fewer keys at a time");
        return NULL;
    }
    struct fanout *fanout = fanout_new(in->call, count);
    fanout->kind = kind;
    for (uint32_t i = 0; i < count; i++) {
        fanout_set_key(in->call, fanout->parts + i, in->argv[1 + i * step]);
        if (step == 2) {
            fanout->parts[i].value = arena_copy_bytes(&fanout->arena, in->argv[2 + i * step]);
        }
    }
    return fanout;
}

/* Return true if no more parts should start: the client has disconnected, or a read has failed. The
 * failure of one write does not cancel the others. */
static bool is_cancelled(const struct call *call)
{
    const struct fanout *fanout = call->state;

    return call->session == NULL || (fanout->failed && !call->writes);
}

static void start_part(struct call *call, uint32_t index)
{
    struct fanout *fanout = call->state;
    struct fanout_part *part = fanout->parts + index;
    struct bytes key = part->key.size > 0
                           ? part->key
                           : key_encode(&call->clients->arena, call->database, part->user);
    struct op op = operation_for_key(call, fanout->kind, key);

    if (fanout->kind == OP_SET) {
        op.value = part->value;
    } else if (fanout->kind == OP_GET) {
        operation_omit_value(call, &op, fanout->omitted_size_min);
    }
    clients_charge(call->clients, PART_WORK, 0);
    fanout->in_flight++;
    fanout->fetch_bytes += part->omitted_size;
    operation_start(call, index, &op);
}

/* Return true if another part may start. An otherwise idle node allows more parts, because they
 * share one fsync. With `try_all`, parts that only wait for unresponsive replicas do not count, so
 * that their timeouts overlap. */
static bool may_start(const struct call *call)
{
    const struct fanout *fanout = call->state;
    uint32_t in_flight = fanout->in_flight;
    uint32_t stalled = fanout->try_all ? admission_stalled_count(call->clients) : 0;

    if (fanout->fetch_bytes >= VALUE_RECORD_MAX) {
        return false; /* The memory budget counts a value only after it has arrived. */
    }
    return in_flight < FANOUT_CONCURRENCY + MIN(stalled, (uint32_t)FANOUT_STALLED_MAX) ||
           (in_flight < FANOUT_CONCURRENCY_MAX && admission_has_spare(call));
}

/* Cached parts complete within the step that has started them, and would start the next ones. */
static bool must_pause(const struct call *call)
{
    const struct fanout *fanout = call->state;

    return !hold_is_draining(call->clients) &&
           (outbox_is_full(call->clients) || (fanout->next >= fanout->resumed_at + FANOUT_SLICE &&
                                              clients_event_is_long(call->clients)));
}

static void resume(struct call *call)
{
    struct fanout *fanout = call->state;

    fanout->resumed_at = fanout->next;
    fanout_pump(call);
}

void fanout_pump(struct call *call)
{
    struct fanout *fanout = call->state;

    if (fanout->pumping) {
        return; /* A part completed synchronously. The outer call continues the loop. */
    }
    fanout->pumping = true;
    uint32_t yield_at = fanout->next + FANOUT_SLICE;
    while (fanout->next < fanout->parts_count && may_start(call) && !is_cancelled(call)) {
        if (fanout->next == yield_at || must_pause(call)) {
            fanout->pumping = false;
            if (fanout->in_flight == 0) { /* Otherwise the next completion resumes the loop. */
                call_yield(call, resume);
            }
            return;
        }
        uint32_t index = fanout->next++;
        if (!call->is_fetching || fanout->parts[index].omitted_size > 0) {
            start_part(call, index);
        }
    }
    fanout->pumping = false;
    if (fanout->in_flight == 0) {
        fanout->on_end(call);
    }
}

void fanout_fetch_omitted(struct call *call)
{
    struct fanout *fanout = call->state;

    fanout->next = fanout->resumed_at = fanout->omitted_size_min = 0;
    fanout_pump(call);
}

/* ---- Results ---- */

static void fanout_fail(struct fanout *fanout, enum outcome outcome, const struct op_result *result)
{
    if (!fanout->failed) {
        fanout->failed = true;
        fanout->first_failure = (struct op_result){
            .outcome = outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
    }
}

void fanout_keep_string(struct call *call, struct fanout_part *part, const struct op_result *result)
{
    struct fanout *fanout = call->state;

    if (result->type != VALUE_STRING) {
        return;
    }
    if (call_keep_bytes(call, result->value.size)) {
        part->value = arena_copy_bytes(&fanout->arena, result->value);
    } else {
        part->outcome = OUTCOME_BUSY;
    }
}

/* Count a part that timed out. After FANOUT_TIMEOUTS_MAX of them, fail the parts that have not
 * started. Otherwise unresponsive replicas could delay a large write for minutes. */
static void count_timeout(struct call *call, const struct op_result *result)
{
    struct fanout *fanout = call->state;

    if (fanout->try_all || result->outcome == OUTCOME_DONE ||
        result->waited_ms < call->consistency.timeout_ms / 2 ||
        ++fanout->timeouts < FANOUT_TIMEOUTS_MAX) {
        return;
    }
    while (fanout->next < fanout->parts_count) {
        fanout->parts[fanout->next++].outcome = OUTCOME_NO_QUORUM;
    }
}

static void on_part(struct call *call, uint32_t index, const struct op_result *result)
{
    struct fanout *fanout = call->state;
    struct fanout_part *part = fanout->parts + index;

    ASSERT(index < fanout->parts_count);
    ASSERT(fanout->in_flight > 0);
    fanout->in_flight--;
    fanout->fetch_bytes -= part->omitted_size;
    part->outcome = result->outcome;
    part->written = call->writes && result->dot.counter != 0 ? result->timestamp : 0;
    part->found = result->found;
    part->type = result->type;
    part->omitted_size = result->omitted_size;
    count_timeout(call, result);
    if (call->writes) {
        outcome_record_write(call, result);
    }
    if (result->outcome == OUTCOME_DONE && result->found && fanout->on_found != NULL) {
        fanout->on_found(call, part, result);
    }
    if (part->outcome != OUTCOME_DONE) {
        fanout_fail(fanout, part->outcome, result);
    }
    fanout_pump(call);
}

bool fanout_read_failed(struct call *call, struct reply *reply)
{
    const struct fanout *fanout = call->state;

    return call_reply_if_refused(call, reply) ||
           (fanout->failed && !outcome_check(reply, &fanout->first_failure, false));
}
