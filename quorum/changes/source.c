/* quorum/changes/source.c - the replica's side of the change stream: finds the keys that follow a
 * cursor, and reads them. */
#include "quorum/changes/source.h"

#include "base/hash.h"
#include "base/map.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/vnode/vnodes.h"

enum {
    PAGES_MAX = 256,
    PAGE_KEYS_MAX = 1024,
    PAGE_BYTES = 256 * 1024, /* No further key is read once the keys and values have this size. */
    PAGE_ENTRIES = 16384,    /* No further part of the log is read once a page has this many. */
    PAGE_SCANS_MAX = 64,
    /* The reads in flight begin few, because the values may be large, and grow with each result. */
    READS_FIRST = 4,
    READS_MAX = 64,
    RENEWALS_PER_HOLD = 8,
};

/* A log entry that the cursor passes once the first `keys_count` keys of the page are read. */
struct passed_entry {
    struct dot dot;
    uint32_t keys_count;
    uint16_t flushed; /* The databases that the write has flushed. */
};

/* One response that is being built. */
struct page {
    struct list link;
    struct change_source *source;
    struct arena arena;
    uint16_t origin, partition;
    uint64_t request, stop_ns;
    struct bytes extra_key;
    struct log_cursor cursor;
    struct message_changes_page response;

    struct changed_key *keys;
    uint32_t keys_count, keys_max;
    bool is_last;                        /* No key follows those in `keys`. */
    uint32_t started_count, ended_count; /* Of the reads. */
    uint32_t good_count;  /* The first keys, whose reads have succeeded or are in flight. */
    enum outcome failure; /* Of the read of the key after them. */
    size_t bytes;
    bool is_starting_reads;

    /* CURSOR_FOLLOWING */
    struct buf entries;   /* Each is a struct passed_entry. */
    struct dotset listed; /* The dots of the cursor and of `entries`. */
    struct map by_hash;   /* The keys. */
    uint64_t block;       /* The position of the last read of the log. */
    bool is_cut_short;    /* The time has ended before the log. */

    /* CURSOR_LISTING */
    struct bytes scanned_to; /* The lower bound of the next scan. */
    unsigned scans_count;
};

struct op change_source_operation(const struct env *env, enum op_kind kind, struct bytes key)
{
    const struct replica_set *set = placement_authoritative_set(env, partition_of_key(env, key));
    uint8_t majority = (uint8_t)(set->count / 2 + 1);

    return (struct op){.kind = kind,
                       .key = key,
                       .r = set->r < majority ? majority : 0,
                       .w = set->w < majority ? majority : 0,
                       .timeout_ms = env->config->request_timeout_ms};
}

bool change_source_has_room(const struct env *env, uint32_t count, uint32_t count_max)
{
    uint32_t share = env->config->requests_max / 4;

    return count == 0 || (count < MIN(count_max, share) && env->requests_in_flight < share);
}

bool change_source_should_renew(const struct vnodes *vnodes, const struct log_cursor *cursor)
{
    return vnodes->env->now.wall_ms - cursor->renewed_ms >=
           holds_max_age_ms(vnodes) / RENEWALS_PER_HOLD;
}

static const struct vnode *vnode_of(const struct page *page)
{
    return &page->source->vnodes->partitions[page->partition];
}

#define TO(phase) (1U << CURSOR_##phase)

/* The moves of record/cursor.h that a replica makes. consumers.c makes the others. */
static const unsigned TRANSITIONS[] = {
    [CURSOR_FOLLOWING] = TO(RESETTING),
    [CURSOR_STARTING] = TO(RESETTING) | TO(FOLLOWING),
    [CURSOR_RESETTING] = 0,
    [CURSOR_LISTING] = TO(FOLLOWING),
};

static void enter(struct log_cursor *cursor, enum cursor_phase phase)
{
    ASSERT((TRANSITIONS[cursor->phase] >> phase & 1) != 0);
    cursor->phase = phase;
}

/* -- The response. */

static void send_page(struct env *env, uint16_t to, struct message *message)
{
    if (to == env->options.self) {
        (void)pending_on_response(env, to, message);
    } else {
        send_message(env, to, message);
    }
}

static void page_free(struct page *page)
{
    dotset_release(&page->cursor.dots);
    dotset_release(&page->listed);
    buf_release(&page->entries);
    map_release(&page->by_hash);
    arena_release(&page->arena);
    mem_free(page);
}

/* Send the response, with the cursor if `has_moved`, and free the page. */
static void respond(struct page *page, bool has_moved)
{
    struct message message = {.type = MESSAGE_CHANGES_PAGE,
                              .partition = page->partition,
                              .request = page->request,
                              .changes_page = page->response};
    struct buf cursor;

    ASSERT(page->source->pages_count > 0);
    ASSERT(page->ended_count == page->started_count);
    ASSERT(page->response.keys_count <= page->good_count);
    ASSERT(has_moved || page->response.keys_count == 0);
    ASSERT(!has_moved || !page->response.has_gap);
    buf_init(&cursor, SIZE_MAX);
    if (has_moved) {
        page->cursor.sequence++;
        log_cursor_encode(&page->cursor, &cursor);
    }
    message.changes_page.cursor = buf_bytes(&cursor);
    list_remove(&page->link);
    page->source->pages_count--;
    send_page(page->source->env, page->origin, &message);
    buf_release(&cursor);
    page_free(page);
}

static void fail(struct page *page, enum outcome outcome)
{
    page->response = (struct message_changes_page){.outcome = outcome};
    respond(page, false /* has_moved */);
}

static bool is_served(const struct change_source *source, uint16_t partition)
{
    int self = source->env->replicas[partition].self;

    return self >= 0 && !replica_is_joining(source->env, partition, (unsigned)self) &&
           !vnode_is_excluded(source->vnodes, partition);
}

/* Unlike dotset_add, this takes the dot of the reserved actor, which closes a generation. */
static void add_dot(struct dotset *dots, struct dot dot)
{
    dotset_add_interval(dots, (struct dotset_interval){dot.actor, dot.counter, dot.counter});
}

/* Pass the log entries whose keys have been read. */
static void end_following(struct page *page)
{
    const struct passed_entry *entries = (const void *)page->entries.data;
    struct log_cursor *cursor = &page->cursor;
    size_t count = 0, all_count = page->entries.size / sizeof(*entries);

    ASSERT(cursor->phase == CURSOR_FOLLOWING);
    for (; count < all_count && entries[count].keys_count <= page->good_count; count++) {
        add_dot(&cursor->dots, entries[count].dot);
        cursor->databases |= entries[count].flushed;
    }
    bool has_moved =
        count > 0 || page->is_cut_short || change_source_should_renew(page->source->vnodes, cursor);
    if (count == all_count) {
        cursor->block = page->block;
    }
    if (count == all_count && page->is_last) {
        cursor->renewed_ms = MAX(page->source->env->now.wall_ms, 0);
    }
    if (cursor->databases != 0) {
        cursor->sequence = log_cursor_skip(cursor->sequence, hlc_next(page->source->env, 0));
        enter(cursor, CURSOR_RESETTING);
        cursor->reason = RESET_FLUSH;
    }
    page->response.keys_count = page->good_count;
    respond(page, has_moved);
}

/* Move the position past the keys that have been read, and leave out the absent ones. */
static void end_listing(struct page *page)
{
    struct log_cursor *cursor = &page->cursor;

    if (page->good_count < page->keys_count) {
        cursor->position = page->keys[page->good_count].key;
    } else if (!page->is_last) {
        cursor->position = page->scanned_to;
    } else {
        enter(cursor, CURSOR_FOLLOWING);
        *cursor = (struct log_cursor){.phase = cursor->phase,
                                      .sequence = cursor->sequence,
                                      .renewed_ms = cursor->renewed_ms,
                                      .dots = cursor->dots};
    }
    for (uint32_t i = 0; i < page->good_count; i++) {
        if (page->keys[i].exists) {
            page->keys[page->response.keys_count++] = page->keys[i];
        }
    }
    respond(page, true /* has_moved */);
}

/* -- Rule 2: reading the keys. */

static void read_keys(struct page *page);

static void on_key(void *context, uint64_t index, const void *answer)
{
    struct page *page = context;
    const struct op_result *result = answer;
    struct changed_key *key = &page->keys[index];

    ASSERT(index < page->started_count);
    ASSERT(page->ended_count < page->started_count);
    page->ended_count++;
    page->bytes += key->key.size + result->value.size;
    if (result->outcome != OUTCOME_DONE) {
        page->failure = result->outcome;
        page->good_count = MIN(page->good_count, (uint32_t)index);
    } else if (result->found) {
        key->exists = true;
        key->type = result->type;
        key->has_siblings = result->has_siblings;
        key->expiry_ms = result->expiry_ms;
        key->has_value = result->type == VALUE_STRING && result->value.size <= CHANGE_VALUE_MAX;
        if (key->has_value) {
            key->value = arena_copy_bytes(&page->arena, result->value);
        }
    }
    read_keys(page);
}

static bool may_read_next(const struct page *page)
{
    uint32_t in_flight = page->started_count - page->ended_count;

    return page->started_count < page->keys_count && page->failure == OUTCOME_DONE &&
           change_source_has_room(page->source->env, in_flight,
                                  MIN(READS_FIRST + page->ended_count, (uint32_t)READS_MAX)) &&
           page->bytes < PAGE_BYTES &&
           (page->started_count == 0 || page->source->env->now.ns < page->stop_ns);
}

/* Read the keys in order, as far as the limits allow, and then respond with those before the first
 * failure. */
static void read_keys(struct page *page)
{
    struct change_source *source = page->source;

    if (page->is_starting_reads) {
        return; /* A read has ended at once. */
    }
    page->is_starting_reads = true;
    while (may_read_next(page)) {
        uint32_t index = page->started_count++;
        page->good_count++;
        struct op op = change_source_operation(source->env, OP_GET, page->keys[index].key);
        op.is_local = true;
        coordinator_start(source->coordinator, &op, (struct callback){on_key, page, index});
    }
    page->is_starting_reads = false;
    if (page->ended_count < page->started_count) {
        return;
    }
    ASSERT(page->failure == OUTCOME_DONE ? page->good_count == page->started_count
                                         : page->good_count < page->started_count);
    page->response.keys = page->keys;
    if (page->failure != OUTCOME_DONE && page->good_count == 0) {
        fail(page, page->failure);
    } else if (page->cursor.phase == CURSOR_LISTING) {
        end_listing(page);
    } else {
        end_following(page);
    }
}

/* Finding the keys and reading them each get this much time. */
static uint64_t end_of_phase_ns(const struct env *env)
{
    return env->now.ns + env->config->request_timeout_ms * NS_PER_MS / 4;
}

static void begin_reading(struct page *page)
{
    page->stop_ns = end_of_phase_ns(page->source->env);
    read_keys(page);
}

static struct changed_key *add_key(struct page *page, struct bytes key)
{
    ASSERT(page->keys_count < page->keys_max);
    ASSERT(page->started_count == 0);
    page->keys[page->keys_count] = (struct changed_key){.key = arena_copy_bytes(&page->arena, key)};
    return &page->keys[page->keys_count++];
}

/* -- Rule 1: the keys of the log. */

static uint16_t flushed_by(struct bytes key)
{
    uint8_t database = key_database(key);

    if (!key_is_range_tombstone(key) || MUTANT(changes_flush_ignored)) {
        return 0;
    }
    return (uint16_t)(database < QUORUM_DATABASES ? 1U << database : CURSOR_ALL_DATABASES);
}

/* Return true for a valid key of a client's database in the page's partition. */
static bool is_user_key(const struct page *page, struct bytes key)
{
    struct key_parts parts;

    return key_decode(key, &parts) == OK && parts.tag == KEY_TAG_STRING &&
           parts.database < QUORUM_DATABASES &&
           partition_of_key(page->source->env, key) == page->partition;
}

static void add_entry(struct page *page, struct dot dot, uint16_t flushed)
{
    const struct passed_entry passed = {dot, page->keys_count, flushed};

    buf_put(&page->entries, &passed, sizeof(passed));
    add_dot(&page->listed, dot);
}

/* Take the first entries of a page of the log, and each of their keys once. Return true if all have
 * been taken. */
static bool take_entries(struct page *page, struct bytes entries)
{
    struct reader in = reader_of(entries);
    struct dotlog_entry entry;

    while (log_archive_next(&in, &entry)) {
        uint64_t hash = hash_seeded(entry.key, page->source->env->options.hash_seed);
        const struct changed_key *known = map_get(&page->by_hash, hash);
        if ((known == NULL || !bytes_equal(known->key, entry.key)) &&
            (is_user_key(page, entry.key) || bytes_equal(entry.key, page->extra_key))) {
            if (page->keys_count == page->keys_max) {
                return false;
            }
            (void)map_set(&page->by_hash, hash, add_key(page, entry.key));
        }
        add_entry(page, entry.dot, flushed_by(entry.key));
    }
    return true;
}

/* A replica closes a generation only if it has all its dots. A cursor that has those may do so. */
static void take_closing(struct page *page)
{
    const struct vnode *vnode = vnode_of(page);

    if (dotset_closed(&page->listed) < vnode->closed_generation &&
        dotset_covers(&page->listed, &vnode->before_closing)) {
        add_entry(page, (struct dot){0, vnode->closed_generation}, 0);
    }
}

static void read_log(struct page *page, uint64_t block);

static void on_log(void *context, uint64_t token, const void *answer)
{
    struct page *page = context;
    const struct log_page *log = answer;
    bool has_taken_all = take_entries(page, log->entries);
    bool has_room = page->entries.size < PAGE_ENTRIES * sizeof(struct passed_entry) &&
                    page->arena.used < 2 * PAGE_BYTES;

    (void)token;
    take_closing(page);
    page->is_last = has_taken_all && log->is_last;
    /* The log has ended without some writes that the cursor lacks. Going on would skip them, so
     * another replica must be asked (rule 1). */
    bool has_gap = page->is_last && !dotset_covers(&page->listed, &vnode_of(page)->vector) &&
                   !MUTANT(changes_gap_ignored);
    if (has_gap || page->listed.count > CURSOR_INTERVALS_MAX) {
        page->response.has_gap = true;
        respond(page, false /* has_moved */);
    } else if (!has_taken_all || log->is_last || !has_room) {
        begin_reading(page);
    } else if (page->source->env->now.ns < page->stop_ns) {
        read_log(page, log->position);
    } else {
        page->block = log->position;
        page->is_cut_short = true;
        begin_reading(page);
    }
}

static void read_log(struct page *page, uint64_t block)
{
    const struct log_query query = {page->partition, &page->listed, block};

    page->block = block;
    if (page->entries.size == 0) {
        page->cursor.block = block;
    }
    log_archive_list(page->source->vnodes, &query, (struct callback){on_log, page, 0});
}

/* -- Rules 3 and 4: all keys of some databases. */

static bool is_listed(const struct page *page, unsigned database)
{
    return database < QUORUM_DATABASES && (page->cursor.databases >> database & 1) != 0;
}

/* Return a lower bound for the keys after `key` that are in a listed database. */
static struct bytes bound_after(struct page *page, struct bytes key)
{
    unsigned database = key_database(key);

    if (is_listed(page, database)) {
        struct buf next = arena_buf(&page->arena, key.size + 1);
        buf_put_bytes(&next, key);
        buf_put_u8(&next, 0);
        return buf_bytes(&next);
    }
    while (database < QUORUM_DATABASES && !is_listed(page, database)) {
        database++;
    }
    return database < QUORUM_DATABASES
               ? key_at_database(&page->arena, key_slot(key), (uint8_t)database)
               : key_at_slot(&page->arena, key_slot(key) + 1U);
}

static bool has_dots_of_cursor(const struct page *page)
{
    return dotset_covers(&vnode_of(page)->vector, &page->cursor.dots) ||
           MUTANT(changes_listed_anywhere);
}

static void scan(struct page *page);

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *records,
                    size_t count, bool more)
{
    struct page *page = context;
    struct env *env = page->source->env;

    (void)id;
    if (range_scan_omit_malformed(env, err, &records, &count, more) != OK) {
        fail(page, OUTCOME_UNREADABLE);
        return;
    }
    /* The vnode may have lost data, or begun to be deleted, during the scan. The scan then lacks
     * keys whose dots the cursor has, and no log would bring them later. */
    if (!is_served(page->source, page->partition) || !has_dots_of_cursor(page)) {
        fail(page, OUTCOME_NO_QUORUM);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (is_user_key(page, records[i].key) && is_listed(page, key_database(records[i].key))) {
            (void)add_key(page, records[i].key);
        }
    }
    page->is_last = !more || count == 0;
    if (!page->is_last) {
        page->scanned_to = bound_after(page, records[count - 1].key);
    }
    if (page->is_last || page->keys_count == page->keys_max || page->arena.used >= 2 * PAGE_BYTES ||
        ++page->scans_count == PAGE_SCANS_MAX || env->now.ns >= page->stop_ns) {
        begin_reading(page);
    } else {
        scan(page);
    }
}

static void scan(struct page *page)
{
    struct env *env = page->source->env;
    uint32_t first, end;

    ASSERT(page->cursor.phase == CURSOR_LISTING);
    ASSERT(page->keys_count < page->keys_max);
    partition_slots(env, page->partition, &first, &end);
    struct bytes from = key_at_slot(&env->step, first), to = key_at_slot(&env->step, end);
    if (bytes_compare(page->scanned_to, to) >= 0) {
        on_scan(page, 0, OK, NULL, 0, false /* more */);
        return;
    }
    range_scan(
        env, (struct scan_waiter){on_scan, page, 0},
        (struct scan_range){bytes_compare(page->scanned_to, from) > 0 ? page->scanned_to : from, to,
                            page->keys_max - page->keys_count, PAGE_BYTES});
}

/* Return true if a majority has this replica's range tombstones. A listing omits the keys that they
 * have removed. If a flush that only this replica has were then lost, the consumer would never get
 * those keys (rule 4). */
static bool majority_has_flushes(const struct page *page)
{
    const struct env *env = page->source->env;
    const struct vnode *vnode = vnode_of(page);
    const struct replica_list *replicas = &env->replicas[page->partition];

    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        unsigned count = 1;
        for (int replica = 0; replica < replicas->count; replica++) {
            count += replica != replicas->self && vnode->report_valid[replica] &&
                     dotset_has(&vnode->reports[replica], vnode->range_tombstones[i].dot);
        }
        if (count <= placement_authoritative_set(env, page->partition)->count / 2U) {
            return false;
        }
    }
    return true;
}

static void begin_listing(struct page *page)
{
    if (!majority_has_flushes(page)) {
        respond(page, false /* has_moved */);
        return;
    }
    if (!has_dots_of_cursor(page)) {
        /* This replica cannot list the writes that it lacks. The cursor gives up their dots, so
         * that the log brings them after the listing (rule 3). */
        dotset_intersect(&page->cursor.dots, &vnode_of(page)->vector);
        respond(page, true /* has_moved */);
        return;
    }
    page->scanned_to = page->cursor.position;
    scan(page);
}

/* -- Requests. */

static void begin(struct page *page)
{
    struct log_cursor *cursor = &page->cursor;

    if (cursor->phase == CURSOR_FOLLOWING) {
        uint64_t block = cursor->member == page->source->env->options.self ? cursor->block : 0;
        cursor->member = page->source->env->options.self;
        dotset_copy(&page->listed, &cursor->dots);
        read_log(page, block);
    } else if (cursor->phase == CURSOR_LISTING) {
        begin_listing(page);
    } else if (cursor->phase == CURSOR_STARTING) {
        dotset_copy(&cursor->dots, &vnode_of(page)->vector);
        cursor->renewed_ms = MAX(page->source->env->now.wall_ms, 0);
        enter(cursor, cursor->databases != 0 ? CURSOR_RESETTING : CURSOR_FOLLOWING);
        respond(page, true /* has_moved */);
    } else {
        respond(page, false /* has_moved */);
    }
}

void change_source_on_request(struct change_source *source, uint16_t from,
                              const struct message *message)
{
    struct env *env = source->env;
    const struct message_changes *request = &message->changes;
    struct page *page = mem_alloc(sizeof(*page));

    ASSERT(message->type == MESSAGE_CHANGES);
    *page = (struct page){
        .source = source,
        .origin = from,
        .partition = message->partition,
        .request = message->request,
        .stop_ns = end_of_phase_ns(env),
        .keys_max = MAX(1U, MIN(request->keys_max, (uint32_t)PAGE_KEYS_MAX)),
    };
    arena_init(&page->arena, 4096);
    buf_init(&page->entries, SIZE_MAX);
    map_init(&page->by_hash);
    list_push_back(&source->pages, &page->link);
    if (++source->pages_count > PAGES_MAX) {
        fail(page, OUTCOME_BUSY);
    } else if (!is_served(source, page->partition) ||
               !log_cursor_decode(arena_copy_bytes(&page->arena, request->cursor), &page->cursor)) {
        fail(page, OUTCOME_NO_QUORUM);
    } else {
        page->extra_key = arena_copy_bytes(&page->arena, request->extra_key);
        page->keys = ARENA_ARRAY(&page->arena, struct changed_key, page->keys_max);
        begin(page);
    }
}

void change_source_init(struct change_source *source, struct coordinator *coordinator)
{
    *source = (struct change_source){
        .env = coordinator->env, .vnodes = coordinator->vnodes, .coordinator = coordinator};
    list_init(&source->pages);
}

void change_source_release(struct change_source *source)
{
    LIST_FOR_SAFE (item, after, &source->pages) {
        page_free(CONTAINER_OF(item, struct page, link));
    }
}
