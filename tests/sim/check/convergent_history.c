#include "tests/sim/check/convergent_history.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "tests/sim/sim.h"

#define FOR_OPS(op, history)                                                                       \
    for (const struct convergent_op *op = (history)->ops, *op##_end = op + (history)->count;       \
         op < op##_end; op++)

/* The question which elements one reply may show. */
struct judge {
    struct sim *sim;
    const struct convergent_history *history;
    const struct convergent_op *read;
    const bool *may_have_ended; /* The result of that function for each operation. */
};

/* -- What a command has seen. */

static bool must_see(const struct sim *sim, const struct convergent_op *later,
                     const struct convergent_op *op)
{
    const struct layout *layout = &sim->swarm.layout;
    /* Excuse: In the simulator, the regional writes of a region that is lost for good may be
     * missing. */
    bool may_be_lost = layout->change == LAYOUT_LOSES_REGION && op->region == layout->count - 1;

    return op->status == OP_STATUS_DONE && op->ret < later->invoke &&
           (op->region == later->region || (later->invoke > sim->converged_stamp && !may_be_lost));
}

static bool may_see(const struct sim *sim, const struct convergent_op *later,
                    const struct convergent_op *op)
{
    return op != later && op->status != OP_STATUS_REFUSED && op->invoke < later->ret &&
           regions_earliest_ns(sim, op->region, later->region, op->invoke_ns) <= later->ret_ns;
}

/* Return whether the timestamp of `op` is surely below that of `later`, whatever that has seen. */
static bool is_older(const struct sim *sim, const struct convergent_op *op,
                     const struct convergent_op *later)
{
    return op->status == OP_STATUS_DONE && op->ret < later->invoke &&
           (int64_t)(op->timestamp_max >> 16) < wall_lowest_ms(sim, later->invoke_ns);
}

static bool adds(const struct convergent_op *op, unsigned element)
{
    bool writes = op->verb == VERB_PUT || op->verb == VERB_INCREMENT || op->verb == VERB_SET;

    return writes && op->element == element && op->status != OP_STATUS_REFUSED;
}

/* -- TTLs. The bounds allow for the differences between the clocks. */

static uint64_t skew_ns(const struct sim *sim)
{
    return (uint64_t)(sim->wall_high_ms - sim->wall_low_ms + 2) * NS_PER_MS;
}

static bool may_set_ttl(const struct convergent_op *op)
{
    return op->verb == VERB_EXPIRE && (op->status == OP_STATUS_UNKNOWN || op->has_effect);
}

static bool may_have_expired(const struct sim *sim, const struct convergent_op *ttl, uint64_t at_ns)
{
    return at_ns >= ttl->invoke_ns + ttl->amount * NS_PER_MS - skew_ns(sim);
}

static bool has_expired(const struct sim *sim, const struct convergent_op *ttl, uint64_t at_ns)
{
    return ttl->status == OP_STATUS_DONE &&
           at_ns > ttl->ret_ns + ttl->amount * NS_PER_MS + skew_ns(sim);
}

/* Return whether `next` has replaced `ttl` in time, both for the reply and for every write that
 * could have found the key expired. */
static bool extends(const struct judge *judge, const struct convergent_op *next,
                    const struct convergent_op *ttl)
{
    const struct sim *sim = judge->sim;

    if (next->verb != VERB_EXPIRE || !next->has_effect || !must_see(sim, next, ttl) ||
        may_have_expired(sim, ttl, next->ret_ns) || !must_see(sim, judge->read, next)) {
        return false;
    }
    FOR_OPS (op, judge->history) {
        if (op->verb != VERB_READ && may_have_expired(sim, ttl, op->ret_ns) &&
            !must_see(sim, op, next) && may_see(sim, judge->read, op)) {
            return false;
        }
    }
    return true;
}

/* Return whether `ttl` may have run out before the reply, without an extension. */
static bool may_have_ended(const struct judge *judge, const struct convergent_op *ttl)
{
    if (!may_set_ttl(ttl) || !may_have_expired(judge->sim, ttl, judge->read->ret_ns)) {
        return false;
    }
    FOR_OPS (next, judge->history) {
        if (extends(judge, next, ttl)) {
            return false;
        }
    }
    return true;
}

/* Return whether `add` belongs to a new life of the key, which began after the end of `ttl`. */
static bool is_after_expiry(const struct judge *judge, const struct convergent_op *add,
                            const struct convergent_op *ttl)
{
    const struct sim *sim = judge->sim;
    bool is_after = has_expired(sim, ttl, add->invoke_ns);

    FOR_OPS (op, judge->history) {
        is_after = is_after && (op->verb == VERB_READ || op->status == OP_STATUS_REFUSED ||
                                has_expired(sim, ttl, op->invoke_ns) || must_see(sim, add, op) ||
                                is_older(sim, op, add));
    }
    return is_after;
}

/* Return whether `ttl` has surely ended `add`: it has run out, and nothing can have replaced it. */
static bool has_ended(const struct judge *judge, const struct convergent_op *add,
                      const struct convergent_op *ttl)
{
    const struct sim *sim = judge->sim;

    if (!must_see(sim, ttl, add) || !has_expired(sim, ttl, judge->read->invoke_ns)) {
        return false;
    }
    FOR_OPS (op, judge->history) {
        if (may_set_ttl(op) && op != ttl && may_see(sim, judge->read, op) &&
            !has_expired(sim, ttl, op->invoke_ns)) {
            return false;
        }
    }
    return true;
}

/* -- Removals. */

/* Return whether `op` may have ended the entry that `add` wrote, as far as the reply has seen. */
static bool may_remove(const struct judge *judge, const struct convergent_op *op,
                       const struct convergent_op *add)
{
    const struct sim *sim = judge->sim;

    if (op == add || !may_see(sim, judge->read, op)) {
        return false;
    }
    switch (op->verb) {
    case VERB_PUT:
    case VERB_REMOVE:
        return op->element == add->element && may_see(sim, op, add);
    case VERB_SET:
        return !is_older(sim, op, add);
    case VERB_DELETE:
        return !is_older(sim, op, add) && !must_see(sim, add, op);
    case VERB_EXPIRE:
        return judge->may_have_ended[op - judge->history->ops] && !is_after_expiry(judge, add, op);
    default:
        return false;
    }
}

/* Return whether `op` may have ended a sum that the increment `add` continues. */
static bool may_end_sum(const struct judge *judge, const struct convergent_op *op,
                        const struct convergent_op *add)
{
    if (add->verb != VERB_INCREMENT || (op->verb != VERB_EXPIRE && must_see(judge->sim, add, op))) {
        return false;
    }
    FOR_OPS (first, judge->history) {
        if (first->verb == VERB_INCREMENT && first->element == add->element &&
            may_see(judge->sim, add, first) && may_remove(judge, op, first)) {
            return true;
        }
    }
    return false;
}

/* Return whether the reply must show `add`. Without `exactly`, a value that has replaced it will
 * do. */
static bool must_show(const struct judge *judge, const struct convergent_op *add, bool exactly)
{
    if (!must_see(judge->sim, judge->read, add)) {
        return false;
    }
    FOR_OPS (op, judge->history) {
        bool counts = exactly || (op->verb != VERB_PUT && op->verb != VERB_SET);
        /* Excuse: An increment of a convergent element may be lost with a sum whose removal it had
         * not seen. */
        if (counts && (may_remove(judge, op, add) || may_end_sum(judge, op, add))) {
            return false;
        }
    }
    return true;
}

/* Return whether `op` has found the element, and `add` is the only write that it can have found. */
static bool has_found(const struct judge *judge, const struct convergent_op *op,
                      const struct convergent_op *add)
{
    bool has_found = (op->present >> add->element & 1) != 0;

    FOR_OPS (other, judge->history) {
        has_found = has_found &&
                    (other == add || !adds(other, add->element) || !may_see(judge->sim, op, other));
    }
    return has_found;
}

/* Return the command that has surely removed `add` before the reply, or NULL. */
static const struct convergent_op *remover_of(const struct judge *judge,
                                              const struct convergent_op *add)
{
    const struct sim *sim = judge->sim;

    FOR_OPS (op, judge->history) {
        if (op == add || !op->has_effect || !must_see(sim, judge->read, op)) {
            continue;
        }
        bool by_name = (op->verb == VERB_PUT || op->verb == VERB_REMOVE) &&
                       op->element == add->element &&
                       (must_see(sim, op, add) || has_found(judge, op, add));
        bool by_time = (op->verb == VERB_SET || op->verb == VERB_DELETE) && is_older(sim, add, op);
        if (by_name || by_time || (op->verb == VERB_EXPIRE && has_ended(judge, add, op))) {
            return op;
        }
    }
    return NULL;
}

/* -- The checks. */

static void print_history(const struct judge *judge, unsigned element)
{
    static const char *const VERBS[] = {"read", "put", "increment", "remove",
                                        "set",  "del", "expire"};
    static const char *const STATUSES[] = {"unknown", "done", "refused"};
    struct buf text;

    buf_init(&text, 1 << 20);
    FOR_OPS (op, judge->history) {
        buf_printf(&text,
                   "%3zu n%u region %u %9.6f to %9.6f %-9s e%u %" PRIx64
                   " %s, effect %d, timestamps up to %" PRIx64,
                   (size_t)(op - judge->history->ops), op->node + 1, op->region,
                   (double)op->invoke_ns / 1e9,
                   op->ret_ns == UINT64_MAX ? 0 : (double)op->ret_ns / 1e9, VERBS[op->verb],
                   op->element, op->amount, STATUSES[op->status], op->has_effect,
                   op->timestamp_max);
        if ((op->observed >> element & 1) != 0) {
            buf_printf(&text, "; e%u is %s %" PRIx64, element,
                       (op->present >> element & 1) != 0 ? "present" : "absent",
                       op->numbers[element]);
        }
        buf_printf(&text, "\n");
    }
    sim_explain(judge->sim, (const char *)text.data, text.size);
    buf_release(&text);
}

static void fail(const struct judge *judge, enum check check, unsigned element, const char *problem,
                 const struct convergent_op *op)
{
    if (judge->sim->failed == CHECK_NONE) {
        sim_fail(judge->sim, check, "key %s, element e%u: the reply to operation %zu %s %zu",
                 judge->history->name, element, (size_t)(judge->read - judge->history->ops),
                 problem, (size_t)(op - judge->history->ops));
        print_history(judge, element);
    }
}

/* Check whether the element may be present, or absent. */
static void check_presence(const struct judge *judge, unsigned element)
{
    bool is_present = (judge->read->present >> element & 1) != 0;
    const struct convergent_op *remover = NULL;

    FOR_OPS (add, judge->history) {
        if (!adds(add, element) || !may_see(judge->sim, judge->read, add)) {
            continue;
        }
        if (!is_present && must_show(judge, add, false /* exactly */)) {
            fail(judge, CHECK_ELEMENT_LOST, element, "lacks the write of operation", add);
        }
        if (is_present && (remover = remover_of(judge, add)) == NULL) {
            return;
        }
    }
    if (is_present && remover != NULL) {
        fail(judge, CHECK_ELEMENT_RETURNS, element, "shows it after its removal by", remover);
    } else if (is_present) {
        fail(judge, CHECK_UNWRITTEN_VALUE, element, "shows it before any write, in", judge->read);
    }
}

static bool contains(uint64_t number, const struct convergent_op *add)
{
    return number / add->amount % 4 != 0;
}

/* Return whether the value in `number` may hide that of `add`, as a concurrent and later one. */
static bool may_hide(const struct judge *judge, uint64_t number, const struct convergent_op *add)
{
    FOR_OPS (shown, judge->history) {
        if (add->verb == VERB_PUT && shown->verb == VERB_PUT && adds(shown, add->element) &&
            contains(number, shown) && !is_older(judge->sim, shown, add)) {
            return true;
        }
    }
    return false;
}

/* Check which writes the number of an element contains. */
static void check_number(const struct judge *judge, unsigned element)
{
    uint64_t number = judge->read->numbers[element], explained = 0;
    unsigned values = 0;

    FOR_OPS (add, judge->history) {
        if (!adds(add, element) || !may_see(judge->sim, judge->read, add)) {
            continue;
        }
        if (!contains(number, add)) {
            if (must_show(judge, add, true /* exactly */) && !may_hide(judge, number, add)) {
                fail(judge, CHECK_ELEMENT_LOST, element, "lacks the amount of operation", add);
            }
            continue;
        }
        explained += add->amount;
        values += add->verb != VERB_INCREMENT;
        if (remover_of(judge, add) != NULL) {
            fail(judge, CHECK_ELEMENT_RETURNS, element, "has the removed amount of operation", add);
        }
    }
    if (explained != number || values > 1) {
        fail(judge, CHECK_COUNTER, element, "counts a write twice, or one that is unknown, in",
             judge->read);
    }
}

void convergent_history_check(struct sim *sim, const struct convergent_history *history)
{
    bool *ended = mem_alloc_zero(history->count + 1, sizeof(*ended));

    for (size_t i = 0; i < history->count && sim->failed == CHECK_NONE; i++) {
        const struct judge judge = {sim, history, &history->ops[i], ended};
        for (size_t j = 0; j < history->count && judge.read->observed != 0; j++) {
            ended[j] = may_have_ended(&judge, &history->ops[j]);
        }
        for (unsigned element = 0; element < ELEMENTS_MAX; element++) {
            if ((judge.read->observed >> element & 1) != 0) {
                check_presence(&judge, element);
            }
            if (judge.read->has_numbers && (judge.read->present >> element & 1) != 0) {
                check_number(&judge, element);
            }
        }
    }
    mem_free(ended);
}
