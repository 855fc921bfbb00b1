/* tests/lib/harnesses/transcript_flushed.c - prints what `ringfort undo-flush` would read. */
#include "node/node.h"
#include "quorum/modules.h"
#include "quorum/undo/flush_reader.h"
#include "tests/lib/harnesses/transcript_world.h"

/* The requests are answered at once, from the memory and the disks of the running nodes. */
struct undo {
    struct world *world;
    struct flush_reader reader;
    struct buf replies[WORLD_NODES_MAX]; /* Each has a size u32. */
};

static void on_list(void *context, uint64_t token, const void *result)
{
    (void)token;
    buf_put_bytes(context, ((const struct encoded_reply *)result)->body);
}

static void scan(struct storage *storage, const struct kept_request *request, struct buf *out)
{
    /* Small batches make the entries of one key span several. */
    struct storage_range range = {STORAGE_DATA, .from = request->from, .to = request->to,
                                  .entries_max = 2, .bytes_max = 1 << 20};
    struct storage_entry *entries;
    struct quorum_scanned scanned[2];
    struct arena arena;
    size_t count;
    bool more;

    arena_init(&arena, 4096);
    if (request->number != 0) {
        range.family = STORAGE_HINT;
        range.from = kept_entry_key(&arena, request->number, request->from);
        range.to = kept_entry_key(&arena, request->number, request->to);
    }
    enum err err = storage_scan(storage, &range, &arena, &entries, &count, &more);
    ASSERT(err == OK);
    for (size_t i = 0; i < count; i++) {
        scanned[i] = (struct quorum_scanned){entries[i].key, entries[i].value};
    }
    kept_batch_encode(request->number, scanned, count, more, out);
    arena_release(&arena);
}

static void io_send(void *context, unsigned source, const struct kept_request *request)
{
    struct undo *undo = context;
    const struct host *host = &undo->world->cluster.hosts[source];
    struct buf *out = &undo->replies[source];
    size_t start = out->size;

    if (host->core == NULL) {
        return;
    }
    buf_put_be32(out, 0);
    if (request->action == KEPT_LIST) {
        struct quorum *quorum = (struct quorum *)(uintptr_t)node_quorum(host->core);
        kept_flushes_on_request(&quorum->kept, request, (struct callback){on_list, out, 0});
    } else {
        scan(host->directory.storage, request, out);
    }
    be32_set(out->data + start, (uint32_t)(out->size - start - 4));
}

static bool io_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct buf *in = &((struct undo *)context)->replies[source];

    if (in->size == 0) {
        return false;
    }
    *body = arena_copy_bytes(arena, (struct bytes){in->data + 4, be32_at(in->data)});
    buf_consume(in, 4 + body->size);
    return true;
}

static bool print_key(void *context, struct bytes key, const struct object *object)
{
    struct undo *undo = context;
    struct world *world = undo->world;
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!version_deletes(&object->versions[i])) {
            buf_put_u8(&text, ' ');
            buf_put_bytes(&text, object->versions[i].payload);
        }
    }
    if (text.size > 0) {
        print_line(world, "  %s:%.*s", format_key(world, key), (int)text.size, (char *)text.data);
    }
    buf_release(&text);
    return true;
}

void print_flushed(struct world *world)
{
    struct undo undo = {.world = world};

    for (unsigned i = 0; i < world->nodes_count; i++) {
        buf_init(&undo.replies[i], SIZE_MAX);
    }
    flush_reader_init(&undo.reader, world->nodes_count,
                      (struct flush_io){&undo, io_send, io_receive});
    if (undo.reader.flushes_count == 0) {
        print_line(world, "no flush is kept");
    }
    for (uint32_t i = 0; i < undo.reader.flushes_count; i++) {
        const struct listed_flush *flush = &undo.reader.flushes[i];
        print_line(world, "flush %u of %u, from the newest, %s", i + 1, undo.reader.flushes_count,
                   flush->is_kept ? "has deleted:" : "is no longer kept");
        if (flush->may_lack_parts) {
            print_line(world, "  further partitions may be missing");
        }
        for (uint32_t part = flush->first_part;
             flush->is_kept && part < flush->first_part + flush->parts_count; part++) {
            if (flush_reader_scan(&undo.reader, part, (struct flush_visitor){print_key, &undo}) !=
                FLUSH_READ_DONE) {
                print_line(world, "  partition %u has too few copies",
                           flush_reader_partition(&undo.reader, part));
            }
        }
    }
    flush_reader_release(&undo.reader);
    for (unsigned i = 0; i < world->nodes_count; i++) {
        buf_release(&undo.replies[i]);
    }
}
