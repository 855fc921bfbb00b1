/* tests/fuzz/fuzz_convergent.c - fuzzes the versions of convergent collections.
 *
 * The input is a sequence of encoded versions, which are inserted into one record. Properties:
 * - a record stays valid when its versions are ranked and trimmed;
 * - the join is a well-formed list of elements, and its scores are numbers;
 * - a write is valid, and shows the same if it has no changes;
 * - an increment shows exactly the value that it was given. */
#include "quorum/record/convergent.h"
#include "quorum/record/timestamp.h"
#include "tests/fuzz/fuzz.h"

#include <math.h>

enum { VERSIONS_MAX = 16, WALL_MS = 100 };

enum mark { MARK_REFUSED, MARK_JOINED, MARK_EMPTY };
const char *const FUZZ_MARKS[] = {"refused", "joined", "empty", NULL};

/* Check a list of elements, and return the value of the last one that is called `name`. */
static struct bytes check_elements(const struct version *shown, struct bytes name)
{
    struct reader in = elements_reader(shown->payload);
    struct elements_item item;
    struct bytes value = {NULL, 0};

    ASSERT(value_is_elements(shown->type, shown->payload));
    while (elements_next(&in, &item)) {
        ASSERT(shown->type != VALUE_ZSET || !isnan(elements_score(item.value)));
        value = bytes_equal(item.name, name) ? item.value : value;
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

static void check_join(const struct object *object, struct arena *arena)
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
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *bytes = fuzz_exact((struct bytes){data, size});
    struct reader in = reader_of((struct bytes){bytes, size});
    struct object object = {0};
    struct version version;
    struct arena arena;

    arena_init(&arena, 1024);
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
    check_join(&object, &arena);
    arena_release(&arena);
    mem_free(bytes);
    return 0;
}
