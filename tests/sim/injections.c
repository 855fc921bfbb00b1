#include "tests/sim/injections.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/record/key.h"
#include "tests/sim/check/audit.h"
#include "tests/sim/check/backups.h"
#include "tests/sim/check/check.h"
#include "tests/sim/check/idle.h"
#include "tests/sim/check/latency.h"
#include "tests/sim/check/messages.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

enum {
    NODE = 1,          /* The node of each injected anomaly. */
    SEED = 8,          /* Of the healthy runs. The check of an idle cluster skips most others. */
    CLEANUP_RUNS = 20, /* Most of these runs have a cleanup. */
    OLD = 900001,      /* Two value ids that no workload reaches. */
    NEW,
};

/* The details of an anomaly. Zero fields give a plain GET that fails with -TRYAGAIN. */
struct example {
    enum key_class class;
    enum command_kind command;
    const char *error;
    int64_t expires_in_ms;
    int64_t lead_ms;      /* Of the hybrid clock of NODE. */
    unsigned slow_before; /* The transactions that have just been slow too. */
    bool is_early;        /* The time limit for convergence has not passed. */
};

#define DISPUTED "TRYAGAIN the clocks of the nodes disagree"

/* For each row that has a symptom: an anomaly with it, and one without. */
static const struct example EXAMPLES[EXCUSES_COUNT][2] = {
    [EXCUSE_NODE_STARTS] = {{.error = "CLUSTERDOWN"}},
    [EXCUSE_FORWARDED_WRITE] = {{KEY_QUORUM, COMMAND_SET, .error = "UNCERTAIN"},
                                {KEY_PLAIN, COMMAND_SET, .error = "UNCERTAIN"}},
    [EXCUSE_BULK_WRITE] = {{.command = COMMAND_BULK_WRITE, .error = "UNCERTAIN"},
                           {.command = COMMAND_SET, .error = "UNCERTAIN"}},
    [EXCUSE_FAULT_UNNOTICED] = {{0}, {.command = COMMAND_CONVERGENT}},
    [EXCUSE_ACTOR_GC] = {{0}, {.command = COMMAND_CONVERGENT}},
    [EXCUSE_TRANSACTION_REPEATED] = {{0}, {.slow_before = 2}},
    [EXCUSE_TIME_LEAPS] = {{.error = "UNCERTAIN"}},
    [EXCUSE_EXPIRY_DISPUTED] = {{KEY_EXPIRY, .error = DISPUTED}, {KEY_PLAIN, .error = DISPUTED}},
    [EXCUSE_LOSS_UNJUDGED] = {{.expires_in_ms = 600000, .lead_ms = 65000},
                              {.expires_in_ms = 600000, .lead_ms = 55000}},
    [EXCUSE_DELETION_SKEWED] = {{0}, {.expires_in_ms = 60000}},
    [EXCUSE_DELETION_DEFERRED] = {{0}, {.is_early = true}},
};

/* -- Each of these functions shows a checker one anomaly of `key`. */

static unsigned index_of(const struct sim *sim, const struct sim_key *key)
{
    return (unsigned)(key - sim->workload.keys);
}

static void reply_error(struct sim *sim, struct sim_key *key, enum command_kind kind,
                        const char *text)
{
    struct sim_client client = {.node = NODE};
    struct command command = {
        .kind = kind, .keys_count = 1, .keys[0] = index_of(sim, key), .sent_ns = sim->now_ns};

    if (key->class != KEY_CAUSAL) {
        command.ops[0] = history_add(&key->history, &(struct history_op){.kind = LIN_GET});
    }
    workload_on_reply(sim, &client, &command,
                      &(struct resp_value){.type = RESP_ERROR, .text = bytes_of(text)});
}

static void inject_error(struct sim *sim, struct sim_key *key, const struct example *example)
{
    reply_error(sim, key, example->command != 0 ? example->command : COMMAND_GET,
                example->error != NULL ? example->error : "TRYAGAIN");
}

static void inject_refusal(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    reply_error(sim, key, COMMAND_CAUSAL_SET, "ERR the context is far ahead");
}

static void time_reply(struct sim *sim, const struct example *example, enum resp_type type)
{
    const struct command command = {
        .kind = example->command != 0 ? example->command : COMMAND_TIMED,
        .is_transaction = example->command == 0,
        .is_regional = example->command != 0,
        .sent_ns = sim->now_ns - NS_PER_SECOND,
    };

    sim->slow_transactions = example->slow_before;
    latency_check(sim, &(struct sim_client){.node = NODE}, &command,
                  &(struct resp_value){.type = type, .text = bytes_of("TRYAGAIN")});
}

static void inject_outage(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)key;
    time_reply(sim, example, RESP_ERROR);
}

static void inject_delay(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)key;
    time_reply(sim, example, RESP_BULK);
}

/* Add an operation at `second`. It ends at once with `result`, or is given up if that is -1. */
static void add_op(struct sim_key *key, uint64_t second, uint64_t value, int64_t result)
{
    uint64_t at_ns = second * NS_PER_SECOND;
    size_t index =
        history_add(&key->history, &(struct history_op){.kind = value != 0 ? LIN_SET : LIN_GET,
                                                        .value = value,
                                                        .invoke = 2 * second,
                                                        .invoke_ns = at_ns});

    if (result < 0) {
        key->history.ops[index].abandoned_ns = at_ns;
    } else {
        history_done(&key->history, index, 2 * second + 1, at_ns,
                     value != 0 ? LIN_ANY : (uint64_t)result);
    }
}

static void inject_lost_write(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    key->history.count = 0;
    add_op(key, 1, NEW, 0);
    add_op(key, 2, 0, 0);
    memset(key->audit_value, 0, sizeof(key->audit_value));
    check_run(sim);
}

/* Let the audit find a value that a later DEL has deleted. */
static void inject_revival(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    key->history.count = 0;
    add_op(key, 1, OLD, 0);
    add_op(key, 5, 0, 0);
    key->history.ops[1].kind = LIN_DEL;
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        key->audit_value[i] = OLD;
    }
    check_run(sim);
}

/* Let a read miss an early write now. */
static void inject_stale_read(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    key->history.count = 0;
    add_op(key, 1, NEW, 0);
    add_op(key, sim->now_ns / NS_PER_SECOND, 0, 0);
    check_run(sim);
}

static void inject_late_write(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    key->history.count = 0;
    add_op(key, 1, OLD, -1);
    add_op(key, 20, NEW, 0);
    add_op(key, 21, 0, OLD);
    check_run(sim);
}

static void inject_listing(struct sim *sim, struct sim_key *key, const struct example *example)
{
    const struct sim_client client = {.index = CLIENTS_AUDIT + NODE, .database = key->database};

    (void)example;
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        sim->workload.keys[i].audit_value[NODE] = &sim->workload.keys[i] == key;
    }
    (void)audit_on_keys(sim, &client, &(struct resp_value){.type = RESP_ARRAY});
}

static struct bytes stored_key(struct sim *sim, const struct sim_key *key)
{
    return key_encode(&sim->invariants.arena, (uint8_t)key->database, bytes_of(key->name));
}

static void inject_removal(struct sim *sim, struct sim_key *key, const struct example *example)
{
    struct version version = {.dot = {1, 1}, .timestamp = UINT64_MAX, .kind = VERSION_VALUE};

    (void)example;
    tombstones_on_silent_loss(sim, NODE, stored_key(sim, key));
    tombstones_on_change(sim, NODE, stored_key(sim, key),
                         &(struct object){.versions = &version, .versions_count = 1});
    tombstones_on_change(sim, NODE, stored_key(sim, key), &(struct object){0});
}

/* Let a read return NEW beside OLD, which it has replaced. */
static void read_both(struct sim *sim, struct sim_key *key, enum history_status status)
{
    uint64_t values[] = {OLD, NEW};
    struct causal_write writes[] = {
        {.status = HISTORY_DONE, .value = OLD, .invoke = 1, .ret = 2},
        {.status = status, .value = NEW, .invoke = 3, .ret = 4, .replaced = {values, 1}},
    };
    struct causal_read read = {.audit = status != HISTORY_DONE,
                               .invoke = 5,
                               .ret = 6,
                               .ret_ns = sim->now_ns,
                               .shown = {values, 2}};

    key->causal =
        (struct causal){.writes = writes, .writes_count = 2, .reads = &read, .reads_count = 1};
    causal_check(sim, index_of(sim, key));
}

static void inject_sibling(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    read_both(sim, key, HISTORY_DONE);
}

static void inject_staying(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    read_both(sim, key, HISTORY_UNKNOWN);
}

/* Claim that each write has replaced the siblings that remain. */
static void inject_acceptance(struct sim *sim, struct sim_key *key, const struct example *example)
{
    struct causal *causal = &key->causal;

    (void)example;
    for (size_t i = 0; i < causal->writes_count; i++) {
        causal->writes[i].replaced = causal->reads[causal->reads_count - 1].shown;
    }
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        causal_check_replica(sim, node, index_of(sim, key));
    }
}

/* Give the value of `key` a TTL on one replica, and delete it on the others. */
static void inject_expired(struct sim *sim, struct sim_key *key, const struct example *example)
{
    struct bytes stored = stored_key(sim, key);
    char detail[sizeof(sim->detail)];
    struct buf record, changed;
    struct object object;

    hlc_observe((struct env *)state_env(sim, NODE),
                (uint64_t)(node_wall_ms(sim, NODE) + example->lead_ms) << 16);
    excuses_observe(sim, NODE);
    buf_init(&record, SIZE_MAX);
    buf_init(&changed, SIZE_MAX);
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        struct storage *storage = sim->nodes[node].storage;
        if (changed.size == 0 &&
            storage_get(storage, STORAGE_DATA, stored, STORAGE_TIER_ALL, &record) == OK &&
            object_decode_metadata(buf_bytes(&record), stored, &sim->invariants.arena, &object) ==
                OK) {
            object.versions[0].expiry_ms = node_wall_ms(sim, node) + example->expires_in_ms;
            (object_lacks_payload(&object) ? object_encode_metadata
                                           : object_encode)(&object, stored, &changed);
            storage_put(storage, STORAGE_DATA, stored, buf_bytes(&changed));
        } else {
            storage_delete(storage, STORAGE_DATA, stored);
            storage_delete(storage, STORAGE_DATA, key_of_payload(&sim->invariants.arena, stored));
        }
        enum err err = storage_commit(storage);
        ASSERT(err == OK);
    }
    sim->is_overdue = !example->is_early;
    /* A later part of that check also finds that the due index lacks the value. */
    if (!invariants_converged(sim, detail, sizeof(detail)) && strstr(detail, "differ") != NULL) {
        sim_fail(sim, CHECK_CONVERGENCE, "%s", detail);
    }
}

static void count_read(struct sim *sim, struct sim_event *event)
{
    ((struct env *)state_env(sim, NODE))->stats.records_read++;
    sim_after(sim, event, NS_PER_SECOND);
}

static void inject_polling(struct sim *sim, struct sim_key *key, const struct example *example)
{
    struct sim_event poll = {.run = count_read};

    (void)key, (void)example;
    sim->collections.pairs_count = 1;
    sim_after(sim, &poll, 0);
    idle_check(sim);
}

/* Show the subscriber of the first node message `number`, which NODE has just sent. */
static void deliver_message(struct sim *sim, unsigned number)
{
    char message[32], push[96];

    (void)snprintf(message, sizeof(message), "%u %" PRIu64, number, sim->now_ns);
    (void)snprintf(push, sizeof(push), "*3\r\n$7\r\nmessage\r\n$1\r\n0\r\n$%zu\r\n%s\r\n",
                   strlen(message), message);
    messages_on_bytes(sim, MESSAGES_FIRST_CLIENT, bytes_of(push));
}

static void inject_overtaking(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)key, (void)example;
    sim->swarm.has_victim = true;
    sim->swarm.victim = NODE;
    messages_begin(sim);
    deliver_message(sim, 2);
    sim_until(sim, sim->now_ns + NS_PER_MS);
    deliver_message(sim, 1);
}

/* The state of the caches is private, so this asks the table as their checker does. */
static void inject_stale_entry(struct sim *sim, struct sim_key *key, const struct example *example)
{
    const struct anomaly late = {
        .kinds = ANOMALY_LATE_INVALIDATION, .subject.nodes = 1U << NODE, .from_ns = sim->now_ns};

    (void)key, (void)example;
    if (!excuses_allow(sim, &late)) {
        sim_fail(sim, CHECK_CACHE, "an entry is stale");
    }
}

static void inject_difference(struct sim *sim, struct sim_key *key, const struct example *example)
{
    (void)example;
    backups_on_difference(sim, subject_of_name(sim, key->name), "a key differs");
}

static const struct injection {
    enum anomaly_kind kind;
    void (*inject)(struct sim *sim, struct sim_key *key, const struct example *example);
    enum check check;     /* The check that must fail. */
    enum key_class class; /* Unless the example has its own. */
    bool is_recent;       /* An earlier cause does not explain the anomaly. */
} INJECTIONS[] = {
    {ANOMALY_ERROR, inject_error, CHECK_CLEAN, KEY_PLAIN, true},
    {ANOMALY_CONTEXT_REFUSED, inject_refusal, CHECK_REPLY, KEY_CAUSAL, true},
    {ANOMALY_UNAVAILABLE, inject_outage, CHECK_AVAILABLE, KEY_LIST, true},
    {ANOMALY_SLOW, inject_delay, CHECK_ROUND_TRIPS, KEY_LIST, true},
    {ANOMALY_DISJOINT_QUORUMS, inject_stale_read, CHECK_QUORUM, KEY_QUORUM, true},
    {ANOMALY_LOST_WRITE, inject_lost_write, CHECK_LINEARIZABLE, KEY_PLAIN, false},
    {ANOMALY_LOST_SLOPPY_WRITE, inject_lost_write, CHECK_HINT, KEY_SLOPPY, false},
    {ANOMALY_LOST_SLOPPY_WRITE, inject_revival, CHECK_HINT, KEY_SLOPPY, false},
    {ANOMALY_UNSETTLED, inject_late_write, CHECK_SETTLING, KEY_PLAIN, false},
    {ANOMALY_UNLISTED, inject_listing, CHECK_CONVERGENCE, KEY_PLAIN, false},
    {ANOMALY_CHANGED_RECORD, inject_removal, CHECK_VERSION_LOST, KEY_PLAIN, false},
    {ANOMALY_SIBLING_READ, inject_sibling, CHECK_CAUSAL, KEY_CAUSAL, false},
    {ANOMALY_SIBLING_ACCEPTED, inject_acceptance, CHECK_CAUSAL, KEY_CAUSAL, false},
    {ANOMALY_SIBLING_STAYS, inject_staying, CHECK_CAUSAL, KEY_CAUSAL, false},
    {ANOMALY_EXPIRED_COPY, inject_expired, CHECK_CONVERGENCE, KEY_PLAIN, false},
    {ANOMALY_POLLING, inject_polling, CHECK_IDLE, KEY_PLAIN, true},
    {ANOMALY_LATE_MESSAGE, inject_overtaking, CHECK_MESSAGES, KEY_PLAIN, true},
    {ANOMALY_LATE_INVALIDATION, inject_stale_entry, CHECK_CACHE, KEY_PLAIN, true},
    {ANOMALY_BACKUP_DIFFERS, inject_difference, CHECK_BACKUP, KEY_PLAIN, true},
};

/* -- The trials. */

enum variant { SAME, ELSEWHERE, EARLIER, LATER, OTHER_SYMPTOM, VARIANTS_COUNT };

static const char *const VARIANTS[VARIANTS_COUNT] = {
    "is not excused", "is hidden by a cause elsewhere", "is hidden by an earlier cause",
    "is hidden by a later cause", "is hidden although it lacks the symptom"};

/* The hooks of a run have no context, so these are static. */
static unsigned failures_count, trials_count;
static bool has_tried[EXCUSES_COUNT], has_seen_cleanup;

static struct sim_key *first_key(struct sim *sim, enum key_class class)
{
    unsigned i = 0;

    while (sim->workload.keys[i].class != class) {
        i++;
        ASSERT(i < sim->workload.keys_count);
    }
    return &sim->workload.keys[i];
}

/* Return whether the run ends as it should: with the excuse counted, or else with that failure. */
static bool ends_well(const struct sim *sim, enum excuse excuse, enum check expected)
{
    if (sim->failed != expected && sim->failed != CHECK_NONE) {
        (void)printf("%s: %s\n", check_name(sim->failed), sim->detail);
    }
    return sim->failed == expected && (expected != CHECK_NONE || sim->marks.excuses[excuse] > 0);
}

static bool try_variant(struct sim *sim, enum excuse excuse, const struct injection *injection,
                        enum variant variant)
{
    const struct example *example = &EXAMPLES[excuse][variant == OTHER_SYMPTOM];
    struct sim_key *key = first_key(sim, example->class != 0 ? example->class : injection->class);
    /* The publishers have keys of their own. */
    struct subject subject =
        subject_of_name(sim, injection->kind == ANOMALY_LATE_MESSAGE ? "0" : key->name);
    enum excuse_scope scope = excuses_row(excuse)->scope;

    subject.nodes = 1U << NODE;
    if (variant == ELSEWHERE) {
        subject.key += 2;
        if (scope == SCOPE_PARTITION) {
            subject.partitions = ~subject.partitions;
        }
        if (scope == SCOPE_NODE) {
            subject.nodes = ~subject.nodes;
        }
    }
    /* A history has its own times, so even a cause that precedes the check can be too late. */
    uint64_t later_ns = injection->check == CHECK_LINEARIZABLE ? sim->now_ns : UINT64_MAX;
    excuses_note(sim, excuse, subject, variant == LATER ? later_ns : 0,
                 variant == EARLIER ? sim->now_ns - 2 * NS_PER_SECOND : UINT64_MAX);
    injection->inject(sim, key, example);
    return ends_well(sim, excuse, variant == SAME ? CHECK_NONE : injection->check);
}

/* An injection spoils the run, so a child process makes it. Return true in that child. */
static bool is_child(void)
{
    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    return child == 0;
}

NORETURN static void end_child(bool has_passed)
{
    (void)fflush(stdout);
    _exit(has_passed ? 0 : 1);
}

static void await_child(enum excuse excuse, unsigned kind, enum variant variant)
{
    int status = 1;

    trials_count++;
    if (wait(&status) < 0 || status != 0) {
        failures_count++;
        (void)printf("FAILED %s: an anomaly of kind %#x %s\n", excuses_row(excuse)->name, kind,
                     VARIANTS[variant]);
    }
}

static void try_row(struct sim *sim, enum excuse excuse, const struct injection *injection)
{
    const struct excuse_row *row = excuses_row(excuse);

    has_tried[excuse] = true;
    for (enum variant variant = 0; variant < VARIANTS_COUNT; variant++) {
        if ((variant == ELSEWHERE && row->scope == SCOPE_CLUSTER) ||
            (variant == EARLIER && !injection->is_recent && !row->at_end) ||
            (variant == OTHER_SYMPTOM && row->has_symptom == NULL)) {
            continue;
        }
        if (is_child()) {
            end_child(try_variant(sim, excuse, injection, variant));
        }
        await_child(excuse, injection->kind, variant);
    }
}

static void try_rows(struct sim *sim)
{
    sim_until(sim, sim->now_ns + 10 * NS_PER_SECOND); /* The causes of the run itself end. */
    for (size_t i = 0; i < ARRAY_COUNT(INJECTIONS); i++) {
        const struct injection *injection = &INJECTIONS[i];
        bool needs_regions = (injection->kind & (ANOMALY_UNAVAILABLE | ANOMALY_SLOW)) != 0;
        for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
            if ((excuses_row(excuse)->kinds & injection->kind) != 0 &&
                needs_regions == (sim->swarm.layout.count > 0)) {
                try_row(sim, excuse, injection);
            }
        }
    }
}

/* Wait for a real cleanup. An error must then pass only on the keys of its partition. */
static void try_cleanup(struct sim *sim)
{
    uint32_t partitions = 0;

    sim_until(sim, 4 * NS_PER_SECOND); /* The cluster has started by then. */
    while (sim->failed == CHECK_NONE && sim->now_ns + NS_PER_MS < sim->swarm.load_ns) {
        partitions = excuses_partitions(sim, EXCUSE_CLEANUP);
        unsigned affected_count = 0, count = sim->swarm.keys[KEY_PLAIN];
        for (unsigned i = 0; i < count; i++) {
            affected_count +=
                (subject_of_name(sim, sim->workload.keys[i].name).partitions & partitions) != 0;
        }
        if (affected_count > 0 && affected_count < count) {
            has_seen_cleanup = true;
            break;
        }
        sim_until(sim, sim->now_ns + NS_PER_MS);
    }
    for (unsigned i = 0; has_seen_cleanup && i < sim->swarm.keys[KEY_PLAIN]; i++) {
        struct sim_key *key = &sim->workload.keys[i];
        bool is_affected = (subject_of_name(sim, key->name).partitions & partitions) != 0;
        if (is_child()) {
            sim->swarm.faults_any = false;
            reply_error(sim, key, COMMAND_SET, "TRYAGAIN");
            end_child(ends_well(sim, EXCUSE_CLEANUP, is_affected ? CHECK_NONE : CHECK_CLEAN));
        }
        await_child(EXCUSE_CLEANUP, ANOMALY_ERROR, is_affected ? SAME : ELSEWHERE);
    }
}

/* -- The runs. */

static void remove_faults(struct swarm *swarm)
{
    memset(swarm->faults, 0, sizeof(swarm->faults));
    swarm->wall_spread_ms = swarm->wall_drift_ppm = 0;
    swarm->actor_gc_threshold = 0;
    swarm->flush_percent = swarm->delete_percent = swarm->ttl_percent = 0;
    swarm->ops_max = 150;
}

static void draw_healthy(struct swarm *swarm)
{
    remove_faults(swarm);
    swarm->faults_any = false;
    swarm->keys[KEY_PLAIN] = swarm->keys[KEY_EXPIRY] = swarm->keys[KEY_CAUSAL] = 1;
    swarm->keys[KEY_QUORUM] = swarm->keys[KEY_SLOPPY] = 1;
}

static void draw_regions(struct swarm *swarm)
{
    remove_faults(swarm);
    swarm->load_ns = 2 * NS_PER_SECOND;
}

/* A run without faults gives no partition back to a node that is still deleting it. */
static void draw_moves(struct swarm *swarm)
{
    remove_faults(swarm);
    swarm->keys[KEY_PLAIN] = 6;
    swarm->one_slot = false;
    swarm->partitions = 2;
    swarm->load_ns = 8 * NS_PER_SECOND;
}

/* Return the first seed whose run has regions, and checks their round trips. */
static uint64_t timed_seed(void)
{
    struct swarm_options options = {.profile = PROFILE_REGIONS};
    struct swarm swarm = {0};

    while (swarm.timed_clients == 0) {
        options.seed++;
        swarm_draw(&swarm, &options);
    }
    return options.seed;
}

static void run(const struct sim_run_options *options)
{
    struct marks marks = {0};
    struct sim_result result;

    sim_run(options, &marks, &result);
    if (result.failed != CHECK_NONE) {
        failures_count++;
        (void)printf("FAILED without an injection: %s\n", result.detail);
    }
}

/* -- The manual. */

/* Return whether the page of `row` has its sentence, wherever its lines are broken. */
static bool is_in_manual(const char *manual, const struct excuse_row *row)
{
    char path[4096];
    struct buf text;

    (void)snprintf(path, sizeof(path), "%s/%s", manual, row->page);
    FILE *file = fopen(path, "r");
    if (file == NULL) {
        return false;
    }
    buf_init(&text, SIZE_MAX);
    for (int c, last = ' '; (c = fgetc(file)) != EOF; last = c) {
        if (!isspace(c) || !isspace(last)) {
            buf_put_u8(&text, isspace(c) ? ' ' : (uint8_t)c);
        }
    }
    (void)fclose(file);
    buf_put_u8(&text, 0);
    bool is_found = strstr((const char *)text.data, row->sentence) != NULL;
    buf_release(&text);
    return is_found;
}

int injections_run(const char *manual)
{
    for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
        const struct excuse_row *row = excuses_row(excuse);
        if (!is_in_manual(manual, row)) {
            failures_count++;
            (void)printf("FAILED %s: %s does not say: %s\n", row->name, row->page, row->sentence);
        }
    }
    if (failures_count > 0) {
        return 1;
    }
    run(&(struct sim_run_options){
        .swarm = {.seed = SEED, .shape = {4, 3, 2, 2}, .profile = PROFILE_EXPIRY},
        .on_drawn = draw_healthy,
        .on_converged = try_rows});
    run(&(struct sim_run_options){.swarm = {.seed = timed_seed(), .profile = PROFILE_REGIONS},
                                  .on_drawn = draw_regions,
                                  .on_converged = try_rows});
    for (uint64_t seed = 1; seed <= CLEANUP_RUNS && !has_seen_cleanup; seed++) {
        run(&(struct sim_run_options){
            .swarm = {.seed = seed, .shape = {4, 3, 1, 3}, .profile = PROFILE_HANDOFF},
            .on_drawn = draw_moves,
            .on_begun = try_cleanup});
    }
    for (enum excuse excuse = 0; excuse < EXCUSES_COUNT; excuse++) {
        if (!has_tried[excuse] || (excuse == EXCUSE_CLEANUP && !has_seen_cleanup)) {
            failures_count++;
            (void)printf("FAILED %s: the row was not tested\n", excuses_row(excuse)->name);
        }
    }
    (void)printf("%u injected errors, %u failures\n", trials_count, failures_count);
    return failures_count == 0 ? 0 : 1;
}
