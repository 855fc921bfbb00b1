#include "redis/types/connection.h"

#include "redis/acl/channels.h"
#include "redis/host/cluster_view.h"
#include "redis/types/effects.h"

bool connection_parse_database(struct reply *reply, struct bytes text, bool cluster_mode,
                               uint8_t *database)
{
    const char *error;
    int64_t index;

    if (!bytes_to_i64(text, &index)) {
        error = ERROR_NOT_INTEGER;
    } else if (index < INT32_MIN || index > INT32_MAX) {
        error = "ERR value is out of range, value must between -2147483648 and 2147483647";
    } else if (cluster_mode && index != 0) {
        error = "ERR SELECT is not allowed in cluster mode";
    } else if (index < 0 || index >= OPTIONS_DATABASES_COUNT) {
        error = "ERR DB index is out of range";
    } else {
        *database = (uint8_t)index;
        return true;
    }
    if (reply != NULL) {
        reply_error(reply, error);
    }
    return false;
}

void apply_select(struct data_call *call)
{
    struct data_context *context = call->context;

    if (connection_parse_database(call->reply, call->argv[1], context->cluster_mode,
                                  &context->database)) {
        reply_ok(call->reply);
    }
}

void apply_ping(struct data_call *call)
{
    if (call->argc > 2) {
        reply_error(call->reply, "ERR wrong number of arguments for 'ping' command");
        return;
    }
    if (call->argc == 2) {
        apply_echo(call);
        return;
    }
    reply_simple(call->reply, "PONG");
}

void apply_echo(struct data_call *call)
{
    reply_bulk(call->reply, call->argv[1]);
}

void apply_time(struct data_call *call)
{
    int64_t ms = call->context->now_ms;

    reply_array(call->reply, 2);
    reply_bulk_u64(call->reply, (uint64_t)(ms / 1000));
    reply_bulk_u64(call->reply, (uint64_t)(ms % 1000 * 1000));
}

bool connection_check_channel(struct reply *reply, const struct options *options,
                              struct bytes channel)
{
    if (channel.size > KEY_USER_MAX) {
        reply_error_printf(reply, "ERR the channel name is longer than %d bytes", KEY_USER_MAX);
        return false;
    }
    if (channels_is_reserved(options, channel)) {
        reply_error_with_argument(reply, "ERR only the server can publish on the channel '",
                                  channel, "'; use another name");
        return false;
    }
    return true;
}

void apply_publish(struct data_call *call)
{
    const struct data_host *host = &call->context->host;
    bool is_shard = call->command->variant == CHANNEL_SHARD;

    if (!connection_check_channel(call->reply, host->options, call->argv[1])) {
        return;
    }
    effects_add(call->context->effects, &(struct side_effect){.kind = EFFECT_PUBLISH,
                                                              .tag = is_shard,
                                                              .number = !call->from_script,
                                                              .first = call->argv[1],
                                                              .second = call->argv[2]});
    call->context->publishes = true;
    reply_integer(call->reply,
                  (int64_t)host->subscribers_count(host->context, is_shard, call->argv[1],
                                                   call->context->cluster_mode));
}
