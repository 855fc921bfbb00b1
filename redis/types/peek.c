#include "redis/types/peek.h"

#include "redis/types/data_type.h"

void apply_rf_peek(struct data_call *call)
{
    const struct data_type *type =
        call->context->host.type_of((enum value_type)call->command->variant);
    int count_max = call->command->variant == VALUE_STRING ? PEEK_BYTES : PEEK_ELEMENTS_MAX;
    int64_t first, count;

    if (!data_parse_i64(call->reply, call->argv[3], &first) ||
        !data_parse_i64(call->reply, call->argv[4], &count)) {
        return;
    }
    if (first < 0 || count < 1 || count > count_max) {
        reply_error_printf(call->reply, "ERR first must be at least 0, and count from 1 to %d",
                           count_max);
        return;
    }
    const struct data_key key = data_get(call, call->argv[2], 0);
    if (!key.found) {
        reply_null(call->reply);
        return;
    }
    if (call->context->host.type_of(key.value.type) != type) {
        reply_error(call->reply, ERROR_WRONG_TYPE);
        return;
    }
    struct peek peek = {.call = call,
                        .first = (uint64_t)first,
                        .count = (uint64_t)count,
                        .text_size_max = PEEK_BYTES / (size_t)count};
    reply_array(call->reply, 2);
    size_t start = call->reply->buf->size;
    type->peek(&peek, &key);
    size_t end = call->reply->buf->size;
    reply_integer(call->reply, (int64_t)peek.length);
    reply_array(call->reply, peek.replied_count);
    reply_move_back(call->reply, end, start);
}

void peek_select(struct peek *peek, struct collection *collection, uint64_t first, uint64_t count)
{
    ASSERT(first + count <= collection_count(collection));
    peek->collection = collection;
    peek->length = count;
    peek->rank = first + MIN(peek->first, count);
    peek->rank_end = MIN(peek->rank + peek->count, first + count);
}

bool peek_next(struct peek *peek, struct element_start *element)
{
    if (peek->rank == peek->rank_end) {
        return false;
    }
    uint64_t rank = peek->rank++;
    *element = collection_start_at(peek->collection, rank, (uint32_t)(peek->rank_end - peek->rank));
    return true;
}

void peek_begin_element(struct peek *peek, size_t count)
{
    peek->replied_count++;
    reply_array(peek->call->reply, count);
}

void peek_put_text(struct peek *peek, struct bytes start, uint64_t omitted)
{
    struct reply *reply = peek->call->reply;

    if (omitted == 0 && start.size <= peek->text_size_max) {
        reply_bulk(reply, start);
        return;
    }
    reply_array(reply, 2);
    reply_bulk(reply, (struct bytes){start.data, MIN(start.size, peek->text_size_max)});
    reply_integer(reply, (int64_t)(start.size + omitted));
}
