/* quorum/hints/hint_store.c - the hints that a fallback stores for replicas that are down. */
#include "quorum/hints/hint_store.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/hints/hint_report.h"
#include "quorum/record/meta.h"
#include "quorum/replica/ack.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/layer.h"

enum {
    HINT_FORMAT = 1,
    SPARE_DIVISOR = 4, /* Of hint-bytes-max. */
    /* A replica needs a round to report a delivered hint, and another one to compare the report. */
    SETTLING_ROUNDS = 3,
    SEQUENCE_BITS = 40, /* A store uses fewer sequences than that in one store epoch. */
};

/* What is needed to merge a stored hint into a later one without reading it. */
struct hint_note {
    struct list link;
    uint16_t target, partition;
    struct dot dot;
    uint64_t sequence, size;
    uint32_t replaced_count, joined_count;
    struct dot dots[]; /* Replaced, then joined. */
};

/* -- The record. */

void hint_key(uint16_t target, uint64_t sequence, uint8_t out[HINT_KEY_SIZE])
{
    be16_set(out, target);
    be64_set(out + 2, sequence);
}

static void put_dots(struct buf *out, const struct dot *dots, uint32_t count)
{
    buf_put_varint(out, count);
    for (uint32_t i = 0; i < count; i++) {
        buf_put_be64(out, dots[i].actor);
        buf_put_varint(out, dots[i].counter);
    }
}

void hint_encode(const struct hint *hint, struct buf *out)
{
    size_t start = out->size;
    uint8_t key[HINT_KEY_SIZE];

    hint_key(hint->target, hint->sequence, key);
    buf_put_u8(out, HINT_FORMAT);
    buf_put_be64(out, 0); /* The checksum is filled in below. */
    buf_put_be64(out, (uint64_t)hint->stored_ms);
    buf_put_sized(out, hint->key);
    version_encode(&hint->version, out);
    put_dots(out, hint->replaced, hint->replaced_count);
    put_dots(out, hint->joined, hint->joined_count);
    if (hint->beside_count > 0) {
        put_dots(out, hint->beside, hint->beside_count);
    }
    struct bytes rest = {out->data + start + 9, out->size - start - 9};
    be64_set(out->data + start + 1, hash_xxh3_2((struct bytes){key, sizeof(key)}, rest));
}

static const struct dot *get_dots(struct reader *in, struct arena *arena, uint32_t *count)
{
    uint64_t given = reader_varint(in);

    *count = 0;
    if (in->failed || given > reader_left(in) / 9) {
        in->failed = true;
        return NULL;
    }
    struct dot *dots = ARENA_ARRAY(arena, struct dot, given);
    for (; *count < given; ++*count) {
        dots[*count].actor = reader_be64(in);
        dots[*count].counter = reader_varint(in);
    }
    return dots;
}

enum err hint_decode(struct bytes key, struct bytes value, struct arena *arena, struct hint *out)
{
    struct reader in = reader_of(value);
    struct hint hint = {0};

    uint8_t format = reader_u8(&in);
    uint64_t checksum = reader_be64(&in);
    if (in.failed || key.size != HINT_KEY_SIZE) {
        return ERR_MALFORMED;
    }
    if (format != HINT_FORMAT) {
        return ERR_UNSUPPORTED;
    }
    if (checksum != hash_xxh3_2(key, (struct bytes){in.at, reader_left(&in)})) {
        return ERR_CORRUPT;
    }
    hint.target = be16_at(key.data);
    hint.sequence = be64_at(key.data + 2);
    hint.stored_ms = (int64_t)reader_be64(&in);
    size_t size = (size_t)reader_varint(&in);
    hint.key = reader_bytes(&in, size);
    version_decode(&in, &hint.version);
    hint.replaced = get_dots(&in, arena, &hint.replaced_count);
    hint.joined = get_dots(&in, arena, &hint.joined_count);
    if (reader_left(&in) > 0) {
        hint.beside = get_dots(&in, arena, &hint.beside_count);
        in.failed = in.failed || hint.beside_count == 0;
    }
    struct key_parts parts;
    if (!reader_done(&in) || key_decode(hint.key, &parts) != OK) {
        return ERR_MALFORMED;
    }
    *out = hint;
    return OK;
}

static uint64_t note_name(uint16_t target, uint16_t partition, struct dot dot)
{
    const uint64_t name[3] = {(uint64_t)target << 16 | partition, dot.actor, dot.counter};

    return hash_xxh3((struct bytes){(const uint8_t *)name, sizeof(name)});
}

static struct hint_note *note_find(const struct hints *hints, uint16_t target, uint16_t partition,
                                   struct dot dot)
{
    struct hint_note *note = map_get(&hints->notes, note_name(target, partition, dot));
    bool same = note != NULL && note->target == target && note->partition == partition &&
                dot_equal(note->dot, dot);

    return same ? note : NULL;
}

static void note_remove(struct hints *hints, struct hint_note *note)
{
    ASSERT(hints->notes_count > 0);
    (void)map_remove(&hints->notes, note_name(note->target, note->partition, note->dot));
    list_remove(&note->link);
    hints->notes_count--;
    mem_free(note);
}

void hint_forget_notes(struct hints *hints, uint16_t target)
{
    struct list *notes = &hints->targets[target].notes;

    while (!list_empty(notes)) {
        note_remove(hints, CONTAINER_OF(notes->next, struct hint_note, link));
    }
}

static void note_add(struct hints *hints, const struct hint *hint, uint64_t size)
{
    uint32_t dots = hint->replaced_count + hint->joined_count;
    uint16_t partition = partition_of_key(hints->env, hint->key);
    uint64_t name = note_name(hint->target, partition, hint->version.dot);

    /* A scan in flight may still find the hint. */
    if (hints->env->members[hint->target].live || hints->targets[hint->target].scan_id != 0 ||
        hints->notes_count == HINT_NOTES_MAX || dots >= HINT_JOINED_MAX ||
        map_get(&hints->notes, name) != NULL) {
        return; /* The hint will be delivered without being merged. */
    }
    struct hint_note *note = mem_alloc(sizeof(*note) + dots * sizeof(struct dot));
    *note = (struct hint_note){
        .target = hint->target,
        .partition = partition,
        .dot = hint->version.dot,
        .sequence = hint->sequence,
        .size = size,
        .replaced_count = hint->replaced_count,
        .joined_count = hint->joined_count,
    };
    for (uint32_t i = 0; i < dots; i++) {
        bool replaced = i < hint->replaced_count;
        note->dots[i] = replaced ? hint->replaced[i] : hint->joined[i - hint->replaced_count];
    }
    list_push_back(&hints->targets[hint->target].notes, &note->link);
    (void)map_set(&hints->notes, name, note);
    hints->notes_count++;
    ASSERT(hints->notes_count == hints->notes.count);
}

/* -- Life cycle. */

void hints_init(struct hints *hints, struct vnode_layer *layer)
{
    *hints = (struct hints){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
    };

    hints->next = 1;
    hints->targets = mem_alloc_zero(hints->env->options.members_count, sizeof(struct hint_target));
    for (unsigned i = 0; i < hints->env->options.members_count; i++) {
        list_init(&hints->targets[i].notes);
    }
    hints->partitions =
        mem_alloc_zero(hints->env->options.partitions_count, sizeof(struct hint_partition));
    map_init(&hints->notes);
    buf_init(&hints->corrupt, SIZE_MAX);
}

void hints_set_members(struct hints *hints, uint16_t count)
{
    struct hint_target *grown = mem_alloc_zero(count, sizeof(grown[0]));

    ASSERT(count >= hints->env->options.members_count);
    for (uint16_t i = 0; i < count; i++) {
        struct list *notes = &grown[i].notes;
        if (i < hints->env->options.members_count) {
            grown[i] = hints->targets[i];
        }
        list_init(notes);
        while (i < hints->env->options.members_count && !list_empty(&hints->targets[i].notes)) {
            struct list *note = hints->targets[i].notes.next;
            list_remove(note);
            list_push_back(notes, note);
        }
    }
    mem_free(hints->targets);
    hints->targets = grown;
}

void hints_release(struct hints *hints)
{
    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        hint_forget_notes(hints, i);
    }
    ASSERT(hints->notes_count == 0);
    map_release(&hints->notes);
    buf_release(&hints->corrupt);
    mem_free(hints->partitions);
    mem_free(hints->targets);
}

/* -- Pending hints. */

static void hint_count(struct hints *hints, const struct hint *hint, uint64_t size)
{
    struct hint_target *target = &hints->targets[hint->target];

    ASSERT(hint->target < hints->env->options.members_count);
    target->oldest_ms =
        target->count == 0 ? hint->stored_ms : MIN(target->oldest_ms, hint->stored_ms);
    if (target->count++ == 0) {
        timer_set_by(hints->env->background, &hints->timer, hints->env->now.ns);
    }
    target->bytes += size;
    hints->partitions[partition_of_key(hints->env, hint->key)].count++;
    hints->count++;
    hints->bytes += size;
    hints->next = MAX(hints->next, hint->sequence + 1);
}

static void uncount_in_partition(struct hints *hints, uint16_t index)
{
    const struct env *env = hints->env;
    struct hint_partition *partition = &hints->partitions[index];
    bool is_spread = replica_list_spans_regions(&env->replicas[index]);
    uint64_t rounds = SETTLING_ROUNDS + (is_spread ? VNODE_REMOTE_REPORT_ROUNDS : 0);

    partition->count -= partition->count > 0;
    partition->settled_ns =
        env->now.ns + rounds * env->config->anti_entropy_interval_ms * NS_PER_MS;
}

/* Delete the record of the void hints once no hint is stored. Release 2.3 ignores it and numbers
 * its hints from zero, so after a downgrade it would void new hints. */
static void end_void_if_empty(struct hints *hints)
{
    if (hints->valid_from != 0 && hints->count == 0 && hints->env->serving) {
        hints->valid_from = 0;
        group_commit_put(hints->commit, QUORUM_FAMILY_META, BYTES_LITERAL(QUORUM_VOID_HINTS_RECORD),
                         NULL);
    }
}

void hint_drop(struct hints *hints, struct hint_place place, enum hint_end end)
{
    struct env *env = hints->env;
    struct hint_target *target = &hints->targets[place.target];
    uint8_t key[HINT_KEY_SIZE];

    ASSERT(hints->count >= target->count);
    /* A scan can return a record that differs from the one that was counted. */
    uint64_t size = target->count > 1 ? MIN(place.size, target->bytes) : target->bytes;
    hints->count -= target->count > 0;
    target->count -= target->count > 0;
    target->bytes -= size;
    hints->bytes -= size;
    hints->full = false;
    env->stats.hints_delivered += end == HINT_DELIVERED;
    env->stats.hints_merged += end == HINT_JOINED;
    env->stats.hints_corrupt += end == HINT_CORRUPT || end == HINT_VOID;
    if (end == HINT_CORRUPT) {
        hints->has_miscounted = true;
    } else {
        uncount_in_partition(hints, place.partition);
    }
    if (hints->count == 0 && hints->has_miscounted) {
        hints->has_miscounted = false;
        for (uint32_t p = 0; p < env->options.partitions_count; p++) {
            hints->partitions[p].count = 0;
        }
    }
    hint_key(place.target, place.sequence, key);
    group_commit_put(hints->commit, QUORUM_FAMILY_HINT, (struct bytes){key, sizeof(key)}, NULL);
    end_void_if_empty(hints);
}

bool hints_concern(const struct hints *hints, uint16_t partition)
{
    return hints->partitions[partition].count > 0 ||
           (hints->env->now.ns < hints->partitions[partition].settled_ns &&
            !MUTANT(hint_answer_too_soon));
}

bool hints_are_nearly_full(const struct hints *hints)
{
    return hints->bytes * 100 >= hints->env->config->hint_bytes_max * HINT_WARNING_PERCENT;
}

static void set_valid_from(struct hints *hints, uint64_t sequence)
{
    hints->valid_from = sequence;
    hints->next = MAX(hints->next, sequence);
}

/* The hints may not be loaded yet, so the first valid sequence follows from the store epoch. */
void hints_on_data_loss(struct hints *hints, uint32_t epoch)
{
    const struct env *env = hints->env;
    uint8_t value[8];

    if (epoch - 1 > env->members[env->options.self].store_epoch && !MUTANT(stale_hints_delivered)) {
        set_valid_from(hints, (uint64_t)epoch << SEQUENCE_BITS);
        be64_set(value, hints->valid_from);
        group_commit_set_meta(hints->commit, BYTES_LITERAL(QUORUM_VOID_HINTS_RECORD),
                              (struct bytes){value, sizeof(value)});
        end_void_if_empty(hints);
    }
}

void hints_recover_void(struct hints *hints, struct bytes value)
{
    if (value.size == 8) {
        set_valid_from(hints, be64_at(value.data));
    }
}

void hint_recover(struct hints *hints, struct bytes key, struct bytes value)
{
    struct env *env = hints->env;
    struct hint hint;

    if (MUTANT(hint_lost_on_restart)) {
        return;
    }
    enum err err = hint_decode(key, value, &env->step, &hint);
    if (err != OK || hint.target >= env->options.members_count) {
        struct buf *corrupt = &hints->corrupt; /* Recovery must not write yet. */
        env->stats.hints_corrupt++;
        env->stats.hints_recovered++;
        env_log(env, LOG_ERROR,
                "dropped an unreadable hint: %s; anti-entropy will deliver the write",
                err_text(err == OK ? ERR_MALFORMED : err));
        buf_put_be32(corrupt, (uint32_t)key.size);
        buf_put_bytes(corrupt, key);
        return;
    }
    env->stats.hints_recovered++;
    hint_count(hints, &hint, key.size + value.size);
    note_add(hints, &hint, key.size + value.size);
}

void hints_drop_corrupt(struct hints *hints)
{
    struct buf *corrupt = &hints->corrupt;

    for (size_t at = 0; at < corrupt->size;) {
        struct bytes key = {corrupt->data + at + 4, be32_at(corrupt->data + at)};
        group_commit_put(hints->commit, QUORUM_FAMILY_HINT, key, NULL);
        at += 4 + key.size;
    }
    buf_release(corrupt);
    buf_init(corrupt, SIZE_MAX);
    end_void_if_empty(hints);
}

int64_t hints_oldest_ms(const struct hints *hints)
{
    int64_t oldest_ms = 0;

    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        const struct hint_target *target = &hints->targets[i];
        if (target->count > 0 && (oldest_ms == 0 || target->oldest_ms < oldest_ms)) {
            oldest_ms = target->oldest_ms;
        }
    }
    return oldest_ms;
}

/* -- Storing a hint. */

static bool dots_have(const struct dot *dots, uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(dots[i], dot)) {
            return true;
        }
    }
    return false;
}

/* Merge into `hint` the earlier hint whose write it replaces. Return that hint's note, or NULL. */
static struct hint_note *hint_merge(struct hints *hints, struct hint *hint, uint16_t partition)
{
    struct hint_note *note = NULL;

    for (uint32_t i = 0; i < hint->replaced_count && note == NULL; i++) {
        note = note_find(hints, hint->target, partition, hint->replaced[i]);
    }
    if (note == NULL) {
        return NULL;
    }
    uint32_t joined_count = 0, replaced_count = 0;
    uint32_t capacity = hint->replaced_count + note->replaced_count + note->joined_count + 1;
    struct dot *joined = ARENA_ARRAY(&hints->env->step, struct dot, capacity);
    struct dot *replaced = ARENA_ARRAY(&hints->env->step, struct dot, capacity);
    if (!MUTANT(hint_merge_loses_dot)) {
        joined[joined_count++] = note->dot;
        for (uint32_t i = 0; i < note->joined_count; i++) {
            joined[joined_count++] = note->dots[note->replaced_count + i];
        }
    }
    for (uint32_t i = 0; i < hint->replaced_count + note->replaced_count; i++) {
        struct dot dot =
            i < hint->replaced_count ? hint->replaced[i] : note->dots[i - hint->replaced_count];
        if (!dots_have(joined, joined_count, dot) && !dots_have(replaced, replaced_count, dot)) {
            replaced[replaced_count++] = dot;
        }
    }
    ASSERT(joined_count <= capacity);
    ASSERT(replaced_count <= capacity);
    hint->joined = joined;
    hint->joined_count = joined_count;
    hint->replaced = replaced;
    hint->replaced_count = replaced_count;
    return note;
}

/* Return 0 if there is room for `size` more bytes, or else the refusal. Log the first refusal of a
 * hint that a quorum needs. */
static enum refuse_reason check_room(struct hints *hints, uint64_t size, bool is_spare)
{
    struct env *env = hints->env;

    if (is_spare && size > 0 && hints->bytes + size > env->config->hint_bytes_max / SPARE_DIVISOR &&
        !MUTANT(spare_hints_fill_store)) {
        return REFUSE_SPARE;
    }
    if (hints->bytes + size <= env->config->hint_bytes_max) {
        return 0;
    }
    env->stats.hints_rejected++;
    if (!hints->full) {
        hints->full = true;
        env_log(env, LOG_WARNING,
                "hint storage is full (%llu bytes, hint-bytes-max is %llu): this node refuses new "
                "hints, and anti-entropy will deliver the missed writes",
                (unsigned long long)hints->bytes, (unsigned long long)env->config->hint_bytes_max);
    }
    return REFUSE_BUSY;
}

/* Store a hint and return 0, or return the refusal. */
static enum refuse_reason hint_store(struct hints *hints, struct hint *hint, bool is_spare)
{
    struct env *env = hints->env;
    uint16_t partition = partition_of_key(env, hint->key);
    struct hint_note *note = hint_merge(hints, hint, partition);
    uint8_t key[HINT_KEY_SIZE];
    struct buf value;

    ASSERT(hint->sequence == hints->next);
    buf_init(&value, SIZE_MAX);
    hint_encode(hint, &value);
    uint64_t size = sizeof(key) + value.size, freed = note != NULL ? note->size : 0;
    enum refuse_reason refusal = check_room(hints, size > freed ? size - freed : 0, is_spare);
    if (refusal == 0) {
        struct bytes record = buf_bytes(&value);
        hint_key(hint->target, hint->sequence, key);
        group_commit_put(hints->commit, QUORUM_FAMILY_HINT, (struct bytes){key, sizeof(key)},
                         &record);
        if (note != NULL) {
            hint_drop(hints,
                      (struct hint_place){note->target, partition, note->sequence, note->size},
                      HINT_JOINED);
            note_remove(hints, note);
        }
        env->stats.hints_stored++;
        hint_count(hints, hint, size);
        note_add(hints, hint, size);
    }
    buf_release(&value);
    return refusal;
}

/* A former replica may send hints only while it is listed as leaving: see hint_query.h. A node that
 * leaves must get rid of its hints, and takes no new ones. */
static bool is_fallback_for(const struct env *env, uint16_t from, const struct message *message)
{
    uint16_t partition = message->partition, self = env->options.self;
    bool is_coordinator = replica_index(env, partition, from) >= 0 ||
                          replica_sets_is_leaving(&env->replica_sets[partition], from);

    return is_coordinator && replica_index(env, partition, message->hint.target) >= 0 &&
           replica_index(env, partition, self) < 0 && !env->members[self].is_leaving;
}

void hint_on_message(struct hints *hints, uint16_t from, const struct message *message)
{
    struct env *env = hints->env;
    struct hint hint = {
        .target = message->hint.target,
        .sequence = hints->next,
        .stored_ms = env->now.wall_ms,
        .key = message->key,
        .version = message->hint.versions[0],
        .replaced = message->hint.replaced,
        .replaced_count = message->hint.replaced_count,
        .beside = message->hint.beside,
        .beside_count = message->hint.beside_count,
    };

    ASSERT(message->type == MESSAGE_HINT);
    ASSERT(message->hint.versions_count == 1);
    if (!is_fallback_for(env, from, message)) {
        send_refusal(env, from, message, REFUSE_NOT_REPLICA);
        return;
    }
    /* The hint may be a retransmission, whose batch may still be open. */
    bool kept = note_find(hints, hint.target, message->partition, hint.version.dot) != NULL;
    if (!kept && disk_space_refuses(env, message)) {
        send_refusal(env, from, message, REFUSE_DISK_FULL);
        return;
    }
    if (!kept && env->write_stall == WRITE_STALL_STOPPED) {
        send_refusal(env, from, message, REFUSE_BUSY);
        return;
    }
    enum refuse_reason refusal = kept ? 0 : hint_store(hints, &hint, message->hint.is_spare);
    if (refusal != 0) {
        send_refusal(env, from, message, refusal);
        return;
    }
    uint64_t sequence = group_commit_newest(hints->commit);
    replica_ack(hints->vnodes, from, message, MUTANT(hint_acked_unsynced) ? 0 : sequence);
}
