#include "keyspace/undo/flush_reader.h"

#include "base/hash.h"
#include "base/map.h"
#include "base/mutant.h"
#include "keyspace/undo/rules.h"
#include "quorum/record/flush_record.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <stdlib.h>

enum {
    ARENA_BLOCK_SIZE = 16 * 1024, /* Holds the versions of an ordinary key. */
    CLUSTER_FLUSH_MS = 10000,     /* A client in cluster mode flushes all nodes within this time. */
    LABEL_MEMBER_MASK = 0xffff,   /* See flush_record_label. */
    /* A test suite leaves the records of many flushes of which nothing is kept. Each costs memory
     * for all its partitions, so only the newest are listed. */
    GONE_MAX = 4096,
};

struct flush_source {
    bool is_listed;
    uint16_t member;
    uint64_t room_bytes;     /* What the restored keys may still take of its disk. */
    uint32_t next_partition; /* Of the list that is being read. */
};

/* -- Listing. */

struct list_header {
    uint16_t member;
    uint64_t partitions_count, next_partition, room_bytes;
};

static struct list_header read_header(struct reader *in)
{
    struct list_header header = {.member = reader_be16(in)};

    header.partitions_count = reader_varint(in);
    header.next_partition = reader_varint(in);
    /* The logs and other clients also take space during an undo, so the keys get only half. */
    header.room_bytes = reader_varint(in) / 2;
    return header;
}

/* Read the start of a list. Return false if it is malformed or from another cluster. */
static bool read_list_header(struct flush_reader *reader, struct flush_source *source,
                             struct reader *in)
{
    const struct list_header header = read_header(in);
    uint64_t partitions_count = header.partitions_count, next = header.next_partition;

    if (in->failed || partitions_count == 0 || partitions_count > SLOTS_COUNT ||
        next > partitions_count || next <= source->next_partition ||
        (reader->partitions_count != 0 && reader->partitions_count != partitions_count)) {
        return false;
    }
    for (const struct flush_source *other = reader->sources; other < source; other++) {
        if (other->is_listed && other->member == header.member) {
            return false; /* Two addresses lead to one member, which must not count twice. */
        }
    }
    reader->partitions_count = (uint32_t)partitions_count;
    source->member = header.member;
    source->room_bytes = header.room_bytes;
    source->next_partition = (uint32_t)next;
    return true;
}

/* Append the struct flush_copy of each flush of a source, whose first request has been sent. */
static void list_source(struct flush_reader *reader, unsigned index, struct buf *copies)
{
    struct flush_source *source = &reader->sources[index];
    struct arena arena;
    struct bytes body;

    arena_init(&arena, ARENA_BLOCK_SIZE);
    while (!source->is_listed && reader->io.receive(reader->io.context, index, &arena, &body)) {
        struct reader in = reader_of(body);
        struct flush_copy copy = {.source = index};
        if (!read_list_header(reader, source, &in)) {
            break;
        }
        while (reader_left(&in) > 0 && kept_flush_decode(&in, &copy.kept)) {
            copy.member = source->member;
            copy.is_failed = copy.kept.partition >= reader->partitions_count;
            buf_put(copies, &copy, sizeof(copy));
        }
        source->is_listed = source->next_partition == reader->partitions_count;
        if (!source->is_listed) {
            reader->io.send(reader->io.context, index,
                            &(struct kept_request){KEPT_LIST, .partition = source->next_partition});
        }
        arena_reset(&arena);
    }
    arena_release(&arena);
}

static void list_sources(struct flush_reader *reader, struct buf *copies)
{
    for (unsigned i = 0; i < reader->sources_count; i++) {
        reader->sources[i].is_listed = false;
        reader->sources[i].next_partition = 0;
        reader->io.send(reader->io.context, i, &(struct kept_request){.action = KEPT_LIST});
    }
    for (unsigned i = 0; i < reader->sources_count; i++) {
        list_source(reader, i, copies);
    }
}

static int compare_u64(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* -- The records of flushes. */

/* Return `key` followed by `size` more bytes, from `arena`. */
static struct bytes extend(struct arena *arena, struct bytes key, const char *bytes, size_t size)
{
    struct buf longer = arena_buf(arena, key.size + size);

    buf_put_bytes(&longer, key);
    buf_put(&longer, bytes, size);
    return buf_bytes(&longer);
}

static void request_records(struct flush_reader *reader, unsigned source, struct bytes from,
                            struct arena *arena)
{
    const struct bytes to = key_at_database(arena, flush_record_slot(), FLUSH_RECORDS_DATABASE + 1);

    reader->io.send(reader->io.context, source,
                    &(struct kept_request){KEPT_SCAN, .from = from, .to = to});
}

/* Append each struct flush_record of a source, whose first request has been sent. */
static void receive_records(struct flush_reader *reader, unsigned source, struct arena *arena,
                            struct buf *records)
{
    struct bytes body;

    for (bool has_more = true;
         has_more && reader->io.receive(reader->io.context, source, arena, &body);) {
        struct reader in = reader_of(body);
        struct bytes key = {NULL, 0};
        has_more = reader_u8(&in) != 0;
        while (reader_left(&in) > 0 && !in.failed) {
            struct object object;
            struct flush_record record;
            key = reader_sized(&in);
            const struct bytes stored = reader_sized(&in);
            const struct version *top =
                !in.failed && object_decode(stored, key, arena, &object) == OK ? object_top(&object)
                                                                               : NULL;
            if (top != NULL && flush_record_decode(top->payload, &record)) {
                buf_put(records, &record, sizeof(record));
            }
        }
        has_more = has_more && key.size > 0 && !in.failed;
        if (has_more) {
            request_records(reader, source, extend(arena, key, "", 1), arena);
        }
    }
}

static int compare_records(const void *first, const void *second)
{
    const struct flush_record *a = first, *b = second;

    return a->timestamp != b->timestamp ? compare_u64(b->timestamp, a->timestamp)
                                        : compare_u64(a->label, b->label);
}

/* Append the struct flush_record of all sources, the newest first. They point into `arena`. */
static void read_records(struct flush_reader *reader, struct arena *arena, struct buf *records)
{
    const struct bytes from = key_at_database(arena, flush_record_slot(), FLUSH_RECORDS_DATABASE);

    for (unsigned i = 0; i < reader->sources_count; i++) {
        request_records(reader, i, from, arena);
    }
    for (unsigned i = 0; i < reader->sources_count; i++) {
        receive_records(reader, i, arena, records);
    }
    if (records->size > 0) {
        qsort(records->data, records->size / sizeof(struct flush_record),
              sizeof(struct flush_record), compare_records);
    }
}

/* Return the key under which a set has a command's partition, or with SLOTS_COUNT the command. */
static uint64_t hash_of(uint64_t label, uint32_t partition)
{
    uint8_t name[8];

    be64_set(name, label);
    return hash_seeded((struct bytes){name, sizeof(name)}, partition);
}

/* Append a failed copy for each partition of the record that is not in the set `kept`. */
static void add_missing(const struct flush_reader *reader, const struct flush_record *record,
                        const struct map *kept, struct buf *copies)
{
    for (uint32_t p = 0; p < reader->partitions_count && p / 8 < record->partitions.size; p++) {
        if ((record->partitions.data[p / 8] >> p % 8 & 1) != 0 &&
            map_get(kept, hash_of(record->label, p)) == NULL && !MUTANT(undo_ignores_record)) {
            const struct flush_copy copy = {.kept = {.partition = (uint16_t)p,
                                                     .wall_ms = (int64_t)(record->timestamp >> 16),
                                                     .range = {.timestamp = record->timestamp,
                                                               .label = record->label,
                                                               .database = record->database}},
                                            .is_failed = true};
            buf_put(copies, &copy, sizeof(copy));
        }
    }
}

/* Complete `copies`, an array of struct flush_copy, with what the records say. */
static void apply_records(struct flush_reader *reader, const struct flush_record *records,
                          size_t count, struct buf *copies)
{
    struct map kept = {0}, recorded = {0};
    unsigned gone_count = 0;

    for (size_t at = 0; at < copies->size; at += sizeof(struct flush_copy)) {
        const struct flush_copy *copy = (const void *)(copies->data + at);
        (void)map_set(&kept, hash_of(copy->kept.range.label, copy->kept.partition), reader);
        (void)map_set(&kept, hash_of(copy->kept.range.label, SLOTS_COUNT), reader);
    }
    for (const struct flush_record *record = records; record < records + count; record++) {
        uint64_t command = hash_of(record->label, SLOTS_COUNT);
        if (record->label == 0 && record->database < QUORUM_DATABASES) {
            int64_t *latest_ms = &reader->transaction_ms[record->database];
            *latest_ms = MAX(*latest_ms, (int64_t)(record->timestamp >> 16));
        } else if (map_set(&recorded, command, reader) == NULL &&
                   (map_get(&kept, command) != NULL || gone_count++ < GONE_MAX)) {
            add_missing(reader, record, &kept, copies);
        }
    }
    for (size_t at = 0; at < copies->size; at += sizeof(struct flush_copy)) {
        struct flush_copy *copy = (void *)(copies->data + at);
        copy->is_recorded =
            map_get(&recorded, hash_of(copy->kept.range.label, SLOTS_COUNT)) != NULL;
    }
    map_release(&kept);
    map_release(&recorded);
}

static void add_records(struct flush_reader *reader, struct buf *copies)
{
    struct arena arena;
    struct buf records;

    arena_init(&arena, ARENA_BLOCK_SIZE);
    buf_init(&records, SIZE_MAX);
    read_records(reader, &arena, &records);
    if (records.size > 0) {
        apply_records(reader, (const void *)records.data,
                      records.size / sizeof(struct flush_record), copies);
    }
    buf_release(&records);
    arena_release(&arena);
}

/* -- Flushes and their parts. */

/* The result is 0 for two copies of one part. */
static int compare_parts_of(const struct kept_flush *a, const struct kept_flush *b)
{
    if (a->partition != b->partition) {
        return compare_u64(a->partition, b->partition);
    }
    if (a->range.timestamp != b->range.timestamp) {
        return compare_u64(b->range.timestamp, a->range.timestamp);
    }
    return compare_u64(a->range.label, b->range.label);
}

static int compare_copies(const void *first, const void *second)
{
    const struct flush_copy *a = first, *b = second;
    int order = compare_parts_of(&a->kept, &b->kept);

    return order != 0 ? order : compare_u64(a->source, b->source);
}

static const struct range_tombstone *range_of(const struct flush_part *part)
{
    return &part->copies[0].kept.range;
}

static int compare_by_time(const void *a, const void *b)
{
    int order = compare_u64(range_of(b)->timestamp, range_of(a)->timestamp);

    return order != 0 ? order
                      : compare_copies(((const struct flush_part *)a)->copies,
                                       ((const struct flush_part *)b)->copies);
}

static int compare_by_flush(const void *first, const void *second)
{
    const struct flush_copy *a = ((const struct flush_part *)first)->copies;
    const struct flush_copy *b = ((const struct flush_part *)second)->copies;

    return a->flush != b->flush ? compare_u64(a->flush, b->flush) : compare_copies(a, b);
}

/* In cluster mode, a client sends one command to each node. Return true if commands[count] belongs
 * to the same series as those of `last`: it is close in time, and went to yet another node. */
static bool continues_last(const struct listed_flush *last, const struct flush_command *commands,
                           uint32_t count)
{
    const struct flush_command *command = &commands[count];
    uint64_t member = command->label & LABEL_MEMBER_MASK;

    if (member == 0 || last->database != command->database ||
        last->wall_ms - command->wall_ms > CLUSTER_FLUSH_MS) {
        return false;
    }
    for (; count > 0 && commands[count - 1].flush == command[-1].flush; count--) {
        uint64_t other = commands[count - 1].label & LABEL_MEMBER_MASK;
        if (other == 0 || other == member) {
            return false;
        }
    }
    return true;
}

uint32_t flush_reader_list_command(struct flush_command *commands, uint32_t index,
                                   struct listed_flush *flushes)
{
    struct flush_command *command = &commands[index];
    uint32_t count = index > 0 ? command[-1].flush + 1 : 0;

    if (count == 0 || !continues_last(&flushes[count - 1], commands, index)) {
        uint8_t name[9] = {[8] = command->database};
        be64_set(name, command->label);
        flushes[count++] =
            (struct listed_flush){.id = (uint32_t)hash_xxh3((struct bytes){name, sizeof(name)}),
                                  .database = command->database,
                                  .wall_ms = command->wall_ms};
    }
    command->flush = count - 1;
    return count;
}

/* Create the listed flushes, and tell each copy its own. The parts are in the order of time. */
static void group_parts(struct flush_reader *reader, uint32_t parts_count)
{
    struct flush_command *commands = mem_alloc_zero(parts_count + 1, sizeof(*commands));
    uint32_t count = 0;

    for (struct flush_part *part = reader->parts; part < reader->parts + parts_count; part++) {
        const struct kept_flush *kept = &part->copies[0].kept;
        uint32_t at = count;
        while (at > 0 && (commands[at - 1].label != kept->range.label ||
                          commands[at - 1].database != kept->range.database)) {
            at--;
        }
        if (at == 0) {
            commands[count] = (struct flush_command){kept->range.label, kept->range.database,
                                                     .wall_ms = kept->wall_ms};
            reader->flushes_count = flush_reader_list_command(commands, count, reader->flushes);
            at = ++count;
        }
        for (unsigned i = 0; i < part->count; i++) {
            part->copies[i].flush = commands[at - 1].flush;
        }
    }
    mem_free(commands);
}

/* Return true if so many members have failed, have gone or have given the flush up that they could
 * be all replicas of a partition. */
static bool lacks_replica_set(const struct flush_reader *reader, const struct listed_flush *flush)
{
    enum { NAMED = 1, LISTED = 2, HAS_COPY = 4 };
    uint8_t *members = mem_alloc_zero(QUORUM_MEMBER_NONE + 1, 1);
    unsigned failed_count = 0, gone_count = 0, empty_count = 0, replicas_count = REPLICA_SET_MAX;

    for (uint32_t p = flush->first_part; p < flush->first_part + flush->parts_count; p++) {
        for (unsigned i = 0; i < reader->parts[p].count; i++) {
            const struct flush_copy *copy = &reader->parts[p].copies[i];
            members[copy->member] |= HAS_COPY;
            replicas_count = MIN(replicas_count, copy->kept.replicas.count);
            for (unsigned j = 0; j < copy->kept.replicas.count; j++) {
                members[copy->kept.replicas.members[j]] |= NAMED;
            }
        }
    }
    for (unsigned i = 0; i < reader->sources_count; i++) {
        failed_count += !reader->sources[i].is_listed;
        members[reader->sources[i].member] |= reader->sources[i].is_listed ? LISTED : 0;
    }
    for (unsigned member = 0; member <= QUORUM_MEMBER_NONE; member++) {
        gone_count += members[member] == NAMED;
        empty_count += members[member] == (NAMED | LISTED);
    }
    mem_free(members);
    return empty_count + MAX(failed_count, gone_count) >= replicas_count;
}

/* Without the record of a flush, a partition that has no copy may have been empty or may have lost
 * its copies. Release 2.0 writes no records, and would always get that warning. Its flushes
 * therefore get it only if enough members are missing to explain the loss. */
static bool may_lack_parts(const struct flush_reader *reader, const struct listed_flush *flush)
{
    const struct flush_part *parts = &reader->parts[flush->first_part];
    uint32_t partitions_count = 0;
    bool lacks_record = false, expects_record = false;

    for (uint32_t p = 0; p < flush->parts_count; p++) {
        const struct flush_copy *copy = parts[p].copies;
        partitions_count += p == 0 || parts[p - 1].copies->kept.partition != copy->kept.partition;
        if (!copy->is_recorded) {
            lacks_record = true;
            expects_record = expects_record || flush_record_is_expected(copy->kept.range.label);
        }
    }
    return lacks_record && partitions_count < reader->partitions_count &&
           (expects_record || lacks_replica_set(reader, flush));
}

static void list_flushes(struct flush_reader *reader)
{
    uint32_t count = 0;

    reader->parts = mem_alloc_zero(reader->copies_count + 1, sizeof(*reader->parts));
    reader->flushes = mem_alloc_zero(reader->copies_count + 1, sizeof(*reader->flushes));
    qsort(reader->copies, reader->copies_count, sizeof(*reader->copies), compare_copies);
    for (uint32_t i = 0; i < reader->copies_count; i++) {
        struct flush_copy *copy = &reader->copies[i];
        if (i == 0 || compare_parts_of(&copy[-1].kept, &copy->kept) != 0) {
            reader->parts[count++].copies = copy;
        }
        reader->parts[count - 1].count++;
    }
    qsort(reader->parts, count, sizeof(*reader->parts), compare_by_time);
    group_parts(reader, count);
    qsort(reader->parts, count, sizeof(*reader->parts), compare_by_flush);
    for (uint32_t p = 0; p < count; p++) {
        const struct flush_part *part = &reader->parts[p];
        struct listed_flush *flush = &reader->flushes[part->copies[0].flush];
        if (flush->parts_count == 0) {
            flush->first_part = p;
        }
        flush->parts_count++;
        flush->keys_count += undo_count_keys(part);
        flush->lacking_count += !undo_copies_suffice(part, undo_is_present);
        for (unsigned i = 0; i < part->count; i++) {
            flush->stored_size += part->copies[i].kept.stored_size;
            flush->is_kept = flush->is_kept || part->copies[i].kept.number != 0;
        }
    }
    for (uint32_t i = 0; i < reader->flushes_count; i++) {
        reader->flushes[i].may_lack_parts = may_lack_parts(reader, &reader->flushes[i]);
    }
}

void flush_reader_init(struct flush_reader *reader, unsigned sources_count, struct flush_io io)
{
    struct buf copies;

    *reader = (struct flush_reader){
        .io = io,
        .sources_count = sources_count,
        .sources = mem_alloc_zero(sources_count + 1, sizeof(*reader->sources))};
    buf_init(&copies, SIZE_MAX);
    list_sources(reader, &copies);
    add_records(reader, &copies);
    reader->copies_count = (uint32_t)(copies.size / sizeof(*reader->copies));
    reader->copies = mem_alloc_zero(reader->copies_count + 1, sizeof(*reader->copies));
    if (copies.size > 0) {
        memcpy(reader->copies, copies.data, copies.size);
    }
    buf_release(&copies);
    list_flushes(reader);
}

void flush_reader_release(struct flush_reader *reader)
{
    for (uint32_t i = 0; i < reader->copies_count; i++) {
        kept_flush_release(&reader->copies[i].kept);
    }
    mem_free(reader->copies);
    mem_free(reader->parts);
    mem_free(reader->flushes);
    mem_free(reader->sources);
}

uint16_t flush_reader_partition(const struct flush_reader *reader, uint32_t part)
{
    return reader->parts[part].copies[0].kept.partition;
}

bool flush_reader_is_kept_by(const struct flush_reader *reader, const struct listed_flush *flush,
                             unsigned source)
{
    for (uint32_t p = flush->first_part; p < flush->first_part + flush->parts_count; p++) {
        for (unsigned i = 0; i < reader->parts[p].count; i++) {
            const struct flush_copy *copy = &reader->parts[p].copies[i];
            if (copy->source == source && !copy->is_failed) {
                return true;
            }
        }
    }
    return false;
}

/* Return the first copy of `partition` or of a later one. */
static struct flush_copy *seek_copies(const struct flush_reader *reader, uint16_t partition)
{
    struct flush_copy *low = reader->copies, *high = low + reader->copies_count;

    while (low < high) {
        struct flush_copy *middle = low + (high - low) / 2;
        if (middle->kept.partition < partition) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Update a copy from a later list. */
static void update_copy(struct flush_reader *reader, const struct flush_copy *listed)
{
    for (struct flush_copy *copy = seek_copies(reader, listed->kept.partition);
         copy < reader->copies + reader->copies_count &&
         copy->kept.partition == listed->kept.partition;
         copy++) {
        if (copy->source == listed->source && copy->kept.number == listed->kept.number) {
            copy->kept.state = listed->kept.state;
            copy->kept.stored_size = listed->kept.stored_size;
            copy->is_failed = false;
        }
    }
}

void flush_reader_refresh(struct flush_reader *reader)
{
    struct buf copies;

    for (uint32_t i = 0; i < reader->copies_count; i++) {
        reader->copies[i].is_failed = true;
    }
    buf_init(&copies, SIZE_MAX);
    list_sources(reader, &copies);
    for (size_t at = 0; at < copies.size; at += sizeof(struct flush_copy)) {
        struct flush_copy listed;
        memcpy(&listed, copies.data + at, sizeof(listed));
        update_copy(reader, &listed);
        kept_flush_release(&listed.kept);
    }
    buf_release(&copies);
}

bool flush_reader_must_wait(const struct flush_reader *reader, uint32_t index)
{
    return undo_must_wait(&reader->parts[index]);
}

void flush_reader_keep_alive(struct flush_reader *reader)
{
    const struct kept_request nothing = {KEPT_SCAN, .from = BYTES_LITERAL("\xfe"),
                                         .to = BYTES_LITERAL("\xff")};
    struct arena arena;
    struct bytes body;

    arena_init(&arena, ARENA_BLOCK_SIZE);
    for (unsigned i = 0; i < reader->sources_count; i++) {
        reader->io.send(reader->io.context, i, &nothing);
    }
    for (unsigned i = 0; i < reader->sources_count; i++) {
        (void)reader->io.receive(reader->io.context, i, &arena, &body);
    }
    arena_release(&arena);
}

/* -- Disk space. */

/* Estimate the space that the restored keys take. The entries lack the pages that are still live,
 * and the logical size leaves out the overhead of records, so the larger of the two counts. */
static uint64_t size_of(const struct flush_copy *copy)
{
    return copy->is_failed ? 0 : MAX(copy->kept.stored_size, copy->kept.flushed_size);
}

bool flush_reader_take_room(struct flush_reader *reader, uint32_t index)
{
    const struct flush_part *part = &reader->parts[index];

    for (const struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        if (size_of(copy) > reader->sources[copy->source].room_bytes) {
            return false;
        }
    }
    for (const struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        uint64_t *room_bytes = &reader->sources[copy->source].room_bytes;
        *room_bytes -= MIN(size_of(copy), *room_bytes);
    }
    return true;
}

void flush_reader_release_part(struct flush_reader *reader, uint32_t index)
{
    const struct flush_part *part = &reader->parts[index];
    struct arena arena;
    struct bytes body;

    for (unsigned i = 0; i < part->count; i++) {
        if (part->copies[i].kept.has_foreign_pages) {
            return;
        }
    }
    arena_init(&arena, ARENA_BLOCK_SIZE);
    for (struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        reader->io.send(reader->io.context, copy->source,
                        &(struct kept_request){KEPT_RELEASE, .partition = copy->kept.partition,
                                               .number = copy->kept.number});
        (void)reader->io.receive(reader->io.context, copy->source, &arena, &body);
        copy->is_failed = true;
    }
    arena_release(&arena);
}

/* -- Keys. */

/* The position in the entries of one copy. */
struct cursor {
    struct flush_copy *copy;
    struct arena arena;
    struct reader in;
    bool has_more;
    struct bytes entry_key, record; /* The key is empty at the end. */
};

static struct bytes key_of(const struct cursor *cursor)
{
    return (struct bytes){cursor->entry_key.data, cursor->entry_key.size - KEPT_SUFFIX_SIZE};
}

/* Request the entries after the current one. */
static void cursor_request(struct flush_reader *reader, struct cursor *cursor)
{
    const struct kept_flush *kept = &cursor->copy->kept;

    reader->io.send(reader->io.context, cursor->copy->source,
                    &(struct kept_request){KEPT_SCAN, kept->partition, kept->number,
                                           extend(&cursor->arena, cursor->entry_key, "", 1),
                                           BYTES_LITERAL("\xff")});
}

static void cursor_receive(struct flush_reader *reader, struct cursor *cursor)
{
    struct bytes body = {NULL, 0};

    arena_reset(&cursor->arena);
    cursor->copy->is_failed =
        !reader->io.receive(reader->io.context, cursor->copy->source, &cursor->arena, &body);
    cursor->in = reader_of(body);
    cursor->has_more = reader_u8(&cursor->in) != 0 && reader_left(&cursor->in) > 0;
}

static void cursor_advance(struct flush_reader *reader, struct cursor *cursor)
{
    if (reader_left(&cursor->in) == 0 && cursor->has_more) {
        cursor_request(reader, cursor);
        cursor_receive(reader, cursor);
    }
    cursor->entry_key = (struct bytes){NULL, 0};
    if (reader_left(&cursor->in) > 0) {
        cursor->entry_key = reader_sized(&cursor->in);
        cursor->record = reader_sized(&cursor->in);
        cursor->in.failed |= cursor->entry_key.size <= KEY_PREFIX_SIZE + KEPT_SUFFIX_SIZE;
    }
    cursor->copy->is_failed |= cursor->in.failed;
    if (cursor->copy->is_failed) {
        cursor->entry_key.size = 0;
    }
}

/* Move the cursor past the entries of `key`, and join them in the object of its copy. */
static void cursor_take(struct flush_reader *reader, struct cursor *cursor, struct bytes key,
                        struct arena *arena)
{
    const struct dotset none = {0};

    object_init(&cursor->copy->object);
    cursor->copy->is_corrupt = false;
    for (; cursor->entry_key.size > 0 && bytes_equal(key_of(cursor), key);
         cursor_advance(reader, cursor)) {
        struct object entry;
        if (key_is_internal(key)) {
            continue;
        }
        if (object_decode(arena_copy_bytes(arena, cursor->record), key, arena, &entry) != OK) {
            cursor->copy->is_corrupt = true;
            continue;
        }
        for (uint32_t i = 0; i < entry.versions_count; i++) {
            const struct version *version = &entry.versions[i];
            if (undo_precedes(version, &cursor->copy->kept.range)) {
                (void)object_insert(&cursor->copy->object, &none, version, arena);
            }
        }
        for (uint32_t i = 0; i < entry.residual_count; i++) {
            object_drop(&cursor->copy->object, entry.residual[i], arena);
        }
    }
}

static enum flush_read verdict_of(const struct flush_part *part)
{
    if (undo_is_certain(part)) {
        return FLUSH_READ_DONE;
    }
    if (undo_copies_suffice(part, undo_is_readable)) {
        return FLUSH_READ_OVERTAKEN;
    }
    return FLUSH_READ_LACKING;
}

static enum flush_read visit_keys(struct flush_reader *reader, const struct flush_part *part,
                                  struct cursor *cursors, unsigned count,
                                  struct flush_visitor visitor, struct arena *arena)
{
    enum flush_read result = FLUSH_READ_DONE;

    for (;; arena_reset(arena)) {
        struct bytes key = {NULL, 0};
        for (unsigned i = 0; i < count; i++) {
            if (cursors[i].entry_key.size > 0 &&
                (key.size == 0 || bytes_compare(key_of(&cursors[i]), key) < 0)) {
                key = key_of(&cursors[i]);
            }
        }
        if (key.size == 0) {
            return MAX(result, verdict_of(part));
        }
        key = arena_copy_bytes(arena, key);
        bool are_intact = true;
        for (unsigned i = 0; i < count; i++) {
            cursor_take(reader, &cursors[i], key, arena);
            are_intact = are_intact && undo_is_readable(cursors[i].copy);
        }
        enum flush_read verdict = are_intact ? FLUSH_READ_DONE : verdict_of(part);
        result = MAX(result, verdict);
        if (verdict != FLUSH_READ_LACKING &&
            kept_flush_covers(&part->copies[0].kept, key_database(key))) {
            const struct object merged = undo_merge(part, key, arena);
            if (!visitor.visit(visitor.context, key, &merged)) {
                return FLUSH_READ_STOPPED;
            }
        }
    }
}

static enum flush_read scan_part(struct flush_reader *reader, const struct flush_part *part,
                                 struct flush_visitor visitor, struct arena *arena)
{
    struct cursor *cursors = mem_alloc_zero(part->count, sizeof(*cursors));
    unsigned count = 0;

    for (struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        if (undo_is_readable(copy)) {
            struct cursor *cursor = &cursors[count++];
            cursor->copy = copy;
            arena_init(&cursor->arena, ARENA_BLOCK_SIZE);
            cursor_request(reader, cursor);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        cursor_receive(reader, &cursors[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        cursor_advance(reader, &cursors[i]);
    }
    enum flush_read result = visit_keys(reader, part, cursors, count, visitor, arena);
    for (unsigned i = 0; i < count; i++) {
        cursors[i].copy->is_corrupt = false;
        arena_release(&cursors[i].arena);
    }
    mem_free(cursors);
    return result;
}

enum flush_read flush_reader_scan(struct flush_reader *reader, uint32_t index,
                                  struct flush_visitor visitor)
{
    const struct flush_part *part = &reader->parts[index];
    struct arena arena;

    if (!undo_copies_suffice(part, undo_is_readable)) {
        return FLUSH_READ_LACKING;
    }
    arena_init(&arena, ARENA_BLOCK_SIZE);
    enum flush_read result = scan_part(reader, part, visitor, &arena);
    arena_release(&arena);
    return result;
}

/* -- Pages. */

/* Keep the newest value among the records of `key` in a source's next reply. */
static void receive_page(struct flush_reader *reader, unsigned source, struct bytes key,
                         struct arena *arena, struct object *page)
{
    struct bytes body;

    if (!reader->io.receive(reader->io.context, source, arena, &body)) {
        return;
    }
    struct reader in = reader_of(body);
    for ((void)reader_u8(&in); reader_left(&in) > 0 && !in.failed;) {
        struct object object;
        (void)reader_sized(&in);
        const struct bytes record = reader_sized(&in);
        const struct version *top = !in.failed && object_decode(record, key, arena, &object) == OK
                                        ? object_top(&object)
                                        : NULL;
        if (top != NULL && !version_deletes(top) &&
            (page->versions_count == 0 || version_compare_rank(top, object_top(page)) > 0)) {
            *page = object;
        }
    }
}

/* The pages of one collection, and the copies in which they are looked up. */
struct page_lookup {
    const struct bytes *keys;
    struct object *objects;
    unsigned count;
    uint32_t flush;
    bool is_own; /* Use the copies of `flush`, or else all others. */
};

struct page_request {
    unsigned source, page;
};

/* Ask a copy for the pages that are still missing, and append each struct page_request to `sent`. A
 * page is live until the page collector gets to it, and then has an entry. The live record is
 * requested first, so a page that moves between the two requests is not missed. */
static void request_pages(struct flush_reader *reader, const struct page_lookup *lookup,
                          const struct flush_copy *copy, struct arena *arena, struct buf *sent)
{
    static const char AFTER_ENTRIES[] = "\xff\xff\xff\xff\xff\xff\xff\xff\xff";
    const uint64_t numbers[] = {0 /* the live records */, copy->kept.number};

    for (unsigned i = 0; i < lookup->count; i++) {
        for (size_t j = 0; j < ARRAY_COUNT(numbers) && lookup->objects[i].versions_count == 0;
             j++) {
            const struct kept_request request = {
                KEPT_SCAN, copy->kept.partition, numbers[j], lookup->keys[i],
                extend(arena, lookup->keys[i], AFTER_ENTRIES, sizeof(AFTER_ENTRIES) - 1)};
            reader->io.send(reader->io.context, copy->source, &request);
            buf_put(sent, &(struct page_request){copy->source, i}, sizeof(struct page_request));
        }
    }
}

/* All requests are sent before the first reply is awaited, so the members work in parallel. */
static void look_up(struct flush_reader *reader, const struct page_lookup *lookup,
                    struct arena *arena)
{
    uint16_t partition = slot_partition(key_slot(lookup->keys[0]), reader->partitions_count);
    const struct flush_copy *end = seek_copies(reader, (uint16_t)(partition + 1));
    struct buf sent;

    buf_init(&sent, SIZE_MAX);
    for (const struct flush_copy *copy = seek_copies(reader, partition); copy < end; copy++) {
        if (!copy->is_failed && (copy->flush == lookup->flush) == lookup->is_own) {
            request_pages(reader, lookup, copy, arena, &sent);
        }
    }
    for (size_t at = 0; at < sent.size; at += sizeof(struct page_request)) {
        const struct page_request *it = (const void *)(sent.data + at);
        receive_page(reader, it->source, lookup->keys[it->page], arena, &lookup->objects[it->page]);
    }
    buf_release(&sent);
}

void flush_reader_get_pages(struct flush_reader *reader, const struct listed_flush *flush,
                            const struct bytes *keys, unsigned count, struct arena *arena,
                            struct object *objects)
{
    struct page_lookup lookup = {keys, objects, count, (uint32_t)(flush - reader->flushes),
                                 .is_own = true};

    ASSERT(count >= 1);
    for (unsigned i = 0; i < count; i++) {
        object_init(&objects[i]);
    }
    look_up(reader, &lookup, arena);
    /* A collection that was written during a flush can survive it, and be ended by the next. Its
     * pages may then be among the entries of the other flush. */
    lookup.is_own = false;
    look_up(reader, &lookup, arena);
}
