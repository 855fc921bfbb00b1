/* tests/lib/fakes/types_world.h - runs data commands over a plain map, for the unit tests of
 * redis/types/.
 */
#pragma once

#include "redis/command/table.h"
#include "redis/types/effects.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/program.h"
#include "redis/types/runner.h"
#include "tests/lib/unit.h"

enum { WORLD_ARGS_MAX = 2048 };

struct world {
    struct options options;
    struct command_index index;
    struct data_host host;
    struct prng prng;
    struct txn_view *view;
    struct buf program, output, text;
    enum attempt attempt;   /* A test sets this to run a blocking command as a lone call. */
    uint32_t notify_events; /* All classes but o and c, unless a test sets it. */
};

static inline uint64_t no_subscribers(const void *context, bool is_shard, struct bytes channel,
                                      bool cluster_mode)
{
    (void)context, (void)is_shard, (void)channel, (void)cluster_mode;
    return 0;
}

static inline struct key_access never_idle(const void *context, struct bytes key,
                                           int64_t written_ms)
{
    MAYBE(context == NULL || key.size == 0 || written_ms == 0);
    return (struct key_access){.used_ms = INT64_MAX};
}

static inline struct world *world_new(void)
{
    struct world *world = mem_alloc_zero(1, sizeof(*world));

    options_init(&world->options);
    command_index_init(&world->index, &COMMAND_TABLE);
    world->host = (struct data_host){.options = &world->options,
                                     .index = &world->index,
                                     .runners = runners_new(),
                                     .type_of = data_type_of,
                                     .access = never_idle,
                                     .subscribers_count = no_subscribers,
                                     .context = world};
    world->notify_events = ~(uint32_t)(NOTIFY_OVERWRITTEN | NOTIFY_TYPE_CHANGED);
    prng_init(&world->prng, 1);
    world->view = txn_view_new(&(struct txn_view_options){.now_ms = 1000000, .prng = &world->prng});
    buf_init(&world->program, 1 << 28);
    buf_init(&world->output, 1 << 30);
    buf_init(&world->text, 1 << 28);
    return world;
}

static inline void world_free(struct world *world)
{
    txn_view_free(world->view);
    runners_free(world->host.runners);
    buf_release(&world->program);
    buf_release(&world->output);
    buf_release(&world->text);
    mem_free(world);
}

/* Let `ms` milliseconds pass. The keys move into a view with the new time. */
static inline void world_wait(struct world *world, int64_t ms)
{
    struct txn_view *later = txn_view_new(&(struct txn_view_options){
        .now_ms = txn_view_now_ms(world->view) + ms, .prng = &world->prng});

    for (uint32_t i = 0; i < txn_view_count(world->view); i++) {
        const struct txn_view_entry *entry = txn_view_entry(world->view, i);
        ck_assert(!entry->live || txn_view_put(later, entry->key, entry->value));
    }
    txn_view_free(world->view);
    world->view = later;
}

/* Split the first command of `line` into `argv`, and return its number of arguments. */
static inline uint32_t world_split(const char **line, struct bytes argv[WORLD_ARGS_MAX])
{
    uint32_t argc = 0;

    for (char end = ' '; end == ' '; *line += end != '\0') {
        size_t size = strcspn(*line, " ;");
        ck_assert(argc < WORLD_ARGS_MAX);
        argv[argc++] = (struct bytes){(const uint8_t *)*line, size};
        *line += size;
        end = **line;
    }
    return argc;
}

/* Encode commands that are separated by ';'. */
static inline void world_compile(struct world *world, const char *line)
{
    buf_clear(&world->program);
    program_begin(&world->program, &(struct program_header){.resp = 2,
                                                            .notify_events = world->notify_events,
                                                            .attempt = world->attempt});
    while (*line != '\0') {
        struct bytes argv[WORLD_ARGS_MAX];
        uint32_t argc = world_split(&line, argv);
        program_add(&world->program, 0, argv, argc);
    }
}

static inline struct program_output world_execute(struct world *world)
{
    struct program_output output;
    struct txn_savepoint start = txn_view_begin(world->view);
    enum txn_execution execution;

    buf_clear(&world->output);
    do {
        execution =
            program_execute(&world->host, buf_bytes(&world->program), world->view, &world->output);
    } while (execution == TXN_EXECUTION_YIELD);
    if (execution == TXN_EXECUTION_ABORT) {
        txn_view_rollback(world->view, start, false /* keep_reads */);
    }
    ck_assert(program_output_parse(buf_bytes(&world->output), &output));
    return output;
}

/* Return the replies with spaces for CRLF, each followed by its events in brackets. */
static inline const char *world_run(struct world *world, const char *line)
{
    world_compile(world, line);
    struct program_output output = world_execute(world);
    struct reader in = reader_of(output.body);
    struct program_result result;
    struct side_effect effect;

    buf_clear(&world->text);
    while (output.outcome == PROGRAM_RAN && program_next_result(&in, &result)) {
        for (size_t i = 0; i < result.reply.size; i++) {
            uint8_t byte = result.reply.data[i];
            if (byte != '\r') {
                buf_put_u8(&world->text, byte == '\n' ? ' ' : byte == 0 ? '.' : byte);
            }
        }
        for (struct reader effects = reader_of(result.effects); effects_next(&effects, &effect);) {
            if (effect.kind == EFFECT_EVENT) {
                buf_printf(&world->text, "[%.*s]", (int)effect.first.size, effect.first.data);
            }
        }
    }
    buf_put_bytes(&world->text, output.outcome == PROGRAM_ABORTED ? output.body : bytes_of(""));
    buf_put_u8(&world->text, 0);
    return (const char *)world->text.data;
}
