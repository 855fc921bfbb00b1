/* keyspace/changes/consumers.c - creates, moves and deletes the cursors of consumers and backups.
 */
#include "keyspace/changes/consumers.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/changes/cut_over.h"
#include "keyspace/changes/poll.h"
#include "keyspace/changes/source.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/relay.h"
#include "quorum/env/send.h"
#include "quorum/forward/forward.h"
#include "quorum/vnode/layer.h"
#include "ring/slot.h"

enum {
    REQUESTS_MAX = 2 * CURSORS_MAX,
    TASKS_MAX = 32,                /* In flight, of one request. */
    BATCH_BYTES = 4 * 1024 * 1024, /* A READ starts no further task once it has this size. */
    SHARE_MIN = 128, /* A partition may supply this many keys of a READ, because each partition
                        costs a write of its cursor. */
    LAG_MARGIN = 8,  /* For the writes that arrive after the poll. */
    /* After this time, a name with cursors or an owner but no consumer counts as abandoned. */
    ABANDONED_MS = 30 * 1000,
    EXAMINE_MS = 10 * 1000, /* A node examines one name for that in each such interval. */
    OWNER_KIND = 'o',
    OWNER_HEAD_SIZE = 8,
};

enum stage {
    STAGE_END,
    STAGE_SUMMARIES, /* Poll all names. */
    STAGE_CHECK,     /* Read the cursor of partition 0. */
    STAGE_FIRST,     /* A task for partition 0. */
    STAGE_OTHERS,    /* A task for every other partition. */
    STAGE_GIVEN,     /* A task for each cursor of the query. */
    STAGE_DUE,       /* Poll one name, and then a task for each partition that has changes. */
    STAGE_OWNER,     /* Read the owner, and refuse other users. */
    STAGE_CLAIM,     /* Replace the owner that was read by the user. */
    STAGE_DISOWN,    /* Delete the owner that was read. */
    STAGE_OWNERS,    /* Read the owner of each summary, and drop those of other users. */
};

/* A consumer that is found to exist has its owner already, so STAGE_OWNER follows STAGE_CHECK. Of
 * two users who claim a name at once, the second STAGE_OWNER refuses one. */
static const enum stage STAGES[][8] = {
    [CHANGES_CREATE] = {STAGE_CHECK, STAGE_OWNER, STAGE_SUMMARIES, STAGE_CLAIM, STAGE_OWNER,
                        STAGE_OTHERS, STAGE_FIRST},
    [CHANGES_READ] = {STAGE_CHECK, STAGE_OWNER, STAGE_DUE},
    [CHANGES_ACKNOWLEDGE] = {STAGE_CHECK, STAGE_OWNER, STAGE_GIVEN},
    [CHANGES_VERIFY] = {STAGE_CHECK, STAGE_OWNER, STAGE_GIVEN},
    [CHANGES_HOLD] = {STAGE_GIVEN},
    [CHANGES_DELETE] = {STAGE_CHECK, STAGE_OWNER, STAGE_FIRST, STAGE_OTHERS, STAGE_DISOWN},
    [CHANGES_LIST] = {STAGE_SUMMARIES, STAGE_OWNERS},
    [CHANGES_COLLECT] = {STAGE_CHECK, STAGE_GIVEN},
};

/* The work for one partition. */
struct task {
    struct changes_request *request;
    uint16_t partition;
    uint16_t member; /* The replica to ask first. */
    uint64_t lag;    /* This and the next: see struct polled_partition. */
    uint32_t due_replicas;
    uint32_t keys_max;   /* Its share of the READ. */
    struct bytes given;  /* The cursor in the query. */
    struct bytes key;    /* Of the cursor's record. */
    struct bytes stored; /* The encoded cursor, as last read or written; empty: none. */
    const struct seen_dot *context;
    uint32_t context_count;
    struct forward *forward;        /* While a page is awaited. Owned. */
    unsigned gaps_count;            /* The replicas whose logs lack dots that the cursor lacks. */
    enum outcome refusal;           /* Of a replica that could not say whether it has them. */
    struct cursor_summary *summary; /* In STAGE_OWNERS. */
};

struct changes_request {
    struct list link;
    struct consumers *consumers;
    struct env *env;
    struct arena arena;
    struct changes_query query;
    struct callback waiter;
    struct changes_result result;
    struct partition_changes *changes;
    const enum stage *stage;
    bool exists;                          /* STAGE_CHECK has found the consumer. */
    const struct seen_dot *owner_context; /* What STAGE_OWNER has read. */
    uint32_t owner_context_count;
    struct cursor_summary *summaries;  /* LIST. The name of one that is dropped is empty. */
    int64_t abandoned_ms;              /* COLLECT: a cursor that was renewed later stays. */
    bool may_appear;                   /* COLLECT: the failed CREATE had reached STAGE_FIRST. */
    struct op_result creation_failure; /* COLLECT: why that CREATE has failed. */

    struct task *tasks; /* Of the stage. */
    uint32_t tasks_count, started_count, ended_count;
    bool is_starting_tasks;
    uint32_t keys_left; /* READ: not yet found, and not the share of a task in flight. */
    size_t bytes;
    uint64_t stop_ns;
};

static void start_tasks(struct changes_request *request);
static void continue_reading(struct task *task);

/* -- The steps of a task. */

static void note_failure(struct changes_request *request, const struct op_result *failure)
{
    if (request->result.failure.outcome == OUTCOME_DONE) {
        request->result.failure = (struct op_result){
            .outcome = failure->outcome == OUTCOME_BLOCKED ? OUTCOME_NO_QUORUM : failure->outcome,
            .slot = failure->slot,
            .needed = failure->needed,
            .got = failure->got,
            .waited_ms = failure->waited_ms};
    }
}

static void task_end(struct task *task)
{
    ASSERT(task->forward == NULL);
    ASSERT(task->request->ended_count < task->request->started_count);
    task->request->keys_left += task->keys_max;
    ASSERT(task->request->keys_left <= task->request->query.count);
    task->request->ended_count++;
    start_tasks(task->request);
}

static void task_fail(struct task *task, const struct op_result *failure)
{
    note_failure(task->request, failure);
    task_end(task);
}

static struct bytes encode(struct changes_request *request, const struct log_cursor *cursor)
{
    struct buf out;

    buf_init(&out, SIZE_MAX);
    log_cursor_encode(cursor, &out);
    struct bytes encoded = arena_copy_bytes(&request->arena, buf_bytes(&out));
    buf_release(&out);
    return encoded;
}

/* Return a valid encoded cursor without its dots. The sequence is 0 if `encoded` is not one. */
static struct log_cursor head_of(struct bytes encoded)
{
    struct log_cursor cursor = {0};

    if (log_cursor_decode(encoded, &cursor)) {
        dotset_release(&cursor.dots);
    }
    return cursor;
}

static void on_stored(void *context, uint64_t token, const void *answer)
{
    struct task *task = context;
    const struct op_result *result = answer;
    enum changes_action action = task->request->query.action;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        task_fail(task, result);
    } else if ((action == CHANGES_CREATE || action == CHANGES_READ) &&
               (head_of(task->stored).phase == CURSOR_STARTING ||
                (action == CHANGES_READ && head_of(task->stored).phase == CURSOR_RESETTING))) {
        const struct seen_dot own = {result->dot, result->timestamp};
        task->context = arena_copy(&task->request->arena, &own, sizeof(own));
        task->context_count = 1;
        continue_reading(task);
    } else {
        task_end(task);
    }
}

/* Replace the versions that the task has seen by `encoded`, which the request must own. The cursor
 * of a backup ends with its hold, whereas a consumer must learn that it has fallen behind. */
static void store(struct task *task, struct bytes encoded)
{
    struct consumers *consumers = task->request->consumers;
    struct env *env = task->request->env;
    struct op op = change_source_operation(env, OP_CAUSAL_SET, task->key);

    ASSERT(encoded.size > 0);
    ASSERT(*task->request->stage != STAGE_CHECK);
    ASSERT(task->request->query.action != CHANGES_VERIFY);
    op.value = task->stored = encoded;
    op.context = task->context;
    op.context_count = task->context_count;
    op.restores = true;
    if (task->request->query.action == CHANGES_HOLD) {
        op.expiry_ms = env->now.wall_ms + holds_max_age_ms(&consumers->layer->vnodes);
    }
    coordinator_start(consumers->source->coordinator, &op, (struct callback){on_stored, task, 0});
}

/* Store a cursor that follows no other. Its sequence is above those that earlier ones have had. */
static void store_reset(struct task *task, struct log_cursor cursor)
{
    struct env *env = task->request->env;

    cursor.sequence = log_cursor_skip(head_of(task->stored).sequence, hlc_next(env, 0));
    cursor.renewed_ms = MAX(env->now.wall_ms, 0);
    store(task, encode(task->request, &cursor));
}

/* Begin to send the partition whole. `why` goes to the log. */
static void fall_behind(struct task *task, const char *why)
{
    struct bytes name = task->request->query.name;

    env_log(task->request->env, LOG_WARNING, "the consumer '%.*s' gets partition %u whole: %s",
            (int)name.size - 1, (const char *)name.data + 1, task->partition, why);
    task->request->env->stats.changes_partitions_behind++;
    store_reset(task, (struct log_cursor){.phase = CURSOR_STARTING,
                                          .reason = RESET_BEHIND,
                                          .databases = CURSOR_ALL_DATABASES});
}

/* Add a partition to the result of a READ. Everything in `changes` is copied. */
static void deliver(struct task *task, struct partition_changes changes)
{
    struct changes_request *request = task->request;
    struct arena *arena = &request->arena;
    size_t used = arena->used;
    struct changed_key *keys = arena_copy(arena, changes.keys, changes.keys_count * sizeof(*keys));

    ASSERT(*request->stage == STAGE_DUE);
    ASSERT(request->result.changes_count < request->tasks_count);
    ASSERT(changes.reset_databases == 0 || changes.keys_count == 0);
    for (uint32_t i = 0; i < changes.keys_count; i++) {
        keys[i].key = arena_copy_bytes(arena, keys[i].key);
        keys[i].value = arena_copy_bytes(arena, keys[i].value);
        struct changed_sibling *siblings =
            arena_copy(arena, keys[i].siblings, keys[i].siblings_count * sizeof(*siblings));
        for (uint32_t j = 0; j < keys[i].siblings_count; j++) {
            siblings[j].value = arena_copy_bytes(arena, siblings[j].value);
        }
        keys[i].siblings = siblings;
    }
    changes.keys = keys;
    changes.next =
        (struct partition_cursor){task->partition, arena_copy_bytes(arena, changes.next.encoded)};
    request->changes[request->result.changes_count++] = changes;
    request->bytes += arena->used - used;
    request->env->stats.changes_keys_sent += changes.keys_count;
    task->keys_max -= MIN(task->keys_max, changes.keys_count);
    task_end(task);
}

/* -- Pages. */

static void send_request(struct forward *forward, uint16_t member)
{
    struct task *task = forward->owner;
    struct changes_request *request = task->request;
    struct message message = {.type = MESSAGE_CHANGES,
                              .partition = task->partition,
                              .request = forward->pending.id,
                              .changes = {task->stored, task->keys_max, request->query.extra_key,
                                          .wants_siblings = request->query.wants_siblings}};

    if (member == request->env->options.self) {
        change_source_on_request(request->consumers->source, member, &message);
    } else {
        message.changes.reachable = relay_reachable_replicas(request->env, task->partition);
        send_message(request->env, member, &message);
    }
}

static void end_forward(struct task *task)
{
    forward_cancel(task->forward);
    mem_free(task->forward);
    task->forward = NULL;
}

static const char *describe_gaps(const struct task *task)
{
    struct changes_request *request = task->request;
    int64_t age_ms = request->env->now.wall_ms - head_of(task->stored).renewed_ms;

    if (age_ms >= holds_max_age_ms(&request->consumers->layer->vnodes)) {
        return "its cursor was too old to hold the log (log-hold-max-age-s)";
    }
    return arena_printf(&request->arena,
                        "the logs of %u of its %u replicas lack some writes, which have arrived by "
                        "a transfer or were no longer held (see log-max-bytes)",
                        task->gaps_count, request->env->replicas[task->partition].count);
}

/* No replica has moved the cursor. The partition is sent whole only if all that are reachable have
 * said that they cannot. If one has, and another cannot tell yet, for example because it is still
 * joining, the partition remains pending, and a later READ decides. */
static void on_no_page(struct task *task)
{
    if (task->gaps_count > 0 && task->refusal == OUTCOME_NO_QUORUM) {
        task_end(task);
    } else if (task->refusal != OUTCOME_DONE) {
        enum outcome outcome = task->refusal == OUTCOME_UNREADABLE || task->refusal == OUTCOME_BUSY
                                   ? task->refusal
                                   : OUTCOME_NO_QUORUM;
        task_fail(task, &(struct op_result){.outcome = outcome, .slot = key_slot(task->key)});
    } else if (task->gaps_count > 0) {
        fall_behind(task, describe_gaps(task));
    } else {
        task_end(task);
    }
}

static void on_page(struct forward *forward, uint16_t from, const struct message *message)
{
    struct task *task = forward->owner;
    const struct message_changes_page *page = &message->changes_page;
    const struct log_cursor before = head_of(task->stored), after = head_of(page->cursor);
    bool has_moved = page->outcome == OUTCOME_DONE && after.sequence > before.sequence;

    task->gaps_count += page->has_gap;
    if (page->outcome != OUTCOME_DONE) {
        task->refusal = page->outcome;
    }
    bool asks_next = !has_moved && (task->gaps_count > 0 || page->outcome != OUTCOME_DONE);
    if (!forward_settle(forward, from, asks_next ? FORWARD_REFUSED : FORWARD_SERVED)) {
        return;
    }
    end_forward(task);
    uint16_t complete =
        before.phase == CURSOR_LISTING && after.phase != CURSOR_LISTING ? before.databases : 0;
    if (!has_moved) {
        on_no_page(task);
    } else if ((page->keys_count == 0 && complete == 0) || *task->request->stage != STAGE_DUE) {
        /* A CREATE has no result for keys, which only a faulty peer would send it. */
        store(task, arena_copy_bytes(&task->request->arena, page->cursor));
    } else {
        deliver(task, (struct partition_changes){.next.encoded = page->cursor,
                                                 .keys = page->keys,
                                                 .keys_count = page->keys_count,
                                                 .complete_databases = complete});
    }
}

static void on_unserved(struct forward *forward, enum forward_end end)
{
    struct task *task = forward->owner;

    (void)end;
    end_forward(task);
    task->refusal = OUTCOME_NO_QUORUM;
    on_no_page(task);
}

static const struct forward_kind PAGE = {MESSAGE_CHANGES_PAGE, send_request, on_page, on_unserved};

/* A reset is sent without keys. A repeated one then voids nothing that will not be sent again. */
static void continue_reading(struct task *task)
{
    struct changes_request *request = task->request;
    uint64_t timeout_ns = request->env->config->request_timeout_ms * NS_PER_MS;
    struct log_cursor cursor;

    if (!log_cursor_decode(task->stored, &cursor)) {
        fall_behind(task, "its cursor is missing or invalid");
        return;
    }
    if (cursor.phase == CURSOR_RESETTING) {
        cursor.sequence++;
        cursor.phase = CURSOR_LISTING;
        struct bytes next = encode(request, &cursor);
        dotset_release(&cursor.dots);
        deliver(task, (struct partition_changes){.next.encoded = next,
                                                 .reset_databases = cursor.databases,
                                                 .reason = cursor.reason});
        return;
    }
    dotset_release(&cursor.dots);
    /* Any other replica would have to search its archive for the position again. */
    int last = replica_index(request->env, task->partition, cursor.member);
    if (cursor.block != 0 && last >= 0 && mask_has(task->due_replicas, (unsigned)last)) {
        task->member = cursor.member;
    }
    ASSERT(task->forward == NULL);
    task->gaps_count = 0;
    task->refusal = OUTCOME_DONE;
    task->forward = mem_alloc(sizeof(*task->forward));
    *task->forward = (struct forward){.kind = &PAGE,
                                      .owner = task,
                                      .vnodes = &request->consumers->layer->vnodes,
                                      .plan = {.partition = task->partition,
                                               .order = FORWARD_SELF_OR_FIRST,
                                               .fullest = DISK_SPACE_CRITICAL,
                                               .repeatable = true,
                                               .patience_ns = timeout_ns}};
    forward_start(task->forward, task->member, request->env->now.ns + 2 * timeout_ns);
}

/* -- The task of each action. */

static void hold(struct task *task)
{
    struct log_cursor cursor = {0};

    if (!log_cursor_decode(task->given, &cursor) && task->stored.size > 0) {
        task_end(task);
        return;
    }
    store_reset(task, cursor);
    dotset_release(&cursor.dots);
}

static void on_written(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        task_fail(context, result);
    } else {
        task_end(context);
    }
}

/* Delete the versions that the task has seen. */
static void delete_seen(struct task *task)
{
    struct op op = change_source_operation(task->request->env, OP_CAUSAL_DEL, task->key);

    op.context = task->context;
    op.context_count = task->context_count;
    coordinator_start(task->request->consumers->source->coordinator, &op,
                      (struct callback){on_written, task, 0});
}

static void on_cursor(void *context, uint64_t token, const void *answer)
{
    struct task *task = context;
    struct changes_request *request = task->request;
    const struct op_result *result = answer;
    enum changes_action action = request->query.action;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        task_fail(task, result);
        return;
    }
    task->stored = arena_copy_bytes(&request->arena,
                                    log_cursor_newest(result->siblings, result->siblings_count));
    task->context = arena_copy(&request->arena, result->context,
                               result->context_count * sizeof(*task->context));
    task->context_count = result->context_count;
    bool exists = task->stored.size > 0;
    if (*request->stage == STAGE_CHECK) {
        request->exists = exists;
        task_end(task);
    } else if (action == CHANGES_COLLECT) {
        ASSERT(!request->exists); /* A consumer without its cursors would be sent everything. */
        bool is_abandoned = exists && head_of(task->stored).renewed_ms <= request->abandoned_ms;
        (is_abandoned ? delete_seen : task_end)(task);
    } else if (action == CHANGES_CREATE) {
        ASSERT(!request->exists);
        uint16_t databases = request->query.skips_existing ? 0 : CURSOR_ALL_DATABASES;
        store_reset(task, (struct log_cursor){.phase = CURSOR_STARTING, .databases = databases});
    } else if (action == CHANGES_READ) {
        continue_reading(task);
    } else if (action == CHANGES_HOLD) {
        hold(task);
    } else if (!exists || head_of(task->given).sequence <= head_of(task->stored).sequence) {
        task_end(task);
    } else if (action == CHANGES_VERIFY) {
        request->result.refusal = CHANGES_ROLLED_BACK;
        task_end(task);
    } else {
        store(task, task->given);
    }
}

static void on_deleted(void *context, uint64_t token, const void *answer)
{
    struct task *task = context;
    const struct op_result *result = answer;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        task_fail(task, result);
        return;
    }
    if (result->found) {
        task->request->result.refusal = CHANGES_ACCEPTED;
    }
    task_end(task);
}

/* -- Owners. */

/* Return true if the owner in `result` keeps the request's user from the name. */
static bool excludes_user(const struct changes_request *request, const struct op_result *result,
                          bool exists)
{
    struct bytes oldest = {NULL, 0};

    for (uint32_t i = 0; i < result->siblings_count; i++) {
        struct bytes owner = result->siblings[i].payload;
        if (owner.size >= OWNER_HEAD_SIZE &&
            (oldest.size == 0 || bytes_compare(owner, oldest) < 0)) {
            oldest = owner;
        }
    }
    if (!request->query.is_confined || oldest.size == 0) {
        return false;
    }
    struct bytes user = {oldest.data + OWNER_HEAD_SIZE, oldest.size - OWNER_HEAD_SIZE};
    return !bytes_equal(user, request->query.user) &&
           (exists || (int64_t)be64_at(oldest.data) > request->env->now.wall_ms - ABANDONED_MS);
}

static void on_owner(void *context, uint64_t token, const void *answer)
{
    struct task *task = context;
    struct changes_request *request = task->request;
    const struct op_result *result = answer;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        task_fail(task, result);
        return;
    }
    if (*request->stage == STAGE_OWNERS) {
        if (excludes_user(request, result, true /* exists */)) {
            task->summary->name.size = 0;
        }
    } else if (excludes_user(request, result, request->exists)) {
        request->result.refusal = CHANGES_NOT_OWNER;
    } else {
        request->owner_context = arena_copy(&request->arena, result->context,
                                            result->context_count * sizeof(*result->context));
        request->owner_context_count = result->context_count;
    }
    task_end(task);
}

static void start_on_owner(struct task *task)
{
    struct changes_request *request = task->request;
    struct bytes name = task->summary != NULL ? task->summary->name : request->query.name;
    uint8_t *renamed = arena_copy(&request->arena, name.data, name.size);
    bool claims = *request->stage == STAGE_CLAIM;

    renamed[0] = OWNER_KIND;
    task->key = key_of_cursor(&request->arena, 0, (struct bytes){renamed, name.size});
    if (*request->stage == STAGE_DISOWN) {
        task->context = request->owner_context;
        task->context_count = request->owner_context_count;
        delete_seen(task);
        return;
    }
    struct op op =
        change_source_operation(request->env, claims ? OP_CAUSAL_SET : OP_CAUSAL_GET, task->key);
    if (claims) {
        struct buf owner = arena_buf(&request->arena, OWNER_HEAD_SIZE + request->query.user.size);
        buf_put_be64(&owner, (uint64_t)MAX(request->env->now.wall_ms, 0));
        buf_put_bytes(&owner, request->query.user);
        op.value = buf_bytes(&owner);
        op.context = request->owner_context;
        op.context_count = request->owner_context_count;
        op.restores = true;
    }
    coordinator_start(request->consumers->source->coordinator, &op,
                      (struct callback){claims ? on_written : on_owner, task, 0});
}

static void task_start(struct task *task)
{
    struct changes_request *request = task->request;
    struct env *env = request->env;
    enum stage stage = *request->stage;
    bool deletes = request->query.action == CHANGES_DELETE && stage != STAGE_CHECK;

    ASSERT(request->result.refusal != CHANGES_NOT_OWNER);
    if (stage == STAGE_OWNER || stage == STAGE_OWNERS || stage == STAGE_CLAIM ||
        stage == STAGE_DISOWN) {
        start_on_owner(task);
        return;
    }
    task->key = key_of_cursor(&request->arena,
                              slot_partition_first(task->partition, env->options.partitions_count),
                              request->query.name);
    struct op op = change_source_operation(env, deletes ? OP_DEL : OP_CAUSAL_GET, task->key);
    coordinator_start(request->consumers->source->coordinator, &op,
                      (struct callback){deletes ? on_deleted : on_cursor, task, 0});
}

/* -- Stages. */

static void begin_stage(struct changes_request *request);

static void request_free(struct changes_request *request)
{
    arena_release(&request->arena);
    mem_free(request);
}

static void finish(struct changes_request *request)
{
    struct changes_result *result = &request->result;
    uint32_t kept_count = 0;

    ASSERT(request->ended_count == request->started_count);
    ASSERT(request->consumers->requests_count > 0);
    list_remove(&request->link);
    request->consumers->requests_count--;
    for (uint32_t i = 0; i < result->summaries_count; i++) {
        request->summaries[kept_count] = request->summaries[i];
        kept_count += request->summaries[i].name.size > 0;
    }
    result->summaries = request->summaries;
    result->summaries_count = kept_count;
    result->changes = request->changes;
    if (request->query.action == CHANGES_COLLECT) {
        result->failure = request->creation_failure;
        if (request->may_appear) {
            result->failure.outcome = OUTCOME_UNCERTAIN;
        }
    }
    callback_run(&request->waiter, result);
    request_free(request);
}

/* Turn a CREATE that has failed into the deletion of the cursors that it may have stored. */
static void undo_creation(struct changes_request *request)
{
    bool has_all = *request->stage == STAGE_FIRST;
    uint32_t count = has_all ? request->env->options.partitions_count - 1 : request->started_count;
    struct partition_cursor *cursors = ARENA_ARRAY(&request->arena, struct partition_cursor, count);

    for (uint32_t i = 0; i < count; i++) {
        cursors[i] = (struct partition_cursor){.partition = (uint16_t)(i + 1)};
    }
    request->may_appear = has_all && request->tasks[0].stored.size > 0;
    request->creation_failure = request->result.failure;
    request->result.failure = (struct op_result){.outcome = OUTCOME_DONE};
    request->abandoned_ms = request->env->now.wall_ms;
    request->query.action = CHANGES_COLLECT;
    request->query.cursors = cursors;
    request->query.cursors_count = count;
    request->stage = STAGES[CHANGES_COLLECT];
    begin_stage(request);
}

/* Return true if the request ends with this stage because of what it has found. */
static bool is_settled(struct changes_request *request)
{
    enum changes_action action = request->query.action;
    enum changes_refusal *refusal = &request->result.refusal;

    if (*refusal == CHANGES_NOT_OWNER || *refusal == CHANGES_TOO_MANY_NAMES) {
        return true;
    }
    if (*request->stage == STAGE_OWNER && action == CHANGES_CREATE && request->exists) {
        *refusal = CHANGES_NAME_TAKEN;
        return true;
    }
    if (*request->stage != STAGE_CHECK) {
        return false;
    }
    if ((action == CHANGES_READ || action == CHANGES_VERIFY) && !request->exists) {
        *refusal = CHANGES_NAME_UNKNOWN;
        return true;
    }
    return request->exists ? action == CHANGES_COLLECT : action == CHANGES_ACKNOWLEDGE;
}

static void end_stage(struct changes_request *request)
{
    bool has_failed = request->result.failure.outcome != OUTCOME_DONE;

    ASSERT(*request->stage != STAGE_END);
    if (has_failed && request->query.action == CHANGES_CREATE &&
        (*request->stage == STAGE_OTHERS || *request->stage == STAGE_FIRST)) {
        undo_creation(request);
    } else if (has_failed || is_settled(request)) {
        finish(request);
    } else {
        request->stage++;
        begin_stage(request);
    }
}

/* A READ or a COLLECT goes on after a failure, because the other partitions may have work. */
static bool may_start_task(const struct changes_request *request)
{
    if (request->started_count == request->tasks_count ||
        !change_source_has_room(request->env, request->started_count - request->ended_count,
                                TASKS_MAX)) {
        return false;
    }
    if (*request->stage != STAGE_DUE) {
        return request->result.failure.outcome == OUTCOME_DONE ||
               (request->query.action == CHANGES_COLLECT &&
                request->env->now.ns < request->stop_ns);
    }
    return request->keys_left > 0 && request->bytes < BATCH_BYTES &&
           (request->started_count == 0 || request->env->now.ns < request->stop_ns);
}

static void start_tasks(struct changes_request *request)
{
    if (request->is_starting_tasks) {
        return; /* A task has ended at once. */
    }
    request->is_starting_tasks = true;
    while (may_start_task(request)) {
        struct task *task = &request->tasks[request->started_count++];
        uint32_t share = MAX(request->query.count / request->tasks_count, (uint32_t)SHARE_MIN);
        task->keys_max = (uint32_t)MIN(task->lag, (uint64_t)share);
        task->keys_max = MIN(task->keys_max + LAG_MARGIN, request->keys_left);
        request->keys_left -= task->keys_max;
        task_start(task);
    }
    request->is_starting_tasks = false;
    if (request->ended_count == request->started_count) {
        end_stage(request);
    }
}

static struct task *add_task(struct changes_request *request, uint32_t partition)
{
    struct task *task = &request->tasks[request->tasks_count++];

    *task = (struct task){
        .request = request, .partition = (uint16_t)partition, .member = QUORUM_MEMBER_NONE};
    return task;
}

static void note_incomplete_poll(struct changes_request *request, const struct poll_result *poll)
{
    const struct env *env = request->env;

    for (uint32_t i = 0; i < env->options.partitions_count && !poll->is_complete; i++) {
        struct tally_count count = cursor_poll_count(env, (uint16_t)i, &poll->partitions[i]);
        if (count.got < count.needed) {
            request->result.pending_count += !poll->partitions[i].is_due;
            note_failure(request, &(struct op_result){.outcome = OUTCOME_NO_QUORUM,
                                                      .slot = slot_partition_first(
                                                          i, env->options.partitions_count),
                                                      .needed = (uint8_t)count.needed,
                                                      .got = (uint8_t)count.got});
        }
    }
}

/* The tasks begin at a random partition, so that none starves. */
static void on_due(void *context, uint64_t token, const void *answer)
{
    struct changes_request *request = context;
    const struct poll_result *poll = answer;
    struct env *env = request->env;
    uint32_t count = env->options.partitions_count, first = (uint32_t)prng_below(&env->prng, count);

    (void)token;
    note_incomplete_poll(request, poll);
    for (uint32_t i = 0; i < count; i++) {
        const struct polled_partition *polled = &poll->partitions[(first + i) % count];
        request->result.pending_count += polled->is_due || polled->is_locked;
        if (polled->is_due) {
            struct task *task = add_task(request, (first + i) % count);
            task->member = polled->member;
            task->lag = polled->lag;
            task->due_replicas = polled->due_replicas;
        }
    }
    request->changes = ARENA_ARRAY(&request->arena, struct partition_changes, request->tasks_count);
    request->keys_left = request->query.count;
    request->stop_ns = env->now.ns + env->config->request_timeout_ms * NS_PER_MS / 2;
    start_tasks(request);
}

static bool is_first_hold(struct bytes name)
{
    const struct bytes prefix = BYTES_LITERAL(CONSUMERS_FIRST_HOLD_PREFIX);

    return name.size > prefix.size && memcmp(name.data + 1, prefix.data, prefix.size) == 0;
}

static void on_displaced(void *context, uint64_t token, const void *answer)
{
    struct changes_request *request = context;

    (void)token;
    note_failure(request, &((const struct changes_result *)answer)->failure);
    end_stage(request);
}

/* Delete the hold that is least likely to be needed, and then end the stage. */
static void displace_hold(struct changes_request *request, const struct poll_result *poll)
{
    struct cursor_summary oldest = {0};

    for (uint32_t i = 0; i < poll->summaries_count; i++) {
        const struct cursor_summary *next = &poll->summaries[i];
        int preference = is_first_hold(next->name) - is_first_hold(oldest.name);
        if (next->name.data[0] == CURSOR_OF_BACKUP &&
            (preference > 0 || (preference == 0 && next->age_ms >= oldest.age_ms))) {
            oldest = *next;
        }
    }
    consumers_start(request->consumers,
                    &(struct changes_query){CHANGES_DELETE, .name = oldest.name},
                    (struct callback){on_displaced, request, 0});
}

static void on_summaries(void *context, uint64_t token, const void *answer)
{
    struct changes_request *request = context;
    const struct poll_result *poll = answer;
    struct bytes name = request->query.name;
    uint32_t alike_count = 0;
    bool is_known = false;

    (void)token;
    note_incomplete_poll(request, poll);
    for (uint32_t i = 0; i < poll->summaries_count && name.size > 0; i++) {
        alike_count += poll->summaries[i].name.data[0] == name.data[0];
        is_known = is_known || bytes_equal(poll->summaries[i].name, name);
    }
    if (request->query.action == CHANGES_LIST) {
        request->summaries = arena_copy(&request->arena, poll->summaries,
                                        poll->summaries_count * sizeof(*poll->summaries));
        for (uint32_t i = 0; i < poll->summaries_count; i++) {
            request->summaries[i].name = arena_copy_bytes(&request->arena, poll->summaries[i].name);
        }
        request->tasks = ARENA_ARRAY(&request->arena, struct task, poll->summaries_count);
        request->result.summaries_count = poll->summaries_count;
        if (poll->silent_count > 0 && !MUTANT(changes_list_incomplete)) {
            request->result.refusal = CHANGES_MEMBER_SILENT;
        }
    } else if (alike_count >= CURSORS_MAX && !is_known) {
        /* Concurrent requests displace the same hold, so the number can exceed the limit. */
        if (request->query.action == CHANGES_HOLD && alike_count < 2 * CURSORS_MAX &&
            poll->is_complete) {
            displace_hold(request, poll);
            return;
        }
        request->result.refusal = CHANGES_TOO_MANY_NAMES;
    }
    end_stage(request);
}

/* Return false for a stage that this request can do without. It then has no tasks. */
static bool needs_stage(const struct changes_request *request)
{
    const struct changes_query *query = &request->query;
    bool is_consumer = query->name.size > 0 && query->name.data[0] == CURSOR_OF_CONSUMER;

    switch (*request->stage) {
    case STAGE_CHECK:
        return query->action != CHANGES_DELETE || query->is_confined;
    case STAGE_OWNER:
        return query->is_confined || query->action == CHANGES_CREATE ||
               (query->action == CHANGES_DELETE && is_consumer);
    case STAGE_CLAIM:
        return query->action == CHANGES_CREATE;
    case STAGE_DISOWN:
        return request->owner_context_count > 0;
    default:
        return true;
    }
}

static void begin_stage(struct changes_request *request)
{
    const struct changes_query *query = &request->query;
    struct vnode_layer *layer = request->consumers->layer;
    enum stage stage = *request->stage;

    ASSERT(request->ended_count == request->started_count);
    ASSERT(request->result.failure.outcome == OUTCOME_DONE);
    request->tasks_count = request->started_count = request->ended_count = 0;
    switch (stage) {
    case STAGE_END:
        finish(request);
        return;
    case STAGE_SUMMARIES:
        cursor_poll_start(layer, (struct bytes){NULL, 0},
                          query->action == CHANGES_LIST /* awaits_all */,
                          (struct callback){on_summaries, request, 0});
        return;
    case STAGE_DUE:
        cursor_poll_start(layer, query->name, false /* awaits_all */,
                          (struct callback){on_due, request, 0});
        return;
    case STAGE_CHECK:
    case STAGE_FIRST:
    case STAGE_OWNER:
    case STAGE_CLAIM:
    case STAGE_DISOWN:
        if (needs_stage(request)) {
            (void)add_task(request, 0);
        }
        break;
    case STAGE_OWNERS:
        if (query->is_confined) {
            for (uint32_t i = 0; i < request->result.summaries_count; i++) {
                if (request->summaries[i].name.data[0] == CURSOR_OF_CONSUMER) {
                    add_task(request, 0)->summary = &request->summaries[i];
                }
            }
        }
        break;
    case STAGE_OTHERS:
        for (uint32_t i = 1; i < request->env->options.partitions_count; i++) {
            (void)add_task(request, i);
        }
        break;
    case STAGE_GIVEN:
        request->stop_ns =
            request->env->now.ns + request->env->config->request_timeout_ms * NS_PER_MS;
        for (uint32_t i = 0; i < query->cursors_count; i++) {
            add_task(request, query->cursors[i].partition)->given = query->cursors[i].encoded;
        }
        break;
    }
    start_tasks(request);
}

static const enum stage *stages_of(const struct changes_query *query)
{
    static const enum stage BEGIN_HOLD[] = {STAGE_SUMMARIES, STAGE_OTHERS, STAGE_FIRST, STAGE_END};

    return query->action == CHANGES_HOLD && query->cursors_count == 0 ? BEGIN_HOLD
                                                                      : STAGES[query->action];
}

void consumers_start(struct consumers *consumers, const struct changes_query *query,
                     struct callback waiter)
{
    struct env *env = consumers->layer->env;

    if (consumers->requests_count == REQUESTS_MAX) {
        callback_run(&waiter, &(struct changes_result){.failure.outcome = OUTCOME_BUSY});
        return;
    }
    struct changes_request *request = mem_alloc(sizeof(*request));
    struct arena *arena = &request->arena;
    *request = (struct changes_request){
        .consumers = consumers,
        .env = env,
        .query = *query,
        .waiter = waiter,
        .result.refusal = query->action == CHANGES_DELETE ? CHANGES_NAME_UNKNOWN : CHANGES_ACCEPTED,
        .stage = stages_of(query),
        .abandoned_ms = env->now.wall_ms - ABANDONED_MS};
    arena_init(arena, 4096);
    struct partition_cursor *cursors =
        arena_copy(arena, query->cursors, query->cursors_count * sizeof(*cursors));
    for (uint32_t i = 0; i < query->cursors_count; i++) {
        ASSERT(cursors[i].partition < env->options.partitions_count);
        cursors[i].encoded = arena_copy_bytes(arena, cursors[i].encoded);
    }
    request->query.cursors = cursors;
    request->query.name = arena_copy_bytes(arena, query->name);
    request->query.user = arena_copy_bytes(arena, query->user);
    request->query.extra_key = arena_copy_bytes(arena, query->extra_key);
    request->tasks =
        ARENA_ARRAY(arena, struct task, MAX(env->options.partitions_count, query->cursors_count));
    list_push_back(&consumers->requests, &request->link);
    consumers->requests_count++;
    begin_stage(request);
}

/* -- Abandoned cursors. */

/* Return true for the cursor of a consumer that this node is to examine. */
static bool may_be_abandoned(const struct vnodes *vnodes, uint16_t partition,
                             const struct log_hold *hold)
{
    return hold != NULL && hold->name[0] == CURSOR_OF_CONSUMER &&
           hold->cursor.renewed_ms <= vnodes->env->now.wall_ms - ABANDONED_MS &&
           vnode_runs_deletes(vnodes, partition);
}

/* Return the first name after `previous` that has such a cursor, or an empty one. */
static struct bytes next_name(const struct vnodes *vnodes, struct bytes previous)
{
    struct bytes next = {NULL, 0};

    for (uint32_t i = 1; i < vnodes->env->options.partitions_count; i++) {
        for (const struct log_hold *hold = holds_first(vnodes, (uint16_t)i); hold != NULL;
             hold = hold->next) {
            struct bytes name = hold_name(hold);
            if (bytes_compare(name, previous) > 0 &&
                (next.size == 0 || bytes_compare(name, next) < 0) &&
                may_be_abandoned(vnodes, (uint16_t)i, hold)) {
                next = name;
            }
        }
    }
    return next;
}

static void on_examined(void *context, uint64_t token, const void *answer)
{
    struct consumers *consumers = context;
    struct env *env = consumers->layer->env;

    (void)token;
    (void)answer;
    timer_set(env->background, &consumers->timer, env->now.ns + EXAMINE_MS * NS_PER_MS);
}

static void on_timer(void *context, struct timer *timer)
{
    struct consumers *consumers = context;
    const struct vnodes *vnodes = &consumers->layer->vnodes;
    uint32_t count = vnodes->env->options.partitions_count;
    struct bytes name =
        next_name(vnodes, (struct bytes){consumers->examined, consumers->examined_size});

    (void)timer;
    if (name.size == 0) {
        name = next_name(vnodes, name);
    }
    if (name.size == 0) {
        on_examined(consumers, 0, NULL);
        return;
    }
    struct partition_cursor *cursors =
        ARENA_ARRAY(&vnodes->env->step, struct partition_cursor, count);
    struct changes_query query = {CHANGES_COLLECT, .name = name, .cursors = cursors};
    for (uint32_t i = 1; i < count; i++) {
        if (may_be_abandoned(vnodes, (uint16_t)i, holds_find(vnodes, (uint16_t)i, name))) {
            cursors[query.cursors_count++] = (struct partition_cursor){.partition = (uint16_t)i};
        }
    }
    memcpy(consumers->examined, name.data, name.size);
    consumers->examined_size = name.size;
    consumers_start(consumers, &query, (struct callback){on_examined, consumers, 0});
}

void consumers_init(struct consumers *consumers, struct vnode_layer *layer,
                    struct change_source *source)
{
    *consumers = (struct consumers){.layer = layer, .source = source};
    list_init(&consumers->requests);
    consumers->timer =
        (struct timer){.fire = on_timer, .context = consumers, .rank = TIMER_RANK_SWEEP};
    timer_set(layer->env->background, &consumers->timer, 0);
}

void consumers_release(struct consumers *consumers)
{
    cursor_polls_release(consumers->layer);
    LIST_FOR_SAFE (item, after, &consumers->requests) {
        struct changes_request *request = CONTAINER_OF(item, struct changes_request, link);
        for (uint32_t i = 0; i < request->started_count; i++) {
            if (request->tasks[i].forward != NULL) {
                end_forward(&request->tasks[i]);
            }
        }
        request_free(request);
    }
}

uint64_t consumers_oldest_cursor_ms(const struct consumers *consumers)
{
    const struct vnodes *vnodes = &consumers->layer->vnodes;
    int64_t age_ms = 0;

    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        for (const struct log_hold *hold = holds_first(vnodes, (uint16_t)i); hold != NULL;
             hold = hold->next) {
            if (!cut_over_is_mark(hold)) {
                age_ms = MAX(age_ms, vnodes->env->now.wall_ms - hold->cursor.renewed_ms);
            }
        }
    }
    return (uint64_t)age_ms;
}
