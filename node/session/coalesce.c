/* node/session/coalesce.c - commands for one key that have waited together become one operation.
 *
 * A connection's commands for one key are carried out one after the other, and each write takes a
 * round to the other owners and a sync. Those that wait behind it are all under way, as their
 * client sees it: they may as well take effect at one moment, in their order and with nobody else's
 * in between. So of several SETs the last one is written for all of them, one GET reads for all,
 * and one INCR adds the sum of all; what each is answered follows from that.
 *
 *     SET k 1 | SET k 2, SET k 3, SET k 4 | INCR k, INCR k
 *     at once | once the first has ended  | then
 */
#include "node/command/dispatch.h"

#include "base/mutant.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct join_member {
    uint64_t token;
    int64_t amount; /* Of an INCR. */
};

struct join {
    enum join_kind kind;
    uint32_t room, count;
    uint32_t first, end; /* The operation in flight stands for these members. */
    int64_t sum;
    bool under_way, starting;
    bool overflows; /* Their sum, but perhaps not the first of them. */
    struct op op;   /* Of the last member. */
    uint8_t *key;   /* Outlives what `op` borrows: INCRs can take several operations. */
    struct join_member members[];
};

enum join_kind join_kind_of(const struct command *command, uint32_t argc)
{
    if (command->run == run_get) {
        return JOIN_GET;
    }
    if (command->run == run_setex || (command->run == run_set && argc == 3)) {
        return JOIN_SET; /* With options it may go by what it finds. */
    }
    bool counts = command->run == run_count && command->variant != COUNT_INCRBYFLOAT;
    return counts ? JOIN_COUNT : JOIN_NONE; /* Sums of fractions depend on their order. */
}

void join_begin(struct clients *clients, enum join_kind kind, uint32_t room)
{
    struct join *join = mem_alloc_zero(1, sizeof(*join) + room * sizeof(join->members[0]));

    ASSERT(clients->join == NULL);
    ASSERT(kind != JOIN_NONE);
    join->kind = kind;
    join->room = room;
    clients->join = join;
}

void join_add(struct clients *clients, uint64_t token, const struct op *op)
{
    struct join *join = clients->join;
    struct join_member *member = &join->members[join->count++];
    bool first = join->count == 1, wants_old = join->op.want_old || op->want_old;

    ASSERT(join->count <= join->room);
    member->token = token;
    if (join->kind == JOIN_COUNT) {
        bool good = bytes_to_i64(op->value, &member->amount);
        ASSERT(good);
    }
    if (first) {
        join->key = mem_alloc(op->key.size);
        memcpy(join->key, op->key.data, op->key.size);
    } else {
        turns_weigh(clients, &clients->requests[(uint32_t)token], 0);
    }
    if (first || !MUTANT(coalesce_first_only)) {
        join->op = *op;
    }
    join->op.key = (struct bytes){join->key, op->key.size};
    join->op.want_old = wants_old;
}

/* Have the next operation stand for as many amounts as can be added at once, `most` of them. Where
 * all have the same sign none overflows unless their sum does. */
static void sum_up(struct join *join, uint32_t most)
{
    bool up = false, down = false;
    int64_t next;

    join->sum = 0;
    for (join->end = join->first; join->end < join->first + most; join->end++) {
        int64_t amount = join->members[join->end].amount;
        up = up || amount > 0;
        down = down || amount < 0;
        if ((up && down) || __builtin_add_overflow(join->sum, amount, &next)) {
            break;
        }
        join->sum = MUTANT(coalesce_first_only) && join->end > join->first ? join->sum : next;
    }
}

/* Begin operations until one does not end at once. */
static void run(struct clients *clients, struct join *join)
{
    while (join->first < join->count) {
        struct op op = join->op;
        uint64_t token = join->members[join->first].token;
        struct request *request = &clients->requests[(uint32_t)token];
        char text[24];

        join->end = join->count;
        if (join->kind == JOIN_COUNT) {
            uint32_t most = join->overflows ? 1 : join->count - join->first;
            sum_up(join, most);
            (void)snprintf(text, sizeof(text), "%" PRId64, join->sum);
            op.value = bytes_of(text);
        }
        ASSERT(join->end > join->first);
        join->under_way = join->starting = true;
        request->join = join;
        turns_weigh(clients, request, MAX(request->weight, 1U));
        clients->io.start(clients->io.context, &op, token);
        join->starting = false;
        if (join->under_way) {
            return;
        }
    }
    join_free(join);
}

void join_go(struct clients *clients)
{
    struct join *join = clients->join;

    clients->join = NULL;
    run(clients, join);
}

void join_free(struct join *join)
{
    if (join != NULL) {
        mem_free(join->key);
        mem_free(join);
    }
}

/* Tell each member what it would have been told, had they come one by one. */
static void answer(struct clients *clients, struct join *join, const struct op_result *result)
{
    uint32_t first = join->first, end = join->end;
    bool done = result->outcome == OUTCOME_DONE;
    int64_t number = 0;
    bool counts = done && join->kind == JOIN_COUNT && bytes_to_i64(result->value, &number);
    uint64_t before = (uint64_t)number - (uint64_t)join->sum;
    char text[24];

    join->first = end;
    for (uint32_t i = first; i < end; i++) {
        struct op_result own = *result;
        if (done && join->kind != JOIN_GET) {
            own.found = result->found || i > first; /* By then the key was there. */
        }
        if (counts) {
            before += (uint64_t)join->members[i].amount;
            (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)before);
            own.value = bytes_of(text);
        }
        call_on_op(clients, join->members[i].token, &own);
    }
}

void join_on_op(struct clients *clients, struct join *join, const struct op_result *result)
{
    bool starved = result->outcome == OUTCOME_NO_QUORUM &&
                   join->op.waited_ms + result->waited_ms >= join->op.timeout_ms;

    join->under_way = false;
    join->end = starved ? join->count : join->end; /* The others have waited as long. */
    join->overflows = result->outcome == OUTCOME_OVERFLOW && join->end - join->first > 1;
    if (!join->overflows) {
        answer(clients, join, result);
    }
    if (!join->starting) {
        run(clients, join);
    }
}
