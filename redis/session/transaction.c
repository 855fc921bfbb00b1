#include "redis/session/transaction.h"

#include "redis/resp/spec.h"
#include "redis/session/session.h"

static const uint32_t IS_SHARED = 1U << 31;

void transaction_begin(struct session *session)
{
    struct transaction *transaction = mem_alloc_zero(1, sizeof(*transaction));

    buf_init(&transaction->commands, (size_t)session->clients->options->max_request_bytes);
    buf_init(&transaction->replies, SIZE_MAX / 2); /* EXEC bounds the size. */
    session->transaction = transaction;
}

void transaction_end(struct session *session)
{
    struct transaction *transaction = session->transaction;

    if (transaction != NULL) {
        call_trace_end(&transaction->trace, "client left");
        buf_release(&transaction->commands);
        buf_release(&transaction->replies);
        splices_release(&transaction->requests);
        splices_release(&transaction->shared_replies);
        refbuf_release(transaction->output);
        mem_free(transaction);
        session->transaction = NULL;
    }
    transaction_unwatch(session);
}

void transaction_unwatch(struct session *session)
{
    buf_release(&session->watches.keys);
    session->watches.is_refused = false;
}

void transaction_refuse_watch(struct session *session)
{
    session->watches.is_refused = true;
}

bool transaction_add(struct transaction *transaction, const struct bytes *argv, uint32_t argc,
                     struct refbuf *share)
{
    struct buf *commands = &transaction->commands;
    uint64_t size = 0;

    for (uint32_t i = 0; i < argc; i++) {
        size += sizeof(uint32_t) + argv[i].size;
    }
    size = share != NULL ? argc * sizeof(*argv) : size;
    size_t shared_size = transaction->requests.size + (share != NULL ? share->buf.size : 0);
    if (commands->size + sizeof(uint32_t) + size + shared_size > commands->size_max) {
        return false;
    }
    buf_put_be32(commands, (uint32_t)size | (share != NULL ? IS_SHARED : 0));
    if (share != NULL) {
        splices_add(&transaction->requests,
                    (struct splice){commands->size, share, buf_bytes(&share->buf)});
        buf_put(commands, argv, size);
    } else {
        command_args_pack(commands, argv, argc);
    }
    transaction->count++;
    return true;
}

struct refbuf *transaction_find_share(const struct transaction *transaction, struct bytes argument)
{
    for (uint32_t i = 0; i < transaction->requests.count; i++) {
        if (refbuf_contains(transaction->requests.items[i].share, argument)) {
            return transaction->requests.items[i].share;
        }
    }
    return NULL;
}

void transaction_set_results(struct transaction *transaction, struct bytes results,
                             struct refbuf *share)
{
    struct buf copy;

    if (refbuf_contains(share, results)) {
        transaction->output = refbuf_retain(share);
    } else {
        buf_init(&copy, results.size + 1);
        buf_put_bytes(&copy, results);
        results = buf_bytes(&copy);
        transaction->output = refbuf_from_buf(&copy);
    }
    transaction->results = reader_of(results);
}

void transaction_fail(struct transaction *transaction)
{
    ASSERT(!transaction->running);
    transaction->failed = true;
    buf_release(&transaction->commands);
    splices_release(&transaction->requests);
}

const struct bytes *transaction_read(const struct transaction *transaction, size_t *offset,
                                     struct arena *arena, uint32_t *argc)
{
    const struct buf *commands = &transaction->commands;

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

bool transaction_is_running(const struct transaction *transaction)
{
    return transaction != NULL && transaction->running;
}

size_t transaction_memory(const struct transaction *transaction)
{
    return transaction == NULL
               ? 0
               : transaction->commands.size + transaction->requests.size +
                     transaction->replies.size +
                     (transaction->output != NULL ? transaction->output->buf.size : 0);
}

int transaction_count(const struct transaction *transaction)
{
    return transaction == NULL ? -1 : (int)transaction->count;
}
