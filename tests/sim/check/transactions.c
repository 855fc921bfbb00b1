#include "tests/sim/check/transactions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/sim.h"

enum {
    ELEMENT_SIZE = 5, /* Four digits and a comma. */
    AMOUNT_MAX = 100,
    BALANCE_BIAS = 1 << 30, /* Makes every balance a positive audit value. */
    WORDS_MAX = 7 + 3 * COMMAND_KEYS_MAX,
    TOKEN_CLOCK_SPREAD_MAX_MS = 10000,
    PADDING_DATABASE = 7,
    PADDING_COMMANDS = 3, /* SELECT, MSET and SELECT. */
    PADDING_KEYS_MAX = 6000,
    PADDING_SIZE_MAX = 2 << 20,
};

/* Run the commands in ARGV, three words each. Only the first key is declared. */
static const char SCRIPT[] = "local replies = {} "
                             "for i = 1, #ARGV, 3 do "
                             "  local last = ARGV[i] == 'GET' and i + 1 or i + 2 "
                             "  replies[#replies + 1] = redis.call(unpack(ARGV, i, last)) "
                             "end "
                             "return replies";

/* One command under construction. */
struct words {
    struct bytes items[WORDS_MAX];
    char numbers[WORDS_MAX][24];
    size_t count;
};

static void add_word(struct words *words, const char *word)
{
    ASSERT(words->count < WORDS_MAX);
    words->items[words->count++] = bytes_of(word);
}

static void add_number(struct words *words, int64_t number)
{
    (void)snprintf(words->numbers[words->count], sizeof(words->numbers[0]), "%" PRId64, number);
    add_word(words, words->numbers[words->count]);
}

static void add_element(struct words *words, uint32_t element)
{
    ASSERT(element < 10000);
    (void)snprintf(words->numbers[words->count], sizeof(words->numbers[0]), "%04u,", element);
    add_word(words, words->numbers[words->count]);
}

static void send_word(struct sim *sim, struct sim_client *client, enum command_kind kind,
                      const char *word)
{
    const struct bytes args[] = {bytes_of(word)};
    client_send(sim, client, &(struct command){.kind = kind}, args, 1);
}

/* Send `name` followed by the keys of `command`. */
static void send_keys(struct sim *sim, struct sim_client *client, const struct command *command,
                      const char *name)
{
    struct words words = {0};
    add_word(&words, name);
    for (unsigned i = 0; i < command->keys_count; i++) {
        add_word(&words, sim->workload.keys[command->keys[i]].name);
    }
    client_send(sim, client, command, words.items, words.count);
}

/* Put up to `count` different keys of `class` into `command`, in random order. */
static void pick_keys(struct sim *sim, enum key_class class, uint64_t count,
                      struct command *command)
{
    unsigned all[SIM_KEYS_MAX], left = 0;
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        if (sim->workload.keys[i].class == class) {
            all[left++] = i;
        }
    }
    while (command->keys_count < MIN(count, (uint64_t)COMMAND_KEYS_MAX) && left > 0) {
        uint64_t at = prng_below(&sim->prng, left);
        command->keys[command->keys_count++] = all[at];
        all[at] = all[--left];
    }
}

/* Watch and read some keys. The reply to the MGET continues with the transaction. */
static void send_watch(struct sim *sim, struct sim_client *client, enum key_class class,
                       uint64_t count)
{
    struct command command = {.kind = COMMAND_WATCH};
    pick_keys(sim, class, count, &command);
    sim->transactions.watches[client->index] = (struct sim_watch){.conn = client->conn};
    send_keys(sim, client, &command, "WATCH");
    command.kind = COMMAND_WATCHED_MGET;
    send_keys(sim, client, &command, "MGET");
}

/* -- Lists. In a command, `ops[0]` is the transaction, and `marker` its number of watched reads. */

static void add_op(struct sim *sim, struct serial_txn *txn, enum serial_kind kind, unsigned key)
{
    ASSERT(txn->ops_count < SERIAL_OPS_MAX);
    txn->ops[txn->ops_count++] = (struct serial_op){
        .kind = kind,
        .key = key,
        .element = kind == SERIAL_READ ? 0 : serial_new_element(&sim->transactions.history),
    };
}

static enum serial_kind draw_kind(struct sim *sim, unsigned key)
{
    if (!percent(&sim->prng, sim->swarm.write_percent)) {
        return SERIAL_READ;
    }
    /* Odd keys are never replaced, so the order of all their appends is known. */
    bool replaces = key % 2 == 0 && percent(&sim->prng, sim->swarm.replace_percent);
    return replaces ? SERIAL_REPLACE : SERIAL_APPEND;
}

static void begin_txn(struct sim *sim, struct serial_txn *txn, struct command *command)
{
    txn->invoke = ++sim->stamp;
    command->ops[0] = serial_add(&sim->transactions.history, txn);
}

static void add_op_words(struct sim *sim, struct words *words, const struct serial_op *op,
                         bool is_padded)
{
    static const char *const NAMES[] = {
        [SERIAL_READ] = "GET", [SERIAL_APPEND] = "APPEND", [SERIAL_REPLACE] = "SET"};
    add_word(words, NAMES[op->kind]);
    add_word(words, sim->workload.keys[op->key].name);
    if (op->kind != SERIAL_READ || is_padded) {
        add_element(words, op->element);
    }
}

/* The further keys that a MULTI writes, in a database that nobody reads. */
struct padding {
    unsigned keys_count; /* 0: the transaction has none. */
    size_t value_size;
    unsigned name; /* Transactions with the same name share these keys too. */
};

/* Return a number from 1 to `max`. Half of them are drawn evenly from all orders of magnitude. */
static uint64_t draw_size(struct prng *prng, uint64_t max)
{
    if (prng_chance(prng, 2)) {
        max = 1 + ((max - 1) >> prng_below(prng, 12));
    }
    return 1 + prng_below(prng, max);
}

/* The padding depends only on the transaction, because a repetition must send the same commands. */
static struct padding padding_of(const struct sim *sim, const struct command *command)
{
    struct padding padding = {0};
    struct prng prng;

    prng_init(&prng, sim->swarm.seed ^ 0x504144ULL ^ (uint64_t)command->ops[0] << 32);
    if (percent(&prng, sim->swarm.padded_percent)) {
        padding.keys_count = (unsigned)draw_size(&prng, PADDING_KEYS_MAX);
        padding.value_size = draw_size(&prng, PADDING_SIZE_MAX / padding.keys_count);
        padding.name = (unsigned)prng_below(&prng, 2);
    }
    return padding;
}

/* Return the mask of the partitions that the padding needs. */
static uint32_t queue_padding(struct sim *sim, struct sim_client *client, struct padding padding)
{
    const struct command queued = {.kind = COMMAND_QUEUED};
    size_t count = 1 + 2 * (size_t)padding.keys_count;
    uint32_t partitions = 0;
    struct arena arena;

    arena_init(&arena, 4096);
    struct bytes select[] = {BYTES_LITERAL("SELECT"),
                             bytes_of(arena_printf(&arena, "%d", PADDING_DATABASE))};
    struct bytes value = {memset(arena_alloc(&arena, padding.value_size), 'p', padding.value_size),
                          padding.value_size};
    struct bytes *args = ARENA_ARRAY(&arena, struct bytes, count);
    args[0] = BYTES_LITERAL("MSET");
    for (unsigned i = 0; i < padding.keys_count; i++) {
        const char *name = arena_printf(&arena, "%u:%u", padding.name, i);
        partitions |= subject_of_name(sim, name).partitions;
        args[1 + 2 * i] = bytes_of(name);
        args[2 + 2 * i] = value;
    }
    client_send(sim, client, &queued, select, ARRAY_COUNT(select));
    client_send(sim, client, &queued, args, count);
    select[1] = bytes_of(arena_printf(&arena, "%u", client->database));
    client_send(sim, client, &queued, select, ARRAY_COUNT(select));
    arena_release(&arena);
    return partitions;
}

/* Send the operations of the transaction of `command`, other than its watched reads. */
static void send_ops(struct sim *sim, struct sim_client *client, const struct command *command,
                     enum sim_form form)
{
    const struct serial_txn *txn = &sim->transactions.history.txns[command->ops[0]];
    struct words words = {0};

    if (command->has_token) {
        add_word(&words, "RF.WITH");
        add_word(&words, "TOKEN");
        add_number(&words, (int64_t)command->ops[0]);
    }
    if (form == FORM_MULTI) {
        send_word(sim, client, COMMAND_OK, "MULTI");
        add_word(&words, "EXEC");
    } else if (form == FORM_SCRIPT) {
        add_word(&words, "EVAL");
        add_word(&words, SCRIPT);
        add_number(&words, 1);
        add_word(&words, sim->workload.keys[txn->ops[0].key].name);
    }
    for (uint64_t i = command->marker; i < txn->ops_count; i++) {
        struct words queued = {0};
        add_op_words(sim, form == FORM_MULTI ? &queued : &words, &txn->ops[i], form == FORM_SCRIPT);
        if (form == FORM_MULTI) {
            client_send(sim, client, &(struct command){.kind = COMMAND_QUEUED}, queued.items,
                        queued.count);
        }
    }
    struct command sent = *command;
    if (form == FORM_MULTI && padding_of(sim, command).keys_count > 0) {
        sent.padding_partitions = queue_padding(sim, client, padding_of(sim, command));
    }
    client_send(sim, client, &sent, words.items, words.count);
}

/* Give some requests a token, unless a clock or a disk may end the token early, or a paused node
 * may read a repetition after the token has expired. */
static void draw_token(struct sim *sim, const struct sim_client *client, struct command *command,
                       enum sim_form form)
{
    struct sim_transactions *transactions = &sim->transactions;
    const struct swarm *swarm = &sim->swarm;
    bool has_long_pauses =
        swarm->faults[FAULT_PAUSE] && swarm->load_ns / 1000000000 >= sim->options->txn_token_ttl_s;

    /* Excuse: Idempotency tokens are not tested in runs with wrong clocks, silently lost records,
     * clones, or pauses that can outlast a token. */
    command->has_token = command->marker == 0 && !has_long_pauses && !swarm->faults[FAULT_CLOCK] &&
                         !swarm->faults[FAULT_SILENT_LOSS] && !swarm->faults[FAULT_CLONE] &&
                         swarm->wall_spread_ms < TOKEN_CLOCK_SPREAD_MAX_MS &&
                         prng_chance(&sim->prng, 4);
    if (command->has_token) {
        transactions->tokens[transactions->tokens_count++ % SIM_TOKENS_MAX] = (struct sim_token){
            (uint32_t)command->ops[0], form, client->resp3, client->listener_mode, sim->now_ns};
    }
}

/* Repeat a recent request that has a token, whether it is in flight, has failed or has succeeded.
 */
static void send_repetition(struct sim *sim, struct sim_client *client)
{
    const struct sim_transactions *transactions = &sim->transactions;
    unsigned count = MIN(transactions->tokens_count, (unsigned)SIM_TOKENS_MAX);

    if (count == 0) {
        return;
    }
    uint64_t age = prng_below(&sim->prng, 1 + prng_below(&sim->prng, count));
    const struct sim_token *token =
        &transactions->tokens[(transactions->tokens_count - 1 - age) % SIM_TOKENS_MAX];
    const struct command command = {.kind = token->form == FORM_LONE ? COMMAND_LIST_ONE
                                                                     : COMMAND_LIST_EXEC,
                                    .ops[0] = token->txn,
                                    .has_token = true};
    /* An expired token executes again. Half of its TTL leaves room for delays and clock errors. */
    bool is_recent =
        (sim->now_ns - token->sent_ns) / 1000000000 < sim->options->txn_token_ttl_s / 2;
    if (is_recent && token->resp3 == client->resp3 &&
        token->listener_mode == client->listener_mode) {
        send_ops(sim, client, &command, token->form);
    }
}

static void send_lone(struct sim *sim, struct sim_client *client, enum serial_kind kind,
                      unsigned key)
{
    struct command command = {.kind = COMMAND_LIST_ONE, .keys_count = 1, .keys[0] = key};
    struct serial_txn txn = {0};
    add_op(sim, &txn, kind, key);
    begin_txn(sim, &txn, &command);
    if (kind == SERIAL_APPEND) {
        draw_token(sim, client, &command, FORM_LONE);
    }
    send_ops(sim, client, &command, FORM_LONE);
}

/* Send up to four operations, in MULTI or in a script. `txn` holds the watched reads, if there are
 * any. */
static void send_exec(struct sim *sim, struct sim_client *client, struct serial_txn *txn)
{
    struct command command = {.kind = COMMAND_LIST_EXEC, .marker = txn->ops_count};
    bool is_script = txn->ops_count == 0 && prng_chance(&sim->prng, 4);
    bool writes = false;

    for (uint64_t left = 1 + prng_below(&sim->prng, 4); left > 0; left--) {
        struct command one = {0};
        pick_keys(sim, KEY_LIST, 1, &one);
        add_op(sim, txn, draw_kind(sim, one.keys[0]), one.keys[0]);
        writes = writes || txn->ops[txn->ops_count - 1].kind != SERIAL_READ;
    }
    begin_txn(sim, txn, &command);
    if (writes) {
        draw_token(sim, client, &command, is_script ? FORM_SCRIPT : FORM_MULTI);
    }
    send_ops(sim, client, &command, is_script ? FORM_SCRIPT : FORM_MULTI);
}

/* Send MGET of some lists, or MSET of those that may be replaced. */
static void send_many(struct sim *sim, struct sim_client *client, bool write)
{
    struct command command = {.kind = COMMAND_LIST_MANY}, picked = {0};
    struct serial_txn txn = {0};
    struct words words = {0};

    pick_keys(sim, KEY_LIST, 2 + prng_below(&sim->prng, 3), &picked);
    add_word(&words, write ? "MSET" : "MGET");
    for (unsigned i = 0; i < picked.keys_count; i++) {
        if (write && picked.keys[i] % 2 != 0) {
            continue;
        }
        add_op(sim, &txn, write ? SERIAL_REPLACE : SERIAL_READ, picked.keys[i]);
        add_word(&words, sim->workload.keys[picked.keys[i]].name);
        if (write) {
            add_element(&words, txn.ops[txn.ops_count - 1].element);
        }
    }
    if (txn.ops_count > 0) {
        begin_txn(sim, &txn, &command);
        client_send(sim, client, &command, words.items, words.count);
    }
}

static void send_lists(struct sim *sim, struct sim_client *client, unsigned key)
{
    uint64_t what = prng_below(&sim->prng, 11);
    if (sim->swarm.has_many_lone_commands && !prng_chance(&sim->prng, 4)) {
        what = 0;
    }
    if (what == 10) {
        send_repetition(sim, client);
    } else if (what < 4) {
        send_lone(sim, client, draw_kind(sim, key), key);
    } else if (what < 8) {
        send_exec(sim, client, &(struct serial_txn){0});
    } else if (what < 9) {
        send_many(sim, client, percent(&sim->prng, sim->swarm.replace_percent));
    } else {
        send_watch(sim, client, KEY_LIST, 1 + prng_below(&sim->prng, 2));
    }
}

/* Store the result of one operation. Return false if the reply is invalid for it. */
static bool take_result(struct sim *sim, struct serial_op *op, const struct resp_value *reply)
{
    if (op->kind == SERIAL_REPLACE) {
        op->length = 1;
        return resp_is_simple(reply, "OK");
    }
    if (op->kind == SERIAL_APPEND) {
        op->length = (uint32_t)(reply->integer / ELEMENT_SIZE);
        return reply->type == RESP_INTEGER && op->length > 0 && reply->integer % ELEMENT_SIZE == 0;
    }
    op->length = reply->type == RESP_BULK ? (uint32_t)(reply->text.size / ELEMENT_SIZE) : 0;
    uint32_t *list = ARENA_ARRAY(&sim->transactions.history.arena, uint32_t, op->length + 1);
    for (uint32_t i = 0; i < op->length; i++) {
        list[i] = 0;
        for (unsigned digit = 0; digit < ELEMENT_SIZE - 1; digit++) {
            list[i] = list[i] * 10 + (uint32_t)(reply->text.data[i * ELEMENT_SIZE + digit] - '0');
        }
    }
    op->list = list;
    return reply->type == RESP_NIL || (op->length > 0 && reply->text.size % ELEMENT_SIZE == 0);
}

static bool lists_done(struct sim *sim, const struct sim_client *client,
                       const struct command *command, const struct resp_value *reply)
{
    struct serial_txn *txn = &sim->transactions.history.txns[command->ops[0]];
    bool is_array = reply->type == RESP_ARRAY, is_repetition = txn->status == SERIAL_COMMITTED;

    if (command->marker > 0 && reply->type == RESP_NIL) {
        sim_mark(sim, MARK_WATCH_FAILED);
        txn->status = SERIAL_ABORTED;
        return true;
    }
    bool is_mset = command->kind == COMMAND_LIST_MANY && txn->ops[0].kind == SERIAL_REPLACE;
    uint32_t padding_count = command->padding_partitions != 0 ? PADDING_COMMANDS : 0;
    if (is_array != (command->kind != COMMAND_LIST_ONE && !is_mset) ||
        (is_array && reply->items_count != txn->ops_count - command->marker + padding_count)) {
        return false;
    }
    for (uint64_t i = command->marker; i < txn->ops_count; i++) {
        uint32_t length = txn->ops[i].length;
        if (!take_result(sim, &txn->ops[i],
                         is_array ? &reply->items[i - command->marker] : reply) ||
            (is_repetition && txn->ops[i].length != length)) {
            return false;
        }
    }
    if (is_repetition) { /* It has returned the first reply. */
        sim_mark(sim, MARK_TOKEN_REPEATED);
        return true;
    }
    sim_mark(sim, MARK_LIST_COMMITTED);
    txn->status = SERIAL_COMMITTED;
    txn->ret = ++sim->stamp;
    /* A request with a token may have committed on another connection. */
    txn->connection = command->has_token ? 0 : client->conn + 1;
    return true;
}

/* -- Accounts. A missing account has the balance 0. */

static bool balance_of(const struct resp_value *reply, int64_t *out)
{
    *out = 0;
    return reply->type == RESP_NIL || (reply->type == RESP_BULK && bytes_to_i64(reply->text, out));
}

/* Move a random amount between the two keys of `accounts`: with SET if `balances` were read under
 * WATCH, otherwise with INCRBY. */
static void send_transfer(struct sim *sim, struct sim_client *client,
                          const struct command *accounts, const int64_t *balances)
{
    int64_t amount = 1 + (int64_t)prng_below(&sim->prng, AMOUNT_MAX);

    send_word(sim, client, COMMAND_OK, "MULTI");
    for (unsigned i = 0; i < 2; i++) {
        struct words words = {0};
        add_word(&words, balances != NULL ? "SET" : "INCRBY");
        add_word(&words, sim->workload.keys[accounts->keys[i]].name);
        add_number(&words, (balances != NULL ? balances[i] : 0) + (i == 0 ? -amount : amount));
        client_send(sim, client, &(struct command){.kind = COMMAND_QUEUED}, words.items,
                    words.count);
    }
    client_send(sim, client,
                &(struct command){.kind = COMMAND_TRANSFER, .marker = balances != NULL},
                &BYTES_LITERAL("EXEC"), 1);
}

static void send_bank(struct sim *sim, struct sim_client *client)
{
    struct command command = {.kind = COMMAND_TOTAL};
    if (!percent(&sim->prng, sim->swarm.write_percent)) {
        pick_keys(sim, KEY_ACCOUNT, COMMAND_KEYS_MAX, &command);
        ASSERT(command.keys_count == sim->swarm.keys[KEY_ACCOUNT]);
        send_keys(sim, client, &command, "MGET");
    } else if (prng_chance(&sim->prng, 2)) {
        send_watch(sim, client, KEY_ACCOUNT, 2);
    } else {
        pick_keys(sim, KEY_ACCOUNT, 2, &command);
        send_transfer(sim, client, &command, NULL);
    }
}

static bool total_done(struct sim *sim, const struct sim_client *client,
                       const struct command *command, const struct resp_value *reply)
{
    char *unbalanced = sim->transactions.unbalanced;
    int64_t total = 0, balance = 0;

    if (reply->type != RESP_ARRAY || reply->items_count != command->keys_count) {
        return false;
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        if (!balance_of(&reply->items[i], &balance)) {
            return false;
        }
        total += balance;
    }
    if (total != 0 && unbalanced[0] == '\0') {
        (void)snprintf(unbalanced, sizeof(sim->transactions.unbalanced),
                       "MGET through n%u returned the total %" PRId64 " at %" PRIu64 " us",
                       client->node + 1, total, sim->now_ns / 1000);
    }
    return true;
}

/* -- Both. */

/* Send the transaction that depends on the watched keys, whose values are in `reply`. */
static bool watched_done(struct sim *sim, struct sim_client *client, const struct command *command,
                         const struct resp_value *reply)
{
    bool is_list = sim->workload.keys[command->keys[0]].class == KEY_LIST;
    struct sim_watch *watch = &sim->transactions.watches[client->index];
    struct serial_txn txn = {0};
    int64_t balances[COMMAND_KEYS_MAX];
    bool good = reply->type == RESP_ARRAY && reply->items_count == command->keys_count;

    for (unsigned i = 0; i < command->keys_count && good; i++) {
        add_op(sim, &txn, SERIAL_READ, command->keys[i]);
        good = is_list ? take_result(sim, &txn.ops[i], &reply->items[i])
                       : balance_of(&reply->items[i], &balances[i]);
    }
    watch->conn = 0;
    if (!good || !watch->confirmed || sim->faults_ended) {
        send_word(sim, client, COMMAND_OK, "UNWATCH");
    } else if (is_list) {
        send_exec(sim, client, &txn);
    } else {
        send_transfer(sim, client, command, balances);
    }
    return good;
}

bool transactions_on_reply(struct sim *sim, struct sim_client *client,
                           const struct command *command, const struct resp_value *reply)
{
    int64_t balance = 0;
    switch (command->kind) {
    case COMMAND_QUEUED:
        return resp_is_simple(reply, "QUEUED");
    case COMMAND_WATCH:
        sim->transactions.watches[client->index].confirmed = true;
        return resp_is_simple(reply, "OK");
    case COMMAND_WATCHED_MGET:
        return watched_done(sim, client, command, reply);
    case COMMAND_TRANSFER:
        sim_mark(sim, reply->type == RESP_NIL ? MARK_WATCH_FAILED : MARK_TRANSFER_COMMITTED);
        return reply->type == RESP_NIL
                   ? command->marker != 0
                   : reply->type == RESP_ARRAY && reply->items_count == 2 &&
                         reply->items[0].type != RESP_ERROR && reply->items[1].type != RESP_ERROR;
    case COMMAND_TOTAL:
        return total_done(sim, client, command, reply);
    case COMMAND_BALANCE:
        return balance_of(reply, &balance);
    default:
        return lists_done(sim, client, command, reply);
    }
}

void transactions_on_error(struct sim *sim, struct sim_client *client,
                           const struct command *command, bool refused)
{
    bool of_lists = command->kind == COMMAND_LIST_ONE || command->kind == COMMAND_LIST_MANY ||
                    command->kind == COMMAND_LIST_EXEC;
    bool is_set = command->kind == COMMAND_LIST_ONE &&
                  sim->transactions.history.txns[command->ops[0]].ops[0].kind == SERIAL_REPLACE;
    if (!refused && !is_set && sim->swarm.only_slow) {
        sim_fail(sim, CHECK_CLEAN, "client %u: n%u replied -UNCERTAIN, but nodes are only slow",
                 client->index, client->node + 1);
    } else if (of_lists && refused && !command->has_token) {
        sim->transactions.history.txns[command->ops[0]].status = SERIAL_ABORTED;
    } else if (command->kind == COMMAND_WATCHED_MGET) {
        sim->transactions.watches[client->index].conn = 0;
        send_word(sim, client, COMMAND_OK, "UNWATCH");
    }
}

bool transactions_is_watching(const struct sim *sim, const struct sim_client *client)
{
    return sim->transactions.watches[client->index].conn == client->conn;
}

void transactions_send(struct sim *sim, struct sim_client *client, unsigned key)
{
    client_select(sim, client, sim->workload.keys[key].database);
    if (sim->workload.keys[key].class == KEY_LIST) {
        send_lists(sim, client, key);
    } else {
        send_bank(sim, client);
    }
}

void transactions_send_get(struct sim *sim, struct sim_client *client, unsigned key)
{
    const struct command command = {.kind = COMMAND_BALANCE, .keys_count = 1, .keys[0] = key};
    if (sim->workload.keys[key].class == KEY_LIST) {
        send_lone(sim, client, SERIAL_READ, key);
    } else {
        send_keys(sim, client, &command, "GET");
    }
}

uint64_t transactions_audit_value(const struct resp_value *reply)
{
    int64_t number = 0;
    if (reply->type != RESP_BULK) {
        return 0;
    }
    if (bytes_to_i64(reply->text, &number)) {
        return (uint64_t)(number + BALANCE_BIAS);
    }
    return reply->text.size; /* The history check compares the contents of lists. */
}

/* A transaction carries an anomaly of one key to the other keys of its class. */
static bool is_excused(struct sim *sim, enum key_class class)
{
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        /* Excuse: If a lost write or disjoint quorums are excused for one list or account, the
         * transactions on all lists or all accounts are not checked. */
        if (key->class == class &&
            workload_excuses(sim, key, ANOMALY_LOST_WRITE | ANOMALY_DISJOINT_QUORUMS)) {
            return true;
        }
    }
    return false;
}

void transactions_check(struct sim *sim)
{
    int64_t total = 0;
    struct buf text;

    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->class == KEY_ACCOUNT && key->audit_value[0] != 0) {
            total += (int64_t)key->audit_value[0] - BALANCE_BIAS;
        }
    }
    buf_init(&text, SIZE_MAX);
    if (serial_check(&sim->transactions.history, &text) != SERIAL_OK &&
        !is_excused(sim, KEY_LIST)) {
        sim_fail(sim, CHECK_SERIALIZABLE, "%.*s", (int)text.size - 1, (const char *)text.data);
        sim_explain(sim, (const char *)text.data, text.size);
    }
    buf_release(&text);
    if (sim->transactions.unbalanced[0] != '\0' && !is_excused(sim, KEY_ACCOUNT)) {
        sim_fail(sim, CHECK_BANK, "%s", sim->transactions.unbalanced);
    } else if (total != 0 && !is_excused(sim, KEY_ACCOUNT)) {
        sim_fail(sim, CHECK_BANK, "the final total of the accounts is %" PRId64, total);
    }
}

void transactions_init(struct sim *sim)
{
    memset(&sim->transactions, 0, sizeof(sim->transactions));
    serial_init(&sim->transactions.history);
}

void transactions_release(struct sim *sim)
{
    serial_release(&sim->transactions.history);
}
