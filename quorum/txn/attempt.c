/* quorum/txn/attempt.c - loads records, executes programs, and hands the result to txn_commit. */
#include "quorum/txn/attempt.h"

#include "base/hash.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/txn/route.h"

enum {
    LOADS_IN_FLIGHT_MAX = 256,
    LOADS_PER_RUN = 2048,
    PROGRAMS_PER_RUN = 512,
    VIEW_SIZE_MAX = 8 * 1024 * 1024, /* Further jobs are left to the next batch. */
    ALLOWANCE_PER_KEY_NS = 200000,
};

enum txn_status txn_status_of(enum txn_outcome outcome)
{
    static const enum txn_status STATUSES[] = {
        [TXN_COMMITTED] = TXN_STATUS_DONE,        [TXN_NO_QUORUM] = TXN_STATUS_NO_QUORUM,
        [TXN_NO_ROOM] = TXN_STATUS_NO_ROOM,       [TXN_BUSY] = TXN_STATUS_BUSY,
        [TXN_UNREADABLE] = TXN_STATUS_UNREADABLE, [TXN_UNCERTAIN] = TXN_STATUS_UNCERTAIN,
    };

    ASSERT(outcome != TXN_CONFLICT);
    ASSERT(outcome < ARRAY_COUNT(STATUSES));
    return STATUSES[outcome];
}

uint64_t txn_allowance_ns(size_t keys_count)
{
    return keys_count > 1 ? (uint64_t)(keys_count - 1) * ALLOWANCE_PER_KEY_NS : 0;
}

static uint64_t deadline_ns(const struct txn_attempt *attempt, uint64_t allowance_ns)
{
    return MIN(attempt->env->now.ns + attempt->timeout_ns + allowance_ns, attempt->env->drain_ns);
}

/* -- Loading. */

static void on_read(void *context, uint64_t index, const struct txn_read_result *result)
{
    struct txn_attempt *attempt = context;

    ASSERT(attempt->loads_in_flight > 0);
    attempt->loads_in_flight--;
    if (result->outcome == TXN_COMMITTED) {
        txn_view_supply(attempt->view, &result->record);
    } else {
        attempt->load_failure = txn_status_of(result->outcome);
        txn_view_supply_failure(attempt->view, (uint32_t)index, attempt->load_failure);
    }
    if (!attempt->running && (attempt->loads_in_flight == 0 || attempt->wanted_count > 0)) {
        attempt->hooks.wake(attempt->hooks.context);
    }
}

static bool may_start_load(const struct txn_attempt *attempt)
{
    return attempt->loads_budget > 0 && attempt->loads_in_flight < LOADS_IN_FLIGHT_MAX;
}

static void start_load(struct txn_attempt *attempt, uint32_t index)
{
    ASSERT(may_start_load(attempt));
    attempt->loads_budget--;
    attempt->loads_in_flight++;
    txn_read(attempt->protocol, txn_view_entry(attempt->view, index)->base.key,
             deadline_ns(attempt, 0), (struct txn_read_waiter){on_read, attempt, index});
}

static void on_record_needed(void *context, uint32_t index, struct bytes key)
{
    struct txn_attempt *attempt = context;
    uint32_t end = attempt->wanted_first + attempt->wanted_count;

    (void)key;
    if (may_start_load(attempt)) {
        start_load(attempt, index);
        return;
    }
    if (end == attempt->wanted_capacity) {
        attempt->wanted_capacity = MAX(8U, 2 * attempt->wanted_capacity);
        attempt->wanted = mem_resize(attempt->wanted, attempt->wanted_capacity * sizeof(uint32_t));
    }
    attempt->wanted[end] = index;
    attempt->wanted_count++;
}

static void start_wanted_loads(struct txn_attempt *attempt)
{
    /* After a failure, the queued reads are not tried, because each could wait for a timeout. */
    while (attempt->wanted_count > 0 &&
           (attempt->load_failure != TXN_STATUS_DONE || may_start_load(attempt))) {
        uint32_t index = attempt->wanted[attempt->wanted_first++];
        attempt->wanted_count--;
        if (attempt->load_failure != TXN_STATUS_DONE) {
            txn_view_supply_failure(attempt->view, index, attempt->load_failure);
        } else {
            start_load(attempt, index);
        }
    }
}

static bool is_loading(const struct txn_attempt *attempt)
{
    return attempt->loads_in_flight > 0 || attempt->wanted_count > 0;
}

/* -- Executing. */

static struct txn_job *current_job(const struct txn_attempt *attempt)
{
    ASSERT(attempt->cursor != attempt->jobs);
    return CONTAINER_OF(attempt->cursor, struct txn_job, link);
}

static void next_job(struct txn_attempt *attempt)
{
    attempt->cursor = attempt->cursor->next;
    attempt->program = 0;
    attempt->resuming = false;
    attempt->job_start = txn_view_begin(attempt->view);
}

static void evict_job(struct txn_attempt *attempt)
{
    struct txn_job *job = current_job(attempt);

    txn_view_rollback(attempt->view, attempt->job_start, false /* keep_reads */);
    next_job(attempt);
    list_remove(&job->link);
    attempt->hooks.on_evict(attempt->hooks.context, job);
}

/* Call the program, unless the record of its token holds the output of an earlier commit. */
static enum txn_execution call_program(struct txn_attempt *attempt, struct txn_job *job,
                                       struct txn_program *program)
{
    const struct quorum_io *io = &attempt->env->options.io;
    struct txn_view *view = attempt->view;

    if (!attempt->resuming && program->token.size > 0) {
        struct txn_value first;
        struct bytes key = txn_view_key(view, TXN_DATABASE_TOKENS, program->token);
        enum txn_get found = txn_view_get(view, key, &first);
        if (found == TXN_GET_FOUND) {
            buf_put_bytes(&job->output, first.bytes);
            program->replayed = true;
            return TXN_EXECUTION_DONE;
        }
        if (found != TXN_GET_ABSENT) {
            return TXN_EXECUTION_NEEDS_RECORDS;
        }
    }
    return io->txn_execute(io->context, program->code, view, &job->output);
}

/* Write the program's output to the record of its token. Return the status of the program. */
static enum txn_status store_token(struct txn_attempt *attempt, const struct txn_program *program,
                                   struct bytes output)
{
    const struct quorum_options *options = &attempt->env->options;
    struct txn_view *view = attempt->view;
    const struct txn_value value = {
        .bytes = output,
        .expiry_ms = txn_view_now_ms(view) + (int64_t)options->txn_token_ttl_s * 1000,
    };

    if (output.size > options->value_max_bytes) {
        return TXN_STATUS_SIZE_LIMIT;
    }
    txn_view_put(view, txn_view_key(view, TXN_DATABASE_TOKENS, program->token), &value);
    return txn_view_status(view);
}

/* Return the partition of a key that the running program could not load, or 0. */
static uint16_t failed_partition(const struct txn_attempt *attempt)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(attempt->view, &count);

    for (uint32_t i = 0; i < count; i++) {
        const struct txn_view_entry *entry = txn_view_entry(attempt->view, used[i]);
        if (entry->failure != TXN_STATUS_DONE) {
            return partition_of_key(attempt->env, entry->base.key);
        }
    }
    return 0;
}

static void record_result(struct txn_attempt *attempt, struct txn_job *job,
                          enum txn_execution execution)
{
    struct txn_program *program = &job->programs[attempt->program];

    ASSERT(job->output.size >= program->output_start);
    program->output_size = job->output.size - program->output_start;
    program->status = txn_view_status(attempt->view);
    if (execution == TXN_EXECUTION_ABORT) {
        txn_view_rollback(attempt->view, attempt->program_start, true /* keep_reads */);
    }
    if (program->status == TXN_STATUS_DONE && program->token.size > 0 && !program->replayed) {
        program->status =
            store_token(attempt, program, txn_job_result(job, attempt->program).output);
    }
    if (program->status != TXN_STATUS_DONE) {
        program->partition = failed_partition(attempt);
        txn_view_rollback(attempt->view, attempt->program_start, false /* keep_reads */);
        job->output.size = program->output_start;
    }
    program->wrote = txn_view_wrote_since(attempt->view, attempt->program_start);
}

/* Return false if the job, whose current program has just ended, must leave this attempt. */
static bool may_stay(struct txn_attempt *attempt, struct txn_job *job)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(attempt->view, &count);
    bool stays = true;

    if (txn_view_must_defer(attempt->view)) {
        /* At the front of a batch, the write is one of the job itself, so the program fails. */
        stays = job->runs_first && attempt->cursor == attempt->jobs->next;
        job->runs_first = true;
        return stays;
    }
    if (job->hops > 0 && job->output.size > TXN_ROUTE_SIZE_MAX) {
        job->local = true; /* The scheduler declines a forwarded job with this much output. */
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct bytes key = txn_view_entry(attempt->view, used[i])->base.key;
        if (used[i] >= attempt->declared &&
            !attempt->hooks.may_use(attempt->hooks.context, job, key)) {
            stays = false;
        }
    }
    return stays;
}

/* Run the current program once. Return false if it has to wait for records or for its next turn. */
static bool execute(struct txn_attempt *attempt)
{
    struct txn_job *job = current_job(attempt);
    struct txn_program *program = &job->programs[attempt->program];
    bool is_new_job = attempt->program == 0 && !attempt->resuming;

    if (job->deadline_ns <= attempt->env->now.ns ||
        (is_new_job && attempt->cursor != attempt->jobs->next &&
         txn_view_size(attempt->view) > VIEW_SIZE_MAX)) {
        evict_job(attempt);
        return true;
    }
    if (!attempt->resuming) {
        attempt->program_start = txn_view_begin(attempt->view);
        program->output_start = job->output.size;
        program->replayed = false;
        program->partition = 0;
    }
    enum txn_execution execution = call_program(attempt, job, program);
    bool has_failed = txn_view_status(attempt->view) != TXN_STATUS_DONE;
    attempt->resuming = execution == TXN_EXECUTION_YIELD && !has_failed;
    if (attempt->resuming) {
        return false;
    }
    if (execution == TXN_EXECUTION_NEEDS_RECORDS && !has_failed) {
        txn_view_rollback(attempt->view, attempt->program_start, false /* keep_reads */);
        job->output.size = program->output_start;
        return false;
    }
    record_result(attempt, job, execution);
    if (!may_stay(attempt, job)) {
        evict_job(attempt);
    } else if (++attempt->program == job->programs_count) {
        next_job(attempt);
    }
    return true;
}

/* -- Committing. */

static void on_commit(void *context, uint64_t token, const struct txn_commit_result *result)
{
    struct txn_attempt *attempt = context;
    uint32_t stale_count = result->outcome == TXN_CONFLICT ? result->stale_count : 0;
    uint64_t *stale = ARENA_ARRAY(txn_view_arena(attempt->view), uint64_t, stale_count);

    (void)token;
    ASSERT(attempt->phase == TXN_ATTEMPT_COMMITTING);
    for (uint32_t i = 0; i < stale_count; i++) {
        ASSERT(result->stale[i] < attempt->accessed_count);
        uint32_t index = attempt->accessed[result->stale[i]];
        stale[i] = hash_xxh3(txn_view_entry(attempt->view, index)->base.key);
    }
    attempt->phase = TXN_ATTEMPT_DECIDED;
    attempt->outcome = result->outcome;
    attempt->blocker = result->blocker;
    attempt->partition = result->partition;
    attempt->stale = stale;
    attempt->stale_count = stale_count;
    if (!attempt->running) {
        attempt->hooks.wake(attempt->hooks.context);
    }
}

static struct txn_access access_of(const struct txn_view_entry *entry)
{
    ASSERT(entry->read || entry->written);
    ASSERT(!entry->read || entry->loaded);
    return (struct txn_access){
        .read = entry->base,
        .blind = !entry->read,
        .writes = entry->written,
        .write = {.key = entry->base.key,
                  .live = entry->live,
                  .type = entry->value.type,
                  .large = entry->value.large,
                  .value = entry->value.bytes,
                  .expiry_ms = entry->value.expiry_ms},
    };
}

static void commit(struct txn_attempt *attempt)
{
    uint32_t entries_count = txn_view_count(attempt->view), count = 0;
    struct txn_access *accesses =
        ARENA_ARRAY(&attempt->env->step, struct txn_access, entries_count);

    ASSERT(!is_loading(attempt));
    attempt->accessed = ARENA_ARRAY(txn_view_arena(attempt->view), uint32_t, entries_count);
    for (uint32_t i = 0; i < entries_count; i++) {
        const struct txn_view_entry *entry = txn_view_entry(attempt->view, i);
        if (entry->read || entry->written) {
            attempt->accessed[count] = i;
            accesses[count++] = access_of(entry);
        }
    }
    attempt->accessed_count = count;
    attempt->phase = TXN_ATTEMPT_COMMITTING;
    txn_commit(attempt->protocol, accesses, count, deadline_ns(attempt, txn_allowance_ns(count)),
               (struct txn_commit_waiter){on_commit, attempt, 0});
}

/* -- The attempt. */

void txn_attempt_init(struct txn_attempt *attempt, struct env *env, struct txn_protocol *protocol,
                      struct list *jobs, struct txn_attempt_hooks hooks)
{
    const struct txn_view_options options = {
        .now_ms = env->now.wall_ms,
        .hash_seed = env->options.hash_seed,
        .keys_max = env->options.txn_keys_max,
        .bytes_max = env->options.txn_bytes_max,
        .load = on_record_needed,
        .context = attempt,
    };

    *attempt = (struct txn_attempt){
        .env = env,
        .protocol = protocol,
        .hooks = hooks,
        .jobs = jobs,
        .view = txn_view_new(&options),
        .cursor = jobs->next,
    };
    LIST_FOR(item, jobs) {
        struct txn_job *job = CONTAINER_OF(item, struct txn_job, link);
        attempt->timeout_ns = MAX(attempt->timeout_ns, (uint64_t)job->timeout_ms * 1000000);
        buf_clear(&job->output);
        for (uint32_t i = 0; i < job->keys_count; i++) {
            txn_view_prefetch(attempt->view, job->keys[i].key);
        }
    }
    attempt->declared = txn_view_count(attempt->view);
    ASSERT(attempt->loads_in_flight == 0); /* The budget is 0, so the reads are only queued. */
}

void txn_attempt_release(struct txn_attempt *attempt)
{
    ASSERT(!attempt->running);
    txn_view_free(attempt->view);
    mem_free(attempt->wanted);
}

static enum txn_attempt_progress run(struct txn_attempt *attempt)
{
    if (attempt->phase == TXN_ATTEMPT_EXECUTING) {
        bool proceeds = true;
        attempt->loads_budget = LOADS_PER_RUN;
        start_wanted_loads(attempt);
        for (unsigned left = PROGRAMS_PER_RUN;
             left > 0 && proceeds && !is_loading(attempt) && attempt->cursor != attempt->jobs;
             left--) {
            proceeds = execute(attempt);
        }
        if (attempt->loads_in_flight > 0) {
            return TXN_ATTEMPT_WAITING;
        }
        if (attempt->wanted_count > 0 || attempt->cursor != attempt->jobs) {
            return TXN_ATTEMPT_YIELDED;
        }
        commit(attempt);
    }
    return attempt->phase == TXN_ATTEMPT_DECIDED ? TXN_ATTEMPT_ENDED : TXN_ATTEMPT_WAITING;
}

enum txn_attempt_progress txn_attempt_run(struct txn_attempt *attempt)
{
    ASSERT(!attempt->running);
    attempt->running = true;
    enum txn_attempt_progress progress = run(attempt);
    attempt->running = false;
    return progress;
}
