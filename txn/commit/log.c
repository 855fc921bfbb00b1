/* txn/commit/log.c - the log of votes, which holds the durable state of a voter. */
#include "txn/commit/log.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/vnode/group_commit.h"

enum {
    CHECK_MS = 100,
    /* A current slot keeps its segment and all later ones from being deleted. If at least half of
     * the log is garbage, the slot is written again at this age. That condition keeps the bytes
     * that are copied below those that are freed. */
    REWRITE_AFTER_MS = 1000,
    /* Garbage may hold deleted values, so none of it stays longer than this. */
    GARBAGE_MAX_MS = 60000,
    REWRITE_SIZE_MAX = 4 * 1024 * 1024, /* In one batch. */
    /* The buffer of the open segment is kept for the next one up to this size. */
    KEPT_SIZE = 1024 * 1024,
};

struct txn_log_segment {
    struct list link;
    struct list slots;
    uint64_t number, written_ns;
    size_t size;
};

static struct txn_log_segment *segment_add(struct txn_log *log, uint64_t number)
{
    struct txn_log_segment *segment = mem_alloc(sizeof(*segment));

    *segment = (struct txn_log_segment){.number = number, .written_ns = log->commit->env->now.ns};
    list_init(&segment->slots);
    list_push_back(&log->segments, &segment->link);
    log->next_number = number + 1;
    return segment;
}

/* Return the oldest segment, unless that is the open one. */
static struct txn_log_segment *oldest_of(const struct txn_log *log)
{
    struct txn_log_segment *oldest =
        list_empty(&log->segments) ? NULL
                                   : CONTAINER_OF(log->segments.next, struct txn_log_segment, link);

    return oldest != log->open ? oldest : NULL;
}

uint64_t txn_log_segment_of(const struct txn_log_slot *slot)
{
    ASSERT(slot->segment != NULL);
    return slot->segment->number;
}

struct bytes txn_log_name(uint64_t number, uint8_t name[TXN_LOG_NAME_SIZE])
{
    name[0] = 't';
    be64_set(name + 1, number);
    return (struct bytes){name, TXN_LOG_NAME_SIZE};
}

bool txn_log_is_name(struct bytes name)
{
    return name.size == TXN_LOG_NAME_SIZE && name.data[0] == 't';
}

static void segment_store(struct txn_log *log, uint64_t number, const struct bytes *contents)
{
    uint8_t name[TXN_LOG_NAME_SIZE];

    group_commit_put_meta(log->commit, txn_log_name(number, name), contents);
}

static void attach(struct txn_log *log, struct txn_log_slot *slot, struct txn_log_segment *segment,
                   size_t size)
{
    txn_log_drop(log, slot);
    slot->segment = segment;
    slot->size = size;
    list_push_back(&segment->slots, &slot->link);
    log->current_size += size;
}

void txn_log_put(struct txn_log *log, struct txn_log_slot *slot)
{
    size_t start = log->contents.size;

    if (log->open == NULL) {
        log->open = segment_add(log, log->next_number);
    }
    buf_clear(&log->scratch);
    struct bytes rest = slot->write(slot, &log->scratch);
    buf_put_varint(&log->contents, log->scratch.size + rest.size);
    buf_put_bytes(&log->contents, buf_bytes(&log->scratch));
    buf_put_bytes(&log->contents, rest);
    attach(log, slot, log->open, log->contents.size - start);
    log->open->size += slot->size;
    log->size += slot->size;
    group_commit_open(log->commit);
    group_commit_require_sync(log->commit);
}

void txn_log_drop(struct txn_log *log, struct txn_log_slot *slot)
{
    struct env *env = log->commit->env;

    if (slot->segment != NULL) {
        ASSERT(log->current_size >= slot->size);
        list_remove(&slot->link);
        slot->segment = NULL;
        log->current_size -= slot->size;
        timer_set_by(env->background, &log->timer, env->now.ns + CHECK_MS * NS_PER_MS);
    }
}

static void delete_empty_segments(struct txn_log *log)
{
    for (struct txn_log_segment *oldest;
         (oldest = oldest_of(log)) != NULL && list_empty(&oldest->slots);) {
        segment_store(log, oldest->number, NULL);
        log->size -= oldest->size;
        list_remove(&oldest->link);
        mem_free(oldest);
    }
}

void txn_log_clear(struct txn_log *log)
{
    ASSERT(log->current_size == 0);
    log->open = NULL;
    buf_clear(&log->contents);
    delete_empty_segments(log);
}

void txn_log_on_batch_end(struct txn_log *log)
{
    if (log->open != NULL) {
        struct bytes contents = buf_bytes(&log->contents);
        segment_store(log, log->open->number, &contents);
        buf_clear_shrink(&log->contents, KEPT_SIZE);
        log->open = NULL;
    }
    if (group_commit_is_open(log->commit) && log->commit->env->serving) {
        delete_empty_segments(log);
    }
}

/* Return when the current slots of `oldest` are to be written again, or UINT64_MAX. */
static uint64_t rewrite_at_ns(const struct txn_log *log, const struct txn_log_segment *oldest)
{
    if (oldest == NULL || log->size == log->current_size) {
        return UINT64_MAX;
    }
    bool is_mostly_garbage = log->size >= 2 * log->current_size;
    return oldest->written_ns + (is_mostly_garbage ? REWRITE_AFTER_MS : GARBAGE_MAX_MS) * NS_PER_MS;
}

static void on_timer(void *context, struct timer *timer)
{
    struct txn_log *log = context;
    struct env *env = log->commit->env;
    bool defers = group_commit_defer(log->commit, true);

    delete_empty_segments(log);
    while (rewrite_at_ns(log, oldest_of(log)) <= env->now.ns &&
           log->contents.size < REWRITE_SIZE_MAX) {
        txn_log_put(log, CONTAINER_OF(oldest_of(log)->slots.next, struct txn_log_slot, link));
        delete_empty_segments(log);
    }
    (void)group_commit_defer(log->commit, defers);
    uint64_t at_ns = log->open != NULL ? 0 : rewrite_at_ns(log, oldest_of(log));
    timer_set(env->background, timer, MAX(at_ns, env->now.ns + CHECK_MS * NS_PER_MS));
}

bool txn_log_recover_segment(struct txn_log *log, uint64_t number, size_t size)
{
    bool follows = list_empty(&log->segments) || number == log->next_number;

    segment_add(log, number)->size = size;
    log->size += size;
    return follows;
}

void txn_log_recover_slot(struct txn_log *log, struct txn_log_slot *slot, size_t size)
{
    ASSERT(!list_empty(&log->segments));
    attach(log, slot, CONTAINER_OF(log->segments.prev, struct txn_log_segment, link), size);
}

void txn_log_move(struct txn_log_slot *to, struct txn_log_slot *from)
{
    ASSERT(to->segment == NULL);
    to->segment = from->segment;
    to->size = from->size;
    list_insert_before(&from->link, &to->link);
    list_remove(&from->link);
    from->segment = NULL;
}

void txn_log_serve(struct txn_log *log)
{
    struct env *env = log->commit->env;

    if (!list_empty(&log->segments)) {
        timer_set(env->background, &log->timer, env->now.ns + CHECK_MS * NS_PER_MS);
    }
}

void txn_log_init(struct txn_log *log, struct group_commit *commit)
{
    *log = (struct txn_log){
        .commit = commit, .timer = {.fire = on_timer, .context = log, .rank = TIMER_RANK_RECOVERY}};
    list_init(&log->segments);
    buf_init(&log->contents, SIZE_MAX);
    buf_init(&log->scratch, SIZE_MAX);
}

void txn_log_release(struct txn_log *log)
{
    LIST_FOR_SAFE (link, after, &log->segments) {
        mem_free(CONTAINER_OF(link, struct txn_log_segment, link));
    }
    buf_release(&log->contents);
    buf_release(&log->scratch);
}
