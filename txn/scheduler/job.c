/* txn/scheduler/job.c - the memory of a job, and the messages that forward it. */
#include "txn/scheduler/job.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/record/replicas.h"
#include "txn/scheduler/token.h"

enum {
    ARENA_BLOCK_SIZE = 512,
    /* A key is copied into the requests and responses of its replicas, and into the record cache.
     * The view's estimate for each entry covers the copies of a short one. */
    SHORT_KEY_SIZE = 256,
    KEY_COPIES = 10,
};

struct txn_job *txn_job_new(void)
{
    struct txn_job *job = mem_alloc_zero(1, sizeof(*job));

    arena_init(&job->arena, ARENA_BLOCK_SIZE);
    buf_init(&job->output, SIZE_MAX);
    buf_init(&job->follows, SIZE_MAX);
    buf_init(&job->likely_keys, SIZE_MAX);
    list_init(&job->link);
    list_init(&job->all);
    list_init(&job->open);
    job->origin.member = QUORUM_MEMBER_NONE;
    job->cutoff_ns = job->client_cutoff_ns = UINT64_MAX;
    return job;
}

void txn_job_free(struct txn_job *job)
{
    ASSERT(list_empty(&job->link));
    ASSERT(list_empty(&job->all));
    list_remove(&job->open);
    budget_shrink(&job->claim, 0);
    trace_scope_stage(&job->pending.trace, NULL); /* The job may have left the table earlier. */
    for (uint32_t i = 0; i < job->programs_count; i++) {
        splices_release(&job->programs[i].splices);
    }
    arena_release(&job->arena);
    buf_release(&job->output);
    buf_release(&job->follows);
    buf_release(&job->likely_keys);
    mem_free(job);
}

/* Return a copy of an array, with room for `capacity` items. The arena keeps the old array. */
static void *grown(struct arena *arena, const void *items, size_t count, size_t capacity,
                   size_t item_size)
{
    void *larger = arena_alloc(arena, capacity * item_size);

    ASSERT(count < capacity);
    if (count > 0) {
        memcpy(larger, items, count * item_size);
    }
    return larger;
}

void txn_job_add_key(struct txn_job *job, struct bytes key)
{
    ASSERT(job->keys_count <= job->keys_capacity);
    if (job->keys_count == job->keys_capacity) {
        job->keys_capacity = MAX(1U, 2 * job->keys_capacity);
        job->keys =
            grown(&job->arena, job->keys, job->keys_count, job->keys_capacity, sizeof(*job->keys));
    }
    job->keys[job->keys_count++] =
        (struct txn_key){.key = arena_copy_bytes(&job->arena, key), .hash = hash_xxh3(key)};
    job->long_keys_size += key.size - MIN(key.size, (size_t)SHORT_KEY_SIZE);
}

static void add_program(struct txn_job *job, struct bytes code, struct txn_token token,
                        struct callback waiter)
{
    ASSERT(job->programs_count < TXN_JOB_PROGRAMS_MAX);
    ASSERT(token.id.size <= TXN_TOKEN_SIZE_MAX);
    if (job->programs_count == job->programs_capacity) {
        job->programs_capacity = MAX(1U, 2 * job->programs_capacity);
        job->programs = grown(&job->arena, job->programs, job->programs_count,
                              job->programs_capacity, sizeof(*job->programs));
    }
    job->programs[job->programs_count++] = (struct txn_program){
        .code = arena_copy_bytes(&job->arena, code),
        .token = {arena_copy_bytes(&job->arena, token.id),
                  arena_copy_bytes(&job->arena, token.owner)},
        .waiter = waiter,
    };
    job->size += code.size + token.id.size;
}

static void add_token_keys(struct txn_job *job, const struct txn_token *token)
{
    struct bytes keys[TXN_TOKEN_KEYS_MAX];
    uint32_t count = txn_token_keys(token, &job->arena, keys);

    for (uint32_t i = 0; i < count; i++) {
        txn_job_add_key(job, keys[i]);
    }
}

/* Return the entry of `key` among the first `count` keys of the job, or NULL. */
static struct txn_key *find_key(const struct txn_job *job, uint32_t count, struct bytes key)
{
    uint64_t hash = count == 0 ? 0 : hash_xxh3(key);

    ASSERT(count <= job->keys_count);
    while (count > 0 &&
           (job->keys[count - 1].hash != hash || !bytes_equal(job->keys[count - 1].key, key))) {
        count--;
    }
    return count > 0 ? &job->keys[count - 1] : NULL;
}

static struct txn_key *declare_key(struct txn_job *job, struct bytes key)
{
    txn_job_add_key(job, key);
    job->size += key.size;
    return &job->keys[job->keys_count - 1];
}

void txn_job_append(struct txn_job *job, const struct txn_request *request, struct callback waiter)
{
    uint32_t known_count = job->keys_count;
    struct bytes *keys = ARENA_ARRAY(&job->arena, struct bytes, request->keys_count);

    ASSERT(!job->sealed);
    job->read_only = job->read_only || job->programs_count == 0;
    for (uint32_t i = 0; i < request->keys_count; i++) {
        const struct txn_key *key = find_key(job, known_count, request->keys[i]);
        keys[i] = (key != NULL ? key : declare_key(job, request->keys[i]))->key;
    }
    if (request->token.id.size > 0) {
        add_token_keys(job, &request->token);
    }
    job->read_only = job->read_only && request->read_only && request->token.id.size == 0;
    job->has_script = job->has_script || request->has_script;
    if (request->local) {
        job->route = TXN_ROUTE_HERE;
    }
    job->timeout_ms = MAX(job->timeout_ms, request->timeout_ms);
    job->output_max = request->output_max;
    add_program(job, request->program, request->token, waiter);
    struct txn_program *program = &job->programs[job->programs_count - 1];
    program->keys = keys;
    program->keys_count = request->keys_count;
    program->job_keys_count = job->keys_count;
    program->cutoff = request->cutoff;
    program->reports_batch = request->reports_batch;
    program->has_script = request->has_script;
    if (request->splices == NULL) {
        return;
    }
    for (uint32_t i = 0; i < request->splices->count; i++) {
        splices_add(&program->splices, request->splices->items[i]);
        job->size += request->splices->items[i].bytes.size;
    }
}

static bool may_have_effect(const struct txn_program *program)
{
    return program->outcome == OUTCOME_DONE || program->outcome == OUTCOME_UNCERTAIN;
}

static void copy_program(struct txn_job *rest, const struct txn_job *job,
                         struct txn_program *program)
{
    const struct txn_request request = {.program = program->code,
                                        .splices = &program->splices,
                                        .keys = program->keys,
                                        .keys_count = program->keys_count,
                                        .token = program->token,
                                        .output_max = job->output_max,
                                        .cutoff = program->cutoff,
                                        .timeout_ms = job->timeout_ms,
                                        .read_only = job->read_only,
                                        .has_script = program->has_script,
                                        .local = true,
                                        .reports_batch = program->reports_batch};

    txn_job_append(rest, &request, program->waiter);
}

struct txn_job *txn_job_halve(struct txn_job *job)
{
    struct txn_job *rest = txn_job_new();
    uint32_t kept_count = job->programs_count / 2;

    ASSERT(job->origin.member == QUORUM_MEMBER_NONE);
    ASSERT(kept_count > 0);
    for (uint32_t i = kept_count; i < job->programs_count; i++) {
        copy_program(rest, job, &job->programs[i]);
    }
    rest->claim.budget = job->claim.budget;
    if (txn_job_claim(rest, 0) != OUTCOME_DONE) {
        txn_job_free(rest);
        return NULL;
    }
    rest->sealed = true;
    rest->allowed_ns = job->allowed_ns;
    rest->slow_conflicts = job->slow_conflicts;
    rest->has_fixed_deadline = job->has_fixed_deadline;
    while (job->programs_count > kept_count) {
        splices_release(&job->programs[--job->programs_count].splices);
    }
    if (!MUTANT(half_keeps_all_keys)) {
        job->keys_count = job->programs[kept_count - 1].job_keys_count;
    }
    job->has_script = false;
    for (uint32_t i = 0; i < kept_count; i++) {
        job->has_script |= job->programs[i].has_script;
    }
    return rest;
}

struct txn_job *txn_job_split(struct txn_job *job)
{
    struct txn_job *rest = NULL;
    uint32_t first = job->programs_count;

    ASSERT(job->origin.member == QUORUM_MEMBER_NONE);
    while (job->has_script && first > 0 && !may_have_effect(&job->programs[first - 1])) {
        first--;
    }
    for (uint32_t i = first; i < job->programs_count; i++) {
        struct txn_program *program = &job->programs[i];
        if (!program->has_script) {
            if (rest == NULL) {
                rest = txn_job_new();
            }
            copy_program(rest, job, program);
            program->has_moved = true;
        }
    }
    if (rest != NULL) {
        rest->has_fixed_deadline = job->has_fixed_deadline;
    }
    return rest;
}

size_t txn_request_size(const struct txn_request *request)
{
    size_t size = request->program.size + request->token.id.size +
                  (request->splices != NULL ? request->splices->size : 0);

    for (uint32_t i = 0; i < request->keys_count; i++) {
        size += request->keys[i].size;
    }
    return size;
}

void txn_job_fail(struct txn_job *job, enum outcome outcome, uint16_t partition)
{
    ASSERT(outcome != OUTCOME_DONE);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        job->programs[i].outcome = outcome;
        job->programs[i].partition = partition;
    }
}

bool txn_job_is_bulk(const struct txn_job *job)
{
    return txn_is_bulk(txn_cost(job->keys_count, job->size));
}

void txn_job_pin(struct txn_job *job)
{
    if (job->route == TXN_ROUTE_ANY) {
        job->route = job->hops > 0 ? TXN_ROUTE_BACK : TXN_ROUTE_HERE;
    }
}

bool txn_job_is_in_doubt(const struct txn_job *job)
{
    return job->route == TXN_ROUTE_REPEAT || job->route == TXN_ROUTE_INQUIRY;
}

bool txn_job_tries_once(const struct txn_job *job)
{
    return job->tries_once && !txn_job_is_in_doubt(job);
}

void txn_job_settle(struct txn_job *job)
{
    if (!list_empty(&job->open)) {
        list_remove(&job->open);
        job->id = (struct bytes){NULL, 0};
        job->route = TXN_ROUTE_HERE;
    }
}

bool txn_job_has_written(const struct txn_job *job)
{
    for (uint32_t i = 0; i < job->programs_count; i++) {
        if (job->programs[i].wrote) {
            return true;
        }
    }
    return false;
}

void txn_job_set_deadline(struct txn_job *job, struct env *env, uint64_t deadline_ns)
{
    job->deadline_ns = MIN(deadline_ns, MIN(job->cutoff_ns, env->drain_ns));
    if (job->pending.id != 0) {
        pending_set_deadline(env, &job->pending, job->deadline_ns);
    }
}

void txn_job_allow(struct txn_job *job, struct env *env, uint64_t ns)
{
    if (!job->has_fixed_deadline) {
        txn_job_set_deadline(job, env, job->deadline_ns + ns);
    }
}

void txn_job_fix_deadline(struct txn_job *job, struct env *env)
{
    if (!job->has_fixed_deadline) {
        uint64_t latest_ns = env->now.ns + env->config->txn_time_max_ms * NS_PER_MS;
        job->has_fixed_deadline = true;
        txn_job_set_deadline(job, env, MIN(job->deadline_ns, latest_ns));
    }
}

static void lower_cutoff(struct txn_job *job, struct env *env, uint64_t at_ns)
{
    if (at_ns < job->cutoff_ns) {
        job->cutoff_ns = at_ns;
        txn_job_set_deadline(job, env, job->deadline_ns);
    }
}

void txn_job_cut_off(struct txn_job *job, struct env *env, uint64_t at_ns)
{
    if (!job->read_only) {
        lower_cutoff(job, env, at_ns);
    }
}

void txn_job_on_cutoff(struct txn_job *job, struct env *env, const struct cutoff *cutoff)
{
    if (MUTANT(job_ignores_cutoff)) {
        return;
    }
    job->client_cutoff_ns = MIN(job->client_cutoff_ns, cutoff->at_ns);
    if (!job->read_only || job->is_retried || !cutoff->wants_replies) {
        lower_cutoff(job, env, job->client_cutoff_ns);
    }
}

void txn_job_on_retry(struct txn_job *job, struct env *env)
{
    job->is_retried = true;
    lower_cutoff(job, env, job->client_cutoff_ns);
}

void txn_job_charge(struct txn_job *job, uint64_t now_ns)
{
    static const enum wait_cause CAUSES[] = {
        [TXN_JOB_HELD] = WAIT_QUEUE,
        [TXN_JOB_INCOMING] = WAIT_QUEUE,
        [TXN_JOB_QUEUED] = WAIT_QUEUE,
        [TXN_JOB_RUNNING] = WAIT_EXECUTION,
        [TXN_JOB_FORWARDED] = WAIT_REPLICA,
        [TXN_JOB_SUSPENDED] = WAIT_REPLICA,
        [TXN_JOB_AWAITING_MEMORY] = WAIT_QUEUE,
    };

    ASSERT(job->state < ARRAY_COUNT(CAUSES));
    stopwatch_charge(&job->stopwatch, now_ns, CAUSES[job->state]);
}

static uint64_t own_size(const struct txn_job *job)
{
    return sizeof(*job) + job->arena.used + job->likely_keys.size;
}

enum outcome txn_job_claim(struct txn_job *job, uint64_t more)
{
    static const enum outcome OUTCOMES[] = {[BUDGET_GRANTED] = OUTCOME_DONE,
                                            [BUDGET_BUSY] = OUTCOME_NO_MEMORY,
                                            [BUDGET_TOO_LARGE] = OUTCOME_MEMORY_LIMIT};

    more = MAX(more, KEY_COPIES * job->long_keys_size);
    /* The output is copied to its receiver once the execution's memory has been freed. */
    uint64_t size = own_size(job) + job->output.size + MAX(more, (uint64_t)job->output.size);

    job->has_large_claim = job->has_large_claim || budget_is_large(size);
    return OUTCOMES[budget_resize(&job->claim, size)];
}

void txn_job_move(struct txn_job *job, enum txn_job_state state, uint64_t now_ns)
{
    static const char *const STAGES[] = {
        [TXN_JOB_HELD] = "transaction queue",
        [TXN_JOB_INCOMING] = "transaction queue",
        [TXN_JOB_QUEUED] = "transaction queue",
        [TXN_JOB_RUNNING] = "attempt",
        [TXN_JOB_FORWARDED] = NULL, /* The forwarder has a span of its own. */
        [TXN_JOB_SUSPENDED] = "wait for replicas",
        [TXN_JOB_AWAITING_MEMORY] = "wait for memory",
    };

    trace_scope_stage(&job->pending.trace, STAGES[state]);
    txn_job_charge(job, now_ns);
    if (job->state == TXN_JOB_RUNNING) {
        buf_release(&job->output);
        budget_shrink(&job->claim, own_size(job));
    }
    job->state = state;
}

static struct publication_order publication_of(const struct txn_job *job,
                                               const struct txn_program *program)
{
    if (program->publication == 0 || program->previous != 0) {
        return (struct publication_order){program->publication, &program->previous,
                                          program->previous != 0};
    }
    return (struct publication_order){program->publication, (const void *)job->follows.data,
                                      (uint32_t)(job->follows.size / sizeof(uint64_t))};
}

struct txn_result txn_job_result(const struct txn_job *job, uint32_t index)
{
    ASSERT(index < job->programs_count);
    const struct txn_program *program = &job->programs[index];
    struct txn_result result = {.outcome = program->outcome,
                                .partition = program->partition,
                                .reply_by_ns = job->reply_by_ns,
                                .waits = job->stopwatch.waits};

    if (program->outcome == OUTCOME_DONE) {
        ASSERT(program->output_start + program->output_size <= job->output.size);
        result.replayed = program->replayed;
        result.is_alone = program->is_alone;
        result.batch = job->batch;
        result.publication = publication_of(job, program);
        if (program->output_size > 0) {
            result.output =
                (struct bytes){job->output.data + program->output_start, program->output_size};
        }
    }
    return result;
}

/* -- Forwarding. */

struct message_txn_forward txn_job_to_message(const struct txn_job *job, struct arena *arena)
{
    struct message_program *programs =
        ARENA_ARRAY(arena, struct message_program, job->programs_count);
    struct bytes *keys = ARENA_ARRAY(arena, struct bytes, job->keys_count);

    ASSERT(job->route == TXN_ROUTE_ANY);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        const struct txn_program *program = &job->programs[i];
        programs[i] =
            (struct message_program){splices_join(&program->splices, program->code, arena),
                                     program->token.id, program->token.owner};
    }
    for (uint32_t i = 0; i < job->keys_count; i++) {
        keys[i] = job->keys[i].key;
    }
    return (struct message_txn_forward){.programs = programs,
                                        .programs_count = job->programs_count,
                                        .keys = keys,
                                        .keys_count = job->keys_count,
                                        .hops = (uint8_t)(job->hops + 1),
                                        .timeout_ms = job->timeout_ms,
                                        .started_ms = job->started_ms,
                                        .read_only = job->read_only,
                                        .has_script = job->has_script,
                                        .tries_once = job->tries_once,
                                        .id = job->id,
                                        .sent_hlc = job->times.sent,
                                        .floor_hlc = job->times.floor,
                                        .end_hlc = job->times.end};
}

struct txn_job *txn_job_from_message(const struct message_txn_forward *body)
{
    struct txn_job *job = txn_job_new();

    job->hops = body->hops;
    job->timeout_ms = body->timeout_ms;
    job->started_ms = body->started_ms;
    job->read_only = body->read_only;
    job->has_script = body->has_script;
    job->tries_once = body->tries_once;
    job->id = arena_copy_bytes(&job->arena, body->id);
    job->times = (struct attempt_job){body->sent_hlc, body->floor_hlc, body->end_hlc};
    for (uint32_t i = 0; i < body->keys_count; i++) {
        txn_job_add_key(job, body->keys[i]);
        job->size += body->keys[i].size;
    }
    for (uint32_t i = 0; i < body->programs_count; i++) {
        const struct message_program *program = &body->programs[i];
        add_program(job, program->code, (struct txn_token){program->token, program->token_owner},
                    (struct callback){0});
    }
    return job;
}

void txn_job_put_results(const struct txn_job *job, struct arena *arena,
                         struct message_txn_result *body)
{
    struct txn_result *results = ARENA_ARRAY(arena, struct txn_result, job->programs_count);

    ASSERT(!body->declined);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        results[i] = txn_job_result(job, i);
        results[i].outcome = outcome_for_peer(results[i].outcome);
    }
    body->results = results;
    body->results_count = job->programs_count;
}

static void take_result(struct txn_job *job, uint32_t index, const struct txn_result *result)
{
    struct txn_program *program = &job->programs[index];
    const struct publication_order *order = &result->publication;

    program->outcome = result->outcome;
    program->replayed = result->replayed;
    program->is_alone = result->is_alone;
    program->partition = result->partition;
    program->output_start = job->output.size;
    program->output_size = result->output.size;
    buf_put_bytes(&job->output, result->output);
    program->publication = order->id;
    program->previous = order->follows_count == 1 ? order->follows[0] : 0;
    if (order->follows_count > 1) { /* Only the first publication of an attempt has several. */
        buf_clear(&job->follows);
        buf_put(&job->follows, order->follows, order->follows_count * sizeof(uint64_t));
    }
}

bool txn_job_take_results(struct txn_job *job, const struct message_txn_result *body)
{
    ASSERT(job->state == TXN_JOB_FORWARDED);
    if (body->results_count != (body->declined ? 0 : job->programs_count)) {
        return false;
    }
    buf_clear(&job->output);
    buf_clear(&job->follows);
    job->batch = 0;
    for (uint32_t i = 0; i < body->results_count; i++) {
        take_result(job, i, &body->results[i]);
    }
    return true;
}

struct bytes txn_job_receipt(const struct txn_job *job, struct arena *arena)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    for (uint32_t i = 0; !txn_job_is_in_doubt(job) && i < job->programs_count; i++) {
        const struct txn_result result = txn_job_result(job, i);
        buf_put_u8(&out, (uint8_t)result.outcome);
        buf_put_u8(&out, result.replayed);
        buf_put_u8(&out, result.is_alone);
        buf_put_be16(&out, result.partition);
        buf_put_sized(&out, result.output);
        buf_put_varint(&out, result.publication.id);
        buf_put_varint(&out, job->programs[i].previous);
    }
    struct bytes receipt = arena_copy_bytes(arena, buf_bytes(&out));
    buf_release(&out);
    return receipt;
}

void txn_job_take_receipt(struct txn_job *job, struct bytes receipt)
{
    struct reader in = reader_of(receipt);

    buf_clear(&job->output);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        struct txn_result result = {.outcome = reader_u8(&in)};
        result.replayed = reader_u8(&in) != 0;
        result.is_alone = reader_u8(&in) != 0;
        result.partition = reader_be16(&in);
        result.output = reader_sized(&in);
        result.publication.id = reader_varint(&in);
        uint64_t previous = reader_varint(&in);
        /* The publication of a reply from a receipt is held (rule 5 of
         * model/message_order_model.py), because the votes came after the receipt was made. */
        if (previous == 0 && !MUTANT(receipt_follows_nothing)) {
            previous = publication_unknown(result.publication.id);
        }
        result.publication.follows = &previous;
        result.publication.follows_count = result.publication.id != 0 && previous != 0;
        in.failed |= result.outcome >= OUTCOME_POSTPONED;
        take_result(job, i, &result);
    }
    if (in.failed || reader_left(&in) > 0) {
        txn_job_fail(job, OUTCOME_UNCERTAIN, 0 /* partition */);
    }
}
