/* tests/unit/redis/types/test_convergent_commands.c - the edits that commands make to a convergent
 * collection. tests/compat/differential compares their replies with those of redis-server. */
#include "redis/types/generic/convergent.h"
#include "tests/lib/fakes/types_world.h"

/* The fields a = 1, b = 2 and c = 3. */
#define HASH                                                                                       \
    "\x80\1a\1"                                                                                    \
    "1\1b\1"                                                                                       \
    "2\1c\1"                                                                                       \
    "3"

/* Run `line` as an edit of a value. Return its changes, or the start of the error that aborts it.
 */
static const char *edit_of(const char *line, enum value_type type, struct bytes value)
{
    static char text[32];
    struct world *world = world_new();
    struct program_output output;
    struct edit edit = {0};
    struct arena arena;

    arena_init(&arena, 256);
    world_compile(world, line);
    convergent_execute(&world->host,
                       &(struct edit_input){.program = buf_bytes(&world->program),
                                            .found = true,
                                            .type = (uint8_t)type,
                                            .value = value},
                       1 /* seed */, &world->output, &arena, &edit);
    ck_assert(program_output_parse(buf_bytes(&world->output), &output));
    if (output.outcome == PROGRAM_ABORTED) {
        buf_put_bytes(&world->text, output.body);
        ck_assert(edit.changes_count == 0 && !edit.replaces);
    }
    for (uint32_t i = 0; i < edit.changes_count; i++) {
        buf_put_u8(&world->text, (uint8_t)"=-+"[edit.changes[i].kind]);
        buf_put_bytes(&world->text, edit.changes[i].element.name);
        buf_put_bytes(&world->text, edit.changes[i].element.value);
    }
    buf_put_u8(&world->text, 0);
    snprintf(text, sizeof(text), "%s", (const char *)world->text.data);
    arena_release(&arena);
    world_free(world);
    return text;
}

TEST(an_edit_has_only_the_members_that_the_command_has_written)
{
    static const char *const CASES[][2] = {
        {"HSET k b 2 d c", "=b2=dc"}, /* b is written again, and field c is left alone. */
        {"HINCRBY k c 4", "+c7"},     {"HINCRBY k c x", ""}, {"HDEL k c missing b", "-b-c"},
        {"HDEL k a b c", "-a-b-c"},   {"SADD k a", ""},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_str_eq(edit_of(CASES[i][0], VALUE_HASH, BYTES_LITERAL(HASH)), CASES[i][1]);
    }
}
END_TEST

TEST(a_peer_can_send_only_one_write_of_a_quorum_database)
{
    static const char *const PROGRAMS[] = {"EVAL x 0", "OBJECT IDLETIME k", "HSETNX k d 1",
                                           "HSET k d 1;HSET k e 1"};

    for (size_t i = 0; i < ARRAY_COUNT(PROGRAMS); i++) {
        ck_assert_str_eq(edit_of(PROGRAMS[i], VALUE_HASH, BYTES_LITERAL(HASH)),
                         "ERR the coordinating node canno");
    }
}
END_TEST

TEST(malformed_elements_are_reported)
{
    const char *corrupt = "ERR the collection is corrupt: ";

    ck_assert_str_eq(edit_of("HDEL k a", VALUE_HASH, BYTES_LITERAL(HASH "\5d")), corrupt);
    ck_assert_str_eq(edit_of("ZREM k a", VALUE_ZSET, BYTES_LITERAL(HASH)), corrupt);
    ck_assert_str_eq(edit_of("SREM k a", VALUE_SET, BYTES_LITERAL("\x80\1a\0\1a\0\1a\0\1a\0")),
                     corrupt);
}
END_TEST

/* Run an SADD of `count` members, of which `distinct_count` differ. Return true if it is refused
 * before the size of its result is known. */
static bool is_refused_early(uint32_t count, uint32_t distinct_count)
{
    struct world *world = world_new();
    struct program_output output;
    struct edit edit = {0};
    struct arena arena;

    arena_init(&arena, 4096);
    struct bytes *argv = ARENA_ARRAY(&arena, struct bytes, 2 + count);
    argv[0] = BYTES_LITERAL("SADD");
    argv[1] = BYTES_LITERAL("k");
    for (uint32_t i = 0; i < count; i++) {
        argv[2 + i] = bytes_of(arena_printf(&arena, "%u", i % distinct_count));
    }
    program_begin(&world->program, &(struct program_header){.resp = 2});
    program_add(&world->program, 0, argv, 2 + count);
    convergent_execute(&world->host, &(struct edit_input){.program = buf_bytes(&world->program)},
                       1 /* seed */, &world->output, &arena, &edit);
    ck_assert(program_output_parse(buf_bytes(&world->output), &output));
    bool is_refused = output.outcome == PROGRAM_ABORTED;
    const char *error = "ERR the collection would have more bytes than quorum-collection-max-bytes";
    ck_assert(is_refused ? memcmp(output.body.data, error, strlen(error)) == 0
                         : edit.changes_count > 0);
    arena_release(&arena);
    world_free(world);
    return is_refused;
}

TEST(a_collection_that_is_far_too_large_is_refused_before_it_is_complete)
{
    ck_assert(is_refused_early(40000, 40000));
    ck_assert(!is_refused_early(40000, 3000));
}
END_TEST

UNIT_MAIN(a_collection_that_is_far_too_large_is_refused_before_it_is_complete,
          an_edit_has_only_the_members_that_the_command_has_written,
          a_peer_can_send_only_one_write_of_a_quorum_database, malformed_elements_are_reported)
