#include "tests/sim/workload.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "keyspace/membership.h"
#include "quorum/record/bulk.h"
#include "quorum/record/key.h"
#include "tests/sim/check/audit.h"
#include "tests/sim/check/counter.h"
#include "tests/sim/check/ttl.h"
#include "tests/sim/sim.h"

enum {
    ARGS_MAX = 16,
    VALUE_BIG_MAX = 20000,
    VALUE_LARGE_MAX = 4000000,
    VALUE_MAX = 4 << 20,
    EXPIRY_MAX_MS = 1500,
};

struct args {
    struct bytes items[ARGS_MAX];
    size_t count;
    char numbers[3][24];
};

static void args_add(struct args *args, const char *word)
{
    ASSERT(args->count < ARGS_MAX);
    args->items[args->count++] = bytes_of(word);
}

static void args_add_bytes(struct args *args, struct bytes word)
{
    ASSERT(args->count < ARGS_MAX);
    args->items[args->count++] = word;
}

/* -- Values. */

uint64_t workload_new_value(struct sim *sim, unsigned key)
{
    struct sim_workload *workload = &sim->workload;
    if (workload->values_count + 1 >= workload->values_capacity) {
        workload->values_capacity = MAX((uint64_t)256, workload->values_capacity * 2);
        workload->value_keys = mem_resize(workload->value_keys, workload->values_capacity *
                                                                    sizeof(*workload->value_keys));
    }
    uint64_t value = ++workload->values_count; /* Ids start at 1, and 0 means nil. */
    workload->value_keys[value] = key;
    size_t size = 8 + (size_t)prng_below(&sim->prng, 24);
    if (prng_chance(&sim->prng, sim->swarm.value_big_one_in)) {
        size = (size_t)prng_below(&sim->prng,
                                  sim->swarm.has_large_values ? VALUE_LARGE_MAX : VALUE_BIG_MAX);
        if (sim->swarm.has_large_values) {
            /* Without this, few values would be small enough to travel without an upload. */
            size >>= prng_below(&sim->prng, 5);
        }
        if (sim->swarm.has_large_values && workload->keys[key].class == KEY_CAUSAL) {
            /* Siblings add up, and their reads would exceed the capacity of the links. */
            size /= 4;
        }
    }
    buf_clear(&workload->value);
    buf_printf(&workload->value, "%s/%" PRIu64 "/", workload->keys[key].name, value);
    for (size_t i = 0; workload->value.size < size; i++) {
        buf_put_u8(&workload->value, (uint8_t)('a' + (value + i) % 26));
    }
    return value;
}

uint64_t workload_value_id(const struct sim *sim, struct bytes text)
{
    uint64_t value = 0;
    size_t at = 0;
    while (at < text.size && text.data[at] != '/') {
        at++;
    }
    for (at++; at < text.size && text.data[at] >= '0' && text.data[at] <= '9'; at++) {
        value = value * 10 + (uint64_t)(text.data[at] - '0');
    }
    return value <= sim->workload.values_count ? value : 0;
}

uint64_t workload_value(struct sim *sim, unsigned key, struct bytes text)
{
    const struct sim_workload *workload = &sim->workload;
    const char *name = workload->keys[key].name;
    size_t at = strlen(name);
    uint64_t value = 0;
    bool good = text.size > at + 1 && memcmp(text.data, name, at) == 0 && text.data[at] == '/';
    for (at++; good && at < text.size && text.data[at] != '/'; at++) {
        good = text.data[at] >= '0' && text.data[at] <= '9' && value < UINT32_MAX;
        value = value * 10 + (uint64_t)(text.data[at] - '0');
    }
    good = good && at < text.size && value > 0 && value <= workload->values_count &&
           workload->value_keys[value] == key;
    at++;
    for (size_t i = 0; good && at + i < text.size; i++) {
        good = text.data[at + i] == 'a' + (value + i) % 26;
    }
    if (!good) {
        sim_fail(sim, CHECK_UNWRITTEN_VALUE, "key %s returned %.*s, which was never written to it",
                 name, (int)MIN(text.size, (size_t)60), (const char *)text.data);
        return 0;
    }
    return value;
}

static struct sim_key *key_of(struct sim *sim, struct bytes stored)
{
    struct key_parts parts = {0};
    unsigned i = key_decode(stored, &parts) == OK ? 0 : sim->workload.keys_count;
    while (i < sim->workload.keys_count &&
           !bytes_equal(parts.user, bytes_of(sim->workload.keys[i].name))) {
        i++;
    }
    return i < sim->workload.keys_count ? &sim->workload.keys[i] : NULL;
}

/* The longest delay after which a write with an unknown outcome can still apply. */
static const uint64_t LATE_NS = 10ULL * 1000 * 1000 * 1000;

/* Return whether all nodes have the same version vector for the key's partition and none is
 * catching up. */
static bool are_in_step(const struct sim *sim, struct bytes stored)
{
    const struct dotset *first = NULL;
    bool same = true;

    for (unsigned i = 0; i < sim->swarm.shape.nodes && same; i++) {
        const struct keyspace *keyspace =
            node_is_up(sim, i) ? node_keyspace(sim->nodes[i].core) : NULL;
        uint16_t partition = (uint16_t)invariants_partition(sim, stored);
        bool whole =
            keyspace != NULL && keyspace_transfer_reason(keyspace, partition) == TRANSFER_NONE;
        const struct dotset *clock = whole ? keyspace_dotset(keyspace, partition) : NULL;
        if (first == NULL) {
            first = clock;
        }
        same = clock != NULL && dotset_equal(clock, first);
    }
    return same;
}

/* Return whether the loss on `node` must be invisible to clients: all other nodes hold the same
 * record, every read queries one of them, and no write is in flight. */
static bool others_keep(struct sim *sim, unsigned node, const struct sim_key *key,
                        struct bytes stored)
{
    const struct swarm *swarm = &sim->swarm;
    bool keep = key->class < KEY_LIST && swarm->shape.n == swarm->shape.nodes &&
                swarm->shape.r > 1 && !swarm->faults[FAULT_POWER] &&
                !swarm->faults[FAULT_POWER_ALL] &&
                (key->class != KEY_CAUSAL || are_in_step(sim, stored));
    const struct history *history = &key->history;
    struct buf first, other;

    for (size_t i = 0; i < history->count && keep; i++) {
        keep = history->ops[i].status != HISTORY_UNKNOWN ||
               history->ops[i].invoke_ns + LATE_NS < sim->now_ns;
    }
    buf_init(&first, SIZE_MAX);
    buf_init(&other, SIZE_MAX);
    for (unsigned i = 0; i < swarm->shape.nodes && keep; i++) {
        struct buf *record = first.size == 0 ? &first : &other;
        buf_clear(record);
        if (i != node) {
            keep = node_is_up(sim, i) &&
                   storage_get(sim->nodes[i].storage, STORAGE_DATA, stored, STORAGE_TIER_ALL,
                               record) == OK &&
                   (record == &first || bytes_equal(buf_bytes(&first), buf_bytes(&other)));
        }
    }
    buf_release(&first);
    buf_release(&other);
    return keep;
}

void workload_on_silent_loss(struct sim *sim, unsigned node, struct bytes stored)
{
    struct sim_key *key = key_of(sim, stored);
    bool is_collection = key_is_page(stored) || key_database(stored) == collections_database(sim);

    excuses_note_lasting(sim, EXCUSE_RECORD_LOST, subject_of_record(sim, stored));
    excuses_note_lasting(sim, EXCUSE_LOSS_UNJUDGED, subject_of_record(sim, stored));
    if (is_collection && !others_keep(sim, node, &(struct sim_key){0}, stored)) {
        excuses_note_lasting(sim, EXCUSE_LAST_WRITE_MISSED, collections_subject(sim));
    }
    if (key != NULL && !others_keep(sim, node, key, stored)) {
        excuses_note_lasting(sim, EXCUSE_LAST_WRITE_MISSED, subject_of_record(sim, stored));
    }
}

bool workload_excuses(struct sim *sim, const struct sim_key *key, unsigned kinds)
{
    return excuses_allow_ever(sim, kinds, subject_of_name(sim, key->name));
}

/* -- Commands. */

static size_t begin_op(struct sim *sim, const struct sim_client *client, unsigned key,
                       enum lin_kind kind, uint64_t value, uint64_t expiry_ms)
{
    const struct history_op op = {
        .kind = kind,
        .value = value,
        .invoke = ++sim->stamp,
        .invoke_ns = sim->now_ns,
        .expiry_ms = expiry_ms,
        .client = client->index,
    };
    ttl_op_begun(sim, &sim->workload.keys[key], &op);
    return history_add(&sim->workload.keys[key].history, &op);
}

static void add_key(struct command *command, unsigned key, size_t op)
{
    ASSERT(command->keys_count < COMMAND_KEYS_MAX);
    command->keys[command->keys_count] = key;
    command->ops[command->keys_count++] = op;
}

/* Add a random quorum size from `least` to N to `args`, and note it in `command`. Its text is
 * stored in args->numbers[number]. */
static void add_raised(struct sim *sim, struct command *command, struct args *args, unsigned least,
                       unsigned number)
{
    unsigned size = least + (unsigned)prng_below(&sim->prng, sim->swarm.shape.n - least + 1);

    (void)snprintf(args->numbers[number], sizeof(args->numbers[number]), "%u", size);
    args_add(args, args->numbers[number]);
    command->raised_quorum = MAX(command->raised_quorum, size);
}

/* Begin a command on `key`. Quorum and sloppy keys use RF.WITH CONSISTENCY, and commands on other
 * keys sometimes raise R and W, which a transaction does not allow. */
static void begin_args(struct sim *sim, struct command *command, struct args *args, unsigned key,
                       const char *name, bool is_transaction)
{
    *args = (struct args){0};
    enum key_class class = sim->workload.keys[key].class;
    if (class == KEY_QUORUM || class == KEY_SLOPPY) {
        args_add(args, "RF.WITH");
        args_add(args, "CONSISTENCY");
        args_add(args, "quorum");
        if (class == KEY_SLOPPY) {
            args_add(args, "SLOPPY");
            args_add(args, "yes");
        }
    } else if (class == KEY_COUNTER) {
        args_add(args, "RF.WITH");
        args_add(args, "CONSISTENCY");
        args_add(args, "linearizable");
    } else if (!is_transaction && percent(&sim->prng, sim->swarm.raised_percent)) {
        sim_mark(sim, MARK_QUORUM_RAISED);
        args_add(args, "RF.WITH");
        args_add(args, "R");
        add_raised(sim, command, args, sim->swarm.shape.r, 1);
        if (sim->swarm.late ==
            /* In runs with joins the default W grows (tests/sim/faults/members.h), and an explicit
             * W could lower it. */
            0) {
            args_add(args, "W");
            add_raised(sim, command, args, sim->swarm.shape.w, 2);
        }
    }
    args_add(args, name);
    args_add(args, sim->workload.keys[key].name);
}

static void send_get(struct sim *sim, struct sim_client *client, unsigned key, bool exists)
{
    struct command command = {.kind = exists ? COMMAND_EXISTS : COMMAND_GET};
    struct args args;
    begin_args(sim, &command, &args, key, exists ? "EXISTS" : "GET", false);
    add_key(&command, key, begin_op(sim, client, key, LIN_GET, 0, 0));
    client_send(sim, client, &command, args.items, args.count);
}

static void send_del(struct sim *sim, struct sim_client *client, unsigned key)
{
    struct command command = {.kind = COMMAND_DEL};
    struct args args;
    bool alone = client->count == 0;
    bool expire = sim->swarm.ttl_percent > 0 && sim->workload.keys[key].class == KEY_PLAIN &&
                  prng_chance(&sim->prng, 4);
    begin_args(sim, &command, &args, key, expire ? "EXPIRE" : "DEL", true);
    if (expire) {
        args_add(&args, "-1");
    }
    add_key(&command, key, begin_op(sim, client, key, LIN_DEL, 0, 0));
    sim->workload.keys[key].history.ops[command.ops[0]].is_conditional = expire;
    client_send(sim, client, &command, args.items, args.count);
    if (sim->workload.keys[key].class == KEY_SLOPPY && alone) {
        const struct bytes fallbacks_args[] = {BYTES_LITERAL("RF.FALLBACKS")};
        command.kind = COMMAND_FALLBACKS; /* Ask how many fallbacks the delete counted. */
        client_send(sim, client, &command, fallbacks_args, ARRAY_COUNT(fallbacks_args));
    }
}

static void send_set(struct sim *sim, struct sim_client *client, unsigned key)
{
    const struct sim_key *to = &sim->workload.keys[key];
    bool one_round = to->class == KEY_QUORUM || to->class == KEY_SLOPPY;
    bool get = !one_round && prng_chance(&sim->prng, 5);
    uint64_t expiry_ms = 0;
    if (to->class == KEY_EXPIRY && prng_chance(&sim->prng, 2)) {
        expiry_ms = 1 + prng_below(&sim->prng, EXPIRY_MAX_MS);
    }
    struct command command = {.kind = get ? COMMAND_GETSET : COMMAND_SET};
    struct args args;
    bool with_ttl =
        sim->swarm.ttl_percent > 0 && to->class == KEY_PLAIN && prng_chance(&sim->prng, 2);
    begin_args(sim, &command, &args, key, "SET", get || (with_ttl && !ttl_is_tracked(sim, to)));
    uint64_t value = workload_new_value(sim, key);
    args_add_bytes(&args, buf_bytes(&sim->workload.value));
    if (expiry_ms > 0) {
        (void)snprintf(args.numbers[0], sizeof(args.numbers[0]), "%" PRIu64, expiry_ms);
        args_add(&args, "PX");
        args_add(&args, args.numbers[0]);
    }
    if (get) {
        args_add(&args, "GET");
    }
    if (with_ttl) {
        if (ttl_is_tracked(sim, to)) {
            (void)snprintf(args.numbers[0], sizeof(args.numbers[0]), "%" PRIu64,
                           ttl_for_value_ms(value));
            args_add(&args, "PX");
        }
        args_add(&args, ttl_is_tracked(sim, to) ? args.numbers[0] : "KEEPTTL");
    }
    add_key(&command, key,
            begin_op(sim, client, key, get ? LIN_GETSET : LIN_SET, value, expiry_ms));
    if (with_ttl) {
        ttl_op_sets_ttl(sim, &sim->workload.keys[key], command.ops[0]);
    }
    client_send(sim, client, &command, args.items, args.count);
}

/* Send GETDEL, which is recorded as a read and a delete, or SET NX GET. */
static void send_conditional(struct sim *sim, struct sim_client *client, unsigned key, bool deletes)
{
    struct command command = {.kind = deletes ? COMMAND_GETDEL : COMMAND_SETNX};
    struct args args;
    uint64_t value = deletes ? 0 : workload_new_value(sim, key);
    begin_args(sim, &command, &args, key, deletes ? "GETDEL" : "SET", true);
    if (!deletes) {
        args_add_bytes(&args, buf_bytes(&sim->workload.value));
        args_add(&args, "NX");
        args_add(&args, "GET");
    }
    add_key(&command, key, begin_op(sim, client, key, LIN_GET, 0, 0));
    add_key(&command, key, begin_op(sim, client, key, deletes ? LIN_DEL : LIN_GETSET, value, 0));
    client_send(sim, client, &command, args.items, args.count);
}

/* Randomly begin a multi-key command with quorum consistency, if the run has several such keys.
 * Return whether one was begun. */
static bool begin_weak(struct sim *sim, const struct sim_client *client, struct args *args)
{
    const unsigned *keys = sim->swarm.keys;
    bool weak = keys[KEY_QUORUM] + keys[KEY_SLOPPY] > 1 &&
                client->listener_mode == LISTENER_STANDALONE && prng_chance(&sim->prng, 2);
    if (weak) {
        args_add(args, "RF.WITH");
        args_add(args, "CONSISTENCY");
        args_add(args, "quorum");
        if (keys[KEY_QUORUM] == 0) {
            args_add(args, "SLOPPY");
            args_add(args, "yes");
        }
    }
    return weak;
}

/* Send MGET, MSET or a multi-key DEL. Each key's history gets one operation that spans the
 * command. */
static void send_multi(struct sim *sim, struct sim_client *client, enum command_kind kind)
{
    struct sim_workload *workload = &sim->workload;
    struct command command = {.kind = kind};
    bool write = kind == COMMAND_MSET;
    enum lin_kind op = write ? LIN_SET : kind == COMMAND_MDEL ? LIN_DEL : LIN_GET;
    struct args args = {0};
    struct bytes values[COMMAND_KEYS_MAX];
    struct arena arena;
    arena_init(&arena, 1024);
    bool weak = begin_weak(sim, client, &args);
    args_add(&args, write ? "MSET" : kind == COMMAND_MDEL ? "DEL" : "MGET");
    for (unsigned i = 0; i < workload->keys_count && command.keys_count < COMMAND_KEYS_MAX; i++) {
        enum key_class class = workload->keys[i].class;
        bool fits = weak ? (class == KEY_QUORUM || class == KEY_SLOPPY) && !workload->keys[i].once
                         : class == KEY_PLAIN || class == KEY_EXPIRY;
        if (!fits || prng_chance(&sim->prng, 4)) {
            continue;
        }
        args_add(&args, workload->keys[i].name);
        uint64_t value = 0;
        if (write) {
            value = workload_new_value(sim, i);
            values[command.keys_count] = arena_copy_bytes(&arena, buf_bytes(&workload->value));
            args_add_bytes(&args, values[command.keys_count]);
        }
        add_key(&command, i, begin_op(sim, client, i, op, value, 0));
    }
    if (command.keys_count > 0) {
        client_send(sim, client, &command, args.items, args.count);
    }
    arena_release(&arena);
}

/* Send RF.BULKWRITE with `first` and some later plain keys, which need not be in a valid order. */
static void send_bulk_write(struct sim *sim, struct sim_client *client, unsigned first)
{
    struct sim_workload *workload = &sim->workload;
    struct command command = {.kind = COMMAND_BULK_WRITE};
    struct buf batch;
    buf_init(&batch, SIZE_MAX);
    for (unsigned i = first; i < workload->keys_count && command.keys_count < 3; i++) {
        const struct sim_key *key = &workload->keys[i];
        if (key->class == KEY_PLAIN && (i == first || prng_chance(&sim->prng, 2))) {
            uint64_t value = workload_new_value(sim, i);
            bulk_entry_put(&batch, &(struct bulk_entry){.database = (uint8_t)key->database,
                                                        .name = bytes_of(key->name),
                                                        .value = buf_bytes(&workload->value)});
            add_key(&command, i, begin_op(sim, client, i, LIN_SET, value, 0));
        }
    }
    const struct bytes args[] = {BYTES_LITERAL("RF.BULKWRITE"), buf_bytes(&batch)};
    client_send(sim, client, &command, args, ARRAY_COUNT(args));
    excuses_note(sim, EXCUSE_BULK_WRITE, subject_of_command(sim, &command, client->node),
                 sim->now_ns, sim->now_ns);
    buf_release(&batch);
}

/* Return whether the next write of a plain key is a bulk write. One run in four has them. */
static bool chooses_bulk_write(struct sim *sim, const struct sim_client *client)
{
    return sim->swarm.seed % 4 == 3 && sim->swarm.ttl_percent == 0 &&
           !sim->swarm.has_large_values && client->listener_mode == LISTENER_STANDALONE &&
           prng_chance(&sim->prng, 2);
}

/* Send FLUSHDB, which is recorded as a delete of every key. */
static void send_flush(struct sim *sim, struct sim_client *client)
{
    struct command command = {.kind = COMMAND_FLUSH};
    struct args args = {0};
    args_add(&args, "FLUSHDB");
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        add_key(&command, i, begin_op(sim, client, i, LIN_DEL, 0, 0));
    }
    client_send(sim, client, &command, args.items, args.count);
}

/* Send ECHO or an invalid command, to check the order of replies. */
static void send_odd(struct sim *sim, struct sim_client *client)
{
    struct args args = {0};
    struct command command = {.kind = COMMAND_BAD};
    switch (prng_below(&sim->prng, 4)) {
    case 0:
        args_add(&args, "NOSUCHCOMMAND");
        break;
    case 1:
        args_add(&args, "GET");
        break;
    default:
        command.kind = COMMAND_ECHO;
        command.marker = prng_next(&sim->prng);
        (void)snprintf(args.numbers[0], sizeof(args.numbers[0]), "%" PRIu64, command.marker);
        args_add(&args, "ECHO");
        args_add(&args, args.numbers[0]);
    }
    client_send(sim, client, &command, args.items, args.count);
}

static void key_init(struct sim *sim, enum key_class class, bool once)
{
    static const char LETTERS[KEY_CLASSES_COUNT] = {'p', 'e', 'c', 'q', 's', 'n', 'i', 'l', 'a'};
    struct sim_workload *workload = &sim->workload;
    ASSERT(workload->keys_count < WORKLOAD_KEYS_MAX);
    unsigned index = workload->keys_count++;
    struct sim_key *key = &workload->keys[index];
    memset(key, 0, sizeof(*key));
    (void)snprintf(key->name, sizeof(key->name), sim->swarm.one_slot ? "{t}%c%u" : "%c%u",
                   LETTERS[class], index);
    key->class = class;
    bool weak = class == KEY_QUORUM || class == KEY_SLOPPY || class == KEY_COUNTER ||
                (sim->swarm.mixes_writes && index % 2 == 1);
    key->database = weak ? sim->swarm.quorum_database : sim->swarm.database;
    key->once = once;
    history_init(&key->history);
    history_init(&key->expiries);
    causal_init(&key->causal);
}

/* Delete a random write-once key, unless that has succeeded before. Its tombstone can then age. */
static void delete_once(struct sim *sim, struct sim_client *client)
{
    const struct sim_workload *workload = &sim->workload;
    unsigned key =
        workload->keys_count - 1 - (unsigned)prng_below(&sim->prng, workload->once_count);
    const struct history *history = &workload->keys[key].history;

    for (size_t i = 0; i < history->count; i++) {
        if (history->ops[i].kind == LIN_DEL && history->ops[i].status == HISTORY_DONE) {
            return;
        }
    }
    /* The others stay, so that the loss of their writes would show. */
    if (key % 3 != 0) {
        send_del(sim, client, key);
    }
}

/* Write a new write-once key, read an existing one, or delete the newest one if it is a sloppy
 * key. With late hints, the deletes begin when all keys are written. */
static void send_once(struct sim *sim, struct sim_client *client, enum key_class class, bool write)
{
    struct sim_workload *workload = &sim->workload;
    struct sim_key *last = &workload->keys[workload->keys_count - 1];
    if (write && sim->swarm.has_late_hints && workload->once_count == sim->swarm.once_max) {
        delete_once(sim, client);
    } else if (write && last->once && last->class == KEY_SLOPPY && !last->deleted &&
               !sim->swarm.has_late_hints && percent(&sim->prng, sim->swarm.delete_percent)) {
        last->deleted = true;
        send_del(sim, client, workload->keys_count - 1);
    } else if (write && workload->once_count < sim->swarm.once_max) {
        workload->once_count++;
        key_init(sim, class, true);
        send_set(sim, client, workload->keys_count - 1);
    } else if (workload->once_count > 0) {
        unsigned back = (unsigned)prng_below(&sim->prng, workload->once_count);
        if (sim->swarm.ttl_percent > 0 && percent(&sim->prng, sim->swarm.ttl_percent)) {
            ttl_send(sim, client, workload->keys_count - 1 - back);
        } else {
            send_get(sim, client, workload->keys_count - 1 - back, false);
        }
    }
}

static void send_one(struct sim *sim, struct sim_client *client)
{
    struct sim_workload *workload = &sim->workload;
    const struct swarm *swarm = &sim->swarm;
    bool write = percent(&sim->prng, swarm->write_percent);
    if (percent(&sim->prng, swarm->odd_percent)) {
        send_odd(sim, client);
        return;
    }
    if (swarm->collection_percent > 0 && client->listener_mode == LISTENER_STANDALONE &&
        percent(&sim->prng, swarm->collection_percent)) {
        collections_send(sim, client);
        return;
    }
    if (swarm->flush_percent > 0 && client->listener_mode == LISTENER_STANDALONE &&
        percent(&sim->prng, swarm->flush_percent)) {
        send_flush(sim, client);
        return;
    }
    if (percent(&sim->prng, swarm->multi_percent)) {
        bool delete = write && percent(&sim->prng, swarm->delete_percent);
        send_multi(sim, client, delete ? COMMAND_MDEL : write ? COMMAND_MSET : COMMAND_MGET);
        return;
    }
    unsigned fixed = workload->keys_count - workload->once_count;
    unsigned key = (unsigned)prng_below(&sim->prng, fixed);
    if (workload->keys[key].database != swarm->database &&
        client->listener_mode == LISTENER_CLUSTER) {
        return; /* Cluster mode has only database 0. */
    }
    switch (workload->keys[key].class) {
    case KEY_LIST:
    case KEY_ACCOUNT:
        transactions_send(sim, client, key);
        return;
    case KEY_CAUSAL:
        (swarm->mixes_writes ? mixed_send : causal_send)(sim, client, key);
        return;
    case KEY_COUNTER:
    case KEY_SEQUENCE:
        counter_send(sim, client, key);
        return;
    case KEY_QUORUM:
    case KEY_SLOPPY:
        if (prng_chance(&sim->prng, 2) || sim->swarm.once_max > SIM_KEYS_MAX * 2) {
            send_once(sim, client, workload->keys[key].class, write);
            return;
        }
        break;
    default:
        break;
    }
    bool plain = workload->keys[key].class == KEY_PLAIN;
    if (swarm->ttl_percent > 0 && plain && percent(&sim->prng, swarm->ttl_percent)) {
        ttl_send(sim, client, key);
        return;
    }
    if (!write) {
        send_get(sim, client, key, prng_chance(&sim->prng, 8));
    } else if (plain && prng_chance(&sim->prng, 5)) {
        send_conditional(sim, client, key, prng_chance(&sim->prng, 2));
    } else if (percent(&sim->prng, swarm->delete_percent)) {
        send_del(sim, client, key);
    } else if (plain && chooses_bulk_write(sim, client)) {
        send_bulk_write(sim, client, key);
    } else {
        send_set(sim, client, key);
    }
}

void workload_on_wake(struct sim *sim, struct sim_client *client)
{
    struct sim_workload *workload = &sim->workload;
    bool settled = client->count == 0 || client->commands[client->first].kind != COMMAND_SETUP;
    if (!settled || sim->failed != CHECK_NONE) {
        return; /* The replies to the setup commands wake the client. */
    }
    if (client->index >= CLIENTS_AUDIT) {
        audit_on_wake(sim, client);
        return;
    }
    if (sim->faults_ended || transactions_is_watching(sim, client) ||
        workload->started >= sim->swarm.ops_max ||
        client->count >= MIN(sim->swarm.pipeline_max, (unsigned)COMMANDS_MAX)) {
        return;
    }
    workload->started++;
    send_one(sim, client);
    bool more = prng_chance(&sim->prng, 3) && sim->swarm.pipeline_max > 1;
    client_wake(sim, client->index, more ? 0 : around(&sim->prng, sim->swarm.think_ns));
}

void workload_audit_key(struct sim *sim, struct sim_client *client, unsigned key)
{
    if (sim->workload.keys[key].class == KEY_CAUSAL) {
        (sim->swarm.mixes_writes ? mixed_send_get : causal_send_get)(sim, client, key, true);
    } else if (sim->workload.keys[key].class >= KEY_LIST) {
        transactions_send_get(sim, client, key);
    } else {
        send_get(sim, client, key, false);
    }
}

void workload_init(struct sim *sim)
{
    memset(&sim->workload, 0, sizeof(sim->workload));
    buf_init(&sim->workload.value, VALUE_MAX);
    for (enum key_class class = 0; class < KEY_CLASSES_COUNT; class ++) {
        for (unsigned i = 0; i < sim->swarm.keys[class]; i++) {
            key_init(sim, class, false);
        }
    }
}

void workload_release(struct sim *sim)
{
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        history_release(&sim->workload.keys[i].history);
        history_release(&sim->workload.keys[i].expiries);
        causal_release(&sim->workload.keys[i].causal);
    }
    mixed_release(sim);
    mem_free(sim->workload.value_keys);
    buf_release(&sim->workload.value);
}
