/* tests/unit/quorum/record/test_model_replay.c - the C code matches model/partition_model.py step
 * by step.
 *
 * The model prints each step of its random schedules, with the resulting state of the replica. The
 * test applies the same step with vnode.c, object.c and dotlog.c and compares the states. Residual
 * dots that the dot set covers are ignored, because either side may have pruned them. */
#include "tests/lib/harnesses/json_replay.h"

enum { SCHEDULES = 100 };

/* -- Comparison with the model's state. */

static bool log_is(const struct replica *replica, const json_t *log)
{
    bool same = replica->partition.log.count == json_array_size(log);

    for (size_t i = 0; same && i < json_array_size(log); i++) {
        same = logged(&replica->partition.log, dot_of(json_array_get(json_array_get(log, i), 0)));
    }
    return same;
}

/* Return the entry [key, ...] of a list, or NULL. */
static const json_t *of_key(const json_t *list, unsigned key)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        if (key_of(json_array_get(item, 0)) == key) {
            return json_array_get(item, 1);
        }
    }
    return NULL;
}

static bool versions_are(struct replay *replay, const struct object *object, const json_t *list)
{
    uint32_t count;
    const struct version *wanted = versions_of(&replay->arena, list, &count);
    bool same = object->versions_count == count;

    for (uint32_t i = 0; same && i < count; i++) {
        const struct version *held = object_find(object, wanted[i].dot);
        same = held != NULL && held->timestamp == wanted[i].timestamp &&
               held->kind == wanted[i].kind && held->flags == wanted[i].flags &&
               bytes_equal(held->payload, wanted[i].payload);
    }
    return same;
}

static bool residual_is(const struct replica *replica, struct object *object, const json_t *list)
{
    struct dots wanted;
    uint32_t count = 0;
    bool same = true;

    object_prune_residual(object, &replica->partition.vector);
    dots_of(list, &wanted);
    for (uint32_t i = 0; i < wanted.count; i++) {
        if (!dotset_has(&replica->partition.vector, wanted.dots[i])) {
            same = same && object_residual_has(object, wanted.dots[i]);
            count++;
        }
    }
    return same && object->residual_count == count;
}

/* Return a description of the first difference, or NULL. */
static const char *differs(struct replay *replay, const struct replica *replica, const json_t *line)
{
    struct dotset vector;

    vector_of(member(line, "clock"), &vector);
    bool same_vector = dotset_equal(&replica->partition.vector, &vector);
    dotset_release(&vector);
    if (!same_vector) {
        return "the clock";
    }
    for (unsigned key = 0; key < KEYS; key++) {
        struct object object = load(replay, replica, key);
        if (!versions_are(replay, &object, of_key(member(line, "store"), key))) {
            return "the store";
        }
        if (!residual_is(replica, &object, of_key(member(line, "residual"), key))) {
            return "the residual dots";
        }
    }
    return log_is(replica, member(line, "log")) ? NULL : "the log";
}

static void replay_reset(struct replay *replay)
{
    for (unsigned i = 0; i < NODES; i++) {
        replica_release(&replay->replicas[i]);
    }
    arena_release(&replay->arena);
    *replay = (struct replay){0};
    arena_init(&replay->arena, 1 << 16);
}

/* The results of one run of the model. */
struct outcome_counts {
    int steps, schedules, alarms;
};

/* Replay one step, unless its schedule has already diverged. */
static void replay_line(struct replay *replay, const json_t *line, bool tell,
                        struct outcome_counts *counts)
{
    json_int_t seed = json_integer_value(member(line, "seed"));
    struct replica *replica = &replay->replicas[node_of(member(line, "node"))];

    if (seed != replay->seed) {
        replay_reset(replay);
        replay->seed = seed;
        counts->schedules++;
    }
    if (replay->differed) {
        return;
    }
    counts->steps++;
    const char *what = act(replay, replica, line) ? differs(replay, replica, line) : "the next dot";
    if (what != NULL) {
        replay->differed = true;
        counts->alarms++;
        if (tell) {
            char *text = json_dumps(line, JSON_COMPACT);
            printf("seed %lld: %s differs after %s\n", (long long)seed, what, text);
            free(text);
        }
    }
}

/* Run the model with `bug` and replay its steps. The model may exit with 1 if its own checks find
 * the bug. */
static struct outcome_counts replay_model(int schedules, const char *bug)
{
    struct outcome_counts counts = {0};
    struct replay replay = {0};
    char command[256], *text = NULL;
    size_t capacity = 0;
    ssize_t size;

    (void)snprintf(command, sizeof(command),
                   "python3 model/partition_model.py %d 1 %s --trace /dev/fd/3 3>&1 >%s", schedules,
                   bug, bug[0] == '\0' ? "&2" : "/dev/null");
    FILE *trace = popen(command, "r");
    ck_assert_ptr_nonnull(trace);
    arena_init(&replay.arena, 1 << 16);
    while ((size = getline(&text, &capacity, trace)) > 0) {
        json_error_t error;
        json_t *line = json_loadb(text, (size_t)size, 0, &error);
        ck_assert_msg(line != NULL, "%s", error.text);
        replay_line(&replay, line, bug[0] == '\0', &counts);
        json_decref(line);
    }
    free(text);
    int status = pclose(trace);
    ck_assert(WIFEXITED(status));
    ck_assert_int_le(WEXITSTATUS(status), bug[0] == '\0' ? 0 : 1);
    replay_reset(&replay);
    arena_release(&replay.arena);
    return counts;
}

TEST(every_step_of_the_model_has_the_same_effect_here)
{
    struct outcome_counts counts = replay_model(SCHEDULES, "");

    ck_assert_int_eq(counts.schedules, SCHEDULES);
    ck_assert_int_eq(counts.alarms, 0);
    printf("COUNT model_steps %d\nCOUNT model_schedules %d\n", counts.steps, counts.schedules);
}

/* The comparison must be able to fail. */
TEST(a_model_with_a_bug_is_noticed)
{
    static const struct {
        const char *name;
        int schedules; /* Tombstones that matter are rare. */
    } bugs[] = {{"no_tombstone", 10},
                {"replaced_dots_added", 10},
                {"read_repair_adds_dots", 10},
                {"gc_without_all_reports", 160},
                {"ttl_update_without_value", 40}};
    int alarms = 0;

    for (size_t i = 0; i < ARRAY_COUNT(bugs); i++) {
        struct outcome_counts counts = replay_model(bugs[i].schedules, bugs[i].name);
        ck_assert_msg(counts.alarms > 0, "%s is not noticed", bugs[i].name);
        alarms += counts.alarms;
    }
    printf("COUNT model_alarms %d\n", alarms);
}

UNIT_MAIN(every_step_of_the_model_has_the_same_effect_here, a_model_with_a_bug_is_noticed)
