/* tests/fuzz/fuzz_rdb.c - the parsers of data from Redis: RESTORE, RDB files and replication.
 *
 * The first byte selects the parser. After 'R' or 'V', the input is an RDB file, whose accepted
 * keys must survive being written and read again. After '*' it is a replication stream, and after
 * '+' or
 * '-' the answer to PSYNC; the results must not depend on how those are split.
 *
 * Any other input is an RDB object, to which the fuzzer adds a valid checksum. Properties:
 * - a refused payload leaves the key as it was;
 * - the DUMP of an accepted value is accepted too, and gives the same DUMP again;
 * - both payloads have the same digest. */
#include "cli/import/replication/expiries.h"
#include "cli/import/replication/sync.h"
#include "redis/command/table.h"
#include "redis/rdb/crc64.h"
#include "redis/rdb/file.h"
#include "redis/rdb/payload.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/generic/value_digest.h"
#include "redis/types/program.h"
#include "redis/types/runner.h"
#include "tests/fuzz/fuzz.h"

enum { INPUT_SIZE_MAX = 32 * 1024, OUTPUT_SIZE_MAX = 1 << 30 };

enum {
    MARK_FILE = 7,
    MARK_BAD_FILE,
    MARK_UNSUPPORTED,
    MARK_TOO_LATE,
    MARK_BAD_STREAM,
    MARK_SNAPSHOT
};

/* The six marks after the first are in the order of enum value_type. */
const char *const FUZZ_MARKS[] = {
    "refused",  "string",          "list",     "set",        "zset",     "hash", "stream", "file",
    "bad_file", "unsupported_key", "too_late", "bad_stream", "snapshot", NULL};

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
    program_add(&program, 0, argv, argc);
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

static void fuzz_object(const uint8_t *data, size_t size)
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
        .host = {.options = &options, .index = &index, .type_of = data_type_of, .runners = runners},
        .view = txn_view_new(
            &(struct txn_view_options){.now_ms = 0 /* No field expires. */, .prng = &prng}),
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
}

/* ---- Files ---- */

/* Write a file with one record, and check that it is read back, but not after a bit has flipped. */
static void check_rewritten(const struct rdb_record *record)
{
    struct rdb_record again;
    struct rdb_file file;
    struct buf out;

    buf_init(&out, OUTPUT_SIZE_MAX);
    rdb_file_put_header(&out, record->type_byte == rdb_hash_type_byte(RDB_VALKEY) ? RDB_VALKEY
                                                                                  : RDB_COMMON);
    rdb_file_put_database(&out, record->database);
    rdb_file_put_key(&out, record->key, record->expiry_ms, record->type_byte);
    (record->type == VALUE_STRING ? rdb_put_string : buf_put_bytes)(&out, record->body);
    rdb_file_put_end(&out, crc64_update(0, buf_bytes(&out)));
    for (int is_damaged = 0; is_damaged <= 1; is_damaged++) {
        out.data[out.size - 1] ^= (uint8_t)is_damaged;
        rdb_file_init(&file, buf_bytes(&out));
        ASSERT(rdb_file_next(&file, &again));
        ASSERT(bytes_equal(again.key, record->key) && bytes_equal(again.body, record->body));
        ASSERT(again.database == record->database && again.expiry_ms == record->expiry_ms);
        ASSERT(!rdb_file_next(&file, &again) && file.error == NULL);
        ASSERT(rdb_file_check_crc(&file) == !is_damaged);
        rdb_file_release(&file);
    }
    buf_release(&out);
}

static void fuzz_file(struct bytes input)
{
    struct rdb_record record;
    struct rdb_file file;

    rdb_file_init(&file, input);
    while (rdb_file_next(&file, &record)) {
        if (record.kind == RDB_RECORD_KEY) {
            check_rewritten(&record);
        } else if (record.kind != RDB_RECORD_LIBRARY) {
            ASSERT(record.reason != NULL);
            fuzz_mark(MARK_UNSUPPORTED);
        }
    }
    fuzz_mark(file.error == NULL && rdb_file_check_crc(&file) ? MARK_FILE : MARK_BAD_FILE);
    rdb_file_release(&file);
}

/* ---- Replication ---- */

static void track_expiries(const struct buf *decoded, struct arena *arena)
{
    const struct replicated *commands = (const void *)decoded->data;
    struct expiries expiries = {0};

    for (size_t i = 0; i < decoded->size / sizeof(*commands); i++) {
        uint32_t count;
        if (commands[i].kind == REPLICATED_FLUSH) {
            expiries_flush(&expiries, &commands[i]);
        } else if (commands[i].kind == REPLICATED_WRITE) {
            const struct replicated_key *keys = replicated_keys(&commands[i], arena, &count);
            if (expiries_write(&expiries, &commands[i], keys, count,
                               (struct expiries_span){1000, 2000}) == EXPIRIES_TOO_LATE) {
                fuzz_mark(MARK_TOO_LATE);
            }
        }
    }
    expiries_release(&expiries);
}

static void fuzz_stream(struct bytes input)
{
    static struct replication_stream stream;
    enum resp_result result = RESP_REQUEST;
    struct buf commands;
    struct arena arena;

    arena_init(&arena, 4096);
    buf_init(&commands, OUTPUT_SIZE_MAX);
    replication_stream_init(&stream, 0, 0);
    while (result == RESP_REQUEST) {
        uint64_t offset = stream.offset, database = stream.database;
        struct bytes rest = {input.data + offset, input.size - offset};
        result = replication_stream_next(&stream, rest, &arena, &commands);
        if (result == RESP_REQUEST) { /* A unit that lacks its last byte has no effect. */
            uint64_t end = stream.offset, database_after = stream.database;
            size_t size = commands.size;
            stream.offset = offset;
            stream.database = database;
            rest.size = end - offset - 1;
            ASSERT(replication_stream_next(&stream, rest, &arena, &commands) == RESP_MORE);
            ASSERT(stream.offset == offset && stream.database == database && commands.size == size);
            stream.offset = end;
            stream.database = database_after;
        }
    }
    if (result == RESP_ERROR) {
        fuzz_mark(MARK_BAD_STREAM);
    }
    track_expiries(&commands, &arena);
    replication_stream_release(&stream);
    buf_release(&commands);
    arena_release(&arena);
}

static void fuzz_answer(struct bytes input)
{
    struct sync_parser whole = {0}, split = {0};
    struct bytes rest = input, piece;
    struct pieces pieces;
    size_t size = 0;

    struct bytes snapshot = sync_parse(&whole, &rest);
    pieces_init(&pieces, input, 0);
    while (pieces_next(&pieces, &piece)) {
        size += sync_parse(&split, &piece).size;
    }
    if (whole.state == SYNC_FULL) {
        fuzz_mark(MARK_SNAPSHOT);
        ASSERT(whole.size <= snapshot.size);
    }
    /* Only a diskless snapshot that contains its own mark can end elsewhere. */
    ASSERT((split.state == whole.state && size == snapshot.size) ||
           (split.is_diskless && split.state == SYNC_FULL));
    ASSERT(split.offset == whole.offset && strcmp(split.id, whole.id) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, MIN(size, (size_t)INPUT_SIZE_MAX)};
    uint8_t first = size == 0 ? 0 : data[0];

    if (first == 'R' || first == 'V') {
        fuzz_file(input);
    } else if (first == '*') {
        fuzz_stream(input);
    } else if (first == '+' || first == '-') {
        fuzz_answer(input);
    } else {
        fuzz_object(data, size);
    }
    return 0;
}
