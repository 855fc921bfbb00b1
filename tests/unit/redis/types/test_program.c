/* tests/unit/redis/types/test_program.c - data commands and programs over a plain map.
 *
 * tests/compat/differential compares the replies of the commands with those of redis-server. */
#include "base/prng.h"
#include "redis/acl/acl.h"
#include "tests/lib/fakes/types_world.h"

TEST(commands_give_their_replies_and_events)
{
    static const char *const CASES[][2] = {
        {"SET a 1 NX EX 5;SET a 2 NX GET;TTL a", "+OK [new][set][expire]$1 1 :5 "},
        {"SET a 1 XX;SET a 1 IFEQ 1;SETNX a 1;SET a 2 IFEQ 0;SET a 2 IFEQ 1 GET",
         "$-1 $-1 :1 [new][set]$-1 $1 1 [set]"},
        {"SET a 1 IFEQ 1 NX;SET a 1 IFEQ", "-ERR syntax error -ERR syntax error "},
        {"SETEX a 5 1;DELIFEQ a 2;INCR a;TTL a;DELIFEQ a 2",
         "+OK [new][set][expire]:0 :2 [incrby]:5 :1 [del]"},
        {"MSETNX a 1 a 2;MSETNX b 1 a 3;MGET a b;DEL a a b",
         ":1 [new][set][set]:0 *2 $1 2 $-1 [keymiss]:1 [del]"},
        {"SETRANGE a 2 x;APPEND a y;GETDEL a", ":3 [new][setrange]:4 [append]$4 ..xy [del]"},
        {"SETBIT a 1 1;SETBIT a 1 1;BITOP AND b a c;BITOP OR b c;GET a",
         ":0 [new][setbit]:1 :1 [keymiss][new][set]:0 [keymiss][del]$1 @ "},
        {"BITFIELD a SET i8 0 127 INCRBY i8 0 1 OVERFLOW SAT INCRBY i8 0 -1",
         "*3 :0 :-128 :-128 [new][setbit]"},
        {"BITFIELD a OVERFLOW SAT SET i8 0 -9223372036854775681 SET i8 0 -200 GET i8 0",
         "*3 :0 :127 :-128 [new][setbit]"},
        {"SETEX a 5 1;RENAME a b;COPY b c;RENAMENX b c;TTL c;MOVE c 1;EXISTS c",
         "+OK [new][set][expire]+OK [new][rename_from][rename_to]:1 [new][copy_to]:0 :5 "
         ":1 [new][move_from][move_to]:0 [keymiss]"},
        {"SETNX a 1;EXPIRE a 5 XX;EXPIRE a 5 LT;GETEX a PERSIST;EXPIRE a 0",
         ":1 [new][set]:0 :1 [expire]$1 1 [persist]:1 [del]"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

TEST(only_replacing_a_whole_value_publishes_the_classes_o_and_c)
{
    static const char *const CASES[][2] = {
        {"SET new 1;SET a 2 NX;INCR a;APPEND a 1;SADD s y", "+OK $-1 :2 :2 :1 "},
        {"SET a 2;MSET s 1", "+OK [overwritten]+OK [overwritten][type_changed]"},
        {"SETRANGE a 1000000 x;SET a 1", ":1000001 +OK [overwritten]"},
        {"BITOP NOT s a;BITOP OR a none", ":1 [overwritten][type_changed]:0 "},
        {"SUNIONSTORE a s;SUNIONSTORE a s;SUNIONSTORE a none",
         ":1 [overwritten][type_changed]:1 [overwritten]:0 "},
        {"COPY s a;COPY s a REPLACE;RENAME s a;RENAME a a",
         ":0 :1 [overwritten][type_changed]+OK [overwritten]+OK "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        world->notify_events = NOTIFY_OVERWRITTEN | NOTIFY_TYPE_CHANGED;
        world_run(world, "SET a 1;SADD s x");
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

TEST(a_call_from_a_script_is_checked)
{
    static const char *const CASES[][2] = {
        {"GET k1", "$-1"},
        {"NOSUCH", "-ERR Unknown Redis command"},
        {"GET", "-ERR Wrong number of args"},
        {"WATCH k1", "-ERR This Redis command is not allowed"},
        {"FLUSHALL", "-ERR 'flushall' cannot be part"},
        {"GET other", "-ERR ACL failure in script: No permissions to access a key"},
        {"DEL k1", "-ERR ACL failure in script: User "},
        {"INCR k1", "-ERR Write commands are not allowed"},
    };
    struct world *world = world_new();
    struct acl *acl = acl_new(&COMMAND_TABLE, "");
    struct arena scratch;

    arena_init(&scratch, 256);
    ck_assert(acl_load(acl, bytes_of("user u on nopass ~k* +@all -del"), &world->text));
    world->host.acl = acl;
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct data_context context = {.host = world->host,
                                       .view = world->view,
                                       .scratch = &scratch,
                                       .restricted = true,
                                       .user = bytes_of("u")};
        struct reply reply = {.buf = &world->output, .resp = 2};
        struct bytes argv[WORLD_ARGS_MAX];
        const char *line = CASES[i][0];
        struct data_call call = {.context = &context,
                                 .argv = argv,
                                 .argc = world_split(&line, argv),
                                 .from_script = true,
                                 .read_only = true,
                                 .reply = &reply};
        buf_clear(&world->output);
        data_execute(&call);
        ck_assert_msg(memcmp(world->output.data, CASES[i][1], strlen(CASES[i][1])) == 0, "%zu", i);
    }
    arena_release(&scratch);
    acl_free(acl);
    world_free(world);
}
END_TEST

/* `execute` asserts that every program, however damaged, gives a valid output. */
TEST(damaged_programs_and_outputs_are_rejected_or_harmless)
{
    struct prng prng;
    unsigned aborted = 0, rejected = 0;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < 3000; i++) {
        struct world *world = world_new();
        struct program_output output;
        world_compile(world, "MSET a 1 b 2;INCR a;MGET a b c;PUBLISH c m;COPY a c;WATCH d");
        world->program.data[prng_below(&prng, world->program.size)] =
            (uint8_t)prng_below(&prng, 256);
        world->program.size -= i % 4 == 0 ? prng_below(&prng, world->program.size) : 0;
        aborted += world_execute(world).outcome == PROGRAM_ABORTED;
        world->output.data[prng_below(&prng, world->output.size)] ^= 0x41;
        rejected += !program_output_parse(buf_bytes(&world->output), &output);
        world_free(world);
    }
    ck_assert_uint_gt(aborted, 500);
    ck_assert_uint_gt(rejected, 500);
}
END_TEST

TEST(a_reply_must_be_exactly_one_value)
{
    static const char *const REPLIES[] = {"*2\r\n:1\r\n%1\r\n+a\r\n$-1\r\n",
                                          "",
                                          ":1\r\n:2\r\n",
                                          "*2\r\n:1\r\n",
                                          "$3\r\nab\r\n",
                                          "+a\nb\r\n",
                                          ">1\r\n:1\r\n"};
    struct program_output output;
    struct buf out;

    buf_init(&out, 1024);
    for (size_t i = 0; i < ARRAY_COUNT(REPLIES); i++) {
        buf_clear(&out);
        buf_put_be64(&out, 0);
        buf_put_u8(&out, PROGRAM_RAN);
        program_add_result(&out, &(struct program_result){.reply = bytes_of(REPLIES[i])});
        ck_assert_int_eq(program_output_parse(buf_bytes(&out), &output), i == 0);
    }
    buf_release(&out);
}
END_TEST

/* Return how many time slices the commands in `line` take. */
static unsigned count_slices(struct world *world, const char *line)
{
    unsigned count = 1;

    world_compile(world, line);
    (void)txn_view_begin(world->view);
    buf_clear(&world->output);
    while (program_execute(&world->host, buf_bytes(&world->program), world->view, &world->output) ==
           TXN_EXECUTION_YIELD) {
        count++;
    }
    return count;
}

/* A clock by which everything between two readings has taken a second. */
static uint64_t racing_clock_ns(void)
{
    static uint64_t ns;

    return ns += 1000000000;
}

TEST(the_clock_ends_a_slice_whatever_a_command_has_charged)
{
    struct world *world = world_new();

    world_run(world, "SADD s a");
    ck_assert_uint_eq(count_slices(world, "EXISTS a;EXISTS a;EXISTS a"), 1);
    ck_assert_uint_eq(count_slices(world, "SRANDMEMBER s -1000"), 1);
    world->host.clock_ns = racing_clock_ns;
    ck_assert_uint_ge(count_slices(world, "EXISTS a;EXISTS a;EXISTS a"), 3);
    ck_assert_uint_ge(count_slices(world, "SRANDMEMBER s -1000"), 10);
    world_free(world);
}
END_TEST

TEST(lcs_charges_its_cells)
{
    struct world *world = world_new();

    world_run(world, "SETRANGE a 1100 x");
    ck_assert_uint_ge(count_slices(world, "LCS a a LEN;LCS a a LEN;LCS a a LEN"), 3);
    world_free(world);
}
END_TEST

UNIT_MAIN(the_clock_ends_a_slice_whatever_a_command_has_charged, lcs_charges_its_cells,
          commands_give_their_replies_and_events,
          only_replacing_a_whole_value_publishes_the_classes_o_and_c,
          a_call_from_a_script_is_checked, damaged_programs_and_outputs_are_rejected_or_harmless,
          a_reply_must_be_exactly_one_value)
