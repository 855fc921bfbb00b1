#include "redis/types/stream/xgroup.h"

#include "redis/types/stream/group.h"

enum { FIRST_OPTION = 5, CREATE_ARGC_MAX = 8, SETID_ARGC_MAX = 7 };

/* Parse the options of CREATE, or those of SETID if `may_create` is NULL. Return false after an
 * error reply. */
static bool parse_options(struct data_call *call, bool *may_create, int64_t *entries_read)
{
    *entries_read = ENTRIES_READ_UNKNOWN;
    for (uint32_t i = FIRST_OPTION; i < call->argc; i++) {
        if (may_create != NULL && bytes_match_option(call->argv[i], "MKSTREAM")) {
            *may_create = true;
            continue;
        }
        if (i + 1 == call->argc || !bytes_match_option(call->argv[i], "ENTRIESREAD")) {
            reply_subcommand_syntax_error(call->reply, "XGROUP", call->argv[1]);
            return false;
        }
        if (!data_parse_i64(call->reply, call->argv[++i], entries_read)) {
            return false;
        }
        if (*entries_read < ENTRIES_READ_UNKNOWN) {
            reply_error(call->reply, "ERR value for ENTRIESREAD must be positive or -1");
            return false;
        }
    }
    return true;
}

/* Open the subcommand's key. Return NULL after an error reply. */
static struct stream *open_stream(struct data_call *call, bool may_create)
{
    struct stream *stream = stream_open(call, call->argv[2], 0);

    if (stream != NULL && !stream_exists(stream) && !may_create) {
        reply_error(call->reply,
                    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you "
                    "may want to use the MKSTREAM option to create an empty stream automatically.");
        return NULL;
    }
    return stream;
}

/* Find the subcommand's group. Return false after an error reply. */
static bool open_group(struct data_call *call, struct group *group)
{
    struct stream *stream = open_stream(call, false /* may_create */);

    return stream != NULL && group_require(stream, call->argv[3], group);
}

void apply_xgroup_create(struct data_call *call)
{
    struct group group = {.name = call->argv[3]};
    bool may_create = false;

    if (!parse_options(call, &may_create, &group.entries_read)) {
        return;
    }
    group.stream = open_stream(call, may_create);
    if (group.stream == NULL) {
        return;
    }
    if (call->argc > CREATE_ARGC_MAX) {
        reply_subcommand_syntax_error(call->reply, "XGROUP", call->argv[1]);
        return;
    }
    group.last_id = group.stream->last_id;
    if (!bytes_match_option(call->argv[4], "$") &&
        !stream_id_parse(call->reply, call->argv[4], &group.last_id)) {
        return;
    }
    if (!group_create(&group)) {
        reply_error(call->reply, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    stream_save(group.stream, "xgroup-create");
    reply_ok(call->reply);
}

void apply_xgroup_setid(struct data_call *call)
{
    struct group group;
    int64_t entries_read;

    if (!parse_options(call, NULL, &entries_read) || !open_group(call, &group)) {
        return;
    }
    if (call->argc > SETID_ARGC_MAX) {
        reply_subcommand_syntax_error(call->reply, "XGROUP", call->argv[1]);
        return;
    }
    group.entries_read = entries_read;
    group.last_id = group.stream->last_id;
    if (!bytes_match_option(call->argv[4], "$") &&
        !stream_id_parse_position(call->reply, call->argv[4], &group.last_id)) {
        return;
    }
    group_put(&group);
    stream_save(group.stream, "xgroup-setid");
    reply_ok(call->reply);
}

void apply_xgroup_destroy(struct data_call *call)
{
    struct stream *stream = open_stream(call, false /* may_create */);
    struct group group;

    if (stream == NULL) {
        return;
    }
    bool exists = group_find(stream, call->argv[3], &group);
    if (exists) {
        group_destroy(&group);
        stream_save(stream, "xgroup-destroy");
    }
    reply_integer(call->reply, exists);
}

void apply_xgroup_createconsumer(struct data_call *call)
{
    struct group group;
    struct group_consumer consumer;

    if (!open_group(call, &group)) {
        return;
    }
    bool exists = group_consumer_find(&group, call->argv[4], &consumer);
    if (!exists) {
        group_consumer_touch(&group, call->argv[4], false /* is_active */);
        stream_save(group.stream, NULL);
    }
    reply_integer(call->reply, !exists);
}

void apply_xgroup_delconsumer(struct data_call *call)
{
    struct group group;
    struct group_consumer consumer;
    uint64_t pending_count = 0;

    if (!open_group(call, &group)) {
        return;
    }
    if (group_consumer_find(&group, call->argv[4], &consumer)) {
        pending_count = group_consumer_remove(&group, consumer.name);
        stream_save(group.stream, "xgroup-delconsumer");
    }
    reply_integer(call->reply, (int64_t)pending_count);
}
