#include "tests/lib/harnesses/flush_sources.h"

#include "keyspace/modules.h"
#include "node/node.h"
#include "tests/lib/fakes/memory.h"

struct batch {
    struct bytes from, to;
    struct quorum_scanned *entries;
    size_t count, count_max;
    bool more;
};

static void on_list(void *context, uint64_t token, const void *result)
{
    (void)token;
    buf_put_bytes(context, ((const struct encoded_reply *)result)->body);
}

static void on_entry(void *context, struct bytes key, struct bytes value)
{
    struct batch *batch = context;

    if (bytes_compare(key, batch->from) < 0 || bytes_compare(key, batch->to) >= 0) {
        return;
    }
    batch->more = batch->count == batch->count_max;
    if (!batch->more) {
        batch->entries[batch->count++] = (struct quorum_scanned){key, value};
    }
}

static void scan(struct flush_host *host, const struct kept_request *request)
{
    struct batch batch = {request->from, request->to, .count_max = host->entries_max};
    struct arena arena;

    arena_init(&arena, 4096);
    batch.entries = ARENA_ARRAY(&arena, struct quorum_scanned, batch.count_max);
    if (request->number != 0) {
        batch.from = kept_entry_key(&arena, request->number, request->from);
        batch.to = kept_entry_key(&arena, request->number, request->to);
    }
    memory_for_each(host->storage, request->number != 0 ? STORAGE_HINT : STORAGE_DATA, on_entry,
                    &batch);
    kept_batch_encode(request->number, batch.entries, batch.count, batch.more, &host->replies);
    arena_release(&arena);
}

static void io_send(void *context, unsigned source, const struct kept_request *request)
{
    struct flush_host *host = (struct flush_host *)context + source;
    struct buf *out = &host->replies;
    size_t start = out->size;

    if (host->core == NULL) {
        return;
    }
    buf_put_be32(out, 0);
    if (request->action == KEPT_LIST) {
        struct keyspace *keyspace = (struct keyspace *)(uintptr_t)node_keyspace(host->core);
        kept_flushes_on_request(&keyspace->kept, request, (struct callback){on_list, out, 0});
    } else {
        ASSERT(request->action == KEPT_SCAN);
        scan(host, request);
    }
    be32_set(out->data + start, (uint32_t)(out->size - start - 4));
}

static bool io_receive(void *context, unsigned source, struct arena *arena, struct bytes *body)
{
    struct buf *in = &((struct flush_host *)context)[source].replies;

    if (in->size == 0) {
        return false;
    }
    *body = arena_copy_bytes(arena, (struct bytes){in->data + 4, be32_at(in->data)});
    buf_consume(in, 4 + body->size);
    return true;
}

void flush_sources_open(struct flush_reader *reader, struct flush_host *hosts, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        buf_init(&hosts[i].replies, SIZE_MAX);
    }
    flush_reader_init(reader, count, (struct flush_io){hosts, io_send, io_receive});
}

void flush_sources_close(struct flush_reader *reader)
{
    struct flush_host *hosts = reader->io.context;

    for (unsigned i = 0; i < reader->sources_count; i++) {
        buf_release(&hosts[i].replies);
    }
    flush_reader_release(reader);
}
