/* keyspace/changes/source.c - the replica's side of the change stream: finds the keys that follow a
 * cursor, and reads them. */
#include "keyspace/changes/source.h"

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
#include "quorum/forward/forward.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

enum {
    RESPONSES_MAX = 256,
    PAGE_KEYS_MAX = 1024,
    PAGE_BYTES = 256 * 1024, /* No further key is read once the keys and values have this size. */
    PAGE_ENTRIES = 16384,    /* No further part of the log is read once a page has this many. */
    PAGE_SCANS_MAX = 64,
    /* The reads in flight begin few, because the values may be large, and grow with each result. */
    READS_FIRST = 4,
    READS_MAX = 64,
    RENEWALS_PER_HOLD = 8,
};

/* A log entry that the cursor passes once the first `keys_count` keys of the response are read. */
struct passed_entry {
    struct dot dot;
    uint32_t keys_count;
    uint16_t flushed; /* The databases that the write has flushed. */
};

/* One response that is being built. */
struct changes_response {
    struct pending_request pending; /* The parent of the reads. It has no deadline. */
    struct list link;
    struct change_source *source;
    struct arena arena;
    uint16_t origin, partition;
    uint64_t request, stop_ns;
    uint64_t epoch;
    uint32_t reachable; /* The replicas of `epoch` for which `origin` can be the relay. */
    struct bytes extra_key;
    bool wants_siblings;
    struct log_cursor cursor;
    struct message_changes_page fields;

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
    return (struct op){.kind = kind,
                       .key = key,
                       .needs_majority = true,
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

static const struct vnode *vnode_of(const struct changes_response *response)
{
    return &response->source->vnodes->partitions[response->partition];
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

static void response_free(struct changes_response *response)
{
    pending_remove(response->source->env, &response->pending);
    dotset_release(&response->cursor.dots);
    dotset_release(&response->listed);
    buf_release(&response->entries);
    map_release(&response->by_hash);
    arena_release(&response->arena);
    mem_free(response);
}

/* Send the response, with the cursor if `has_moved`, and free it. */
static void respond(struct changes_response *response, bool has_moved)
{
    struct message message = {.type = MESSAGE_CHANGES_PAGE,
                              .partition = response->partition,
                              .request = response->request,
                              .changes_page = response->fields};
    struct buf cursor;

    ASSERT(response->source->responses_count > 0);
    ASSERT(response->ended_count == response->started_count);
    ASSERT(response->fields.keys_count <= response->good_count);
    ASSERT(has_moved || response->fields.keys_count == 0);
    ASSERT(!has_moved || !response->fields.has_gap);
    buf_init(&cursor, SIZE_MAX);
    if (has_moved) {
        response->cursor.sequence++;
        log_cursor_encode(&response->cursor, &cursor);
    }
    message.changes_page.cursor = buf_bytes(&cursor);
    list_remove(&response->link);
    response->source->responses_count--;
    send_page(response->source->env, response->origin, &message);
    buf_release(&cursor);
    response_free(response);
}

static void fail(struct changes_response *response, enum outcome outcome)
{
    response->fields = (struct message_changes_page){.outcome = outcome_for_peer(outcome)};
    respond(response, false /* has_moved */);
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
static void end_following(struct changes_response *response)
{
    const struct passed_entry *entries = (const void *)response->entries.data;
    struct log_cursor *cursor = &response->cursor;
    size_t count = 0, all_count = response->entries.size / sizeof(*entries);

    ASSERT(cursor->phase == CURSOR_FOLLOWING);
    for (; count < all_count && entries[count].keys_count <= response->good_count; count++) {
        add_dot(&cursor->dots, entries[count].dot);
        cursor->databases |= entries[count].flushed;
    }
    bool has_moved = count > 0 || response->is_cut_short ||
                     change_source_should_renew(response->source->vnodes, cursor);
    if (count == all_count) {
        cursor->block = response->block;
    }
    if (count == all_count && response->is_last) {
        cursor->renewed_ms = MAX(response->source->env->now.wall_ms, 0);
    }
    if (cursor->databases != 0) {
        cursor->sequence = log_cursor_skip(cursor->sequence, hlc_next(response->source->env, 0));
        enter(cursor, CURSOR_RESETTING);
        cursor->reason = RESET_FLUSH;
    }
    response->fields.keys_count = response->good_count;
    respond(response, has_moved);
}

/* Move the position past the keys that have been read, and leave out the absent ones. */
static void end_listing(struct changes_response *response)
{
    struct log_cursor *cursor = &response->cursor;

    if (response->good_count < response->keys_count) {
        cursor->position = response->keys[response->good_count].key;
    } else if (!response->is_last) {
        cursor->position = response->scanned_to;
    } else {
        enter(cursor, CURSOR_FOLLOWING);
        *cursor = (struct log_cursor){.phase = cursor->phase,
                                      .sequence = cursor->sequence,
                                      .renewed_ms = cursor->renewed_ms,
                                      .dots = cursor->dots};
    }
    for (uint32_t i = 0; i < response->good_count; i++) {
        if (response->keys[i].exists) {
            response->keys[response->fields.keys_count++] = response->keys[i];
        }
    }
    respond(response, true /* has_moved */);
}

/* -- Reading each key with a majority (rule 2 of model/changes_model.py). */

static void read_keys(struct changes_response *response);

/* Read the key whose index is the token of `waiter`. */
static void start_read(struct changes_response *response, enum op_kind kind, struct callback waiter)
{
    struct change_source *source = response->source;
    struct op op = change_source_operation(source->env, kind, response->keys[waiter.token].key);

    op.is_local = true;
    op.relay = response->origin;
    if (response->epoch == source->env->replicas[response->partition].epoch &&
        !MUTANT(changes_not_relayed)) {
        op.relay_reaches = response->reachable;
    }
    op.parent = response->pending.id;
    op.omitted_size_min = CHANGE_VALUE_MAX + 1;
    coordinator_start(source->coordinator, &op, waiter);
}

static void end_read(struct changes_response *response)
{
    ASSERT(response->ended_count < response->started_count);
    response->ended_count++;
    read_keys(response);
}

/* If the siblings are large, cannot be read, or have been merged since the first read, the key is
 * reported without them. The consumer then reads them itself. */
static void on_siblings(void *context, uint64_t index, const void *answer)
{
    struct changes_response *response = context;
    const struct op_result *result = answer;
    struct changed_key *key = &response->keys[index];
    uint32_t count = result->outcome == OUTCOME_DONE ? result->siblings_count : 0;
    size_t size = 0;

    for (uint32_t i = 0; i < count; i++) {
        size += result->siblings[i].payload.size;
    }
    if (count > 1 && size <= CHANGE_VALUE_MAX) {
        struct changed_sibling *siblings =
            ARENA_ARRAY(&response->arena, struct changed_sibling, count);
        for (uint32_t i = 0; i < count; i++) {
            siblings[i] = (struct changed_sibling){
                result->siblings[i].expiry_ms,
                arena_copy_bytes(&response->arena, result->siblings[i].payload)};
        }
        key->siblings = siblings;
        key->siblings_count = count;
        key->expiry_ms = siblings[0].expiry_ms;
        key->value = siblings[0].value;
        response->bytes += size + count * sizeof(*siblings);
    }
    end_read(response);
}

static void on_key(void *context, uint64_t index, const void *answer)
{
    struct changes_response *response = context;
    const struct op_result *result = answer;
    struct changed_key *key = &response->keys[index];

    ASSERT(index < response->started_count);
    response->bytes += key->key.size + result->value.size;
    if (result->outcome != OUTCOME_DONE) {
        response->failure = result->outcome;
        response->good_count = MIN(response->good_count, (uint32_t)index);
    } else if (result->found) {
        key->exists = true;
        key->type = result->type;
        key->has_siblings = result->has_siblings;
        key->expiry_ms = result->expiry_ms;
        key->has_value = result->type == VALUE_STRING && result->omitted_size == 0 &&
                         result->value.size <= CHANGE_VALUE_MAX;
        if (key->has_value) {
            key->value = arena_copy_bytes(&response->arena, result->value);
        }
    }
    if (response->wants_siblings && key->has_siblings && key->has_value) {
        start_read(response, OP_CAUSAL_GET, (struct callback){on_siblings, response, index});
    } else {
        end_read(response);
    }
}

static bool may_read_next(const struct changes_response *response)
{
    uint32_t in_flight = response->started_count - response->ended_count;

    return response->started_count < response->keys_count && response->failure == OUTCOME_DONE &&
           change_source_has_room(response->source->env, in_flight,
                                  MIN(READS_FIRST + response->ended_count, (uint32_t)READS_MAX)) &&
           response->bytes < PAGE_BYTES &&
           (response->started_count == 0 || response->source->env->now.ns < response->stop_ns);
}

/* Read the keys in order, as far as the limits allow, and then respond with those before the first
 * failure. */
static void read_keys(struct changes_response *response)
{
    if (response->is_starting_reads) {
        return; /* A read has ended at once. */
    }
    response->is_starting_reads = true;
    while (may_read_next(response)) {
        uint32_t index = response->started_count++;
        response->good_count++;
        start_read(response, OP_GET, (struct callback){on_key, response, index});
    }
    response->is_starting_reads = false;
    if (response->ended_count < response->started_count) {
        return;
    }
    ASSERT(response->failure == OUTCOME_DONE ? response->good_count == response->started_count
                                             : response->good_count < response->started_count);
    response->fields.keys = response->keys;
    if (response->failure != OUTCOME_DONE && response->good_count == 0) {
        fail(response, response->failure);
    } else if (response->cursor.phase == CURSOR_LISTING) {
        end_listing(response);
    } else {
        end_following(response);
    }
}

/* Finding the keys and reading them each get this much time. */
static uint64_t end_of_phase_ns(const struct env *env)
{
    return env->now.ns + env->config->request_timeout_ms * NS_PER_MS / 4;
}

/* A read waits for a slow link or for a commit, so the requester must wait longer too. */
static void on_transit(struct pending_request *pending, enum transit_cause cause)
{
    const struct changes_response *response = pending->context;

    forward_note_transit(response->source->env,
                         (struct forward_origin){response->origin, response->request}, cause);
}

static const struct pending_kind READING = {.on_transit = on_transit};

static void begin_reading(struct changes_response *response)
{
    pending_add(response->source->env, &response->pending, &READING, response, UINT64_MAX);
    response->stop_ns = end_of_phase_ns(response->source->env);
    read_keys(response);
}

static struct changed_key *add_key(struct changes_response *response, struct bytes key)
{
    ASSERT(response->keys_count < response->keys_max);
    ASSERT(response->started_count == 0);
    response->keys[response->keys_count] =
        (struct changed_key){.key = arena_copy_bytes(&response->arena, key)};
    return &response->keys[response->keys_count++];
}

/* -- The keys of the log, and the detection of a gap (rule 1 of model/changes_model.py). */

static uint16_t flushed_by(struct bytes key)
{
    uint8_t database = key_database(key);

    if (!key_is_range_tombstone(key) || MUTANT(changes_flush_ignored)) {
        return 0;
    }
    return (uint16_t)(database < QUORUM_DATABASES ? 1U << database : CURSOR_ALL_DATABASES);
}

/* Return true for a valid key of a client's database in the response's partition. */
static bool is_user_key(const struct changes_response *response, struct bytes key)
{
    struct key_parts parts;

    return key_decode(key, &parts) == OK && parts.tag == KEY_TAG_STRING &&
           parts.database < QUORUM_DATABASES &&
           partition_of_key(response->source->env, key) == response->partition;
}

static void add_entry(struct changes_response *response, struct dot dot, uint16_t flushed)
{
    const struct passed_entry passed = {dot, response->keys_count, flushed};

    buf_put(&response->entries, &passed, sizeof(passed));
    add_dot(&response->listed, dot);
}

/* Take the first entries of a page of the log, and each of their keys once. Return true if all have
 * been taken. */
static bool take_entries(struct changes_response *response, struct bytes entries)
{
    struct reader in = reader_of(entries);
    struct dotlog_entry entry;

    while (log_archive_next(&in, &entry)) {
        uint64_t hash = hash_seeded(entry.key, response->source->env->options.hash_seed);
        const struct changed_key *known = map_get(&response->by_hash, hash);
        if ((known == NULL || !bytes_equal(known->key, entry.key)) &&
            (is_user_key(response, entry.key) || bytes_equal(entry.key, response->extra_key))) {
            if (response->keys_count == response->keys_max) {
                return false;
            }
            (void)map_set(&response->by_hash, hash, add_key(response, entry.key));
        }
        add_entry(response, entry.dot, flushed_by(entry.key));
    }
    return true;
}

/* A replica closes a generation only if it has all its dots. A cursor that has those may do so. */
static void take_closing(struct changes_response *response)
{
    const struct vnode *vnode = vnode_of(response);

    if (dotset_closed(&response->listed) < vnode->closed_generation &&
        dotset_covers(&response->listed, &vnode->before_closing)) {
        add_entry(response, (struct dot){0, vnode->closed_generation}, 0);
    }
}

/* A replica on which the hold has expired lacks even the log entry of the cursor's own last write.
 * It would ask for a renewal for ever, and never make it. The writes of cursors have nothing to
 * report, so a page without keys passes them without their entries. */
static void take_cursor_writes(struct changes_response *response)
{
    struct dotset applied = {0};

    dotset_copy(&applied, &vnode_of(response)->cursor_dots);
    dotset_intersect(&applied, &vnode_of(response)->vector);
    dotset_join(&response->listed, &applied);
    dotset_join(&response->cursor.dots, &applied);
    dotset_release(&applied);
}

static void read_log(struct changes_response *response, uint64_t block);

static void on_log(void *context, uint64_t token, const void *answer)
{
    struct changes_response *response = context;
    const struct log_page *log = answer;
    bool has_taken_all = take_entries(response, log->entries);
    bool has_room = response->entries.size < PAGE_ENTRIES * sizeof(struct passed_entry) &&
                    response->arena.used < 2 * PAGE_BYTES;

    (void)token;
    response->is_last = has_taken_all && log->is_last;
    if (response->is_last && response->keys_count == 0) {
        take_cursor_writes(response);
    }
    take_closing(response);
    /* The log has ended without some writes that the cursor lacks. That is a gap (rule 1 of
     * model/changes_model.py). Going on would skip them, so another replica must be asked. */
    bool has_gap = response->is_last &&
                   !dotset_covers(&response->listed, &vnode_of(response)->vector) &&
                   !MUTANT(changes_gap_ignored);
    if (has_gap || response->listed.count > CURSOR_INTERVALS_MAX) {
        response->fields.has_gap = true;
        respond(response, false /* has_moved */);
    } else if (!has_taken_all || log->is_last || !has_room) {
        begin_reading(response);
    } else if (response->source->env->now.ns < response->stop_ns) {
        read_log(response, log->position);
    } else {
        response->block = log->position;
        response->is_cut_short = true;
        begin_reading(response);
    }
}

static void read_log(struct changes_response *response, uint64_t block)
{
    const struct log_query query = {response->partition, &response->listed, block};

    response->block = block;
    if (response->entries.size == 0) {
        response->cursor.block = block;
    }
    log_archive_list(response->source->vnodes, &query, (struct callback){on_log, response, 0});
}

/* -- Listing all keys of some databases (rules 3 and 4 of model/changes_model.py). */

static bool is_listed(const struct changes_response *response, unsigned database)
{
    return database < QUORUM_DATABASES && (response->cursor.databases >> database & 1) != 0;
}

/* Return a lower bound for the keys after `key` that are in a listed database. */
static struct bytes bound_after(struct changes_response *response, struct bytes key)
{
    unsigned database = key_database(key);

    if (is_listed(response, database)) {
        struct buf next = arena_buf(&response->arena, key.size + 1);
        buf_put_bytes(&next, key);
        buf_put_u8(&next, 0);
        return buf_bytes(&next);
    }
    while (database < QUORUM_DATABASES && !is_listed(response, database)) {
        database++;
    }
    return database < QUORUM_DATABASES
               ? key_at_database(&response->arena, key_slot(key), (uint8_t)database)
               : key_at_slot(&response->arena, key_slot(key) + 1U);
}

static bool has_dots_of_cursor(const struct changes_response *response)
{
    return dotset_covers(&vnode_of(response)->vector, &response->cursor.dots) ||
           MUTANT(changes_listed_anywhere);
}

/* Return true if a majority has this replica's range tombstones. A listing omits the keys that they
 * have removed. If a flush that only this replica has were then lost, the consumer would never get
 * those keys. A listing therefore waits until a majority has the flushes (rule 4 of
 * model/changes_model.py). */
static bool majority_has_flushes(const struct changes_response *response)
{
    const struct env *env = response->source->env;
    const struct vnode *vnode = vnode_of(response);
    const struct replica_list *replicas = &env->replicas[response->partition];

    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        uint32_t holders = 0;
        for (int replica = 0; replica < replicas->count; replica++) {
            if (replica == replicas->self ||
                (vnode->report_valid[replica] &&
                 dotset_has(&vnode->reports[replica], vnode->range_tombstones[i].dot))) {
                mask_add(&holders, (unsigned)replica);
            }
        }
        if (!tally_is_met(tally_of_authoritative_majority(replicas), holders)) {
            return false;
        }
    }
    return true;
}

static void scan(struct changes_response *response);

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *records,
                    size_t count, bool more)
{
    struct changes_response *response = context;
    struct env *env = response->source->env;

    (void)id;
    if (range_scan_omit_malformed(env, err, &records, &count, more) != OK) {
        fail(response, OUTCOME_UNREADABLE);
        return;
    }
    /* The vnode may have lost data, or begun to be deleted, during the scan. The scan then lacks
     * keys whose dots the cursor has, and no log would bring them later. */
    if (!is_served(response->source, response->partition) || !has_dots_of_cursor(response)) {
        fail(response, OUTCOME_NO_QUORUM);
        return;
    }
    /* A flush that has arrived during the scan hides keys too, and may yet be lost. The listing
     * waits for a majority of that flush as well (rule 4 of model/changes_model.py). */
    if (vnode_of(response)->range_tombstones_sequence > response->source->vnodes->commit->durable ||
        !majority_has_flushes(response)) {
        respond(response, false /* has_moved */);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (is_user_key(response, records[i].key) &&
            is_listed(response, key_database(records[i].key))) {
            (void)add_key(response, records[i].key);
        }
    }
    response->is_last = !more || count == 0;
    if (!response->is_last) {
        response->scanned_to = bound_after(response, records[count - 1].key);
    }
    if (response->is_last || response->keys_count == response->keys_max ||
        response->arena.used >= 2 * PAGE_BYTES || ++response->scans_count == PAGE_SCANS_MAX ||
        env->now.ns >= response->stop_ns) {
        begin_reading(response);
    } else {
        scan(response);
    }
}

static void scan(struct changes_response *response)
{
    struct env *env = response->source->env;
    uint32_t first, end;

    ASSERT(response->cursor.phase == CURSOR_LISTING);
    ASSERT(response->keys_count < response->keys_max);
    partition_slots(env, response->partition, &first, &end);
    struct bytes from = key_at_slot(&env->step, first), to = key_at_slot(&env->step, end);
    if (bytes_compare(response->scanned_to, to) >= 0) {
        on_scan(response, 0, OK, NULL, 0, false /* more */);
        return;
    }
    range_scan(env, (struct scan_waiter){on_scan, response, 0},
               (struct scan_range){
                   bytes_compare(response->scanned_to, from) > 0 ? response->scanned_to : from, to,
                   response->keys_max - response->keys_count, PAGE_BYTES});
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    (void)waiter;
    scan(context);
}

static void begin_listing(struct changes_response *response)
{
    struct group_commit *commit = response->source->vnodes->commit;
    uint64_t flushed = vnode_of(response)->range_tombstones_sequence;

    if (!majority_has_flushes(response)) {
        respond(response, false /* has_moved */);
        return;
    }
    if (!has_dots_of_cursor(response)) {
        /* A listing uses only this replica's records (rule 3 of model/changes_model.py). The cursor
         * gives up the dots that the replica lacks, so that the log brings them later. */
        dotset_intersect(&response->cursor.dots, &vnode_of(response)->vector);
        respond(response, true /* has_moved */);
        return;
    }
    response->scanned_to = response->cursor.position;
    /* This replica has counted toward the majority, but a crash can still undo a flush that is not
     * durable here. A listing waits until a majority has the flushes (rule 4 of
     * model/changes_model.py). */
    if (flushed > commit->durable) {
        group_commit_wait(commit, flushed,
                          (struct durable_waiter){.on_durable = on_durable, .context = response});
    } else {
        scan(response);
    }
}

/* -- Requests. */

static void begin(struct changes_response *response)
{
    struct log_cursor *cursor = &response->cursor;

    if (cursor->phase == CURSOR_FOLLOWING) {
        uint64_t block = cursor->member == response->source->env->options.self ? cursor->block : 0;
        cursor->member = response->source->env->options.self;
        dotset_copy(&response->listed, &cursor->dots);
        read_log(response, block);
    } else if (cursor->phase == CURSOR_LISTING) {
        begin_listing(response);
    } else if (cursor->phase == CURSOR_STARTING) {
        dotset_copy(&cursor->dots, &vnode_of(response)->vector);
        cursor->renewed_ms = MAX(response->source->env->now.wall_ms, 0);
        enter(cursor, cursor->databases != 0 ? CURSOR_RESETTING : CURSOR_FOLLOWING);
        respond(response, true /* has_moved */);
    } else {
        respond(response, false /* has_moved */);
    }
}

void change_source_on_request(struct change_source *source, uint16_t from,
                              const struct message *message)
{
    struct env *env = source->env;
    const struct message_changes *request = &message->changes;
    struct changes_response *response = mem_alloc(sizeof(*response));

    ASSERT(message->type == MESSAGE_CHANGES);
    *response = (struct changes_response){
        .source = source,
        .origin = from,
        .partition = message->partition,
        .request = message->request,
        .stop_ns = end_of_phase_ns(env),
        .epoch = message->epoch,
        .reachable = request->reachable,
        .wants_siblings = request->wants_siblings,
        .keys_max = MAX(1U, MIN(request->keys_max, (uint32_t)PAGE_KEYS_MAX)),
    };
    arena_init(&response->arena, 4096);
    buf_init(&response->entries, SIZE_MAX);
    map_init(&response->by_hash);
    list_push_back(&source->responses, &response->link);
    if (++source->responses_count > RESPONSES_MAX) {
        fail(response, OUTCOME_BUSY);
    } else if (!is_served(source, response->partition) ||
               !log_cursor_decode(arena_copy_bytes(&response->arena, request->cursor),
                                  &response->cursor)) {
        fail(response, OUTCOME_NO_QUORUM);
    } else {
        response->extra_key = arena_copy_bytes(&response->arena, request->extra_key);
        response->keys = ARENA_ARRAY(&response->arena, struct changed_key, response->keys_max);
        begin(response);
    }
}

void change_source_init(struct change_source *source, struct coordinator *coordinator)
{
    *source = (struct change_source){
        .env = coordinator->env, .vnodes = coordinator->vnodes, .coordinator = coordinator};
    list_init(&source->responses);
}

void change_source_release(struct change_source *source)
{
    LIST_FOR_SAFE (item, after, &source->responses) {
        response_free(CONTAINER_OF(item, struct changes_response, link));
    }
}
