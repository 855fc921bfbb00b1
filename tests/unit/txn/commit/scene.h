/* tests/unit/txn/commit/scene.h - the stage of test_txn_scenarios.c, after model/txn_scene.py.
 *
 * A script starts commands, holds messages back and causes faults. A set of nodes is a string of
 * letters. Anti-entropy runs only when the script allows it, but recovery and transfers run by
 * themselves. At the end all faults are mended. Every command must then end, nothing may remain of
 * any attempt, and all results must fit one serial order that respects real time. */
#pragma once

#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/env/placement.h"
#include "tests/unit/txn/commit/steps.h"

#include <stdio.h>

#define ALL "ABCDEFG"
#define M(NAME) (1ULL << MESSAGE_##NAME)
#define ANY UINT64_MAX
#define EACH(node, names)                                                                          \
    for (uint16_t at_ = 0, node;                                                                   \
         (names)[at_] != 0 && (node = (uint16_t)((names)[at_] - 'A')) < cluster->count; at_++)

enum {
    KEYS = 4, /* They are w, x, y and z. Each has the partition of PARTITIONS to itself. */
    X_PARTITION = 3,
    COMMANDS_MAX = 48,
    RULES_MAX = 16,
    UNUSED = -1,
    ABSENT = 0, /* Any other value is the number of the command that has written it, from 1. */
};

static const uint16_t PARTITIONS[KEYS] = {0, X_PARTITION, 2, 1};

struct rule {
    uint64_t types;
    const char *from, *to;
    enum fate fate;
};

struct options_of_command {
    const char *skips;      /* The coordinator takes these nodes for dead. */
    uint32_t timeout_ms;    /* Of a transaction. */
    int64_t ttl_ms;         /* Of the values that it writes. */
    bool by_quorum;         /* It reads with txn_read_latest. */
    bool is_postponed;      /* It only reads, until the script calls `commit`. */
    struct txn_access *job; /* One more access. */
};

struct command {
    const char *text;
    uint16_t node;
    struct options_of_command options;
    struct txn_access accesses[3];
    uint32_t accesses_count;
    int reads[KEYS], writes[KEYS];
    int expires; /* This is no command, but the end of the TTL of that value. */
    bool is_plain, is_abandoned;
    const struct outcome_of *outcome;
    unsigned ended; /* The commands from this index on have begun after its end. */
};

static struct txn_cluster *cluster;

static struct {
    struct replica_sets sets; /* The newest ones of x. */
    struct rule rules[RULES_MAX], *reports;
    unsigned rules_count;
    struct command commands[COMMANDS_MAX];
    unsigned commands_count;
    bool is_removed[TXN_CLUSTER_MAX];
    const char *violation;
} scene;

#define expect(condition) (scene.violation = (condition) ? scene.violation : #condition)

static inline struct keyspace *keyspace_of(uint16_t node)
{
    return cluster->nodes[node].keyspace;
}

static inline void pass(uint32_t ms)
{
    txn_cluster_run(cluster, ms);
}

/* -- Messages. */

/* Only the first 64 types have a bit. */
static inline bool covers_type(const struct rule *rule, enum message_type type)
{
    return (int)type < 64 ? (rule->types >> type & 1) != 0 : rule->types == ANY;
}

static inline bool covers(const struct rule *rule, enum message_type type, uint16_t from,
                          uint16_t to)
{
    return covers_type(rule, type) && strchr(rule->from, 'A' + from) != NULL &&
           strchr(rule->to, 'A' + to) != NULL;
}

/* A rule for some types of message also applies to their way through a relay. */
static inline enum fate apply_rules(const struct txn_cluster *all, const struct envelope *e)
{
    const struct message_relay *relay = &e->message->relay;

    (void)all;
    for (const struct rule *rule = scene.rules; rule < scene.rules + scene.rules_count; rule++) {
        bool covers_inner =
            e->message->type == MESSAGE_RELAY && rule->types != ANY &&
            covers(rule, (enum message_type)relay->type, relay->sender, relay->receiver);
        if (rule->fate != FATE_DELIVER &&
            (covers(rule, e->message->type, e->from, e->to) || covers_inner)) {
            return rule->fate;
        }
    }
    return FATE_DELIVER;
}

static inline struct rule *hold(uint64_t types, const char *from, const char *to)
{
    ASSERT(scene.rules_count < RULES_MAX);
    scene.rules[scene.rules_count] = (struct rule){types, from, to, FATE_PARK};
    return &scene.rules[scene.rules_count++];
}

static inline void release(struct rule *rule)
{
    rule->fate = FATE_DELIVER;
    txn_cluster_filter(cluster, apply_rules);
    pass(15);
}

/* End a rule, and lose what it has held back. */
static inline void lose(struct rule *rule)
{
    rule->fate = FATE_DROP;
    txn_cluster_filter(cluster, apply_rules);
    rule->fate = FATE_DELIVER;
}

/* Run anti-entropy and tombstone GC for a while. */
static inline void gossip(uint32_t ms)
{
    release(scene.reports);
    pass(ms);
    scene.reports->fate = FATE_PARK;
}

static inline void set_reach(const char *observers, const char *names, enum reach reach)
{
    EACH(observer, observers)
    {
        for (const char *name = names; *name != 0 && *name - 'A' < cluster->count; name++) {
            uint16_t member = (uint16_t)(*name - 'A');
            if (member != observer && keyspace_of(observer) != NULL &&
                (reach != REACH_LIVE || keyspace_of(member) != NULL)) {
                keyspace_on_member(keyspace_of(observer), txn_cluster_now(cluster), member, reach,
                                   reach == REACH_LIVE);
            }
        }
    }
}

/* The observers recover the attempts of these coordinators. */
static inline void suspect(const char *observers, const char *names)
{
    set_reach(observers, names, REACH_SUSPECT);
    pass(80);
}

/* Only the other nodes notice the cut. */
static inline void cut(const char *name)
{
    (void)hold(ANY, name, ALL);
    (void)hold(ANY, ALL, name);
    suspect(ALL, name);
}

/* -- Commands. */

static inline int value_of(const struct txn_record *record)
{
    return record->live ? record->value.data[0] - '0' : ABSENT;
}

static inline struct command *command_new(uint16_t node, const char *text)
{
    ASSERT(scene.commands_count < COMMANDS_MAX);
    for (struct command *c = scene.commands; c < scene.commands + scene.commands_count; c++) {
        if (c->ended == COMMANDS_MAX && c->outcome != NULL && c->outcome->ok) {
            c->ended = scene.commands_count;
        }
    }
    struct command *c = &scene.commands[scene.commands_count++];
    *c = (struct command){.text = text, .node = node, .ended = COMMANDS_MAX};
    for (unsigned key = 0; key < KEYS; key++) {
        c->reads[key] = c->writes[key] = UNUSED;
    }
    return c;
}

static inline struct bytes key_named(char name)
{
    return txn_cluster_key(cluster, (const char[]){name, 0});
}

static inline struct bytes value_written_by(const struct command *c)
{
    return bytes_of(arena_printf(&cluster->arena, "%c", '1' + (int)(c - scene.commands)));
}

static inline void commit(struct command *c)
{
    const char *self = arena_printf(&cluster->arena, "%c", 'A' + c->node);
    const char *skips = c->options.skips != NULL ? c->options.skips : "";

    set_reach(self, skips, REACH_DOWN);
    cluster->timeout_ms = c->options.timeout_ms != 0 ? c->options.timeout_ms : 60000;
    c->outcome = txn_cluster_commit(cluster, c->node, c->accesses, c->accesses_count);
    pass(5);
    set_reach(self, skips, REACH_LIVE);
}

/* `use` is r to read the key, w to write it blindly, u to do both, or d to read and delete it. */
static inline void add_access(struct command *c, char use, char name)
{
    struct txn_access *access = &c->accesses[c->accesses_count++];

    *access = (struct txn_access){.read.key = key_named(name), .blind = use == 'w'};
    if (use != 'w') {
        const struct outcome_of *read =
            await(cluster, (c->options.by_quorum ? txn_cluster_read_latest : txn_cluster_read)(
                               cluster, c->node, access->read.key));
        c->options.is_postponed |= !read->ok;
        access->read = read->record;
        c->reads[name - 'w'] = value_of(&read->record);
    }
    if (use != 'r') {
        int64_t ttl_ms = c->options.ttl_ms;
        access->writes = true;
        access->write = (struct txn_write){
            .live = use != 'd',
            .value = value_written_by(c),
            .expiry_ms = ttl_ms != 0 ? txn_cluster_now(cluster).wall_ms + ttl_ms : 0};
        c->writes[name - 'w'] = use == 'd' ? ABSENT : (int)(c - scene.commands) + 1;
    }
}

static inline bool is_verb(const struct command *c, const char *verb)
{
    return strncmp(c->text, verb, strlen(verb)) == 0;
}

static inline void start_plain(struct command *c, char name)
{
    struct op op = {.kind = OP_DEL, .key = key_named(name), .value = value_written_by(c)};
    uint32_t slot, end;

    c->is_plain = true;
    if (is_verb(c, "get")) {
        op.kind = OP_GET;
        c->reads[name - 'w'] = ABSENT; /* Until the end of the scene. */
    } else {
        op.kind = is_verb(c, "set") ? OP_SET : OP_DEL;
        c->writes[name - 'w'] = op.kind == OP_SET ? (int)(c - scene.commands) + 1 : ABSENT;
    }
    if (is_verb(c, "flush")) {
        partition_slots(&keyspace_of(c->node)->env, PARTITIONS[name - 'w'], &slot, &end);
        op.key = key_encode_range_tombstone(&cluster->arena, 0, (uint16_t)slot);
    }
    c->outcome = await(cluster, txn_cluster_start(cluster, c->node, op));
}

/* Start a transaction of the table below, or the plain get, set, unset or flush of a key. */
static inline struct command *start(uint16_t node, const char *text,
                                    struct options_of_command options)
{
    static const char *const USES[][2] = {{"put", "w"},   {"swap", "u"},  {"del", "d"},
                                          {"copy", "rw"}, {"mset", "ww"}, {"mget", "rrr"}};
    struct command *c = command_new(node, text);
    const char *names = strchr(text, ' ') + 1;

    c->options = options;
    for (size_t i = 0; i < ARRAY_COUNT(USES); i++) {
        for (size_t j = 0; is_verb(c, USES[i][0]) && 2 * j < strlen(names); j++) {
            ASSERT(j < strlen(USES[i][1]));
            add_access(c, USES[i][1][j], names[2 * j]);
        }
    }
    if (options.job != NULL) {
        c->accesses[c->accesses_count++] = *options.job;
    }
    if (options.ttl_ms != 0) {
        command_new(node, "expiry")->expires = (int)(c - scene.commands) + 1;
    }
    if (c->accesses_count == 0) {
        start_plain(c, names[0]);
    } else if (!c->options.is_postponed) {
        commit(c);
    }
    return c;
}

#define run(node, text) start(node, text, (struct options_of_command){0})
#define run_with(node, text, ...) start(node, text, (struct options_of_command){__VA_ARGS__})

/* -- Faults. */

static inline void abandon_commands(uint16_t node)
{
    for (struct command *c = scene.commands; c < scene.commands + scene.commands_count; c++) {
        c->is_abandoned |= c->node == node;
    }
}

static inline void crash(const char *names)
{
    EACH(node, names)
    {
        abandon_commands(node);
        txn_cluster_kill(cluster, node, true /* noticed */);
    }
    pass(80);
}

static inline void remove_members(const char *names)
{
    EACH(member, names)
    {
        scene.is_removed[member] = true;
        for (uint16_t node = 0; node < cluster->count; node++) {
            if (keyspace_of(node) != NULL) {
                keyspace_set_removed(keyspace_of(node), member, true /* is_removed */,
                                     true /* is_gone */);
            }
        }
    }
    crash(names);
}

/* The protocol allows an ACCEPT to be so late that it reaches the next process. */
static inline void restart(const char *names)
{
    EACH(node, names)
    {
        size_t count = cluster->parked_count;
        const struct envelope *parked =
            arena_copy(&cluster->arena, cluster->parked, count * sizeof(*parked));
        abandon_commands(node);
        txn_cluster_restart(cluster, node);
        for (const struct envelope *e = parked; e < parked + count; e++) {
            if (e->to == node && e->message->type == MESSAGE_TXN_ACCEPT) {
                cluster->parked[cluster->parked_count++] = *e;
            }
        }
    }
}

static inline void wipe(uint16_t node)
{
    abandon_commands(node);
    txn_cluster_wipe(cluster, node);
}

static inline void set_paused(const char *names, bool paused)
{
    EACH(node, names)
    {
        cluster->nodes[node].paused = paused;
    }
}

static inline void advance_hlc(uint16_t node, uint64_t ms)
{
    keyspace_observe_hlc(keyspace_of(node), ((uint64_t)txn_cluster_now(cluster).wall_ms + ms)
                                                << 16);
}

/* -- Moves of the partition of x. */

static inline struct replica_set set_of(const char *names, uint8_t r, uint8_t w)
{
    struct replica_set set = {.r = r, .w = w};

    for (; *names != 0; names++) {
        set.members[set.count++] = (uint16_t)(*names - 'A');
    }
    return set;
}

static inline void tell(const char *names)
{
    EACH(node, names)
    {
        if (keyspace_of(node) != NULL) {
            keyspace_set_replicas(keyspace_of(node), txn_cluster_now(cluster), X_PARTITION,
                                  &scene.sets);
        }
    }
    pass(0);
}

static inline void begin_move(const char *to, const char *told)
{
    scene.sets.epoch++;
    scene.sets.old = scene.sets.new;
    scene.sets.new = set_of(to, scene.sets.old.r, scene.sets.old.w);
    tell(told);
}

static inline void end_move(struct replica_set left, const char *told)
{
    scene.sets = (struct replica_sets){.epoch = scene.sets.epoch + 1, .new = left};
    tell(told);
}

/* End the move if the new replicas that know of it join within half a second. */
static inline void finish_move(const char *told)
{
    for (unsigned ms = 0; scene.sets.old.count > 0 && ms < 500; ms += 5) {
        bool have_joined = true;
        pass(5);
        for (unsigned i = 0; i < scene.sets.new.count; i++) {
            const struct keyspace *keyspace = keyspace_of(scene.sets.new.members[i]);
            have_joined &= keyspace_replica_sets(keyspace, X_PARTITION)->epoch < scene.sets.epoch ||
                           keyspace_joined(keyspace, X_PARTITION);
        }
        if (have_joined) {
            end_move(scene.sets.new, told);
        }
    }
}

/* Only `involved` learn the joint epoch, and only `told` the one after it. */
static inline void move(const char *to, const char *involved, const char *told)
{
    begin_move(to, involved);
    finish_move(told);
}

/* The same, and no replica copies from `avoided`. */
static inline void move_without(const char *avoided, const char *to, const char *involved,
                                const char *told)
{
    set_reach(ALL, avoided, REACH_DOWN);
    move(to, involved, told);
    set_reach(ALL, avoided, REACH_LIVE);
}

/* -- The beginning and the end. */

/* Start `count` nodes. `first` are the replicas of x and y, and `second` those of z and w. */
static inline void cast(uint16_t count, const char *first, const char *second, uint8_t r, uint8_t w)
{
    struct replica_sets sets[TXN_CLUSTER_PARTITIONS];

    for (unsigned i = 0; i < TXN_CLUSTER_PARTITIONS; i++) {
        sets[i] = (struct replica_sets){.epoch = 1, .new = set_of(i >= 2 ? first : second, r, w)};
    }
    cluster = txn_cluster_new_placed(count, sets);
    cluster->filter = apply_rules;
    scene.sets = sets[X_PARTITION];
    scene.reports = hold(M(REPORT), ALL, ALL);
    EACH(node, ALL)
    {
        keyspace_observe_wall_clock(keyspace_of(node), txn_cluster_now(cluster),
                                    txn_cluster_now(cluster).wall_ms);
    }
}

static inline bool has_committed(const struct command *c)
{
    return c->outcome != NULL && c->outcome->ok;
}

static inline bool may_have_committed(const struct command *c)
{
    return c->outcome == NULL ? c->expires != 0
                              : c->outcome->ok || !c->outcome->done || c->is_plain ||
                                    c->outcome->outcome == OUTCOME_UNCERTAIN;
}

struct values {
    int of[KEYS];
};

/* Return true if the commands that are not in the set `placed` can follow those in it. */
static inline bool can_be_ordered(uint64_t placed, struct values values)
{
    unsigned end = scene.commands_count;
    bool is_complete = true;

    for (unsigned i = 0; i < scene.commands_count; i++) {
        if ((placed >> i & 1) == 0 && has_committed(&scene.commands[i])) {
            is_complete = false;
            end = MIN(end, scene.commands[i].ended);
        }
    }
    for (unsigned i = 0; i < end && !is_complete; i++) {
        const struct command *c = &scene.commands[i];
        struct values next = values;
        bool fits = (placed >> i & 1) == 0 && may_have_committed(c), changes = false;
        for (unsigned key = 0; key < KEYS; key++) {
            fits &= c->reads[key] == UNUSED || c->reads[key] == values.of[key];
            next.of[key] = c->writes[key] != UNUSED       ? c->writes[key]
                           : values.of[key] == c->expires ? ABSENT
                                                          : values.of[key];
            changes |= next.of[key] != values.of[key];
        }
        is_complete =
            fits && (changes || has_committed(c)) && can_be_ordered(placed | 1ULL << i, next);
    }
    return is_complete;
}

static inline bool is_quiet(void)
{
    for (const struct command *c = scene.commands; c < scene.commands + scene.commands_count; c++) {
        if (c->outcome != NULL && !c->outcome->done && !c->is_abandoned) {
            return false;
        }
    }
    return scene.sets.old.count == 0 && txn_cluster_leftovers(cluster) == 0;
}

static inline void mend_all_faults(void)
{
    EACH(node, ALL)
    {
        cluster->nodes[node].paused = cluster->nodes[node].stalled = false;
        if (keyspace_of(node) == NULL && !scene.is_removed[node]) {
            txn_cluster_restart(cluster, node);
        }
    }
    set_reach(ALL, ALL, REACH_LIVE);
    tell(ALL);
    txn_cluster_filter(cluster, NULL);
}

static inline void read_all_replicas(char name)
{
    EACH(node, ALL)
    {
        if (keyspace_of(node) != NULL &&
            keyspace_of(node)->env.replicas[PARTITIONS[name - 'w']].self >= 0) {
            struct command *c = command_new(node, arena_printf(&cluster->arena, "peek %c", name));
            c->outcome = txn_cluster_read(cluster, node, key_named(name));
            c->reads[name - 'w'] = value_of(&c->outcome->record);
            expect(c->outcome->ok);
        }
    }
}

/* Return NULL, or the check that has failed. */
static inline const char *end_scene(void)
{
    mend_all_faults();
    for (unsigned second = 0; second < 2 || (second < 20 && !is_quiet()); second++) {
        finish_move(ALL);
        pass(1000);
    }
    expect(is_quiet());
    for (struct command *c = scene.commands; c < scene.commands + scene.commands_count; c++) {
        if (is_verb(c, "get") && c->outcome->ok) {
            c->reads[c->text[4] - 'w'] = value_of(&c->outcome->record);
        }
    }
    for (const char *name = "xyz"; *name != 0; name++) {
        read_all_replicas(*name);
    }
    expect(can_be_ordered(0, (struct values){0}));
    return scene.violation;
}

static inline void print_history(void)
{
    for (const struct command *c = scene.commands; c < scene.commands + scene.commands_count; c++) {
        (void)fprintf(stderr, "  %d. %c %s:", (int)(c - scene.commands) + 1, 'A' + c->node,
                      c->text);
        for (unsigned key = 0; key < KEYS; key++) {
            if (c->reads[key] != UNUSED) {
                (void)fprintf(stderr, " %c=%d", 'w' + key, c->reads[key]);
            }
        }
        if (has_committed(c)) {
            (void)fprintf(stderr, " done before %u\n", c->ended + 1);
        } else {
            (void)fprintf(stderr, " %s\n", may_have_committed(c) ? "uncertain" : "failed");
        }
    }
}
