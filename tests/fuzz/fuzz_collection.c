/* tests/fuzz/fuzz_collection.c - the commands of all collection types, over damaged records.
 *
 * The first byte selects a type and a size: only a head, or a head with patches and pages. The
 * fuzzer stores a valid collection, and the rest of the input is a series of edits to its records:
 *
 *     edit   record u8 | offset u16 | removed size u8 | inserted size u8 | inserted bytes
 *
 * Record 0 is the head. A removed size of 255 removes the rest of the record, so an edit can put
 * any bytes in its place. In the last mode, the input is the effects of a blocking command.
 * Properties:
 * - every command ends with one well-formed reply, or aborts its transaction;
 * - no command aborts without an edit;
 * - an accepted request to block has keys of a valid size, and a valid type. */
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "redis/command/table.h"
#include "redis/types/blocking.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/program.h"
#include "redis/types/runner.h"
#include "redis/types/tree/node.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_replies.h"

#include <string.h>

enum {
    INPUT_SIZE_MAX = 16 * 1024,
    OUTPUT_SIZE_MAX = 1 << 28,
    ARGS_MAX = 16,
    RECORDS_MAX = 64,
    REMOVE_REST = 255,
    SMALL_COUNT = 3,
    LARGE_COUNT = 24,
    LARGE_PADDING = 400,
    SPILLING_COUNT = 3, /* So many more elements exceed the limit of the patches in a head. */
};

enum mark { MARK_REPLY, MARK_ABORT, MARK_PAGES, MARK_BLOCK };
const char *const FUZZ_MARKS[] = {"replies", "aborts", "pages", "block", NULL};

/* Commands are separated by ';'. In `add`, '#' is the element's number and '@' is the element. */
static const struct type {
    const char *add, *finish, *commands;
} TYPES[] = {
    {"RPUSH k @", "LLEN k",
     "LRANGE k 0 -1;LINDEX k -2;LPOS k x RANK -1;LPUSH k x;RPOP k 20;LSET k 1 x;LREM k 0 1;"
     "LINSERT k AFTER 2 x;LTRIM k 2 -9;LMOVE k k LEFT RIGHT;BLPOP k 0;SORT k ALPHA"},
    {"SADD k @", "SCARD k",
     "SMEMBERS k;SISMEMBER k 1;SSCAN k 0;SRANDMEMBER k -5;SRANDMEMBER k 20;SPOP k 20;SADD k x;"
     "SREM k 1 2;SMOVE k to 1;SINTERSTORE to k k;SDIFF k to;SORT k ALPHA"},
    {"HSET k @ #", "HPEXPIRE k 9 FIELDS 3 1 2 3",
     "HGETALL k;HGET k 1;HSCAN k 0;HRANDFIELD k -5 WITHVALUES;HRANDFIELD k 20;HSET k x y;"
     "HINCRBY k 1 1;HINCRBYFLOAT k 2 1.5;HDEL k 1 2;HLEN k;HPERSIST k FIELDS 2 1 2;"
     "HEXPIRE k 5 FIELDS 2 3 4;HTTL k FIELDS 1 1;RF.HPURGE k 9999999 9999"},
    {"ZADD k # @", "ZCARD k",
     "ZRANGE k 0 -1 WITHSCORES;ZRANGE k 9 (1 BYSCORE REV;ZRANGEBYLEX k [1 +;ZRANK k 2;ZSCORE k 1;"
     "ZSCAN k 0;ZRANDMEMBER k 5 WITHSCORES;ZADD k 2.5 x;ZINCRBY k 7 1;ZREM k 1 2;ZPOPMAX k 20;"
     "ZREMRANGEBYRANK k 1 -2;ZUNIONSTORE to 2 k k;ZINTER 2 k k;SORT k BY nosort;GEOPOS k 1;"
     "GEOSEARCH k FROMMEMBER 1 BYRADIUS 100 km ASC"},
    {"XADD k #-1 f @", "XGROUP CREATE k g 0;XREADGROUP GROUP g c COUNT 2 STREAMS k >",
     "XRANGE k - +;XREVRANGE k + - COUNT 2;XREAD STREAMS k 1;XADD k MAXLEN 2 * f v;XDEL k 1-1 3-1;"
     "XTRIM k MINID ~ 20;XSETID k 99;XREADGROUP GROUP g d STREAMS k >;XACK k g 1-1;XPENDING k g;"
     "XREADGROUP GROUP g c STREAMS k 0;XPENDING k g - + 9 c;XCLAIM k g d 0 1-1 3-1 FORCE;"
     "XAUTOCLAIM k g d 0 0;XINFO STREAM k FULL;XINFO STREAM k;XINFO GROUPS k;XINFO CONSUMERS k g;"
     "XGROUP DELCONSUMER k g c;XGROUP SETID k g 2;XGROUP DESTROY k g"},
};
static const char GENERIC_COMMANDS[] =
    "DUMP k;COPY k to;RENAME k to;OBJECT ENCODING k;MEMORY USAGE k;RF.PEEK STRING k 1 99;"
    "RF.PEEK LIST k 1 99;RF.PEEK SET k 1 99;RF.PEEK HASH k 1 99;RF.PEEK ZSET k 1 99;"
    "RF.PEEK STREAM k 1 99;EXPIRE k 9;DEL k";

enum { MODE_EFFECTS = 2 * ARRAY_COUNT(TYPES), MODES_COUNT };

/* The records of one collection. The first is the head. */
struct records {
    struct bytes keys[RECORDS_MAX];
    struct txn_value values[RECORDS_MAX];
    uint32_t count;
};

struct world {
    const struct data_host *host;
    struct txn_view *view;
    struct prng prng;
    struct arena arena;
};

/* ---- Running commands ---- */

static void world_init(struct world *world)
{
    static struct options options;
    static struct command_index index;
    static struct data_host host = {.options = &options, .index = &index, .type_of = data_type_of};

    if (host.runners == NULL) {
        options_init(&options);
        command_index_init(&index, &COMMAND_TABLE);
        host.runners = runners_new();
    }
    world->host = &host;
    prng_init(&world->prng, 1);
    world->view = txn_view_new(&(struct txn_view_options){.now_ms = 1000000, .prng = &world->prng});
    arena_init(&world->arena, 4096);
}

static void world_release(struct world *world)
{
    txn_view_free(world->view);
    arena_release(&world->arena);
}

/* Split off the first command of `*text`, and return its number of arguments. */
static uint32_t split(const char **text, struct bytes argv[ARGS_MAX])
{
    uint32_t argc = 0;

    for (char end = ' '; end == ' '; *text += end != '\0') {
        size_t size = strcspn(*text, " ;");
        ASSERT(argc < ARGS_MAX);
        argv[argc++] = (struct bytes){(const uint8_t *)*text, size};
        *text += size;
        end = **text;
    }
    return argc;
}

/* Run one command. Return false if it aborts its transaction. */
static bool run(struct world *world, const struct bytes *argv, uint32_t argc)
{
    struct program_result result;
    struct program_output output;
    struct buf program, encoded;

    buf_init(&program, OUTPUT_SIZE_MAX);
    buf_init(&encoded, OUTPUT_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, 0, argv, argc);
    while (program_execute(world->host, buf_bytes(&program), world->view, &encoded) ==
           TXN_EXECUTION_YIELD) {
    }
    ASSERT(program_output_parse(buf_bytes(&encoded), &output));
    if (output.outcome == PROGRAM_RAN) {
        struct reader results = reader_of(output.body);
        ASSERT(program_next_result(&results, &result));
        ASSERT(replies_count(result.reply) == 1);
    }
    buf_release(&program);
    buf_release(&encoded);
    return output.outcome == PROGRAM_RAN;
}

/* Run each command in a transaction of its own. Return the number of aborts. */
static uint32_t run_each(struct world *world, const char *text, bool keep_writes)
{
    uint32_t aborts_count = 0;

    while (*text != '\0') {
        struct bytes argv[ARGS_MAX];
        uint32_t argc = split(&text, argv);
        struct txn_savepoint start = txn_view_begin(world->view);
        aborts_count += !run(world, argv, argc);
        if (!keep_writes) {
            txn_view_rollback(world->view, start, false /* keep_reads */);
        }
    }
    return aborts_count;
}

/* ---- Valid collections ---- */

/* The first elements are only their numbers, so that commands can name them. Return the number of
 * aborts. */
static uint32_t add_element(struct world *world, const struct type *type, int number)
{
    struct buf text = arena_buf(&world->arena, 2 * LARGE_PADDING);

    for (const char *at = type->add; *at != '\0'; at++) {
        if (*at == '#' || *at == '@') {
            buf_printf(&text, "%0*d", *at == '@' && number > SMALL_COUNT ? LARGE_PADDING : 1,
                       number);
        } else {
            buf_put_u8(&text, (uint8_t)*at);
        }
    }
    buf_put_u8(&text, 0);
    return run_each(world, (const char *)text.data, true /* keep_writes */);
}

static bool has_patches(struct bytes head, struct arena *arena)
{
    struct reader in = reader_of(head);
    struct collection_id id;
    size_t size = 0;

    (void)page_head_read(&in, &id);
    (void)reader_sized(&in);  /* The header. */
    (void)reader_varint(&in); /* The version. */
    (void)reader_varint(&in); /* The next page number. */
    const struct tree_node *root = tree_node_decode(&in, arena);
    for (uint32_t i = 0; root->level > 0 && i < root->count; i++) {
        size += root->entries[i].child->patch.size;
    }
    return size > 0;
}

/* Return the records of the valid collection of `mode`, which is built once. */
static const struct records *valid_records(unsigned mode)
{
    static struct records all[MODE_EFFECTS];
    static struct world worlds[MODE_EFFECTS]; /* They own the records. */
    struct records *records = &all[mode];
    struct world *world = &worlds[mode];

    if (records->count > 0) {
        return records;
    }
    world_init(world);
    for (int number = 1; number <= (mode % 2 == 0 ? SMALL_COUNT : LARGE_COUNT); number++) {
        ASSERT(add_element(world, &TYPES[mode / 2], number) == 0);
    }
    ASSERT(run_each(world, TYPES[mode / 2].finish, true /* keep_writes */) == 0);
    for (int number = LARGE_COUNT + 1; mode % 2 == 1; number++) {
        if (has_patches(txn_view_entry(world->view, 0)->value->bytes, &world->arena)) {
            break;
        }
        ASSERT(number < 2 * LARGE_COUNT);
        ASSERT(add_element(world, &TYPES[mode / 2], number) == 0);
    }
    for (uint32_t i = 0; i < txn_view_count(world->view); i++) {
        const struct txn_view_entry *entry = txn_view_entry(world->view, i);
        if (entry->written && entry->live) {
            ASSERT(records->count < RECORDS_MAX);
            records->keys[records->count] = entry->key;
            records->values[records->count++] = *entry->value;
        }
    }
    ASSERT(!key_is_page(records->keys[0]));
    ASSERT((records->count > 1) == (mode % 2 == 1));
    return records;
}

/* ---- The modes ---- */

static void apply_edit(struct records *records, struct reader *in, struct arena *arena)
{
    struct bytes *value = &records->values[reader_u8(in) % records->count].bytes;
    size_t offset = reader_be16(in) % (value->size + 1);
    size_t removed = reader_u8(in), size = reader_u8(in);
    struct bytes inserted = reader_bytes(in, MIN(size, reader_left(in)));
    size_t end = removed == REMOVE_REST ? value->size : MIN(offset + removed, value->size);
    struct buf out = arena_buf(arena, value->size + inserted.size + 1);

    buf_put(&out, value->data, offset);
    buf_put_bytes(&out, inserted);
    buf_put(&out, value->data + end, value->size - end);
    *value = buf_bytes(&out);
}

static void fuzz_records(struct world *world, unsigned mode, struct bytes edits)
{
    struct records records = *valid_records(mode);
    struct reader in = reader_of(edits);

    for (unsigned i = 0; i < RECORDS_MAX && reader_left(&in) > 0 && !in.failed; i++) {
        apply_edit(&records, &in, &world->arena);
    }
    for (uint32_t i = 0; i < records.count; i++) {
        ASSERT(txn_view_put(world->view, records.keys[i], &records.values[i]));
    }
    uint32_t aborts_count = run_each(world, TYPES[mode / 2].commands, false /* keep_writes */);
    aborts_count += run_each(world, GENERIC_COMMANDS, false /* keep_writes */);
    for (int i = 0; mode % 2 == 1 && i < SPILLING_COUNT; i++) {
        aborts_count += add_element(world, &TYPES[mode / 2], 2 * LARGE_COUNT + i);
    }
    ASSERT(aborts_count == 0 || edits.size > 0);
    fuzz_mark(aborts_count > 0 ? MARK_ABORT : records.count > 1 ? MARK_PAGES : MARK_REPLY);
}

static void fuzz_effects(struct world *world, struct bytes effects)
{
    struct blocking_request request;

    if (blocking_find_request(effects, &world->arena, &request)) {
        ASSERT(request.keys_count > 0);
        ASSERT((unsigned)request.type < VALUE_TYPES_COUNT);
        for (uint32_t i = 0; i < request.keys_count; i++) {
            ASSERT(request.keys[i].size <= MIN(effects.size, (size_t)KEY_USER_MAX));
        }
        fuzz_mark(MARK_BLOCK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, MIN(size, (size_t)INPUT_SIZE_MAX)};
    unsigned mode = fuzz_mode(&input, MODES_COUNT);
    struct world world;

    world_init(&world);
    if (mode == MODE_EFFECTS) {
        fuzz_effects(&world, input);
    } else {
        fuzz_records(&world, mode, input);
    }
    world_release(&world);
    return 0;
}
