#include "redis/session/transaction.h"

#include "redis/resp/spec.h"
#include "redis/session/session.h"

void transaction_begin(struct session *session)
{
    struct transaction *transaction = mem_alloc_zero(1, sizeof(*transaction));

    buf_init(&transaction->commands, (size_t)session->clients->options->max_request_bytes);
    buf_init(&transaction->replies, SIZE_MAX / 2); /* EXEC bounds the size. */
    buf_init(&transaction->results, SIZE_MAX / 2);
    session->transaction = transaction;
}

void transaction_end(struct session *session)
{
    struct transaction *transaction = session->transaction;

    if (transaction != NULL) {
        buf_release(&transaction->commands);
        buf_release(&transaction->replies);
        buf_release(&transaction->results);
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

bool transaction_add(struct transaction *transaction, const struct bytes *argv, uint32_t argc)
{
    struct buf *commands = &transaction->commands;
    uint64_t size = 0;

    for (uint32_t i = 0; i < argc; i++) {
        size += sizeof(uint32_t) + argv[i].size;
    }
    if (commands->size + sizeof(uint32_t) + size > commands->size_max) {
        return false;
    }
    buf_put_be32(commands, (uint32_t)size);
    command_args_pack(commands, argv, argc);
    transaction->count++;
    return true;
}

void transaction_fail(struct transaction *transaction)
{
    ASSERT(!transaction->running);
    transaction->failed = true;
    buf_release(&transaction->commands);
}

const struct bytes *transaction_read(const struct transaction *transaction, size_t *offset,
                                     struct arena *arena, uint32_t *argc)
{
    const struct buf *commands = &transaction->commands;

    ASSERT(*offset < commands->size);
    struct reader rest =
        reader_of((struct bytes){commands->data + *offset, commands->size - *offset});
    uint32_t size = reader_be32(&rest);
    *offset += sizeof(size) + size;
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
               : transaction->commands.size + transaction->replies.size + transaction->results.size;
}

int transaction_count(const struct transaction *transaction)
{
    return transaction == NULL ? -1 : (int)transaction->count;
}
