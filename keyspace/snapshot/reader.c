#include "keyspace/snapshot/reader.h"

#include "base/mutant.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "ring/slot.h"

#include <stdlib.h>

enum {
    ARENA_BLOCK_SIZE = 16 * 1024,
    /* A partition that is not active gets one page of the log, and a few small batches. */
    SMALL_BATCH_DIVISOR = 8,
    SMALL_BATCHES_MAX = 4,
    PREFIXES_BYTES_MAX = 64 * 1024, /* A request ends with the prefix that exceeds this size. */
    AHEAD_COUNT_MAX = 1024,
    AHEAD_BYTES_MAX = 16 * 1024 * 1024,
    COLLECTION_BYTES_MAX = 48 * 1024 * 1024,
};

void snapshot_reader_init(struct snapshot_reader *reader, struct snapshot_sources *sources,
                          struct snapshot_io io)
{
    ASSERT(sources->partitions_count > 0);
    *reader = (struct snapshot_reader){.sources = sources};
    snapshot_commits_load(&reader->commits, sources, io);
    snapshot_calls_init(&reader->calls, sources->count, io);
}

void snapshot_reader_release(struct snapshot_reader *reader)
{
    snapshot_calls_release(&reader->calls);
    snapshot_commits_release(&reader->commits);
}

bool snapshot_reader_has_lost_source(const struct snapshot_reader *reader)
{
    for (unsigned i = 0; i < reader->sources->count; i++) {
        if (snapshot_calls_have_failed(&reader->calls, i)) {
            return true;
        }
    }
    return false;
}

/* Return the usable copies of a partition, without those of sources that have failed. */
static struct snapshot_copies live_copies(const struct snapshot_reader *reader, uint16_t partition)
{
    struct snapshot_copies copies = snapshot_sources_copies(reader->sources, partition);
    unsigned kept = 0;

    for (unsigned i = 0; i < copies.count; i++) {
        if (!snapshot_calls_have_failed(&reader->calls, copies.items[i].source)) {
            copies.items[kept++] = copies.items[i];
        }
    }
    copies.count = kept;
    return copies;
}

static struct snapshot_copies copies_of(const struct snapshot_reader *reader, struct bytes key)
{
    return live_copies(reader, slot_partition(key_slot(key), reader->sources->partitions_count));
}

/* Return the options for a full batch with pages. The caller sets the range. */
static struct snapshot_fetch_options
fetch_options(struct snapshot_reader *reader, struct snapshot_copies *copies, struct arena *arena)
{
    return (struct snapshot_fetch_options){.sources = reader->sources,
                                           .commits = &reader->commits,
                                           .calls = &reader->calls,
                                           .copies = copies,
                                           .arena = arena,
                                           .selection = {.has_pages = true,
                                                         .entries_max = SNAPSHOT_BATCH_ENTRIES,
                                                         .bytes_max = SNAPSHOT_BATCH_BYTES}};
}

static void complete_fetch(struct snapshot_fetch *fetch)
{
    for (bool is_complete = false; !is_complete;) {
        is_complete = snapshot_fetch_wait(fetch);
    }
}

/* Return true if a fetch has not failed. Otherwise record why it has. */
static bool check_fetch(struct snapshot_reader *reader, const struct snapshot_fetch *fetch)
{
    if (fetch->failure != SNAPSHOT_FAILURE_NONE) {
        reader->failure = fetch->failure;
        reader->failed_partition = fetch->options.copies->partition;
    }
    return fetch->failure == SNAPSHOT_FAILURE_NONE;
}

/* Return the least key above `key`. */
static struct bytes key_after(struct arena *arena, struct bytes key)
{
    struct buf next = arena_buf(arena, key.size + 1);

    buf_put_bytes(&next, key);
    buf_put_u8(&next, 0);
    return buf_bytes(&next);
}

/* -- One partition of a pass. */

/* The state of snapshot_reader_read. */
struct pass {
    struct snapshot_reader *reader;
    const struct bytes *cursors;
    struct snapshot_changes_visitor visitor;
    bool has_pages;
    /* How many partitions were opened, and how many of them were passed to visitor.begin. */
    uint32_t opened, begun;
    struct list open; /* The parts, by partition. */
    unsigned open_count;
    struct list waiting; /* The parts with requests in flight, in the order of these. */
};

/* An open partition. It lists its changes, begins, and then reads batch after batch. */
struct part {
    struct list open_link, waiting_link;
    bool has_begun;
    uint64_t asked_count; /* The pages of the log or, once it has begun, the batches. */
    struct snapshot_copies copies;
    struct snapshot_changes changes;
    size_t prefix_index; /* The first of changes.prefixes that is not finished. */
    struct buf from;     /* Where the next batch starts. */
    uint8_t end[2];
    struct snapshot_fetch fetch;
    struct arena arena; /* The memory of the fetch. */
};

static void part_open(struct pass *pass)
{
    struct snapshot_reader *reader = pass->reader;
    uint32_t partitions_count = reader->sources->partitions_count;
    uint16_t partition = (uint16_t)pass->opened++;
    struct part *part = mem_alloc_zero(1, sizeof(*part));

    part->copies = live_copies(reader, partition);
    snapshot_changes_init(&part->changes, reader->sources, &reader->commits, &reader->calls,
                          &part->copies,
                          pass->cursors != NULL ? pass->cursors[partition] : (struct bytes){0});
    buf_init(&part->from, SIZE_MAX);
    buf_put_be16(&part->from, slot_partition_first(partition, partitions_count));
    be16_set(part->end, slot_partition_first(partition + 1U, partitions_count));
    arena_init(&part->arena, ARENA_BLOCK_SIZE);
    list_init(&part->waiting_link);
    list_push_back(&pass->open, &part->open_link);
    pass->open_count++;
}

static void part_close(struct pass *pass, struct part *part)
{
    snapshot_fetch_cancel(&part->fetch);
    snapshot_changes_release(&part->changes);
    buf_release(&part->from);
    arena_release(&part->arena);
    list_remove(&part->open_link);
    list_remove(&part->waiting_link);
    pass->open_count--;
    mem_free(part);
}

static bool part_is_read(const struct part *part)
{
    return part->changes.replaced == SNAPSHOT_WHOLE
               ? bytes_equal(buf_bytes(&part->from), (struct bytes){part->end, sizeof(part->end)})
               : part->prefix_index == part->changes.prefixes_count;
}

static bool part_end(struct pass *pass, struct part *part)
{
    struct snapshot_reader *reader = pass->reader;
    struct buf cursor;

    if (!snapshot_sources_have_quorum(reader->sources, &part->copies) ||
        (MUTANT(backup_needs_all_sources) && snapshot_reader_has_lost_source(reader))) {
        /* A partition without changes needs no fetch, so nothing has checked its quorum yet. The
         * missing copies could hold acknowledged writes that the cursor lacks. */
        reader->failure = SNAPSHOT_FAILURE_QUORUM;
        reader->failed_partition = part->copies.partition;
        return false;
    }
    buf_init(&cursor, SIZE_MAX);
    snapshot_changes_put_cursor(&part->changes, &part->copies, &cursor);
    bool is_ok =
        pass->visitor.end(pass->visitor.context, part->copies.partition, buf_bytes(&cursor));
    buf_release(&cursor);
    part_close(pass, part);
    reader->partitions_done++;
    return is_ok;
}

/* Limit a fetch to as many of the unfinished prefixes as one request can have. */
static void select_prefixes(struct part *part, struct snapshot_fetch_options *options)
{
    const struct snapshot_changes *changes = &part->changes;
    size_t last = MIN(changes->prefixes_count, part->prefix_index + SNAPSHOT_PREFIXES_MAX);
    size_t index = part->prefix_index;
    struct buf list;

    buf_init(&list, SIZE_MAX);
    for (; index < last && list.size < PREFIXES_BYTES_MAX; index++) {
        prefix_list_put(&list, changes->prefixes[index]);
    }
    options->selection.prefixes = arena_copy_bytes(&part->arena, buf_bytes(&list));
    if (index < changes->prefixes_count) {
        options->end = changes->prefixes[index];
    }
    buf_release(&list);
}

static void part_fetch(struct pass *pass, struct part *part, bool is_active)
{
    struct snapshot_fetch_options options =
        fetch_options(pass->reader, &part->copies, &part->arena);

    options.from = arena_copy_bytes(&part->arena, buf_bytes(&part->from));
    options.end = (struct bytes){part->end, sizeof(part->end)};
    options.selection.has_pages = pass->has_pages;
    /* With fewer partitions, larger batches keep the same amount in flight. */
    unsigned times =
        MIN(MAX(SNAPSHOT_ACTIVE_MAX / pass->open_count, 1U), (unsigned)SNAPSHOT_BATCH_TIMES_MAX);
    unsigned divisor = is_active ? 1 : SMALL_BATCH_DIVISOR;
    options.selection.entries_max = times * SNAPSHOT_BATCH_ENTRIES / divisor;
    options.selection.bytes_max = times * SNAPSHOT_BATCH_BYTES / divisor;
    if (part->changes.replaced != SNAPSHOT_WHOLE) {
        select_prefixes(part, &options);
    }
    snapshot_fetch_start(&part->fetch, &options);
}

/* Take the next step of a part that has no request in flight, if it may. The part may end. */
static bool part_advance(struct pass *pass, struct part *part, bool is_active)
{
    uint16_t partition = part->copies.partition;

    if (part->changes.is_listed && partition == pass->begun) {
        pass->begun++;
        part->has_begun = true;
        part->asked_count = 0;
        if (!pass->visitor.begin(pass->visitor.context, partition, part->changes.replaced)) {
            return false;
        }
    }
    if (part->has_begun && part_is_read(part)) {
        return part_end(pass, part);
    }
    bool may_ask = is_active || part->asked_count < (part->has_begun ? SMALL_BATCHES_MAX : 1);
    if (!may_ask || part->changes.is_listed != part->has_begun) {
        return true;
    }
    if (part->has_begun) {
        part_fetch(pass, part, is_active);
    } else {
        snapshot_changes_ask(&part->changes);
    }
    part->asked_count++;
    list_push_back(&pass->waiting, &part->waiting_link);
    return true;
}

/* The scan has reached `bound`, so finish the prefixes below it. A changed key that the scan has
 * passed without a visit has no live record. It is reported as deleted, or the backup would keep
 * its earlier value. */
static bool pass_prefixes(struct pass *pass, struct part *part, struct bytes bound)
{
    for (; part->prefix_index < part->changes.prefixes_count; part->prefix_index++) {
        const struct bytes prefix = part->changes.prefixes[part->prefix_index];
        bool is_key = snapshot_changes_is_key(prefix);
        if (bytes_compare(prefix, bound) >= 0 || (!is_key && prefix_matches(prefix, bound))) {
            break;
        }
        if (is_key && !pass->visitor.visit(pass->visitor.context, part->copies.partition, prefix,
                                           &(struct object){0})) {
            return false;
        }
    }
    return true;
}

static bool part_visit(struct pass *pass, struct part *part)
{
    const struct snapshot_changes *changes = &part->changes;
    struct object object;
    struct bytes key;

    while (snapshot_fetch_next(&part->fetch, &key, &object)) {
        if (key_is_cursor(key)) {
            continue;
        }
        snapshot_changes_note(&part->changes, key, &object, part->fetch.is_partial);
        if (object_is_deleted(&object)) {
            continue;
        }
        if (!pass_prefixes(pass, part, key) ||
            !pass->visitor.visit(pass->visitor.context, part->copies.partition, key, &object)) {
            return false;
        }
        part->prefix_index += part->prefix_index < changes->prefixes_count &&
                              bytes_equal(changes->prefixes[part->prefix_index], key);
    }
    if (!check_fetch(pass->reader, &part->fetch) || !pass_prefixes(pass, part, part->fetch.end)) {
        return false;
    }
    buf_clear(&part->from);
    buf_put_bytes(&part->from, part->fetch.end);
    arena_release(&part->arena);
    return true;
}

/* -- A pass over all partitions. */

/* Open further partitions, and let each part without a request in flight take its next step. */
static bool pass_advance(struct pass *pass)
{
    unsigned rank = 0;

    while (pass->open_count < SNAPSHOT_OPEN_MAX &&
           pass->opened < pass->reader->sources->partitions_count) {
        part_open(pass);
    }
    LIST_FOR_SAFE (link, after, &pass->open) {
        struct part *part = CONTAINER_OF(link, struct part, open_link);
        if (list_empty(&part->waiting_link) &&
            !part_advance(pass, part, rank < SNAPSHOT_ACTIVE_MAX)) {
            return false;
        }
        rank++;
    }
    return true;
}

/* Handle the replies to the oldest requests. */
static bool pass_wait(struct pass *pass)
{
    struct part *part = CONTAINER_OF(pass->waiting.next, struct part, waiting_link);

    list_remove(&part->waiting_link);
    if (!part->has_begun) {
        snapshot_changes_wait(&part->changes);
    } else if (snapshot_fetch_wait(&part->fetch)) {
        return part_visit(pass, part);
    } else {
        list_push_back(&pass->waiting, &part->waiting_link);
    }
    return true;
}

static bool pass_run(struct pass *pass)
{
    struct snapshot_reader *reader = pass->reader;
    bool is_ok = true;

    list_init(&pass->open);
    list_init(&pass->waiting);
    reader->partitions_done = 0;
    while (is_ok && reader->partitions_done < reader->sources->partitions_count) {
        is_ok = pass_advance(pass) && (list_empty(&pass->waiting) || pass_wait(pass));
    }
    LIST_FOR_SAFE (link, after, &pass->open) {
        part_close(pass, CONTAINER_OF(link, struct part, open_link));
    }
    return is_ok;
}

bool snapshot_reader_read(struct snapshot_reader *reader, const struct bytes *cursors,
                          struct snapshot_changes_visitor visitor)
{
    return pass_run(&(struct pass){
        .reader = reader, .cursors = cursors, .visitor = visitor, .has_pages = true});
}

/* -- Scanning with read-ahead. */

/* A head whose visit waits for the first batch of its pages. */
struct read_ahead {
    struct list link;
    struct bytes key;
    struct object object;
    size_t size; /* An estimate of the memory. */
    struct snapshot_copies copies;
    struct snapshot_fetch fetch;
    struct bytes first; /* The pages from this key up to the end of the fetch have been read. */
    struct map pages;   /* The objects, by page number. */
    struct arena arena;
};

/* The state of snapshot_reader_scan. */
struct scan {
    struct snapshot_reader *reader;
    struct snapshot_visitor visitor;
    struct list heads; /* Oldest first. */
    size_t count, size;
};

static void read_ahead_free(struct scan *scan, struct read_ahead *ahead)
{
    scan->count--;
    scan->size -= ahead->size;
    list_remove(&ahead->link);
    snapshot_fetch_cancel(&ahead->fetch);
    map_release(&ahead->pages);
    arena_release(&ahead->arena);
    mem_free(ahead);
}

static void read_ahead_start(struct scan *scan, struct bytes key, const struct object *object,
                             const struct collection_id *id, uint64_t paged_size)
{
    struct read_ahead *ahead = mem_alloc_zero(1, sizeof(*ahead));
    struct arena *arena = &ahead->arena;

    arena_init(arena, 4096);
    map_init(&ahead->pages);
    ahead->key = arena_copy_bytes(arena, key);
    ahead->object = object_clone(object, arena);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        ahead->object.versions[i].payload = arena_copy_bytes(arena, object->versions[i].payload);
    }
    struct snapshot_fetch_options options = fetch_options(scan->reader, &ahead->copies, arena);
    options.from = page_key(arena, id, PAGE_DESCRIPTOR + 1);
    options.end = page_key(arena, id, UINT64_MAX);
    ahead->copies = copies_of(scan->reader, options.from);
    options.selection.bytes_max *= SNAPSHOT_BATCH_TIMES_MAX;
    ahead->first = options.from;
    ahead->size = arena->used + MIN(paged_size, options.selection.bytes_max);
    snapshot_fetch_start(&ahead->fetch, &options);
    list_push_back(&scan->heads, &ahead->link);
    scan->count++;
    scan->size += ahead->size;
}

/* Read the pages of a collection into memory, up to COLLECTION_BYTES_MAX. They arrive by page
 * number, but the visitor asks for them in the order of the elements, so none can be dropped to
 * make room. Pages beyond the limit are read when the visitor asks for them. */
static bool read_ahead_finish(struct snapshot_reader *reader, struct read_ahead *ahead)
{
    struct snapshot_fetch_options options = ahead->fetch.options;
    struct collection_id id;
    struct object page;
    struct bytes key;
    uint64_t number;

    for (;;) {
        complete_fetch(&ahead->fetch);
        while (snapshot_fetch_next(&ahead->fetch, &key, &page)) {
            if (page_key_parse(key, &id, &number)) {
                (void)map_set(&ahead->pages, number,
                              arena_copy(&ahead->arena, &page, sizeof(page)));
            }
        }
        if (!check_fetch(reader, &ahead->fetch)) {
            return false;
        }
        options.from = ahead->fetch.end;
        if (bytes_equal(options.from, options.end) || ahead->arena.used >= COLLECTION_BYTES_MAX) {
            return true;
        }
        snapshot_fetch_start(&ahead->fetch, &options);
    }
}

static bool visit_oldest_head(struct scan *scan)
{
    struct read_ahead *ahead = CONTAINER_OF(scan->heads.next, struct read_ahead, link);

    scan->reader->ahead = ahead;
    bool is_ok = read_ahead_finish(scan->reader, ahead) &&
                 scan->visitor.visit(scan->visitor.context, ahead->key, &ahead->object);
    scan->reader->ahead = NULL;
    read_ahead_free(scan, ahead);
    return is_ok;
}

static bool scan_visit(void *context, uint16_t partition, struct bytes key,
                       const struct object *object)
{
    struct scan *scan = context;
    const struct version *top = object_top(object);
    uint64_t paged_size = top != NULL ? page_head_paged_size(top->type, top->payload) : 0;
    struct reader in = reader_of(paged_size > 0 ? top->payload : (struct bytes){NULL, 0});
    struct collection_id id;

    (void)partition;
    if (paged_size == 0 || version_is_gone(top, scan->reader->sources->wall_ms) ||
        !page_head_read(&in, &id)) {
        return scan->visitor.visit(scan->visitor.context, key, object);
    }
    read_ahead_start(scan, key, object, &id, paged_size);
    while (scan->count > AHEAD_COUNT_MAX || scan->size > AHEAD_BYTES_MAX) {
        if (!visit_oldest_head(scan)) {
            return false;
        }
    }
    return true;
}

static bool scan_begin(void *context, uint16_t partition, uint32_t replaced)
{
    (void)context, (void)partition, (void)replaced;
    return true;
}

static bool scan_end(void *context, uint16_t partition, struct bytes cursor)
{
    (void)context, (void)partition, (void)cursor;
    return true;
}

bool snapshot_reader_scan(struct snapshot_reader *reader, struct snapshot_visitor visitor)
{
    struct scan scan = {.reader = reader, .visitor = visitor};

    list_init(&scan.heads);
    bool is_ok = pass_run(
        &(struct pass){.reader = reader, .visitor = {scan_begin, scan_visit, scan_end, &scan}});
    while (is_ok && scan.count > 0) {
        is_ok = visit_oldest_head(&scan);
    }
    LIST_FOR_SAFE (link, after, &scan.heads) {
        read_ahead_free(&scan, CONTAINER_OF(link, struct read_ahead, link));
    }
    return is_ok;
}

/* -- Reading single keys. */

struct wanted {
    struct bytes key;
    struct object *object;
};

static int compare_wanted(const void *a, const void *b)
{
    return bytes_compare(((const struct wanted *)a)->key, ((const struct wanted *)b)->key);
}

/* Return true if `key` is in the range that was read ahead. Set `*object` if it has a record. */
static bool find_ahead(const struct read_ahead *ahead, struct bytes key, struct object *object)
{
    struct collection_id id;
    uint64_t number;

    if (ahead == NULL || bytes_compare(key, ahead->first) < 0 ||
        bytes_compare(key, ahead->fetch.end) >= 0 || !page_key_parse(key, &id, &number)) {
        return false;
    }
    const struct object *found = map_get(&ahead->pages, number);
    if (found != NULL) {
        *object = *found;
    }
    return true;
}

/* Read one batch of the sorted keys, and move options->from to its end. */
static bool get_batch(struct snapshot_reader *reader, const struct wanted *wanted, unsigned count,
                      struct snapshot_fetch_options *options)
{
    struct snapshot_fetch fetch;
    struct object object;
    struct bytes key;
    unsigned done = 0;

    snapshot_fetch_start(&fetch, options);
    complete_fetch(&fetch);
    while (snapshot_fetch_next(&fetch, &key, &object)) {
        for (; done < count && bytes_compare(wanted[done].key, key) <= 0; done++) {
            if (bytes_equal(wanted[done].key, key)) {
                *wanted[done].object = object;
            }
        }
    }
    options->from = fetch.end;
    return check_fetch(reader, &fetch);
}

bool snapshot_reader_get(struct snapshot_reader *reader, const struct bytes *keys, unsigned count,
                         struct arena *arena, struct object *objects)
{
    struct wanted wanted[SNAPSHOT_GET_KEYS_MAX];
    unsigned wanted_count = 0;
    size_t size = 0;

    ASSERT(count >= 1);
    ASSERT(count <= SNAPSHOT_GET_KEYS_MAX);
    for (unsigned i = 0; i < count; i++) {
        objects[i] = (struct object){0};
        if (!find_ahead(reader->ahead, keys[i], &objects[i])) {
            wanted[wanted_count++] = (struct wanted){keys[i], &objects[i]};
            size += keys[i].size + sizeof(uint32_t);
        }
    }
    if (wanted_count == 0) {
        return true;
    }
    qsort(wanted, wanted_count, sizeof(*wanted), compare_wanted);
    struct buf list = arena_buf(arena, size);
    for (unsigned i = 0; i < wanted_count; i++) {
        prefix_list_put(&list, wanted[i].key);
    }
    struct snapshot_copies copies = copies_of(reader, keys[0]);
    struct snapshot_fetch_options options = fetch_options(reader, &copies, arena);
    options.from = wanted[0].key;
    options.end = key_after(arena, wanted[wanted_count - 1].key);
    options.selection.prefixes = buf_bytes(&list);
    while (!bytes_equal(options.from, options.end)) {
        if (!get_batch(reader, wanted, wanted_count, &options)) {
            return false;
        }
    }
    return true;
}
