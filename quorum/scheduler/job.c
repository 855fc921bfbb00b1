/* quorum/scheduler/job.c - the memory of a job, and the encoding of jobs and their results.
 *
 * Integers are varints unless a width is given, and a string is its length and its bytes.
 *
 *     job:    hops u8, flags u8, timeout_ms, left_ms, started_ms be64,
 *             count of keys, each a string; count of programs, each: code, token
 *     reply:  declined u8, contended u8, coordinator be16; unless declined, for each program:
 *             outcome u8, replayed u8, partition be16, output;
 *             then the microseconds of each enum wait_cause */
#include "quorum/scheduler/job.h"

#include "base/hash.h"
#include "quorum/record/key.h"
#include "quorum/record/replicas.h"

enum { ARENA_BLOCK_SIZE = 512 };
enum { FLAG_READ_ONLY = 1, FLAG_FROM_ROUTER = 2, FLAG_HAS_SCRIPT = 4 };

struct txn_job *txn_job_new(void)
{
    struct txn_job *job = mem_alloc_zero(1, sizeof(*job));

    arena_init(&job->arena, ARENA_BLOCK_SIZE);
    buf_init(&job->output, SIZE_MAX);
    list_init(&job->link);
    list_init(&job->all);
    job->origin = QUORUM_MEMBER_NONE;
    return job;
}

void txn_job_free(struct txn_job *job)
{
    ASSERT(list_empty(&job->link));
    ASSERT(list_empty(&job->all));
    budget_shrink(&job->claim, 0);
    arena_release(&job->arena);
    buf_release(&job->output);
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
        (struct txn_key){arena_copy_bytes(&job->arena, key), hash_xxh3(key)};
}

static void add_program(struct txn_job *job, struct bytes code, struct bytes token,
                        struct callback waiter)
{
    ASSERT(job->programs_count < TXN_JOB_PROGRAMS_MAX);
    ASSERT(token.size <= TXN_TOKEN_SIZE_MAX);
    if (job->programs_count == job->programs_capacity) {
        job->programs_capacity = MAX(1U, 2 * job->programs_capacity);
        job->programs = grown(&job->arena, job->programs, job->programs_count,
                              job->programs_capacity, sizeof(*job->programs));
    }
    job->programs[job->programs_count++] = (struct txn_program){
        .code = arena_copy_bytes(&job->arena, code),
        .token = arena_copy_bytes(&job->arena, token),
        .waiter = waiter,
    };
    job->size += code.size + token.size;
}

/* Return true if `key` is among the first `count` keys of the job. */
static bool has_key(const struct txn_job *job, uint32_t count, struct bytes key)
{
    uint64_t hash = count == 0 ? 0 : hash_xxh3(key);

    ASSERT(count <= job->keys_count);
    while (count > 0 &&
           (job->keys[count - 1].hash != hash || !bytes_equal(job->keys[count - 1].key, key))) {
        count--;
    }
    return count > 0;
}

void txn_job_append(struct txn_job *job, const struct txn_request *request, struct callback waiter)
{
    uint32_t known_count = job->keys_count;

    ASSERT(!job->sealed);
    job->read_only = job->read_only || job->programs_count == 0;
    for (uint32_t i = 0; i < request->keys_count; i++) {
        if (!has_key(job, known_count, request->keys[i])) {
            txn_job_add_key(job, request->keys[i]);
            job->size += request->keys[i].size;
        }
    }
    if (request->token.size > 0) {
        txn_job_add_key(job, key_encode(&job->arena, KEY_DATABASE_TOKENS, request->token));
    }
    job->read_only = job->read_only && request->read_only && request->token.size == 0;
    job->has_script = job->has_script || request->has_script;
    job->local = job->local || request->local;
    job->timeout_ms = MAX(job->timeout_ms, request->timeout_ms);
    add_program(job, request->program, request->token, waiter);
}

size_t txn_request_size(const struct txn_request *request)
{
    size_t size = request->program.size + request->token.size;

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

void txn_job_charge(struct txn_job *job, uint64_t now_ns)
{
    static const enum wait_cause CAUSES[] = {
        [TXN_JOB_HELD] = WAIT_QUEUE,        [TXN_JOB_INCOMING] = WAIT_QUEUE,
        [TXN_JOB_QUEUED] = WAIT_QUEUE,      [TXN_JOB_RUNNING] = WAIT_EXECUTION,
        [TXN_JOB_FORWARDED] = WAIT_REPLICA, [TXN_JOB_SUSPENDED] = WAIT_REPLICA,
    };

    ASSERT(job->state < ARRAY_COUNT(CAUSES));
    stopwatch_charge(&job->stopwatch, now_ns, CAUSES[job->state]);
}

static uint64_t own_size(const struct txn_job *job)
{
    return sizeof(*job) + job->arena.used;
}

enum outcome txn_job_claim(struct txn_job *job, uint64_t more)
{
    static const enum outcome OUTCOMES[] = {[BUDGET_GRANTED] = OUTCOME_DONE,
                                            [BUDGET_BUSY] = OUTCOME_NO_MEMORY,
                                            [BUDGET_TOO_LARGE] = OUTCOME_MEMORY_LIMIT};

    /* The output is copied to its receiver once the execution's memory has been freed. */
    uint64_t size = own_size(job) + job->output.size + MAX(more, (uint64_t)job->output.size);

    return OUTCOMES[budget_resize(&job->claim, size)];
}

void txn_job_move(struct txn_job *job, enum txn_job_state state, uint64_t now_ns)
{
    txn_job_charge(job, now_ns);
    if (job->state == TXN_JOB_RUNNING) {
        buf_release(&job->output);
        budget_shrink(&job->claim, own_size(job));
    }
    job->state = state;
}

struct txn_result txn_job_result(const struct txn_job *job, uint32_t index)
{
    ASSERT(index < job->programs_count);
    const struct txn_program *program = &job->programs[index];
    struct txn_result result = {.outcome = program->outcome,
                                .partition = program->partition,
                                .waits = job->stopwatch.waits};

    if (program->outcome == OUTCOME_DONE) {
        ASSERT(program->output_start + program->output_size <= job->output.size);
        result.replayed = program->replayed;
        if (program->output_size > 0) {
            result.output =
                (struct bytes){job->output.data + program->output_start, program->output_size};
        }
    }
    return result;
}

/* -- Encoding. */

static void put_string(struct buf *out, struct bytes string)
{
    buf_put_varint(out, string.size);
    buf_put_bytes(out, string);
}

static struct bytes get_string(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}

static uint32_t get_number(struct reader *in, uint32_t max)
{
    uint64_t number = reader_varint(in);

    in->failed = in->failed || number > max;
    return in->failed ? 0 : (uint32_t)number;
}

void txn_job_encode(const struct txn_job *job, uint32_t left_ms, struct buf *out)
{
    ASSERT(!job->local);
    buf_put_u8(out, (uint8_t)(job->hops + 1));
    buf_put_u8(out, (job->read_only ? FLAG_READ_ONLY : 0) |
                        (job->from_router ? FLAG_FROM_ROUTER : 0) |
                        (job->has_script ? FLAG_HAS_SCRIPT : 0));
    buf_put_varint(out, job->timeout_ms);
    buf_put_varint(out, left_ms);
    buf_put_be64(out, (uint64_t)job->started_ms);
    buf_put_varint(out, job->keys_count);
    for (uint32_t i = 0; i < job->keys_count; i++) {
        put_string(out, job->keys[i].key);
    }
    buf_put_varint(out, job->programs_count);
    for (uint32_t i = 0; i < job->programs_count; i++) {
        put_string(out, job->programs[i].code);
        put_string(out, job->programs[i].token);
    }
}

static void decode_keys_and_programs(struct txn_job *job, struct reader *in)
{
    for (uint32_t left = get_number(in, UINT32_MAX); left > 0 && !in->failed; left--) {
        struct bytes key = get_string(in);
        struct key_parts parts;
        in->failed = in->failed || key_decode(key, &parts) != OK ||
                     (parts.tag != KEY_TAG_STRING && !key_is_page(key));
        if (!in->failed) {
            txn_job_add_key(job, key);
            job->size += key.size;
        }
    }
    for (uint32_t left = get_number(in, TXN_JOB_PROGRAMS_MAX); left > 0 && !in->failed; left--) {
        struct bytes code = get_string(in);
        struct bytes token = get_string(in);
        in->failed = in->failed || token.size > TXN_TOKEN_SIZE_MAX;
        if (!in->failed) {
            add_program(job, code, token, (struct callback){0});
        }
    }
}

struct txn_job *txn_job_decode(struct bytes body, uint32_t *left_ms)
{
    struct reader in = reader_of(body);
    struct txn_job *job = txn_job_new();

    job->hops = reader_u8(&in);
    uint8_t flags = reader_u8(&in);
    job->read_only = (flags & FLAG_READ_ONLY) != 0;
    job->from_router = (flags & FLAG_FROM_ROUTER) != 0;
    job->has_script = (flags & FLAG_HAS_SCRIPT) != 0;
    job->timeout_ms = get_number(&in, UINT32_MAX);
    uint32_t left = get_number(&in, UINT32_MAX);
    job->started_ms = (int64_t)reader_be64(&in);
    decode_keys_and_programs(job, &in);
    if (!reader_done(&in) || job->programs_count == 0 || job->hops == 0) {
        txn_job_free(job);
        return NULL;
    }
    *left_ms = left;
    return job;
}

void txn_job_encode_reply(const struct txn_job *job, struct txn_job_reply reply, struct buf *out)
{
    ASSERT(job != NULL || reply.declined);
    buf_put_u8(out, reply.declined);
    buf_put_u8(out, reply.contended);
    buf_put_be16(out, reply.coordinator);
    for (uint32_t i = 0; !reply.declined && i < job->programs_count; i++) {
        struct txn_result result = txn_job_result(job, i);
        buf_put_u8(out, (uint8_t)result.outcome);
        buf_put_u8(out, result.replayed);
        buf_put_be16(out, result.partition);
        put_string(out, result.output);
    }
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        buf_put_varint(out, reply.waits.us[cause]);
    }
}

bool txn_job_decode_reply(struct txn_job *job, struct bytes body, struct txn_job_reply *reply)
{
    struct reader in = reader_of(body);

    ASSERT(job->state == TXN_JOB_FORWARDED);
    reply->declined = reader_u8(&in) != 0;
    reply->contended = reader_u8(&in) != 0;
    reply->coordinator = reader_be16(&in);
    buf_clear(&job->output);
    for (uint32_t i = 0; !reply->declined && i < job->programs_count; i++) {
        struct txn_program *program = &job->programs[i];
        uint8_t outcome = reader_u8(&in);
        if (outcome >= OUTCOME_END) {
            return false;
        }
        program->outcome = (enum outcome)outcome;
        program->replayed = reader_u8(&in) != 0;
        program->partition = reader_be16(&in);
        program->output_start = job->output.size;
        buf_put_bytes(&job->output, get_string(&in));
        program->output_size = job->output.size - program->output_start;
    }
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        reply->waits.us[cause] = get_number(&in, UINT32_MAX);
    }
    return reader_done(&in);
}
