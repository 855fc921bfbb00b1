#include "redis/session/outcome.h"

#include "base/mutant.h"
#include "redis/session/call.h"
#include "redis/session/session.h"
#include "redis/types/data.h"
#include "ring/slot.h"

#define ERROR_BLOCKED "TRYAGAIN blocked: a key belongs to an unfinished transaction"

static void reply_siblings_error(struct reply *reply)
{
    reply_error(reply, "ERR too many siblings: this key holds as many concurrent versions as "
                       "siblings-max allows; read them with RF.GET and write with that context; "
                       "nothing was written");
}

/* Report how many replicas were needed and how many responded. An immediate failure means that too
 * few replicas were connected. */
static void reply_no_quorum(struct reply *reply, const struct op_result *result, bool is_write)
{
    const char *suffix = is_write ? "; nothing was applied" : "";

    if (result->waited_ms == 0) {
        reply_error_printf(
            reply, "TRYAGAIN no quorum: slot %u needs %u of its replicas, %u can be reached%s",
            result->slot, result->needed, result->got, suffix);
    } else if (result->got >= result->needed) {
        reply_error_printf(reply,
                           "TRYAGAIN slot %u: enough replicas are reachable, but they or this node "
                           "are overloaded: timed out after %u ms%s",
                           result->slot, result->waited_ms, suffix);
    } else {
        reply_error_printf(
            reply, "TRYAGAIN no quorum: slot %u needs %u of its replicas, %u answered in %u ms%s",
            result->slot, result->needed, result->got, result->waited_ms, suffix);
    }
}

static void reply_disk_full(struct reply *reply, const struct op_result *result, bool is_write)
{
    if (result->needed == 0) {
        reply_error(reply, "MISCONF writes are refused: less than disk-reserve is free on this "
                           "node; nothing was applied");
        return;
    }
    reply_error_printf(
        reply,
        is_write ? "MISCONF writes are refused: slot %u needs %u of its replicas, %u "
                   "with free space above disk-reserve; nothing was applied"
                 : "MISCONF too few replicas have the newest value, and the others have no "
                   "space for it: slot %u needs %u of its replicas, %u with free "
                   "space above disk-reserve",
        result->slot, result->needed, result->got);
}

struct bytes outcome_blocked_error(struct clients *clients, uint16_t partition)
{
    const struct view *view = clients_view(clients);
    const struct place *place = view->place;
    const char *names = "";

    if (place == NULL || partition >= place->partitions_count) {
        return BYTES_LITERAL(ERROR_BLOCKED);
    }
    for (unsigned i = 0; i < place_replicas_count(place); i++) {
        const struct view_member *member = &view->members[place_replicas(place, partition)[i]];
        names = arena_printf(&clients->arena, "%s%s%s%s", names, i > 0 ? ", " : "", member->name,
                             member->live ? "" : " (down)");
    }
    return bytes_of(arena_printf(
        &clients->arena,
        ERROR_BLOCKED " whose outcome is stored in partition %u (slots %u-%u), which needs %u of "
                      "%s; nothing was applied",
        partition, slot_partition_first(partition, place->partitions_count),
        slot_partition_first(partition + 1U, place->partitions_count) - 1U, MAX(view->r, view->w),
        names));
}

bool outcome_check(struct reply *reply, const struct op_result *result, bool is_write)
{
    switch (result->outcome) {
    case OUTCOME_DONE:
        return true;
    case OUTCOME_NO_QUORUM:
        reply_no_quorum(reply, result, is_write);
        return false;
    case OUTCOME_UNCERTAIN:
        if (is_write && !MUTANT(timeout_means_failed)) {
            reply_error_printf(
                reply,
                "UNCERTAIN slot %u needs %u of its replicas, %u acknowledged in %u ms; "
                "the write may still take effect",
                result->slot, result->needed, result->got, result->waited_ms);
        } else { /* A read changes nothing, so a retry is safe. */
            reply_no_quorum(reply, result, false);
        }
        return false;
    case OUTCOME_BUSY:
        reply_error(reply, "BUSY too many operations in flight; nothing was applied");
        return false;
    case OUTCOME_UNREADABLE:
        if (result->needed == 0) {
            reply_error(reply, "TRYAGAIN unreadable: this node cannot fetch all chunks of the "
                               "large value now; try another node");
            return false;
        }
        reply_error_printf(
            reply, "TRYAGAIN unreadable: slot %u needs %u of its replicas, %u can read the key",
            result->slot, result->needed, result->got);
        return false;
    case OUTCOME_DISK_FULL:
        reply_disk_full(reply, result, is_write);
        return false;
    case OUTCOME_TOO_MANY_SIBLINGS:
        reply_siblings_error(reply);
        return false;
    case OUTCOME_SIBLINGS:
        reply_error(reply, "ERR this key holds several concurrent versions; read them with RF.GET "
                           "and write one with that context first; nothing was written");
        return false;
    case OUTCOME_NOT_INTEGER:
        reply_error(reply, "ERR value is not an integer or out of range");
        return false;
    case OUTCOME_OVERFLOW:
        reply_error(reply, "ERR increment or decrement would overflow");
        return false;
    case OUTCOME_NOT_FLOAT:
        reply_error(reply, "ERR value is not a valid float");
        return false;
    case OUTCOME_NOT_FINITE:
        reply_error(reply, "ERR increment would produce NaN or Infinity");
        return false;
    case OUTCOME_WRONG_TYPE:
        reply_error(reply, ERROR_WRONG_TYPE);
        return false;
    case OUTCOME_BLOCKED:
        reply_error_bytes(reply,
                          result->value.size > 0 ? result->value : BYTES_LITERAL(ERROR_BLOCKED));
        return false;
    }
    return false;
}

bool outcome_check_string(struct reply *reply, const struct op_result *result, bool is_write)
{
    if (!outcome_check(reply, result, is_write)) {
        return false;
    }
    if (result->type != VALUE_STRING) {
        reply_error(reply, ERROR_WRONG_TYPE);
    }
    return result->type == VALUE_STRING;
}

void outcome_record_write(struct call *call, const struct op_result *result)
{
    struct session *session = call->session;

    if (session == NULL) {
        return;
    }
    const struct view *view = clients_view(call->clients);
    /* A cluster with fewer members than N uses its own W, whatever is requested. */
    bool is_small = view->n < call->clients->options->n;
    unsigned acks = is_small || call->consistency.w == 0
                        ? view->w
                        : MIN((unsigned)call->consistency.w, view->n);
    bool done = result->outcome == OUTCOME_DONE;
    if (done && result->fallbacks > call->fallbacks) {
        call->fallbacks = result->fallbacks;
    }
    unsigned other_replicas = acks > call->fallbacks ? acks - 1U - call->fallbacks : 0;
    session->last_write.exists = true;
    session->last_write.succeeded = done;
    session->last_write.other_replicas = done ? (uint8_t)other_replicas : 0;
    session->last_write.fallbacks = call->fallbacks;
}

void outcome_on_written(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        reply_ok(&reply);
    }
    call_finish(call);
}

void outcome_on_removed(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        reply_integer(&reply, result->removed);
    }
    call_finish(call);
}
