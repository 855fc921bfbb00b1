/* node/session/transaction.h - the commands queued since MULTI, and their replies.
 *
 * node/command/multi.c decides what may be queued and runs EXEC. The session owns the struct. Pure.
 */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

struct transaction {
    bool pipelined;   /* More input arrived together with MULTI. */
    bool failed;      /* A command was rejected, so EXEC will abort. */
    bool unsupported; /* The cause was a command that transactions do not support. */
    bool has_keys;    /* A queued command has keys. */
    bool running;     /* EXEC is executing the queued commands. */
    bool redirected;  /* EXEC has been answered with a redirection. */
    uint32_t count;
    struct buf commands; /* For each command: a big-endian u32 size, then its packed arguments. */
    size_t next;         /* Offset in `commands` of the first command that has not run. */
    struct buf replies;  /* Replies of the commands that have run. */
};

/* Return an empty transaction that can queue up to `size_max` bytes. */
struct transaction *transaction_new(size_t size_max);
/* Free a transaction, which may be NULL. */
void transaction_free(struct transaction *transaction);
/* Queue a copy of a command. Return false, and change nothing, if the transaction already has
 * `count_max` commands or would exceed its size. */
MUST_CHECK bool transaction_add(struct transaction *transaction, uint32_t count_max,
                                const struct bytes *argv, uint32_t argc);
/* Return the arguments of the command at `*offset`, and advance `*offset` to the next command. The
 * array is allocated in `arena` and points into the transaction. */
const struct bytes *transaction_read(const struct transaction *transaction, size_t *offset,
                                     struct arena *arena, uint32_t *argc);
/* Return true if `transaction` is not NULL and EXEC is executing it. */
bool transaction_is_running(const struct transaction *transaction);
/* Return the bytes allocated for commands and replies, or 0 for NULL. */
size_t transaction_memory(const struct transaction *transaction);
/* Return the number of queued commands, or -1 for NULL, as CLIENT LIST shows it. */
int transaction_count(const struct transaction *transaction);
