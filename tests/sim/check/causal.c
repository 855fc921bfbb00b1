#include "tests/sim/check/causal.h"

#include <inttypes.h>
#include <string.h>

#include "keyspace/keyspace.h"
#include "quorum/record/key.h"
#include "ring/slot.h"
#include "tests/sim/faults/forge.h"
#include "tests/sim/sim.h"

static const uint32_t NONE = UINT32_MAX;

void causal_init(struct causal *causal)
{
    memset(causal, 0, sizeof(*causal));
    arena_init(&causal->arena, 4096);
}

void causal_release(struct causal *causal)
{
    mem_free(causal->writes);
    mem_free(causal->reads);
    arena_release(&causal->arena);
}

static bool set_has(const struct causal_set *set, uint64_t value)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->values[i] == value) {
            return true;
        }
    }
    return false;
}

static size_t write_add(struct causal *causal, const struct causal_write *write)
{
    if (causal->writes_count == causal->writes_capacity) {
        causal->writes_capacity = MAX((size_t)32, causal->writes_capacity * 2);
        causal->writes =
            mem_resize(causal->writes, causal->writes_capacity * sizeof(*causal->writes));
    }
    causal->writes[causal->writes_count] = *write;
    return causal->writes_count++;
}

static size_t read_add(struct causal *causal, const struct causal_read *read)
{
    if (causal->reads_count == causal->reads_capacity) {
        causal->reads_capacity = MAX((size_t)32, causal->reads_capacity * 2);
        causal->reads = mem_resize(causal->reads, causal->reads_capacity * sizeof(*causal->reads));
    }
    causal->reads[causal->reads_count] = *read;
    return causal->reads_count++;
}

/* -- Commands. */

/* Return a read that has a context, usually the newest one. Return NULL if there is none. */
static const struct causal_read *context_pick(struct sim *sim, const struct causal *causal)
{
    const struct causal_read *picked = NULL;
    bool stale = percent(&sim->prng, sim->swarm.context_stale_percent);
    unsigned seen = 0;
    for (size_t i = causal->reads_count; i > 0; i--) {
        const struct causal_read *read = &causal->reads[i - 1];
        if (read->context.size == 0) {
            continue;
        }
        if (!stale) {
            return read;
        }
        if (prng_below(&sim->prng, ++seen) == 0) {
            picked = read;
        }
    }
    if (picked != NULL) {
        sim_mark(sim, MARK_CONTEXT_STALE);
    }
    return picked;
}

/* Return a context that the node must reject: corrupt, forged or from another key. The result is
 * empty if no context has been read yet. */
static struct bytes context_bad(struct sim *sim, unsigned key)
{
    struct arena *arena = &sim->workload.keys[key].causal.arena;
    unsigned other = key;
    for (unsigned i = 0; i < sim->workload.keys_count && prng_chance(&sim->prng, 2); i++) {
        if (i != key && sim->workload.keys[i].class == KEY_CAUSAL) {
            other = i;
        }
    }
    const struct causal_read *read = context_pick(sim, &sim->workload.keys[other].causal);
    if (read == NULL) {
        return (struct bytes){NULL, 0};
    }
    if (other != key) {
        sim_mark(sim, MARK_CAUSAL_TOKEN_OTHER_CLUSTER);
        return read->context;
    }
    if (prng_chance(&sim->prng, 2)) {
        sim_mark(sim, MARK_CAUSAL_TOKEN_MALFORMED);
        return forge_damage(read->context, &sim->prng, arena);
    }
    sim_mark(sim, MARK_CAUSAL_TOKEN_FORGED);
    return forge_contents(read->context, &sim->prng, arena);
}

static void send_write(struct sim *sim, struct sim_client *client, unsigned key, bool is_delete)
{
    struct causal *causal = &sim->workload.keys[key].causal;
    struct command command = {.kind = is_delete ? COMMAND_CAUSAL_DEL : COMMAND_CAUSAL_SET,
                              .keys_count = 1,
                              .keys[0] = key};
    struct causal_write write = {.is_delete = is_delete, .ret = LIN_NEVER};
    struct bytes context = {NULL, 0};
    if (percent(&sim->prng, 8)) {
        context = context_bad(sim, key);
        command.must_fail = context.size > 0;
    }
    if (context.size == 0 && (is_delete || !percent(&sim->prng, sim->swarm.context_none_percent))) {
        const struct causal_read *read = context_pick(sim, causal);
        if (read != NULL) {
            context = read->context;
            write.replaced = read->named;
        } else if (is_delete) {
            return; /* A delete needs a context. */
        }
    }
    if (context.size == 0) {
        sim_mark(sim, MARK_CONTEXT_BLIND);
    }
    write.value = workload_new_value(sim, key);
    write.invoke = ++sim->stamp;
    command.ops[0] = write_add(causal, &write);
    struct bytes args[5];
    size_t count = 0;
    args[count++] = is_delete ? BYTES_LITERAL("RF.DEL") : BYTES_LITERAL("RF.SET");
    args[count++] = bytes_of(sim->workload.keys[key].name);
    if (!is_delete) {
        args[count++] = buf_bytes(&sim->workload.value);
    }
    if (context.size > 0) {
        args[count++] = BYTES_LITERAL("CONTEXT");
        args[count++] = context;
    }
    client_send(sim, client, &command, args, count);
}

void causal_send_get(struct sim *sim, struct sim_client *client, unsigned key, bool audit)
{
    struct causal_read read = {.node = client->node,
                               .audit = audit && sim->converged,
                               .invoke = ++sim->stamp,
                               .ret = LIN_NEVER};
    struct command command = {.kind = COMMAND_CAUSAL_GET, .keys_count = 1, .keys[0] = key};
    command.ops[0] = read_add(&sim->workload.keys[key].causal, &read);
    struct bytes args[] = {BYTES_LITERAL("RF.GET"), bytes_of(sim->workload.keys[key].name)};
    client_send(sim, client, &command, args, ARRAY_COUNT(args));
}

void causal_send(struct sim *sim, struct sim_client *client, unsigned key)
{
    if (!percent(&sim->prng, sim->swarm.write_percent)) {
        causal_send_get(sim, client, key, false);
    } else {
        send_write(sim, client, key, percent(&sim->prng, sim->swarm.delete_percent / 2));
    }
}

/* -- Replies. */

/* Record which of the returned values the read's context names. */
static void note_named(struct sim *sim, struct causal_read *read, const struct resp_value *values,
                       struct arena *arena)
{
    struct dot *dots;
    uint32_t count = forge_dots(read->context, arena, &dots);

    read->named.values = ARENA_ARRAY(arena, uint64_t, read->shown.count + 1);
    for (uint32_t i = 0; i < read->shown.count; i++) {
        const struct resp_value *text = resp_field(&values->items[i], "dot");
        char dot[64] = "";
        for (uint32_t j = 0; text != NULL && j < count; j++) {
            (void)snprintf(dot, sizeof(dot), "%016" PRIx64 ":%" PRIu64, dots[j].actor,
                           dots[j].counter);
            if (bytes_equal(text->text, bytes_of(dot))) {
                read->named.values[read->named.count++] = read->shown.values[i];
                break;
            }
        }
    }
    if (read->named.count < read->shown.count) {
        sim_fail(sim, CHECK_CAUSAL, "a context with %u dots omits a returned sibling", count);
    }
}

static void on_get(struct sim *sim, const struct command *command, const struct resp_value *reply)
{
    struct causal *causal = &sim->workload.keys[command->keys[0]].causal;
    struct causal_read *read = &causal->reads[command->ops[0]];
    const struct resp_value *values = resp_field(reply, "siblings");
    const struct resp_value *context = resp_field(reply, "context");
    if (values == NULL || values->type != RESP_ARRAY || context == NULL ||
        context->type != RESP_BULK) {
        sim_fail(sim, CHECK_REPLY, "RF.GET %s: the reply lacks siblings or a context",
                 sim->workload.keys[command->keys[0]].name);
        return;
    }
    read->shown.values = ARENA_ARRAY(&causal->arena, uint64_t, values->items_count + 1);
    for (uint32_t i = 0; i < values->items_count; i++) {
        const struct resp_value *text = resp_field(&values->items[i], "value");
        if (text == NULL) {
            sim_fail(sim, CHECK_REPLY, "RF.GET: a sibling has no value");
            return;
        }
        uint64_t value = workload_value(sim, command->keys[0], text->text);
        if (set_has(&read->shown, value)) {
            sim_fail(sim, CHECK_CAUSAL, "key %s returned value %" PRIu64 " twice",
                     sim->workload.keys[command->keys[0]].name, value);
        }
        read->shown.values[read->shown.count++] = value;
    }
    read->context = arena_copy_bytes(&causal->arena, context->text);
    note_named(sim, read, values, &causal->arena);
    read->ret = ++sim->stamp;
    read->ret_ns = sim->now_ns;
    if (read->shown.count > 1) {
        sim_mark(sim, MARK_SIBLINGS);
    }
}

void causal_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                     const struct resp_value *reply)
{
    (void)client;
    if (command->kind == COMMAND_CAUSAL_GET) {
        on_get(sim, command, reply);
        return;
    }
    struct sim_key *key = &sim->workload.keys[command->keys[0]];
    struct causal_write *write = &key->causal.writes[command->ops[0]];
    if (command->must_fail) {
        sim_fail(sim, CHECK_CAUSAL, "key %s: an invalid context was accepted", key->name);
        return;
    }
    write->status = HISTORY_DONE;
    write->ret = ++sim->stamp;
}

void causal_on_error(struct sim *sim, const struct command *command, bool refused)
{
    if (command->kind == COMMAND_CAUSAL_GET) {
        return;
    }
    struct causal *causal = &sim->workload.keys[command->keys[0]].causal;
    struct causal_write *write = &causal->writes[command->ops[0]];
    if (refused) {
        write->status = HISTORY_REFUSED;
    }
}

/* -- The check. */

static uint32_t write_of(const struct causal *causal, uint64_t value)
{
    for (size_t i = 0; i < causal->writes_count; i++) {
        if (causal->writes[i].value == value) {
            return (uint32_t)i;
        }
    }
    return NONE;
}

/* Return whether a write that may have applied before `read` replaced `value`, and is itself a
 * delete, returned or replaced. The recursion ends because a write replaces only values that were
 * read before it began. */
static bool is_replaced(const struct causal *causal, const struct causal_read *read, uint64_t value)
{
    for (size_t i = 0; i < causal->writes_count; i++) {
        const struct causal_write *by = &causal->writes[i];
        if (by->status != HISTORY_REFUSED && by->invoke < read->ret &&
            set_has(&by->replaced, value) &&
            (by->is_delete || set_has(&read->shown, by->value) ||
             is_replaced(causal, read, by->value))) {
            return true;
        }
    }
    return false;
}

static void fail_read(struct sim *sim, unsigned key, const struct causal_read *read,
                      const char *detail, uint64_t value)
{
    char shown[200];
    struct buf text;
    buf_init(&text, sizeof(shown));
    for (uint32_t i = 0; i < read->shown.count && text.size + 24 < sizeof(shown); i++) {
        buf_printf(&text, " %" PRIu64, read->shown.values[i]);
    }
    sim_fail(sim, CHECK_CAUSAL,
             "key %s through n%u, logical time %" PRIu64 "..%" PRIu64
             "%s, returned {%.*s}: %s %" PRIu64,
             sim->workload.keys[key].name, read->node + 1, read->invoke, read->ret,
             read->audit ? " (audit)" : "", (int)text.size, (const char *)text.data, detail, value);
    buf_release(&text);
}

static uint16_t partition_of(const struct sim *sim, unsigned key)
{
    return slot_partition(slot_of(bytes_of(sim->workload.keys[key].name)), sim->swarm.partitions);
}

/* Return whether a replica holds or would accept a sibling that `write` has replaced. */
static bool accepts_replaced(struct sim *sim, const struct causal_write *write,
                             const struct object *object, const struct dotset *vector)
{
    for (uint32_t i = 0; i < write->replaced.count; i++) {
        const struct sim_dot *old = invariants_causal_dot(sim, write->replaced.values[i]);
        if (old != NULL &&
            (object_find(object, old->dot) != NULL || !object_covers(object, vector, old->dot))) {
            return true;
        }
    }
    return false;
}

void causal_check_replica(struct sim *sim, unsigned node, unsigned key)
{
    const struct sim_key *checked = &sim->workload.keys[key];
    const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
    struct storage *storage = sim->nodes[node].storage;
    struct arena *arena = &sim->invariants.scratch;
    uint16_t partition = partition_of(sim, key);
    const uint8_t name[3] = {'c', (uint8_t)(partition >> 8), (uint8_t)partition};
    struct buf record, checkpoint;
    struct dotset applied = {0};
    struct object object = {0};

    arena_reset(arena);
    struct bytes stored = key_encode(arena, (uint8_t)checked->database, bytes_of(checked->name));
    if (keyspace == NULL) {
        return;
    }
    buf_init(&record, SIZE_MAX);
    buf_init(&checkpoint, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_DATA, stored, STORAGE_TIER_ALL, &record);
    if (err == OK) {
        err = object_decode_metadata(buf_bytes(&record), stored, arena, &object);
    }
    bool is_read = (err == OK || err == ERR_NOT_FOUND) &&
                   storage_get(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                               STORAGE_TIER_ALL, &checkpoint) == OK;
    struct reader in = reader_of(buf_bytes(&checkpoint));
    is_read = is_read && dotset_decode(&applied, &in, UINT32_MAX) == OK;
    for (size_t i = 0; i < checked->causal.writes_count && is_read; i++) {
        const struct causal_write *write = &checked->causal.writes[i];
        const struct sim_dot *dot = invariants_causal_dot(sim, write->value);
        /* The log has the dots that were applied after the checkpoint. */
        if (write->status == HISTORY_DONE && dot != NULL && dotset_has(&applied, dot->dot) &&
            dotset_has(keyspace_dotset(keyspace, partition), dot->dot) &&
            accepts_replaced(sim, write, &object, keyspace_dotset(keyspace, partition)) &&
            !workload_excuses(sim, checked, ANOMALY_SIBLING_ACCEPTED | ANOMALY_CHANGED_RECORD)) {
            sim_fail(sim, CHECK_CAUSAL,
                     "key %s: n%u has applied write %" PRIu64 ", and accepts what it has replaced",
                     checked->name, node + 1, write->value);
        }
    }
    dotset_release(&applied);
    buf_release(&record);
    buf_release(&checkpoint);
}

static bool is_excused(struct sim *sim, unsigned key, const struct causal_read *read,
                       enum anomaly_kind kind)
{
    const struct anomaly anomaly = {.kinds = kind,
                                    .subject = subject_of_name(sim, sim->workload.keys[key].name),
                                    .until_ns = read->ret_ns};

    return excuses_allow(sim, &anomaly);
}

static void check_read(struct sim *sim, unsigned key, const struct causal_read *read)
{
    const struct causal *causal = &sim->workload.keys[key].causal;
    for (uint32_t i = 0; i < read->shown.count; i++) {
        uint32_t write = write_of(causal, read->shown.values[i]);
        if (write == NONE || causal->writes[write].status == HISTORY_REFUSED ||
            causal->writes[write].is_delete || causal->writes[write].invoke > read->ret) {
            fail_read(sim, key, read,
                      "value was never written or was rejected:", read->shown.values[i]);
            return;
        }
    }
    for (size_t i = 0; i < causal->writes_count; i++) {
        const struct causal_write *write = &causal->writes[i];
        bool before = write->status == HISTORY_DONE && write->ret < read->invoke;
        bool shown = set_has(&read->shown, write->value);
        if (before && !write->is_delete && !shown && !is_replaced(causal, read, write->value)) {
            fail_read(sim, key, read,
                      "lost an acknowledged value that nothing replaced:", write->value);
            return;
        }
        /* Excuse: A read may return a sibling together with the one that it has replaced, until the
         * write is acknowledged or the replicas converge. Read repair spreads a version without the
         * list of versions that it replaced. */
        bool stays = shown && read->audit;
        for (uint32_t j = 0; (before || stays) && j < write->replaced.count; j++) {
            if (set_has(&read->shown, write->replaced.values[j]) &&
                ((before && !is_excused(sim, key, read, ANOMALY_SIBLING_READ)) ||
                 (stays && !is_excused(sim, key, read, ANOMALY_SIBLING_STAYS)))) {
                char detail[80];
                (void)snprintf(detail, sizeof(detail), "write %" PRIu64 "%s replaced", write->value,
                               before ? ", acknowledged," : "");
                fail_read(sim, key, read, detail, write->replaced.values[j]);
                return;
            }
        }
    }
}

/* Check that each write has a higher timestamp than every value that it replaced. */
static void check_ranks(struct sim *sim, unsigned key)
{
    const struct causal *causal = &sim->workload.keys[key].causal;
    for (size_t i = 0; i < causal->writes_count; i++) {
        const struct causal_write *write = &causal->writes[i];
        const struct sim_dot *dot = invariants_causal_dot(sim, write->value);
        for (uint32_t j = 0; dot != NULL && j < write->replaced.count; j++) {
            const struct sim_dot *old = invariants_causal_dot(sim, write->replaced.values[j]);
            if (old != NULL && old->timestamp >= dot->timestamp) {
                sim_fail(sim, CHECK_CAUSAL,
                         "key %s: value %" PRIu64 " replaced %" PRIu64
                         " but has no higher timestamp",
                         sim->workload.keys[key].name, write->value, write->replaced.values[j]);
            }
        }
    }
}

void causal_check(struct sim *sim, unsigned key)
{
    const struct causal *causal = &sim->workload.keys[key].causal;
    const struct causal_read *last = NULL;
    check_ranks(sim, key);
    for (size_t i = 0; i < causal->reads_count && sim->failed == CHECK_NONE; i++) {
        const struct causal_read *read = &causal->reads[i];
        if (read->ret == LIN_NEVER) {
            continue;
        }
        check_read(sim, key, read);
        if (!read->audit || sim->failed != CHECK_NONE) {
            continue;
        }
        for (uint32_t j = 0; last != NULL && j < read->shown.count; j++) {
            if (!set_has(&last->shown, read->shown.values[j])) {
                fail_read(sim, key, read, "another node did not return", read->shown.values[j]);
                return;
            }
        }
        if (last != NULL && last->shown.count != read->shown.count) {
            fail_read(sim, key, last, "the next node returned a different set; first value",
                      last->shown.values[0]);
            return;
        }
        last = read;
    }
}
