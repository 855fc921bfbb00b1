/* tests/fuzz/fuzz_convergent.c - fuzzes the versions of convergent collections.
 *
 * The input is a sequence of encoded versions, which are inserted into one record. Properties:
 * - a record stays valid when its versions are ranked and trimmed;
 * - the join is a well-formed list of elements, and its scores are numbers;
 * - a write is valid, and shows the same if it has no changes;
 * - an increment shows exactly the value that it was given;
 * - a command on the join has one reply or is aborted, and its edit gives a valid version.
 *
 * An input that begins with ELEMENTS_MARK is instead the list of elements that a peer returns. */
#include "base/hash.h"
#include "quorum/record/convergent.h"
#include "quorum/record/timestamp.h"
#include "redis/command/table.h"
#include "redis/types/generic/convergent.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/program.h"
#include "redis/types/runner.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_replies.h"

#include <math.h>
#include <string.h>

enum { VERSIONS_MAX = 16, WALL_MS = 100, ARGS_MAX = 8, COMMANDS_COUNT = 8, WRITES_COUNT = 3 };

enum mark { MARK_REFUSED, MARK_JOINED, MARK_EMPTY, MARK_EDITED, MARK_ABORTED };
const char *const FUZZ_MARKS[] = {"refused", "joined", "empty", "edited", "aborted", NULL};

/* The writes come first. */
static const char *const COMMANDS[][COMMANDS_COUNT] = {
    [VALUE_SET] = {"SADD k a 1", "SREM k a b", "SREM k a b c", "SMEMBERS k", "SSCAN k 0",
                   "SRANDMEMBER k -3", "DUMP k", "OBJECT ENCODING k"},
    [VALUE_ZSET] = {"ZINCRBY k 0.1 a", "ZADD k 1 b", "ZREMRANGEBYRANK k 0 1", "ZRANK k b",
                    "ZRANGE k 0 -1 WITHSCORES", "GEOPOS k a", "DUMP k", "MEMORY USAGE k"},
    [VALUE_HASH] = {"HINCRBY k b 1", "HINCRBYFLOAT k a 0.5", "HDEL k a c", "HGETALL k",
                    "HRANDFIELD k 2 WITHVALUES", "HTTL k FIELDS 1 a", "DUMP k", "HSCAN k 0"},
};

/* Check a list of elements, and return the value of the last one that is called `name`. */
static struct bytes check_elements(const struct version *shown, struct bytes name)
{
    struct reader in = elements_reader(shown->payload);
    struct elements_item item;
    struct bytes value = {NULL, 0};

    ASSERT(value_is_elements(shown->type, shown->payload));
    while (elements_next(&in, &item)) {
        ASSERT(shown->type != VALUE_ZSET || !isnan(elements_score(item.value)));
        if (bytes_equal(item.name, name)) {
            value = item.value;
        }
    }
    ASSERT(reader_done(&in));
    return value;
}

/* Write the join of `object` after `edit`, and return what the new version shows. */
static const struct version *rewrite(const struct object *object, const struct edit *edit,
                                     struct arena *arena)
{
    struct convergent *joined = convergent_join(object, WALL_MS, arena);
    struct version written = convergent_write(joined, edit, (struct dot){1, DOT_COUNTER_MAX},
                                              convergent_timestamp(joined) + 1, arena);

    ASSERT(convergent_is_valid(&written));
    return convergent_show(convergent_join(
        &(struct object){.versions = &written, .versions_count = 1}, WALL_MS, arena));
}

/* Run the command that `dice` selects on a list of elements, and return its edit. */
static struct edit run_command(uint8_t type, struct bytes elements, uint64_t dice,
                               struct arena *arena)
{
    static struct options options;
    static struct command_index index;
    static struct data_host host = {.options = &options, .index = &index, .type_of = data_type_of};
    struct buf program = arena_buf(arena, 256), encoded;
    struct program_output output;
    struct program_result result;
    struct bytes argv[ARGS_MAX];
    struct edit edit = {0};
    uint32_t argc = 0;

    if (host.runners == NULL) {
        options_init(&options);
        command_index_init(&index, &COMMAND_TABLE);
        host.runners = runners_new();
    }
    for (const char *at = COMMANDS[type][dice % COMMANDS_COUNT]; *at != '\0'; at += *at == ' ') {
        argv[argc] = (struct bytes){(const uint8_t *)at, strcspn(at, " ")};
        at += argv[argc++].size;
    }
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, 0, argv, argc);
    const struct edit_input input = {
        .program = buf_bytes(&program), .found = true, .type = type, .value = elements};
    buf_init(&encoded, SIZE_MAX);
    convergent_execute(&host, &input, dice, &encoded, arena,
                       dice % COMMANDS_COUNT < WRITES_COUNT ? &edit : NULL);
    ASSERT(program_output_parse(buf_bytes(&encoded), &output));
    if (output.outcome == PROGRAM_RAN) {
        struct reader results = reader_of(output.body);
        ASSERT(program_next_result(&results, &result));
        ASSERT(replies_count(result.reply) == 1);
    } else {
        fuzz_mark(MARK_ABORTED);
    }
    buf_release(&encoded);
    return edit;
}

static void check_join(const struct object *object, uint64_t dice, struct arena *arena)
{
    const struct version *shown = convergent_show(convergent_join(object, WALL_MS, arena));
    uint8_t score[ELEMENTS_SCORE_SIZE];

    (void)convergent_needs_compaction(object, WALL_MS, arena);
    fuzz_mark(shown != NULL ? MARK_JOINED : MARK_EMPTY);
    struct edit edit = {.type = shown != NULL ? shown->type : VALUE_HASH};
    const struct version *again = rewrite(object, &edit, arena);
    ASSERT((again == NULL) == (shown == NULL));
    ASSERT(shown == NULL || bytes_equal(again->payload, shown->payload));

    elements_set_score(score, 0.1);
    const struct edit_change change = {
        EDIT_INCREMENT,
        {BYTES_LITERAL("a"),
         edit.type == VALUE_ZSET ? (struct bytes){score, sizeof(score)} : BYTES_LITERAL("-2.5")}};
    edit.changes = &change;
    edit.changes_count = 1;
    ASSERT(bytes_equal(check_elements(rewrite(object, &edit, arena), change.element.name),
                       change.element.value));

    if (shown != NULL &&
        (edit = run_command(shown->type, shown->payload, dice, arena)).changes_count > 0) {
        (void)rewrite(object, &edit, arena);
        fuzz_mark(MARK_EDITED);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *bytes = fuzz_exact((struct bytes){data, size});
    struct reader in = reader_of((struct bytes){bytes, size});
    struct object object = {0};
    struct version version;
    struct arena arena;
    uint64_t dice = hash_xxh3((struct bytes){bytes, size});

    arena_init(&arena, 1024);
    if (value_is_elements(VALUE_SET, (struct bytes){bytes, size})) {
        for (uint8_t type = VALUE_SET; type <= VALUE_HASH; type++) {
            (void)run_command(type, (struct bytes){bytes, size}, dice, &arena);
        }
    }
    for (unsigned i = 0; i < VERSIONS_MAX && reader_left(&in) > 0; i++) {
        version_decode(&in, &version);
        if (in.failed || version.timestamp == TIMESTAMP_MAX) {
            fuzz_mark(MARK_REFUSED);
            break;
        }
        (void)object_insert(&object, &(struct dotset){0}, &version, &arena);
    }
    for (uint32_t i = 0; i < object.versions_count; i++) {
        const struct version *held = &object.versions[i];
        ASSERT(held->kind != VERSION_CONVERGENT || convergent_is_valid(held));
    }
    check_join(&object, dice, &arena);
    arena_release(&arena);
    mem_free(bytes);
    return 0;
}
