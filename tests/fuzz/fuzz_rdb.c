/* tests/fuzz/fuzz_rdb.c - RESTORE, with the RDB decoder and the data types behind it.
 *
 * The input is an RDB object, to which the fuzzer adds a valid checksum. Properties:
 * - a refused payload leaves the key as it was;
 * - the DUMP of an accepted value is accepted too, and gives the same DUMP again;
 * - both payloads have the same digest. */
#include "node/command/table.h"
#include "node/types/generic/digest.h"
#include "node/types/program.h"
#include "node/types/rdb/object.h"
#include "node/types/rdb/payload.h"
#include "node/types/runner.h"
#include "tests/fuzz/fuzz.h"

enum { INPUT_SIZE_MAX = 32 * 1024, OUTPUT_SIZE_MAX = 1 << 30 };

/* The marks after the first are in the order of enum value_type. */
const char *const FUZZ_MARKS[] = {"refused", "string", "list",   "set",
                                  "zset",    "hash",   "stream", NULL};

struct world {
    struct data_host host;
    struct txn_view *view;
    struct arena arena;
};

/* Return the reply of one command, or an empty one if the transaction was aborted. */
static struct bytes run(struct world *world, const struct bytes *argv, uint32_t argc)
{
    struct txn_savepoint start = txn_view_begin(world->view);
    struct program_result result = {0};
    struct program_output output;
    struct buf program, encoded;

    buf_init(&program, OUTPUT_SIZE_MAX);
    buf_init(&encoded, OUTPUT_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    (void)program_add(&program, 0, argv, argc, 0);
    while (program_execute(&world->host, buf_bytes(&program), world->view, &encoded) ==
           TXN_EXECUTION_YIELD) {
    }
    ASSERT(program_output_parse(buf_bytes(&encoded), &output));
    struct reader results = reader_of(output.body);
    if (output.outcome == PROGRAM_RAN) {
        ASSERT(program_next_result(&results, &result));
    } else {
        txn_view_rollback(world->view, start, false /* keep_reads */);
    }
    struct bytes reply = arena_copy_bytes(&world->arena, result.reply);
    buf_release(&program);
    buf_release(&encoded);
    return reply;
}

static bool restore(struct world *world, struct bytes payload)
{
    const struct bytes argv[] = {bytes_of("RESTORE"), bytes_of("key"), bytes_of("0"), payload,
                                 bytes_of("REPLACE")};

    return bytes_equal(run(world, argv, ARRAY_COUNT(argv)), BYTES_LITERAL("+OK\r\n"));
}

static struct bytes dump(struct world *world)
{
    const struct bytes argv[] = {bytes_of("DUMP"), bytes_of("key")};
    struct bytes reply = run(world, argv, ARRAY_COUNT(argv));

    ASSERT(reply.size > 0 && reply.data[0] == '$');
    const uint8_t *start = (const uint8_t *)memchr(reply.data, '\n', reply.size) + 1;
    size_t size = reply.size - (size_t)(start - reply.data);
    return (struct bytes){start, size == 0 ? 0 : size - 2};
}

static void check_accepted(struct world *world, struct bytes payload)
{
    uint8_t before[DIGEST_SIZE] = {0}, after[DIGEST_SIZE] = {0};
    struct bytes dumped = dump(world);
    enum value_type type;

    ASSERT(rdb_object_type(payload.data[0], &type));
    fuzz_mark(1 + type);
    ASSERT(restore(world, dumped));
    ASSERT(bytes_equal(dump(world), dumped));
    ASSERT(digest_chain_payload(before, payload, &world->arena));
    ASSERT(digest_chain_payload(after, dumped, &world->arena));
    ASSERT(memcmp(before, after, DIGEST_SIZE) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct options options;
    static struct command_index index;
    static struct runners *runners;
    struct prng prng;
    struct buf payload;

    if (runners == NULL) {
        options_init(&options);
        command_index_init(&index, &COMMAND_TABLE);
        runners = runners_new();
    }
    prng_init(&prng, 1);
    struct world world = {
        .host = {.options = &options, .index = &index, .runners = runners},
        .view = txn_view_new(&(struct txn_view_options){.now_ms = 1000000, .prng = &prng}),
    };
    arena_init(&world.arena, 4096);
    buf_init(&payload, OUTPUT_SIZE_MAX);
    buf_put(&payload, data, MIN(size, (size_t)INPUT_SIZE_MAX));
    rdb_payload_seal(&payload, 0);
    if (restore(&world, buf_bytes(&payload))) {
        check_accepted(&world, buf_bytes(&payload));
    } else {
        fuzz_mark(0);
        ASSERT(dump(&world).size == 0);
    }
    buf_release(&payload);
    arena_release(&world.arena);
    txn_view_free(world.view);
    return 0;
}
