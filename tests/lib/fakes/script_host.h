/* tests/lib/fakes/script_host.h - runs the scripting commands over a view, without a node. */
#pragma once

#include "redis/command/table.h"
#include "redis/script/scripts.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/runner.h"

enum { SCRIPT_HOST_NOW_MS = 1000 };

struct script_host {
    struct options options;
    struct command_index index;
    struct arena arena;
    struct prng prng;
    struct data_context context;
    struct buf output;
    uint8_t resp;
};

/* A command that has started. runner_resume runs its next time slice. */
struct started {
    struct data_context context;
    struct reply reply;
    struct data_call call;
    struct runner *runner;
};

/* Replace the view with an empty one. `load` may be NULL, and receives `host` as its context. */
static inline void script_host_new_view(struct script_host *host,
                                        void (*load)(void *, uint32_t, struct bytes))
{
    if (host->context.view != NULL) {
        txn_view_free(host->context.view);
    }
    host->context.view = txn_view_new(&(struct txn_view_options){
        .now_ms = SCRIPT_HOST_NOW_MS, .prng = &host->prng, .load = load, .context = host});
}

/* Initialize a host with default options, RESP2 and an empty view. */
static inline void script_host_init(struct script_host *host, const struct scripts_io *io)
{
    options_init(&host->options);
    command_index_init(&host->index, &COMMAND_TABLE);
    arena_init(&host->arena, 4096);
    prng_init(&host->prng, 1);
    buf_init(&host->output, SIZE_MAX / 2);
    host->resp = 2;
    host->context = (struct data_context){.host = {.options = &host->options,
                                                   .index = &host->index,
                                                   .runners = runners_new(),
                                                   .type_of = data_type_of,
                                                   .scripts = scripts_new(io, 1)},
                                          .arena = &host->arena,
                                          .now_ms = SCRIPT_HOST_NOW_MS};
    script_host_new_view(host, NULL);
}

static inline void script_host_release(struct script_host *host)
{
    scripts_free(host->context.host.scripts);
    runners_free(host->context.host.runners);
    txn_view_free(host->context.view);
    arena_release(&host->arena);
    buf_release(&host->output);
}

static inline void started_execute(void *call)
{
    data_execute(call);
}

/* Prepare a command, whose reply goes to host->output. `argv` is borrowed until started_free. */
static inline struct started *started_new(struct script_host *host, const struct bytes *argv,
                                          uint32_t argc)
{
    struct started *s = mem_alloc_zero(1, sizeof(*s));

    s->runner = runner_acquire(host->context.host.runners, started_execute, &s->call);
    s->context = host->context;
    s->context.scratch = runner_arena(s->runner);
    s->context.suspender = (struct data_suspender){runner_suspend, s->runner};
    s->reply = (struct reply){.buf = &host->output, .resp = host->resp};
    s->call =
        (struct data_call){.context = &s->context, .argv = argv, .argc = argc, .reply = &s->reply};
    return s;
}

/* Free a command, and abandon it if it has not ended. */
static inline void started_free(struct started *s)
{
    if (s->context.cleanup.release != NULL) {
        s->context.cleanup.release(s->context.cleanup.state);
    }
    runner_release(s->runner);
    mem_free(s);
}
