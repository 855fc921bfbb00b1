#include "redis/command/order.h"

#include "redis/command/collection_read.h"
#include "redis/command/data/read.h"
#include "redis/command/transact.h"
#include "redis/session/invocation.h"

static bool has_trait(const struct invocation *in, unsigned traits)
{
    return (in->command->traits & traits) != 0;
}

/* The order of a stream is the order of submission. A large value is stored before its transaction
 * is submitted, and a session that has used weaker consistency may have to read first. */
static bool may_stream(const struct invocation *in)
{
    const struct session *session = in->session;

    return !in->has_options && !has_trait(in, COMMAND_EXCLUSIVE) && session->guarantees == NULL &&
           consistency_is_default(session) && session->large_argument == NULL &&
           session->input.request_size < in->clients->options->large_value_bytes;
}

/* Return true if a plain command has the same result as a transaction. A transaction cannot look
 * into a large value, as GETRANGE does. */
static bool can_join(const struct invocation *in)
{
    const struct command *command = in->command;

    return in->keyed && !in->exclusive && command->apply != NULL &&
           (has_trait(in, COMMAND_COALESCE_GET | COMMAND_COALESCE_SET) ||
            command->run == run_collection_read || command->run == run_read_metadata) &&
           may_stream(in) && options_has_transactions(in->clients->options, in->session->database);
}

enum call_order order_classify(struct invocation *in)
{
    const uint32_t *counts = in->session->keys.counts;
    bool writes = has_trait(in, COMMAND_WRITE);

    if (!command_accesses_data(in->command)) {
        return ORDER_NONE;
    }
    if (!transact_is_needed(in)) {
        bool would_wait = counts[ORDER_ANY_KEYS] > 0 || (writes && counts[ORDER_ONE_KEY] > 0) ||
                          (in->keyed && key_order_is_streamed(in->session, key_position(in->key)));
        if (would_wait && can_join(in)) {
            return ORDER_JOINED;
        }
    } else if (may_stream(in)) {
        bool has_one_key = in->keyed && !in->exclusive;
        in->exclusive = false;
        return has_one_key ? ORDER_ONE_KEY : ORDER_ANY_KEYS;
    }
    return writes ? ORDER_PLAIN_WRITE : ORDER_PLAIN_READ;
}

bool order_must_wait(const struct invocation *in, enum call_order order)
{
    struct session *session = in->session;
    const uint32_t *counts = session->keys.counts;

    switch (order) {
    case ORDER_NONE:
        return has_trait(in, COMMAND_PUBLISH) && counts[ORDER_PLAIN_WRITE] + counts[ORDER_JOINED] +
                                                         counts[ORDER_ONE_KEY] +
                                                         counts[ORDER_ANY_KEYS] >
                                                     0;
    case ORDER_PLAIN_READ:
        return counts[ORDER_ANY_KEYS] > 0;
    case ORDER_PLAIN_WRITE:
        return counts[ORDER_ANY_KEYS] + counts[ORDER_ONE_KEY] > 0;
    case ORDER_ANY_KEYS:
        return counts[ORDER_PLAIN_WRITE] + counts[ORDER_PLAIN_READ] > 0;
    default:
        session->keys.blocked_position = key_position(in->key);
        return counts[ORDER_PLAIN_WRITE] > 0 ||
               (key_order_is_held(session, session->keys.blocked_position) &&
                !key_order_is_streamed(session, session->keys.blocked_position));
    }
}
