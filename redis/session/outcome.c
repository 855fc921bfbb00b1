#include "redis/session/outcome.h"

#include "base/mutant.h"
#include "redis/session/call.h"
#include "redis/session/session.h"
#include "redis/types/data.h"
#include "ring/slot.h"

#define ERROR_BLOCKED "TRYAGAIN blocked: a key belongs to an unfinished transaction"

/* The errors that need no details. */
static const char *const ERRORS[OUTCOME_END] = {
    [OUTCOME_BUSY] = "BUSY too many operations in flight; nothing was applied",
    [OUTCOME_TOO_MANY_SIBLINGS] =
        "ERR too many siblings: this key holds as many concurrent versions as siblings-max allows, "
        "or they would be too large together; read them with RF.GET and write with that context; "
        "nothing was written",
    [OUTCOME_SIBLINGS] = ERROR_SIBLINGS,
    [OUTCOME_NOT_INTEGER] = "ERR value is not an integer or out of range",
    [OUTCOME_OVERFLOW] = "ERR increment or decrement would overflow",
    [OUTCOME_NOT_FLOAT] = "ERR value is not a valid float",
    [OUTCOME_NOT_FINITE] = "ERR increment would produce NaN or Infinity",
    [OUTCOME_WRONG_TYPE] = ERROR_WRONG_TYPE,
    [OUTCOME_BLOCKED] = ERROR_BLOCKED,
    [OUTCOME_CONFLICT] = "TRYAGAIN another transaction has changed a key; nothing was applied",
    [OUTCOME_KEYS_LIMIT] =
        "ERR the transaction uses more keys than txn-max-keys; nothing was applied",
    [OUTCOME_SIZE_LIMIT] =
        "ERR the transaction uses more bytes than txn-max-bytes; " ADVICE_SIZE_LIMIT
        "; nothing was applied",
    [OUTCOME_TIME_LIMIT] = "TRYAGAIN the transaction did not commit within txn-max-time-ms, or its "
                           "node was paused or cut off; nothing was applied",
    [OUTCOME_NO_MEMORY] = ERROR_NO_MEMORY,
    [OUTCOME_MEMORY_LIMIT] = "ERR the command needs more memory than three quarters of "
                             "maxmemory-clients; nothing was applied",
    /* Clients would send the script to the next node after TRYAGAIN. */
    [OUTCOME_SCRIPT_LOST] = "ERR the node that was running the script has failed, so the script is "
                            "not run again; nothing was applied",
    [OUTCOME_CLIENT_LEFT] = ERROR_CLIENT_LEFT,
    [OUTCOME_DISPUTED] = "TRYAGAIN the clocks of the nodes disagree on whether a key or field has "
                         "expired (see `ringfort status`); nothing was applied",
};

/* What is known about a failure. An operation has counted the replicas of its slot, while a
 * transaction only names a partition. */
struct failure {
    enum outcome outcome;
    bool is_write;
    const struct op_result *op; /* NULL for a transaction. */
    uint16_t partition;
    struct bytes blocked; /* From outcome_blocked_error, or empty. */
};

/* Report how many replicas were needed and how many responded. An immediate failure means that too
 * few replicas were connected. */
static void reply_no_quorum(struct reply *reply, const struct failure *failure)
{
    const struct op_result *result = failure->op;
    bool is_slow = failure->outcome == OUTCOME_SLOW_QUORUM;
    const char *cause = is_slow ? "timeout" : "no quorum";
    const char *suffix = failure->is_write ? "; nothing was applied" : "";

    if (result == NULL) {
        reply_error_printf(reply, "TRYAGAIN %s: too few replicas of partition %u answered%s", cause,
                           failure->partition, suffix);
    } else if (result->waited_ms == 0 && !is_slow) {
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
            reply, "TRYAGAIN %s: slot %u needs %u of its replicas, %u answered in %u ms%s", cause,
            result->slot, result->needed, result->got, result->waited_ms, suffix);
    }
}

static void reply_uncertain(struct reply *reply, const struct failure *failure)
{
    const struct op_result *result = failure->op;

    if (!failure->is_write || MUTANT(timeout_means_failed)) {
        reply_no_quorum(reply, failure); /* A read changes nothing, so a retry is safe. */
    } else if (result == NULL) {
        reply_error_printf(reply,
                           "UNCERTAIN too few replicas of partition %u confirmed the outcome; the "
                           "transaction may still take effect, as a whole",
                           failure->partition);
    } else {
        reply_error_printf(reply,
                           "UNCERTAIN slot %u needs %u of its replicas, %u acknowledged in %u ms; "
                           "the write may still take effect",
                           result->slot, result->needed, result->got, result->waited_ms);
    }
}

static void reply_unreadable(struct reply *reply, const struct failure *failure)
{
    const struct op_result *result = failure->op;

    if (result == NULL) {
        reply_error_printf(reply,
                           "TRYAGAIN unreadable: too few replicas of partition %u can read the key",
                           failure->partition);
    } else {
        reply_error_printf(
            reply, "TRYAGAIN unreadable: slot %u needs %u of its replicas, %u can read the key",
            result->slot, result->needed, result->got);
    }
}

static void reply_disk_full(struct reply *reply, const struct failure *failure)
{
    const struct op_result *result = failure->op;

    if (result == NULL) {
        reply_error_printf(reply,
                           "MISCONF writes are refused: too few replicas of partition %u have free "
                           "space above disk-reserve; nothing was applied",
                           failure->partition);
    } else if (result->needed == 0) {
        reply_error(reply, "MISCONF writes are refused: less than disk-reserve is free on this "
                           "node; nothing was applied");
    } else {
        reply_error_printf(
            reply,
            failure->is_write
                ? "MISCONF writes are refused: slot %u needs %u of its replicas, %u with free "
                  "space above disk-reserve; nothing was applied"
                : "MISCONF too few replicas have the newest value, and the others have no space "
                  "for it: slot %u needs %u of its replicas, %u with free space above disk-reserve",
            result->slot, result->needed, result->got);
    }
}

static void reply_failure(struct reply *reply, const struct failure *failure)
{
    if (outcome_lacks_responses(failure->outcome)) {
        reply_no_quorum(reply, failure);
    } else if (failure->outcome == OUTCOME_UNCERTAIN) {
        reply_uncertain(reply, failure);
    } else if (failure->outcome == OUTCOME_UNREADABLE) {
        reply_unreadable(reply, failure);
    } else if (failure->outcome == OUTCOME_DISK_FULL) {
        reply_disk_full(reply, failure);
    } else if (failure->outcome == OUTCOME_WRONG_TYPE && failure->op != NULL &&
               failure->op->type == VALUE_PAGED_STRING) {
        reply_error(reply, "WRONGTYPE this string is stored as pages, and cannot become a "
                           "sibling; RF.GET gives a context to replace it, unless it is changing "
                           "or exceeds 8 MB; otherwise use GET and DEL");
    } else if (failure->outcome == OUTCOME_BLOCKED && failure->blocked.size > 0) {
        reply_error_bytes(reply, failure->blocked);
    } else {
        ASSERT(ERRORS[failure->outcome] != NULL);
        reply_error(reply, ERRORS[failure->outcome]);
    }
}

struct bytes outcome_blocked_error(struct clients *clients, uint16_t partition)
{
    const struct cluster_view *view = clients_view(clients);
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
    return bytes_of(
        arena_printf(&clients->arena,
                     ERROR_BLOCKED " that also uses partition %u (slots %u-%u), which needs %u of "
                                   "%s; nothing was applied",
                     partition, slot_partition_first(partition, place->partitions_count),
                     slot_partition_first(partition + 1U, place->partitions_count) - 1U,
                     MAX(view->r, view->w), names));
}

bool outcome_check(struct reply *reply, const struct op_result *result, bool is_write)
{
    if (result->outcome != OUTCOME_DONE) {
        reply_failure(reply, &(struct failure){.outcome = result->outcome,
                                               .is_write = is_write,
                                               .op = result,
                                               .blocked = result->value});
    }
    return result->outcome == OUTCOME_DONE;
}

void outcome_reply_txn_error(struct reply *reply, struct clients *clients,
                             const struct txn_result *result)
{
    struct failure failure = {
        .outcome = result->outcome, .is_write = true, .partition = result->partition};

    if (result->outcome == OUTCOME_BLOCKED) {
        failure.blocked = outcome_blocked_error(clients, result->partition);
    }
    reply_failure(reply, &failure);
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
    const struct cluster_view *view = clients_view(call->clients);
    /* A cluster with fewer members than N uses its own W, whatever is requested. */
    bool is_small = view->n < call->clients->options->n;
    unsigned acks = is_small || call->consistency.w == 0
                        ? view->w
                        : MIN((unsigned)call->consistency.w, view->n);
    bool done = result->outcome == OUTCOME_DONE;
    if (call->consistency.regional) {
        acks = consistency_quorum_size(view, &call->consistency, call->consistency.w);
    }
    if (call->consistency.chosen_w == 0 && result->needed > 0) {
        acks = MIN(acks, (unsigned)result->needed); /* The default may have fallen meanwhile. */
    }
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
