#include "redis/session/multi_queue.h"

#include "redis/resp/spec.h"
#include "redis/session/session.h"

static const uint32_t IS_SHARED = 1U << 31;

void multi_queue_begin(struct session *session)
{
    struct multi_queue *multi = mem_alloc_zero(1, sizeof(*multi));

    buf_init(&multi->commands, (size_t)session->clients->options->max_request_bytes);
    buf_init(&multi->replies, SIZE_MAX / 2); /* EXEC bounds the size. */
    session->multi = multi;
}

void multi_queue_end(struct session *session)
{
    struct multi_queue *multi = session->multi;

    if (multi != NULL) {
        call_trace_end(&multi->trace, "client left");
        buf_release(&multi->commands);
        buf_release(&multi->replies);
        splices_release(&multi->requests);
        splices_release(&multi->shared_replies);
        refbuf_release(multi->output);
        mem_free(multi);
        session->multi = NULL;
    }
    multi_queue_unwatch(session);
}

void multi_queue_unwatch(struct session *session)
{
    buf_release(&session->watches.keys);
    session->watches.is_refused = false;
}

void multi_queue_refuse_watch(struct session *session)
{
    session->watches.is_refused = true;
}

bool multi_queue_add(struct multi_queue *multi, const struct bytes *argv, uint32_t argc,
                     struct refbuf *share)
{
    struct buf *commands = &multi->commands;
    uint64_t size = 0;

    for (uint32_t i = 0; i < argc; i++) {
        size += sizeof(uint32_t) + argv[i].size;
    }
    if (share != NULL) {
        size = argc * sizeof(*argv);
    }
    size_t shared_size = multi->requests.size + (share != NULL ? share->buf.size : 0);
    if (commands->size + sizeof(uint32_t) + size + shared_size > commands->size_max) {
        return false;
    }
    buf_put_be32(commands, (uint32_t)size | (share != NULL ? IS_SHARED : 0));
    if (share != NULL) {
        splices_add(&multi->requests,
                    (struct splice){commands->size, share, buf_bytes(&share->buf)});
        buf_put(commands, argv, size);
    } else {
        command_args_pack(commands, argv, argc);
    }
    multi->count++;
    return true;
}

struct refbuf *multi_queue_find_share(const struct multi_queue *multi, struct bytes argument)
{
    for (uint32_t i = 0; i < multi->requests.count; i++) {
        if (refbuf_contains(multi->requests.items[i].share, argument)) {
            return multi->requests.items[i].share;
        }
    }
    return NULL;
}

void multi_queue_set_results(struct multi_queue *multi, struct bytes results, struct refbuf *share)
{
    struct buf copy;

    if (refbuf_contains(share, results)) {
        multi->output = refbuf_retain(share);
    } else {
        buf_init(&copy, results.size + 1);
        buf_put_bytes(&copy, results);
        results = buf_bytes(&copy);
        multi->output = refbuf_from_buf(&copy);
    }
    multi->results = reader_of(results);
}

void multi_queue_fail(struct multi_queue *multi)
{
    ASSERT(!multi->running);
    multi->failed = true;
    buf_release(&multi->commands);
    splices_release(&multi->requests);
}

const struct bytes *multi_queue_read(const struct multi_queue *multi, size_t *offset,
                                     struct arena *arena, uint32_t *argc)
{
    const struct buf *commands = &multi->commands;

    ASSERT(*offset < commands->size);
    struct reader rest =
        reader_of((struct bytes){commands->data + *offset, commands->size - *offset});
    uint32_t size = reader_be32(&rest);
    *offset += sizeof(size) + (size & ~IS_SHARED);
    if ((size & IS_SHARED) != 0) {
        *argc = (size & ~IS_SHARED) / sizeof(struct bytes);
        return arena_copy(arena, rest.at, size & ~IS_SHARED);
    }
    return command_args_unpack(arena, reader_bytes(&rest, size), argc);
}

bool multi_queue_is_running(const struct multi_queue *multi)
{
    return multi != NULL && multi->running;
}

size_t multi_queue_memory(const struct multi_queue *multi)
{
    return multi == NULL ? 0
                         : multi->commands.size + multi->requests.size + multi->replies.size +
                               (multi->output != NULL ? multi->output->buf.size : 0);
}

int multi_queue_count(const struct multi_queue *multi)
{
    return multi == NULL ? -1 : (int)multi->count;
}
