#include "tests/sim/check/counter.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/sim.h"

enum { AMOUNT_MAX = 9, TEXT_SIZE_MAX = 1 << 20 };

/* In a counter's history, LIN_GETSET is an INCRBY of `value`, and SET and DEL reset the counter. A
 * result is the returned number plus one, and 0 is nil. */

static bool resets(const struct history_op *op)
{
    return (op->kind == LIN_SET || op->kind == LIN_DEL) && op->status != HISTORY_REFUSED;
}

static bool adds(const struct history_op *op)
{
    return op->kind == LIN_GETSET && op->status != HISTORY_REFUSED;
}

/* Send a command on a counter. The bounds need strong reads, also in the quorum database. */
static void send_strong(struct sim *sim, struct sim_client *client, const struct command *command,
                        const struct bytes *args, size_t count)
{
    struct bytes all[6] = {bytes_of("RF.WITH"), bytes_of("CONSISTENCY"), bytes_of("linearizable")};
    size_t skip = sim->workload.keys[command->keys[0]].class == KEY_COUNTER ? 0 : 3;
    memcpy(all + 3, args, count * sizeof(*args));
    client_send(sim, client, command, all + skip, 3 + count - skip);
}

/* Send PERSIST, or EXPIRE with a TTL longer than any run. Neither may change the sum. */
static void send_ttl_update(struct sim *sim, struct sim_client *client, unsigned key)
{
    struct command command = {.kind = COMMAND_TTL_UPDATE, .keys_count = 1, .keys[0] = key};
    bool persist = prng_chance(&sim->prng, 3);
    const struct bytes args[] = {bytes_of(persist ? "PERSIST" : "EXPIRE"),
                                 bytes_of(sim->workload.keys[key].name), bytes_of("1000000000")};
    command.ops[0] = history_add(
        &sim->workload.keys[key].history,
        &(struct history_op){.kind = LIN_GET, .invoke = ++sim->stamp, .client = client->index});
    send_strong(sim, client, &command, args, persist ? 2 : 3);
}

void counter_send(struct sim *sim, struct sim_client *client, unsigned key)
{
    const struct sim_key *to = &sim->workload.keys[key];
    bool write = percent(&sim->prng, sim->swarm.write_percent);
    /* Odd keys are never reset, so a reset cannot hide a lost increment there. */
    bool reset = write && key % 2 == 0 && percent(&sim->prng, sim->swarm.delete_percent / 2);
    bool set = reset && prng_chance(&sim->prng, 2);
    if (write && !reset && percent(&sim->prng, sim->swarm.ttl_percent)) {
        send_ttl_update(sim, client, key);
        return;
    }
    uint64_t amount = 1 + prng_below(&sim->prng, AMOUNT_MAX);
    char number[24];
    (void)snprintf(number, sizeof(number), "%" PRIu64, set ? 0 : amount);
    struct command command = {.kind = set     ? COMMAND_SET
                                      : reset ? COMMAND_DEL
                                      : write ? COMMAND_INCR
                                              : COMMAND_GET,
                              .keys_count = 1,
                              .keys[0] = key};
    enum lin_kind kind = set ? LIN_SET : reset ? LIN_DEL : write ? LIN_GETSET : LIN_GET;
    const char *name = set ? "SET" : reset ? "DEL" : write ? "INCRBY" : "GET";
    command.ops[0] =
        history_add(&sim->workload.keys[key].history, &(struct history_op){
                                                          .kind = kind,
                                                          .value = kind == LIN_GETSET ? amount : 0,
                                                          .invoke = ++sim->stamp,
                                                          .invoke_ns = sim->now_ns,
                                                          .client = client->index,
                                                      });
    const struct bytes args[] = {bytes_of(name), bytes_of(to->name), bytes_of(number)};
    send_strong(sim, client, &command, args, set || kind == LIN_GETSET ? 3 : 2);
}

bool counter_on_reply(struct sim *sim, const struct command *command,
                      const struct resp_value *reply)
{
    struct history *history = &sim->workload.keys[command->keys[0]].history;
    int64_t number = 0;
    uint64_t result = LIN_ANY;
    bool good = false;
    if (command->kind == COMMAND_INCR) {
        number = reply->integer;
        good = reply->type == RESP_INTEGER && number > 0;
        result = (uint64_t)number + 1;
    } else if (command->kind == COMMAND_GET) {
        good = reply->type == RESP_NIL ||
               (reply->type == RESP_BULK && bytes_to_i64(reply->text, &number) && number >= 0);
        result = reply->type == RESP_NIL ? 0 : (uint64_t)number + 1;
    } else {
        good = command->kind == COMMAND_SET ? resp_is_simple(reply, "OK")
                                            : reply->type == RESP_INTEGER;
    }
    if (good) {
        history_done(history, command->ops[0], ++sim->stamp, sim->now_ns, result);
    }
    return good;
}

static void fail(struct sim *sim, const struct sim_key *key, size_t index, const char *detail,
                 uint64_t bound)
{
    const struct history_op *op = &key->history.ops[index];
    struct buf text;
    buf_init(&text, TEXT_SIZE_MAX);
    history_print(&key->history, index, &text);
    sim_fail(sim, CHECK_COUNTER, "key %s: operation %zu returned %" PRIu64 ", %s %" PRIu64,
             key->name, index, op->result == 0 ? 0 : op->result - 1, detail, bound);
    sim_explain(sim, (const char *)text.data, text.size);
    buf_release(&text);
}

/* Check that operation `index` returned a number within the possible bounds. */
static bool check_bounds(struct sim *sim, const struct sim_key *key, size_t index)
{
    const struct history *history = &key->history;
    const struct history_op *op = &history->ops[index];
    /* Increments that ended before `gone` were reset, and those begun after `kept` were not. */
    uint64_t gone = 0, kept = 0;
    uint64_t least = 0, most = 0, shown = op->result == 0 ? 0 : op->result - 1;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *reset = &history->ops[i];
        if (resets(reset) && reset->status == HISTORY_DONE && reset->ret < op->invoke) {
            gone = MAX(gone, reset->invoke);
        }
        if (resets(reset) && reset->invoke < op->ret) {
            kept = MAX(kept, reset->status == HISTORY_DONE ? reset->ret : LIN_NEVER);
        }
    }
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *add = &history->ops[i];
        if (!adds(add)) {
            continue;
        }
        bool done = add->status == HISTORY_DONE;
        bool mine = i == index;
        least += mine || (done && add->invoke > kept && add->ret < op->invoke) ? add->value : 0;
        most += mine || ((!done || add->ret > gone) && add->invoke < op->ret) ? add->value : 0;
    }
    if (shown < least) {
        fail(sim, key, index, "but the acknowledged sum is", least);
    } else if (shown > most) {
        fail(sim, key, index, "but the highest possible sum is", most);
    }
    return sim->failed == CHECK_NONE;
}

/* Check that operation `index` returned no less than any earlier operation. */
static void check_order(struct sim *sim, const struct sim_key *key, size_t index)
{
    const struct history *history = &key->history;
    const struct history_op *op = &history->ops[index];
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *before = &history->ops[i];
        bool shows =
            before->status == HISTORY_DONE && before->ret < op->invoke && before->result != LIN_ANY;
        uint64_t more = op->kind == LIN_GETSET ? op->value : 0;
        if (shows && op->result < before->result + (before->result == 0 ? 0 : more)) {
            fail(sim, key, index, "but an earlier operation returned", before->result - 1);
            return;
        }
    }
}

/* Check that no other increment covers any of the numbers that increment `index` added. */
static void check_unique(struct sim *sim, const struct sim_key *key, size_t index)
{
    const struct history_op *op = &key->history.ops[index];
    for (size_t i = 0; i < index && op->kind == LIN_GETSET; i++) {
        const struct history_op *other = &key->history.ops[i];
        if (other->kind == LIN_GETSET && other->status == HISTORY_DONE &&
            other->result - other->value < op->result && op->result - op->value < other->result) {
            fail(sim, key, index, "which overlaps the increment that returned", other->result - 1);
            return;
        }
    }
}

bool counter_is_reset(const struct sim_key *key)
{
    for (size_t i = 0; i < key->history.count; i++) {
        if (resets(&key->history.ops[i])) {
            return true;
        }
    }
    return false;
}

void counter_check(struct sim *sim, unsigned index)
{
    const struct sim_key *key = &sim->workload.keys[index];
    bool deleted = counter_is_reset(key);
    for (size_t i = 0; i < key->history.count && sim->failed == CHECK_NONE; i++) {
        const struct history_op *op = &key->history.ops[i];
        bool shows = op->kind == LIN_GET || op->kind == LIN_GETSET;
        /* Excuse: If a counter is ever set or deleted, its results are checked against bounds, but
         * not for their order or uniqueness. */
        if (shows && op->status == HISTORY_DONE && op->result != LIN_ANY &&
            check_bounds(sim, key, i) && !deleted) {
            check_order(sim, key, i);
            if (key->class == KEY_SEQUENCE) {
                check_unique(sim, key, i);
            }
        }
    }
}
