/* tests/unit/redis/types/test_string_value.c - strings that are stored as pages.
 *
 * tests/compat/differential/grammar_string.py compares the replies with those of redis-server. */
#include "redis/types/string_value.h"
#include "tests/lib/fakes/types_world.h"

#include <stdarg.h>

enum { KB = 1024, MB = 1024 * KB, MODEL_SIZE = 100 * KB };

/* Run one command and return its reply. The word "%" stands for `value`. */
PRINTF_LIKE(3, 4)
static struct bytes ask(struct world *world, struct bytes value, const char *format, ...)
{
    char text[256];
    const char *line = text;
    struct bytes argv[WORLD_ARGS_MAX];
    struct program_result result;
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    uint32_t argc = world_split(&line, argv);
    for (uint32_t i = 0; i < argc; i++) {
        if (bytes_equal(argv[i], BYTES_LITERAL("%"))) {
            argv[i] = value;
        }
    }
    world_compile(world, "");
    program_add(&world->program, 0, argv, argc);
    struct reader in = reader_of(world_execute(world).body);
    ck_assert_msg(program_next_result(&in, &result), "%s", text);
    return result.reply;
}

static struct bytes bulk_of(struct bytes reply)
{
    const uint8_t *start = (const uint8_t *)memchr(reply.data, '\n', reply.size) + 1;

    ck_assert(reply.data[0] == '$' && reply.data[1] != '-');
    return (struct bytes){start, reply.size - (size_t)(start - reply.data) - 2};
}

static int64_t integer_of(struct bytes reply)
{
    ck_assert(reply.data[0] == ':');
    return strtoll((const char *)reply.data + 1, NULL, 10);
}

/* Return the bytes of the records that the last program has used. */
static size_t used_size(const struct world *world)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(world->view, &count);
    size_t size = 0;

    for (uint32_t i = 0; i < count; i++) {
        size += txn_view_entry(world->view, used[i])->value->bytes.size;
    }
    return size;
}

/* Return `size` bytes, which the caller frees, of which none is zero. */
static uint8_t *filled(size_t size)
{
    uint8_t *data = mem_alloc(size);

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)(1 + i % 251);
    }
    return data;
}

/* Return a number below `limit` that is often at or beside the edge of a block or a window. */
static size_t draw_offset(struct prng *prng, size_t limit)
{
    size_t unit = (size_t)1 << 2 * prng_below(prng, 8);

    return (prng_below(prng, limit) / unit * unit + limit - 1 + prng_below(prng, 3)) % limit;
}

struct model {
    uint8_t data[MODEL_SIZE];
    size_t size;
};

static void edit(struct world *world, struct prng *prng, const char *key, struct model *model)
{
    static uint8_t part[MODEL_SIZE];
    size_t offset = prng_chance(prng, 4) ? model->size : draw_offset(prng, MODEL_SIZE / 2);
    size_t size = 1 + draw_offset(prng, prng_chance(prng, 2) ? 10 : MODEL_SIZE / 3);

    if (prng_chance(prng, 20) || offset + size > MODEL_SIZE) {
        *model = (struct model){.size = offset = 0};
    }
    memset(part, prng_chance(prng, 3) ? 0 : prng_chance(prng, 2) ? 0xff : (int)size, size);
    part[prng_below(prng, size)] ^= (uint8_t)prng_below(prng, 2);
    if (model->size == 0 && offset == 0) {
        (void)ask(world, (struct bytes){part, size}, "SET %s %%", key);
    } else {
        (void)ask(world, (struct bytes){part, size}, "SETRANGE %s %zu %%", key, offset);
    }
    memcpy(model->data + offset, part, size);
    model->size = MAX(model->size, offset + size);
}

static void check_bit_range(struct world *world, struct prng *prng, const struct model *model)
{
    size_t first = draw_offset(prng, model->size * 8);
    size_t last = first + draw_offset(prng, model->size * 8 - first);
    int64_t count = 0, found[2] = {-1, -1};
    const struct bytes none = {0};

    for (size_t i = last + 1; i-- > first;) {
        int bit = model->data[i / 8] >> (7 - i % 8) & 1;
        count += bit;
        found[bit] = (int64_t)i;
    }
    ck_assert_int_eq(integer_of(ask(world, none, "BITCOUNT a %zu %zu BIT", first, last)), count);
    for (int bit = 0; bit < 2; bit++) {
        ck_assert_int_eq(integer_of(ask(world, none, "BITPOS a %d %zu %zu BIT", bit, first, last)),
                         found[bit]);
    }
    ck_assert(bytes_equal(bulk_of(ask(world, none, "GETRANGE a %zu %zu", first / 8, last / 8)),
                          (struct bytes){model->data + first / 8, last / 8 - first / 8 + 1}));
}

static void check_bitop(struct world *world, unsigned operation, const struct model models[3])
{
    static const char *const COMMANDS[] = {"AND r a b c",   "OR r a b c",   "XOR r a b c",
                                           "ONE r a b c",   "DIFF r a b c", "DIFF1 r a b c",
                                           "ANDOR r a b c", "NOT r a"};
    static struct model expected;

    expected.size =
        operation == 7 ? models[0].size : MAX(models[0].size, MAX(models[1].size, models[2].size));
    for (size_t i = 0; i < expected.size; i++) {
        int a = models[0].data[i], b = models[1].data[i], c = models[2].data[i];
        const int results[] = {a & b & c,    a | b | c,    a ^ b ^ c,   (a ^ b ^ c) & ~(a & b & c),
                               a & ~(b | c), ~a & (b | c), a & (b | c), ~a};
        expected.data[i] = (uint8_t)results[operation];
    }
    (void)ask(world, (struct bytes){0}, "BITOP %s", COMMANDS[operation]);
    ck_assert(bytes_equal(bulk_of(ask(world, (struct bytes){0}, "GET r")),
                          (struct bytes){expected.data, expected.size}));
}

TEST(random_edits_agree_with_an_array_of_bytes)
{
    static const char *const KEYS[] = {"a", "b", "c"};
    static struct model models[3];
    struct prng prng;

    prng_init(&prng, 7);
    for (uint64_t large = 4 * KB; large <= 256 * KB; large *= 8) {
        struct world *world = world_new();
        world->options.large_value_bytes = large;
        memset(models, 0, sizeof(models));
        for (unsigned step = 0; step < 300; step++) {
            struct model *model = &models[step % 3];
            edit(world, &prng, KEYS[step % 3], model);
            ck_assert(bytes_equal(bulk_of(ask(world, (struct bytes){0}, "GET %s", KEYS[step % 3])),
                                  (struct bytes){model->data, model->size}));
            if (step % 3 == 2) {
                check_bit_range(world, &prng, &models[0]);
                check_bitop(world, step / 3 % 8, models);
            }
        }
        world_free(world);
    }
}
END_TEST

TEST(a_small_edit_uses_few_bytes_of_a_large_string)
{
    static const char *const COMMANDS[] = {"SETBIT k 800001 1",
                                           "GETBIT k 800002",
                                           "SETRANGE k 100001 x",
                                           "GETRANGE k 100000 100009",
                                           "BITFIELD k INCRBY u8 800000 1",
                                           "APPEND k x",
                                           "STRLEN k",
                                           "EXPIRE k 100",
                                           "RENAME k other"};
    uint8_t *data = filled(4 * MB);

    for (size_t size = 200 * KB; size <= 4 * MB; size *= 20) {
        struct world *world = world_new();
        (void)ask(world, (struct bytes){data, size}, "SET k %%");
        (void)world_run(world, "SETRANGE k 100000 y;APPEND k y"); /* These cut out the windows. */
        for (size_t i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
            ck_assert(world_run(world, COMMANDS[i])[0] != '-');
            ck_assert_msg(used_size(world) < 8 * KB, "%s: %zu", COMMANDS[i], used_size(world));
        }
        world_free(world);
    }
    mem_free(data);
}
END_TEST

TEST(holes_cost_nothing)
{
    struct world *world = world_new();

    ck_assert_str_eq(
        world_run(world, "SETBIT a 4294967295 1;SETBIT a 9 1;SETBIT b 2147483648 1;STRLEN a;"
                         "BITOP OR c a b;BITCOUNT c;BITPOS c 1 2;BITPOS c 0 -1;BITOP AND d a c;"
                         "BITPOS d 1 2;COPY d e;GETBIT e 4294967295;SETRANGE f 536870911 x;"
                         "BITFIELD f SET u8 4294967295 1;STRLEN f"),
        ":0 [new][setbit]:0 [setbit]:0 [new][setbit]:536870912 :536870912 [new][set]:3 "
        ":2147483648 :4294967288 :536870912 [new][set]:4294967295 :1 [new][copy_to]:1 "
        ":536870912 [new][setrange]*1 :0 [setbit]:536870913 ");
    ck_assert_uint_lt(txn_view_size(world->view), 64 * KB);
    ck_assert_ptr_nonnull(strstr(world_run(world, "APPEND a x"), "(proto-max-bulk-len)"));
    ck_assert_ptr_nonnull(strstr(world_run(world, "BITOP NOT g a"), "(max-value-bytes)"));
    ck_assert_ptr_nonnull(strstr(world_run(world, "GET a"), "client-output-max-bytes"));
    world_free(world);
}
END_TEST

TEST(max_value_bytes_limits_the_stored_bytes_of_a_growing_string)
{
    struct world *world = world_new();
    uint8_t *data = filled(20 * KB);

    world->options.max_value_bytes = 20 * KB;
    (void)ask(world, (struct bytes){data, 20 * KB - 1}, "SET k %%");
    ck_assert_str_eq(world_run(world, "APPEND k x;SETRANGE k 0 x;APPEND k x"),
                     ":20480 [append]:20480 [setrange]"
                     "-ERR string exceeds maximum allowed size (max-value-bytes) ");
    mem_free(data);
    world_free(world);
}
END_TEST

TEST(a_paged_string_is_a_string_to_every_command)
{
    static const char *const CASES[][2] = {
        {"TYPE k;OBJECT ENCODING k;OBJECT REFCOUNT k;TTL k", "+string $3 raw :1 :100 "},
        {"SETBIT k 0 1;APPEND k x;TTL k", ":0 [setbit]:5001 [append]:100 "},
        {"BITOP OR k k;TTL k;SET k 1 IFEQ 1", ":5000 [set]:-1 $-1 "},
        {"MOVE k 1;EXISTS k", ":1 [new][move_from][move_to]:0 [keymiss]"},
        {"INCR k;INCRBYFLOAT k 1", "-" ERROR_NOT_INTEGER " -ERR value is not a valid float "},
        {"LLEN k", "-" ERROR_WRONG_TYPE " "},
        {"PFADD k x", "-WRONGTYPE Key is not a valid HyperLogLog string value. "},
        {"SET a ABC;LCS k a", "+OK [new][set]$3 ABC "},
        {"SET a 1;RPUSH l a k;SORT l BY * ALPHA", "+OK [new][set]:2 [new][rpush]*2 $1 k $1 a "},
    };
    uint8_t *data = filled(5000);

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        world->options.large_value_bytes = 4 * KB;
        (void)ask(world, (struct bytes){data, 5000}, "SETEX k 100 %%");
        ck_assert_uint_eq(txn_view_count(world->view), 4); /* With a descriptor and two leaves. */
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
    mem_free(data);
}
END_TEST

TEST(a_sketch_and_a_payload_survive_pages)
{
    struct world *world = world_new();

    world->options.large_value_bytes = 4 * KB;
    (void)world_run(world, "PFADD h a b c;PFDEBUG TODENSE h");
    (void)ask(world, bulk_of(ask(world, (struct bytes){0}, "GET h")), "SET k %%");
    ck_assert_int_eq(
        integer_of(ask(world, bulk_of(ask(world, (struct bytes){0}, "GET h")), "DELIFEQ k %%")), 1);
    (void)ask(world, bulk_of(ask(world, (struct bytes){0}, "DUMP h")), "RESTORE k 0 %%");
    (void)ask(world, bulk_of(ask(world, (struct bytes){0}, "DUMP k")), "RESTORE again 0 %%");
    ck_assert_str_eq(world_run(world, "PFADD again d;PFCOUNT again k"), ":1 [pfadd]:4 ");
    world_free(world);
}
END_TEST

/* Return how often the command that `ask` has run last yields when it runs again. */
static unsigned count_yields(struct world *world)
{
    unsigned count = 0;

    (void)txn_view_begin(world->view);
    buf_clear(&world->output);
    while (program_execute(&world->host, buf_bytes(&world->program), world->view, &world->output) ==
           TXN_EXECUTION_YIELD) {
        count++;
    }
    return count;
}

TEST(the_checksum_of_a_large_payload_is_computed_in_steps)
{
    struct world *world = world_new();
    uint8_t *data = filled(4 * MB);

    (void)ask(world, (struct bytes){data, 4 * MB}, "SET k %%");
    (void)ask(world, (struct bytes){0}, "DUMP k");
    ck_assert_uint_ge(count_yields(world), 7);
    (void)ask(world, bulk_of(ask(world, (struct bytes){0}, "DUMP k")), "RESTORE r 0 %% REPLACE");
    ck_assert_uint_ge(count_yields(world), 7);
    ck_assert(
        bytes_equal(bulk_of(ask(world, (struct bytes){0}, "GET r")), (struct bytes){data, 4 * MB}));
    mem_free(data);
    world_free(world);
}
END_TEST

TEST(bitop_checks_the_number_of_its_sources)
{
    struct world *world = world_new();

    ck_assert_str_eq(world_run(world, "BITOP diff1 r a;BITOP ONE r a"),
                     "-ERR BITOP DIFF1 must be called with at least two source keys. :0 [keymiss]");
    world_free(world);
}
END_TEST

#define EXPECT(line, replies) ck_assert_str_eq(world_run(world, line), replies)

TEST(msetex_writes_all_keys_or_none)
{
    struct world *world = world_new();

    EXPECT("MSETEX 2 a 1 b 2 NX EX 100", ":1 [new][expire][set][new][expire][set]");
    EXPECT("MSETEX 2 c 3 b 3 NX;MSETEX 2 a 3 c 3 XX;MGET a b c",
           ":0 :0 *3 $1 1 $1 2 $-1 [keymiss]");
    EXPECT("MSETEX 1 a 4 KEEPTTL;MSETEX 1 b 4;TTL a;TTL b", ":1 [set]:1 [set]:100 :-1 ");
    EXPECT("MSETEX 2 a 1 b;MSETEX 1 a 1 GET",
           "-ERR wrong number of key-value pairs -" ERROR_SYNTAX " ");
    EXPECT("BITCOUNT a 0;BITCOUNT a 1", ":3 :0 ");
    world_free(world);
}
END_TEST

TEST(a_time_in_the_past_has_the_events_of_redis_8)
{
    struct world *world = world_new();

    EXPECT("SET a 1 PXAT 5;SET a 1;SET a 2 PXAT 5 GET;DEL a", "+OK +OK [new][set]$1 1 [del]:0 ");
    EXPECT("SET a 1;MSETEX 2 a 1 b 2 PXAT 5;DEL a b",
           "+OK [new][set]:1 [expire][set][new][expire][set][expired][expired]:0 ");
    world_free(world);
}
END_TEST

TEST(conditions_compare_the_value_or_the_digest_also_of_a_paged_string)
{
    struct world *world = world_new();
    char line[128];

    EXPECT("SET a v IFDEQ x;SET a v IFNE v;SET a w IFNE v", "$-1 +OK [new][set]$-1 ");
    EXPECT("SET a w IFDNE F7042BE43FB80714;SET a w IFDEQ f7042be43fb80714", "$-1 +OK [set]");
    EXPECT("DELEX a IFDEQ f7;DELEX a IFEQ v;DELEX a IFNE v;DELEX a IFNE v",
           "-ERR must be exactly 16 hexadecimal characters :0 :1 [del]:0 ");
    world_run(world, "SADD s m;SETRANGE p 1000000 x");
    EXPECT("DELEX s IFNE v;DELEX s",
           "-ERR Key should be of string type if conditions are specified :1 [del]");
    const char *digest = world_run(world, "DIGEST p") + strlen("$16 ");
    snprintf(line, sizeof(line), "COPY p q;SETBIT q 9 1;DELEX q IFDEQ %.16s;DELEX p IFDEQ %.16s",
             digest, digest);
    ck_assert(strstr(world_run(world, line), "[setbit]:0 :1 [del]") != NULL);
    world_free(world);
}
END_TEST

UNIT_MAIN(random_edits_agree_with_an_array_of_bytes, a_small_edit_uses_few_bytes_of_a_large_string,
          holes_cost_nothing, max_value_bytes_limits_the_stored_bytes_of_a_growing_string,
          a_paged_string_is_a_string_to_every_command, a_sketch_and_a_payload_survive_pages,
          the_checksum_of_a_large_payload_is_computed_in_steps,
          bitop_checks_the_number_of_its_sources, msetex_writes_all_keys_or_none,
          a_time_in_the_past_has_the_events_of_redis_8,
          conditions_compare_the_value_or_the_digest_also_of_a_paged_string)
