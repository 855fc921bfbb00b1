/* quorum/record/convergent.c - convergent collections: the sets, sorted sets and hashes of a
 * `quorum` database. */
#include "quorum/record/convergent.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/counter.h"
#include "quorum/record/sibling.h"
#include "quorum/record/timestamp.h"

#include <math.h>
#include <stdlib.h>

enum { WRITER_SIZE = 24, BUCKETS_MIN = 16 };

/* -- The payload. */

struct ttl {
    uint64_t timestamp, actor; /* Of the command. The timestamp is 0 if there was none. */
    int64_t expiry_ms;         /* 0: the command has removed the TTL. */
    /* When the unbroken series of updates began (rule 9 of model/convergent_model.py). */
    int64_t since_ms;
    uint64_t carrier; /* The timestamp of the version that holds this copy. */
};

struct writer {
    uint64_t actor, first, last;
    uint32_t number; /* Its position in the joined contexts, and later in the new version. */
    uint32_t copies; /* In a join: the versions that know it, if this copy is the newest. */
};

struct header {
    uint8_t type;
    uint64_t floor;
    struct ttl ttl;
    struct bytes writers;
    uint32_t writers_count;
    struct reader entries; /* It has failed if the header is malformed. */
};

struct stored_entry {
    struct bytes name, value;
    uint32_t writer;
    uint64_t timestamp;
    bool is_sum;
};

static struct header header_of(const struct version *version)
{
    struct reader in = reader_of(version->payload);
    struct header header = {.type = reader_u8(&in)};

    ASSERT(version->kind == VERSION_CONVERGENT);
    header.floor = reader_be64(&in);
    header.ttl.timestamp = reader_be64(&in);
    if (header.ttl.timestamp != 0) {
        header.ttl.actor = reader_be64(&in);
        header.ttl.since_ms = (int64_t)reader_be64(&in);
        header.ttl.expiry_ms = version->expiry_ms;
        header.ttl.carrier = version->timestamp;
    }
    uint64_t count = reader_varint(&in);
    in.failed = in.failed || count > reader_left(&in) / WRITER_SIZE;
    header.writers_count = in.failed ? 0 : (uint32_t)count;
    header.writers = reader_bytes(&in, (size_t)header.writers_count * WRITER_SIZE);
    header.entries = in;
    return header;
}

static void put_header(const struct header *header, struct buf *out)
{
    buf_put_u8(out, header->type);
    buf_put_be64(out, header->floor);
    buf_put_be64(out, header->ttl.timestamp);
    if (header->ttl.timestamp != 0) {
        buf_put_be64(out, header->ttl.actor);
        buf_put_be64(out, (uint64_t)header->ttl.since_ms);
    }
    buf_put_varint(out, header->writers_count);
    buf_put_bytes(out, header->writers);
}

static struct writer writer_at(const struct header *header, uint32_t index)
{
    ASSERT(index < header->writers_count);
    const uint8_t *at = header->writers.data + (size_t)index * WRITER_SIZE;

    return (struct writer){
        .actor = be64_at(at), .first = be64_at(at + 8), .last = be64_at(at + 16)};
}

/* Read the next entry. Return false at the end, and for a malformed entry, which fails the reader.
 */
static bool next_entry(struct header *header, struct stored_entry *out)
{
    struct reader *in = &header->entries;

    if (reader_left(in) == 0) {
        return false;
    }
    out->name = reader_sized(in);
    uint64_t source = reader_varint(in), offset = reader_varint(in);
    out->value = reader_sized(in);
    if (in->failed || source / 2 >= header->writers_count) {
        in->failed = true;
        return false;
    }
    out->writer = (uint32_t)(source / 2);
    out->is_sum = source % 2 != 0;
    struct writer writer = writer_at(header, out->writer);
    out->timestamp = writer.first + offset;
    in->failed = offset > writer.last - writer.first;
    return !in->failed;
}

/* Move the contents of `payload` into the arena, as the payload of `version`. */
static void finish_payload(struct version *version, struct buf *payload, struct arena *arena)
{
    version->payload = arena_copy_bytes(arena, buf_bytes(payload));
    version->payload_size = payload->size;
    buf_release(payload);
}

bool convergent_is_valid(const struct version *version)
{
    struct header header = header_of(version);
    struct stored_entry entry;
    bool valid = version->flags == 0 && header.type >= VALUE_SET && header.type <= VALUE_HASH &&
                 header.floor < version->timestamp && header.ttl.timestamp <= version->timestamp &&
                 header.ttl.expiry_ms == version->expiry_ms &&
                 (uint64_t)header.ttl.since_ms <= version->timestamp >> 16;

    for (uint32_t i = 0; i < header.writers_count && valid; i++) {
        struct writer writer = writer_at(&header, i);
        valid = writer.first <= writer.last && writer.last <= version->timestamp;
    }
    while (valid && next_entry(&header, &entry)) {
        valid = header.type != VALUE_ZSET || entry.is_sum || !isnan(elements_score(entry.value));
    }
    return valid && reader_done(&header.entries);
}

bool convergent_is_empty(const struct version *version)
{
    const struct header header = header_of(version);

    return reader_left(&header.entries) == 0;
}

bool convergent_adds(const struct version *version)
{
    struct header header = header_of(version);

    for (struct stored_entry entry; next_entry(&header, &entry);) {
        if (entry.timestamp == version->timestamp) {
            return true;
        }
    }
    return false;
}

/* -- Superseded versions (rules 3 and 4 of model/convergent_model.py). */

uint64_t convergent_floor(const struct version *version)
{
    if (version->kind == VERSION_CONVERGENT) {
        return header_of(version).floor;
    }
    return version->timestamp;
}

static uint64_t object_floor(const struct object *object)
{
    uint64_t floor = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (!MUTANT(convergent_flush_not_trimmed) || (version->flags & VERSION_IMPLIED) == 0) {
            floor = MAX(floor, convergent_floor(version));
        }
    }
    return floor;
}

/* Return true if the context of `held` has the write of `version`. */
static bool includes(const struct version *held, const struct version *version)
{
    const struct header context = header_of(held), own = header_of(version);
    struct writer writer = {0};

    for (uint32_t i = 0; i < own.writers_count && writer.last != version->timestamp; i++) {
        writer = writer_at(&own, i);
        if (writer.actor != version->dot.actor) {
            writer.last = 0;
        }
    }
    for (uint32_t i = 0; i < context.writers_count && writer.last == version->timestamp; i++) {
        struct writer known = writer_at(&context, i);
        if (known.actor == writer.actor && known.first == writer.first) {
            return known.last >= writer.last;
        }
    }
    return false;
}

bool convergent_supersedes(const struct version *held, const struct version *version)
{
    if (held->kind == VERSION_CONVERGENT && version->kind == VERSION_CONVERGENT &&
        held->timestamp > version->timestamp && includes(held, version)) {
        return !MUTANT(convergent_included_version_kept);
    }
    /* The floor stands for a tombstone. A counter deletes no string, and a causal write only what
     * it has seen, so these cannot take its place. */
    if ((held->kind == VERSION_COUNTER || held->kind == VERSION_COUNTER_TTL ||
         held->kind == VERSION_TTL_MARK || version_has_floor(held)) &&
        convergent_floor(version) != 0 && !MUTANT(convergent_counter_drops_floor)) {
        return false;
    }
    return version->timestamp <= convergent_floor(held) &&
           (!MUTANT(convergent_floor_spares_strings) || version->kind == VERSION_CONVERGENT);
}

/* Remove the entries and the TTL at or below `floor`. The floor itself is not stored, so the result
 * is the same on a replica that has collected the tombstone before it got this version. */
static void trim(struct version *version, uint64_t floor, struct arena *arena)
{
    struct header header = header_of(version), probe = header;
    struct stored_entry entry;
    bool ttl_ends = header.ttl.timestamp != 0 && header.ttl.timestamp <= floor;
    bool differs = ttl_ends;

    while (floor > header.floor && !differs && next_entry(&probe, &entry)) {
        differs = entry.timestamp <= floor;
    }
    if (!differs || MUTANT(convergent_not_trimmed)) {
        return;
    }
    struct buf out;
    buf_init(&out, SIZE_MAX);
    if (ttl_ends) {
        header.ttl.timestamp = 0;
        version->expiry_ms = 0;
    }
    put_header(&header, &out);
    for (const uint8_t *at = header.entries.at; next_entry(&header, &entry);
         at = header.entries.at) {
        if (entry.timestamp > floor) {
            buf_put(&out, at, (size_t)(header.entries.at - at));
        }
    }
    finish_payload(version, &out, arena);
}

void convergent_rank(struct object *object, struct arena *arena)
{
    const struct object all = object_clone(object, arena);
    uint64_t floor = object_floor(object);

    for (uint32_t i = 0; i < all.versions_count; i++) {
        const struct version *version = &all.versions[i];
        /* Like a DEL, a floor spares marks, and the causal values of earlier feature levels. */
        bool stays = (version->flags & VERSION_CAUSAL) != 0 && version->kind != VERSION_TOMBSTONE &&
                     !version_has_floor(version);
        for (uint32_t j = 0; j < all.versions_count && !stays; j++) {
            const struct version *held = &all.versions[j];
            if ((held->kind == VERSION_CONVERGENT || version->kind == VERSION_CONVERGENT) &&
                convergent_supersedes(held, version)) {
                object_drop(object, version->dot, arena);
                break;
            }
        }
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind == VERSION_CONVERGENT) {
            trim(&object->versions[i], floor, arena);
        }
    }
}

/* -- The joined value. */

struct entry {
    struct entry *next; /* Of the same element. */
    const struct writer *writer;
    uint64_t timestamp;
    struct bytes value;
    uint64_t newest;  /* The writer's last timestamp in the version that `value` is from. */
    uint32_t holders; /* The versions that hold the entry. */
    uint8_t type;
    bool is_sum;
};

struct element {
    struct element *next; /* In the order of insertion. */
    struct element *next_in_bucket;
    struct bytes name;
    struct entry *entries; /* NULL: the element is absent. */
};

struct convergent {
    struct arena *arena;
    int64_t wall_ms;
    struct version newest; /* The version of highest rank, of any kind. */
    uint8_t type;          /* VALUE_STRING if there are no elements. */
    uint64_t floor;
    struct ttl ttl;
    struct writer *writers; /* Sorted by compare_writers, with room for one more. */
    uint32_t writers_count;
    struct element *first, **last, **buckets;
    size_t elements_count, buckets_count;
};

static struct element **bucket_of(const struct convergent *joined, struct bytes name)
{
    /* The seed has the random bits of an actor, which clients cannot choose. */
    return &joined->buckets[hash_seeded(name, joined->newest.dot.actor) % joined->buckets_count];
}

static void add_to_bucket(struct convergent *joined, struct element *element)
{
    struct element **bucket = bucket_of(joined, element->name);

    element->next_in_bucket = *bucket;
    *bucket = element;
}

/* Return the element with this name, and append it if it is new. */
static struct element *element_of(struct convergent *joined, struct bytes name)
{
    if (joined->elements_count >= joined->buckets_count) {
        joined->buckets_count = MAX(4 * joined->elements_count, (size_t)BUCKETS_MIN);
        joined->buckets = arena_alloc_zero(joined->arena, joined->buckets_count * sizeof(void *));
        for (struct element *known = joined->first; known != NULL; known = known->next) {
            add_to_bucket(joined, known);
        }
    }
    struct element *element = *bucket_of(joined, name);
    while (element != NULL && !bytes_equal(element->name, name)) {
        element = element->next_in_bucket;
    }
    if (element == NULL) {
        element = arena_copy(joined->arena, &(struct element){.name = name}, sizeof(*element));
        add_to_bucket(joined, element);
        *joined->last = element;
        joined->last = &element->next;
        joined->elements_count++;
    }
    return element;
}

static struct entry *add_entry(struct convergent *joined, struct element *element,
                               struct entry entry)
{
    entry.next = element->entries;
    element->entries = arena_copy(joined->arena, &entry, sizeof(entry));
    return element->entries;
}

/* -- The join of TTLs (rules 8 and 9 of model/convergent_model.py). */

static int compare_numbers(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

/* The latest command comes first, and of its copies the one in the newest version. */
static int compare_ttls(const void *left, const void *right)
{
    const struct ttl *a = left, *b = right;

    if (a->timestamp != b->timestamp) {
        return compare_numbers(b->timestamp, a->timestamp);
    }
    if (a->actor != b->actor) {
        return compare_numbers(b->actor, a->actor);
    }
    return compare_numbers(b->carrier, a->carrier);
}

/* If `ttl` has expired by `wall_ms`, raise the floor to its end and return true. The hybrid clock
 * can be ahead of the wall clock, so the end is at least the last write that knew the TTL. */
static bool expire(struct convergent *joined, const struct ttl *ttl, int64_t wall_ms)
{
    if (ttl->expiry_ms == 0 || ttl->expiry_ms > wall_ms) {
        return false;
    }
    uint64_t end = MIN((uint64_t)MAX(ttl->expiry_ms, (int64_t)0), TIMESTAMP_MAX >> 16) << 16;
    if (!MUTANT(convergent_ttl_ends_by_wall_clock)) {
        end = MAX(end, ttl->carrier);
    }
    joined->floor = MAX(joined->floor, end);
    return true;
}

static void join_ttls(struct convergent *joined, const struct header *headers, uint32_t count)
{
    struct ttl *ttls = ARENA_ARRAY(joined->arena, struct ttl, count);
    uint32_t ttls_count = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (headers[i].ttl.timestamp > joined->floor) {
            ttls[ttls_count++] = headers[i].ttl;
        }
    }
    if (ttls_count == 0) {
        return;
    }
    qsort(ttls, ttls_count, sizeof(ttls[0]), compare_ttls);
    struct ttl latest = ttls[0];
    for (uint32_t i = 1; i < ttls_count; i++) {
        if (!MUTANT(convergent_latest_ttl_wins) && expire(joined, &ttls[i], latest.since_ms)) {
            break;
        }
        latest.since_ms = MIN(latest.since_ms, ttls[i].since_ms);
    }
    (void)expire(joined, &latest, joined->wall_ms);
    if (latest.timestamp > joined->floor) {
        joined->ttl = latest;
    }
}

/* -- The join of entries (rules 3, 6 and 7 of model/convergent_model.py). */

/* The copies of one writer are adjacent, and the newest comes first. */
static int compare_writers(const void *left, const void *right)
{
    const struct writer *a = left, *b = right;

    if (a->actor != b->actor) {
        return compare_numbers(a->actor, b->actor);
    }
    if (a->first != b->first) {
        return compare_numbers(a->first, b->first);
    }
    return compare_numbers(b->last, a->last);
}

/* Return the newest copy of each writer, in the order of the concatenated contexts. */
static const struct writer **join_writers(struct convergent *joined, const struct header *headers,
                                          uint32_t count)
{
    size_t total = 0;

    for (uint32_t i = 0; i < count; i++) {
        total += headers[i].writers_count;
    }
    const struct writer **newest = ARENA_ARRAY(joined->arena, const struct writer *, total);
    struct writer *writers = ARENA_ARRAY(joined->arena, struct writer, total + 1), *head = writers;
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t j = 0; j < headers[i].writers_count; j++, joined->writers_count++) {
            writers[joined->writers_count] = writer_at(&headers[i], j);
            writers[joined->writers_count].number = joined->writers_count;
        }
    }
    qsort(writers, total, sizeof(writers[0]), compare_writers);
    for (struct writer *writer = writers; writer < writers + total; writer++) {
        if (writer->actor != head->actor || writer->first != head->first) {
            head = writer;
        }
        head->copies++;
        newest[writer->number] = head;
    }
    joined->writers = writers;
    return newest;
}

/* Add the entries of one version, whose context `writers` describes. */
static void gather_entries(struct convergent *joined, struct header header,
                           const struct writer **writers)
{
    struct stored_entry stored;

    while (next_entry(&header, &stored)) {
        if (stored.timestamp <= joined->floor) {
            continue;
        }
        struct element *element = element_of(joined, stored.name);
        const struct entry key = {.writer = writers[stored.writer],
                                  .timestamp = stored.timestamp,
                                  .type = header.type,
                                  .is_sum = stored.is_sum};
        struct entry *entry = element->entries;
        while (entry != NULL && (entry->writer != key.writer || entry->timestamp != key.timestamp ||
                                 entry->type != key.type || entry->is_sum != key.is_sum)) {
            entry = entry->next;
        }
        if (entry == NULL) {
            entry = add_entry(joined, element, key);
        }
        uint64_t last = writer_at(&header, stored.writer).last;
        if (last > entry->newest || MUTANT(convergent_sum_from_any_version)) {
            entry->newest = last;
            entry->value = stored.value;
        }
        entry->holders++;
    }
}

/* Return true if more versions include the write of `entry` than hold it. */
static bool is_removed(const struct entry *entry)
{
    return entry->holders < entry->writer->copies &&
           entry->writer[entry->holders].last >= entry->timestamp &&
           !MUTANT(convergent_removal_forgotten);
}

/* Choose the type, and unlink the entries that are removed or of a hidden type. */
static void keep_survivors(struct convergent *joined)
{
    static_assert(VALUE_SET < VALUE_ZSET && VALUE_ZSET < VALUE_HASH,
                  "the order in which types hide");

    for (const struct element *element = joined->first; element != NULL; element = element->next) {
        for (const struct entry *entry = element->entries; entry != NULL; entry = entry->next) {
            if (!is_removed(entry)) {
                joined->type = MAX(joined->type, entry->type);
            }
        }
    }
    for (struct element *element = joined->first; element != NULL; element = element->next) {
        for (struct entry **link = &element->entries; *link != NULL;) {
            if (is_removed(*link) || (*link)->type != joined->type) {
                *link = (*link)->next;
            } else {
                link = &(*link)->next;
            }
        }
    }
}

static int compare_versions(const void *a, const void *b)
{
    return version_compare_rank(a, b);
}

struct convergent *convergent_join(const struct object *object, int64_t wall_ms,
                                   struct arena *arena)
{
    struct convergent *joined = arena_alloc(arena, sizeof(*joined));
    struct header *headers = ARENA_ARRAY(arena, struct header, object->versions_count);
    const struct object sorted = object_clone(object, arena);
    uint32_t count = 0;

    *joined = (struct convergent){
        .arena = arena, .wall_ms = wall_ms, .floor = object_floor(object), .last = &joined->first};
    /* The order of the elements must not depend on that of the read responses. */
    qsort(sorted.versions, sorted.versions_count, sizeof(sorted.versions[0]), compare_versions);
    for (uint32_t i = 0; i < sorted.versions_count; i++) {
        joined->newest = sorted.versions[i];
        if (sorted.versions[i].kind == VERSION_CONVERGENT) {
            headers[count++] = header_of(&sorted.versions[i]);
        }
    }
    join_ttls(joined, headers, count);
    const struct writer **writers = join_writers(joined, headers, count);
    for (uint32_t i = 0; i < count; writers += headers[i++].writers_count) {
        gather_entries(joined, headers[i], writers);
    }
    keep_survivors(joined);
    return joined;
}

bool convergent_needs_compaction(const struct object *object, int64_t wall_ms, struct arena *arena)
{
    if (!object_has_convergent(object) || object_winner(object, wall_ms) != NULL) {
        return false;
    }
    const struct convergent *joined = convergent_join(object, wall_ms, arena);
    return (joined->type == VALUE_STRING && !MUTANT(convergent_empty_kept)) ||
           joined->floor > object_floor(object);
}

uint64_t convergent_timestamp(const struct convergent *joined)
{
    return MAX(joined->newest.timestamp, MUTANT(convergent_write_below_floor) ? 0 : joined->floor);
}

/* -- The values of elements (rules 5 and 6 of model/convergent_model.py). */

/* Convert a value to an exact decimal. Return false if it is no finite number. A score gets at
 * least 17 significant digits, from which strtod restores it. */
static bool decimal_of(const struct convergent *joined, struct bytes value, struct bytes *out)
{
    double score = elements_score(value);
    int exponent;

    if (joined->type != VALUE_ZSET) {
        return number_of(value, joined->arena, out);
    }
    if (!isfinite(score)) {
        return false;
    }
    (void)frexp(score, &exponent);
    *out = bytes_of(arena_printf(joined->arena, "%.*f", MAX(19 - exponent * 301 / 1000, 0), score));
    return true;
}

/* Return the entry with the latest value of an element, or NULL if it has only sums. */
static const struct entry *latest_of(const struct element *element)
{
    const struct entry *latest = NULL;

    for (const struct entry *entry = element->entries; entry != NULL; entry = entry->next) {
        if (!entry->is_sum &&
            (latest == NULL || entry->timestamp > latest->timestamp ||
             (entry->timestamp == latest->timestamp && entry->writer > latest->writer))) {
            latest = entry;
        }
    }
    return latest;
}

/* Add the sums of an element to its latest value. Return false if that value is no number. */
static bool total_of(const struct convergent *joined, const struct element *element,
                     struct bytes *out)
{
    const struct entry *latest = latest_of(element);
    struct bytes total = BYTES_LITERAL("0");

    if (latest != NULL && !decimal_of(joined, latest->value, &total)) {
        return false;
    }
    for (const struct entry *entry = element->entries; entry != NULL; entry = entry->next) {
        if (entry->is_sum) {
            total = number_add(total, entry->value, joined->arena);
        }
    }
    *out = total;
    return true;
}

static struct bytes value_of(const struct convergent *joined, const struct element *element)
{
    const struct entry *sum = element->entries;
    struct bytes total;

    while (sum != NULL && !sum->is_sum) {
        sum = sum->next;
    }
    if (sum == NULL || !total_of(joined, element, &total)) {
        return latest_of(element)->value;
    }
    if (joined->type != VALUE_ZSET) {
        return total;
    }
    uint8_t *score = arena_alloc(joined->arena, ELEMENTS_SCORE_SIZE);
    elements_set_score(
        score, strtod(arena_printf(joined->arena, "%.*s", (int)total.size, total.data), NULL));
    return (struct bytes){score, ELEMENTS_SCORE_SIZE};
}

const struct version *convergent_show(struct convergent *joined)
{
    struct buf out;

    if (joined->type == VALUE_STRING) {
        return NULL;
    }
    buf_init(&out, SIZE_MAX);
    buf_put_u8(&out, ELEMENTS_MARK);
    for (const struct element *element = joined->first; element != NULL; element = element->next) {
        if (element->entries != NULL) {
            buf_put_sized(&out, element->name);
            buf_put_sized(&out, value_of(joined, element));
        }
    }
    struct version shown = {.dot = joined->newest.dot,
                            .timestamp = joined->newest.timestamp,
                            .expiry_ms = joined->ttl.expiry_ms,
                            .kind = VERSION_CONVERGENT,
                            .type = joined->type};
    finish_payload(&shown, &out, joined->arena);
    return arena_copy(joined->arena, &shown, sizeof(shown));
}

/* -- Writes (rules 2 and 5 to 8 of model/convergent_model.py). */

static bool is_in_context(const struct convergent *joined, const struct writer *writer)
{
    return writer->copies > 0 && writer->last > joined->floor;
}

/* Extend the actor's latest writer to `timestamp`, or start one. A writer that the join lacks may
 * have been lost with the local record, and the new version must not claim to include it. */
static const struct writer *extend_writer(struct convergent *joined, uint64_t actor,
                                          uint64_t timestamp)
{
    struct writer *own = NULL;

    for (uint32_t i = 0; i < joined->writers_count; i++) {
        struct writer *writer = &joined->writers[i];
        if (writer->actor == actor && is_in_context(joined, writer) &&
            (own == NULL || writer->last > own->last)) {
            own = writer;
        }
    }
    if (own == NULL) {
        own = &joined->writers[joined->writers_count++];
        *own = (struct writer){.actor = actor, .first = timestamp, .copies = 1};
    }
    own->last = timestamp;
    return own;
}

/* Add the difference between the element's value and `result` to the writer's sum. Return false,
 * and change nothing, if one of them is no finite number. */
static bool increment(struct convergent *joined, struct element *element,
                      const struct writer *writer, struct bytes result)
{
    struct entry *sum = element->entries;
    struct bytes before, after;

    if (!total_of(joined, element, &before) || !decimal_of(joined, result, &after)) {
        return false;
    }
    while (sum != NULL && !(sum->is_sum && sum->writer == writer)) {
        sum = sum->next;
    }
    if (sum == NULL) {
        sum = add_entry(joined, element,
                        (struct entry){.writer = writer,
                                       .timestamp = writer->last,
                                       .value = BYTES_LITERAL("0"),
                                       .is_sum = true});
    }
    if (MUTANT(convergent_sum_new_timestamp)) {
        sum->timestamp = writer->last;
    }
    sum->value =
        number_add(sum->value, number_subtract(after, before, joined->arena), joined->arena);
    return true;
}

static void apply_change(struct convergent *joined, const struct edit_change *change,
                         const struct writer *writer)
{
    struct element *element = element_of(joined, change->element.name);
    struct bytes value = change->element.value;

    if (change->kind == EDIT_INCREMENT && increment(joined, element, writer, value)) {
        return;
    }
    element->entries = NULL;
    if (change->kind != EDIT_REMOVE) {
        (void)add_entry(
            joined, element,
            (struct entry){.writer = writer, .timestamp = writer->last, .value = value});
    }
}

static void set_ttl(struct convergent *joined, const struct writer *writer, int64_t expiry_ms)
{
    int64_t now_ms = MIN(MAX(joined->wall_ms, (int64_t)0), (int64_t)(writer->last >> 16));

    joined->ttl = (struct ttl){
        .timestamp = writer->last,
        .actor = writer->actor,
        .expiry_ms = expiry_ms,
        .since_ms = joined->ttl.timestamp != 0 && !MUTANT(convergent_ttl_series_forgotten)
                        ? MIN(joined->ttl.since_ms, now_ms)
                        : now_ms,
    };
}

static void encode(struct convergent *joined, struct buf *out)
{
    struct buf writers = arena_buf(joined->arena, (size_t)joined->writers_count * WRITER_SIZE);
    struct header header = {.type = joined->type, .floor = joined->floor, .ttl = joined->ttl};

    for (uint32_t i = 0; i < joined->writers_count; i++) {
        struct writer *writer = &joined->writers[i];
        if (is_in_context(joined, writer)) {
            writer->number = header.writers_count++;
            buf_put_be64(&writers, writer->actor);
            buf_put_be64(&writers, writer->first);
            buf_put_be64(&writers, writer->last);
        }
    }
    header.writers = buf_bytes(&writers);
    put_header(&header, out);
    for (const struct element *element = joined->first; element != NULL; element = element->next) {
        for (const struct entry *entry = element->entries; entry != NULL; entry = entry->next) {
            buf_put_sized(out, element->name);
            buf_put_varint(out, 2 * (uint64_t)entry->writer->number + entry->is_sum);
            buf_put_varint(out, entry->timestamp - entry->writer->first);
            buf_put_sized(out, entry->value);
        }
    }
}

struct version convergent_write(struct convergent *joined, const struct edit *edit, struct dot dot,
                                uint64_t timestamp, struct arena *arena)
{
    struct version version = {.dot = dot, .timestamp = timestamp, .kind = VERSION_CONVERGENT};
    struct buf out;

    ASSERT(timestamp > convergent_timestamp(joined));
    ASSERT(edit->type >= VALUE_SET);
    ASSERT(edit->type <= VALUE_HASH);
    if (edit->replaces || (joined->type != VALUE_STRING && joined->type != edit->type)) {
        *joined = (struct convergent){.arena = joined->arena,
                                      .wall_ms = joined->wall_ms,
                                      .newest = {.dot = dot},
                                      .floor = timestamp - 1,
                                      .writers = joined->writers,
                                      .last = &joined->first};
    }
    const struct writer *writer = extend_writer(joined, dot.actor, timestamp);
    if (edit->sets_expiry) {
        set_ttl(joined, writer, edit->expiry_ms);
    } else if (joined->type == VALUE_STRING && joined->ttl.timestamp != 0 &&
               !MUTANT(convergent_creation_keeps_ttl)) {
        set_ttl(joined, writer, 0); /* The TTL belongs to a collection that has been emptied. */
    }
    joined->type = edit->type;
    for (uint32_t i = 0; i < edit->changes_count; i++) {
        apply_change(joined, &edit->changes[i], writer);
    }
    buf_init(&out, SIZE_MAX);
    encode(joined, &out);
    finish_payload(&version, &out, arena);
    version.expiry_ms = joined->ttl.expiry_ms;
    return version;
}
