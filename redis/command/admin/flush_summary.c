#include "redis/command/admin/flush_summary.h"

#include "keyspace/maintenance.h"
#include "keyspace/undo/flush_reader.h"
#include "quorum/record/key.h"
#include "redis/session/call.h"
#include "redis/session/invocation.h"
#include "redis/session/survey.h"

#include <stdlib.h>

enum {
    FLUSHES_MAX = 50,     /* In the reply. */
    SHARES_PER_KEY = 840, /* Every number of replicas up to 8 divides it. */
};

/* What one or more replicas keep of one flush command. */
struct tally {
    uint64_t label, timestamp, wall_ms, end_ms, shares, stored_size;
    uint16_t partition;
    uint8_t database;
};

static int compare_commands(const void *left, const void *right)
{
    const struct tally *a = left, *b = right;

    return a->label != b->label ? (a->label < b->label ? -1 : 1) : a->database - b->database;
}

/* The newest comes first, as in the list of the flush reader. */
static int compare_times(const void *left, const void *right)
{
    const struct tally *a = left, *b = right;

    if (a->timestamp != b->timestamp) {
        return a->timestamp > b->timestamp ? -1 : 1;
    }
    return a->partition != b->partition ? a->partition - b->partition : compare_commands(a, b);
}

static void add(struct tally *sum, const struct tally *part)
{
    if (compare_times(part, sum) < 0) {
        sum->timestamp = part->timestamp;
        sum->partition = part->partition;
        sum->wall_ms = part->wall_ms;
    }
    sum->end_ms = MIN(sum->end_ms, part->end_ms);
    sum->shares += part->shares;
    sum->stored_size += part->stored_size;
}

/* Leave one tally for each command, from the newest on. Return their number. */
static size_t merge(struct tally *tallies, size_t count)
{
    size_t merged = 0;

    if (count == 0) {
        return 0;
    }
    qsort(tallies, count, sizeof(*tallies), compare_commands);
    for (size_t i = 0; i < count; i++) {
        if (merged > 0 && compare_commands(&tallies[merged - 1], &tallies[i]) == 0) {
            add(&tallies[merged - 1], &tallies[i]);
        } else {
            tallies[merged++] = tallies[i];
        }
    }
    qsort(tallies, merged, sizeof(*tallies), compare_times);
    return merged;
}

/* -- The response of one member. */

struct collector {
    const struct cluster_view *view;
    uint64_t keep_ms;
    struct buf tallies;
};

static bool is_reporting(const struct cluster_view *view, uint16_t member)
{
    return member < view->members_count && view->members[member].live;
}

static void collect(void *context, const struct kept_flush *flush)
{
    struct collector *collector = context;
    const struct cluster_view *view = collector->view;
    unsigned sharers = 1;

    for (unsigned i = 0; i < flush->replicas.count; i++) {
        uint16_t member = flush->replicas.members[i];
        sharers += member != view->self && is_reporting(view, member);
    }
    const struct tally tally = {.label = flush->range.label,
                                .timestamp = flush->range.timestamp,
                                .wall_ms = (uint64_t)flush->wall_ms,
                                .end_ms = (uint64_t)flush->wall_ms + collector->keep_ms,
                                .shares = flush->keys_count * SHARES_PER_KEY / sharers,
                                .stored_size = flush->stored_size,
                                .partition = flush->partition,
                                .database = flush->range.database};
    buf_put(&collector->tallies, &tally, sizeof(tally));
}

bool flush_summary_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct survey_response response = survey_begin_response(request, out);
    const struct keyspace *keyspace = clients_keyspace(clients);
    struct collector collector = {clients_view(clients),
                                  .keep_ms = options_flush_undo_s(clients->options) * 1000ULL};
    struct buf item;

    if (response.request.failed || keyspace == NULL) {
        return !response.request.failed;
    }
    buf_init(&collector.tallies, SIZE_MAX);
    buf_init(&item, SIZE_MAX);
    keyspace_visit_flushes(keyspace, collect, &collector);
    struct tally *tallies = (struct tally *)(void *)collector.tallies.data;
    size_t count = merge(tallies, collector.tallies.size / sizeof(*tallies));
    for (size_t i = 0; i < count; i++) {
        const struct tally *it = &tallies[i];
        const uint64_t fields[] = {it->label,  it->database, it->partition,  it->wall_ms,
                                   it->end_ms, it->shares,   it->stored_size};
        buf_clear(&item);
        for (size_t j = 0; j < ARRAY_COUNT(fields); j++) {
            buf_put_varint(&item, fields[j]);
        }
        survey_put(&response, it->timestamp, buf_bytes(&item));
    }
    buf_release(&item);
    buf_release(&collector.tallies);
    return true;
}

/* -- The reply. */

/* Return false if the item is malformed. */
static bool decode(const struct survey_item *item, struct tally *out)
{
    struct reader in = reader_of(item->bytes);

    out->timestamp = item->rank;
    out->label = reader_varint(&in);
    out->database = (uint8_t)reader_varint(&in);
    out->partition = (uint16_t)reader_varint(&in);
    out->wall_ms = reader_varint(&in);
    out->end_ms = reader_varint(&in);
    out->shares = reader_varint(&in);
    out->stored_size = reader_varint(&in);
    return !in.failed && (out->wall_ms | out->end_ms) <= INT64_MAX;
}

static void reply_flush(struct reply *reply, struct clients *clients,
                        const struct listed_flush *flush, const struct tally *sum)
{
    reply_array(reply, 6);
    reply_bulk_text(reply, arena_printf(&clients->arena, "%08x", (unsigned)flush->id));
    reply_integer(reply, flush->database == KEY_DATABASE_ALL ? -1 : flush->database);
    reply_integer(reply, flush->wall_ms);
    reply_integer(reply, (int64_t)((sum->shares - 1) / SHARES_PER_KEY + 1));
    reply_integer(reply, (int64_t)MIN(sum->stored_size, (uint64_t)INT64_MAX));
    reply_integer(reply, MAX((int64_t)sum->end_ms, clients->now.wall_ms) - clients->now.wall_ms);
}

/* Replace the tallies of `count` commands by those of their flushes, which are written to
 * `flushes`. Return their number. */
static uint32_t group(struct tally *tallies, size_t count, struct listed_flush *flushes)
{
    struct flush_command *commands = mem_alloc_zero(count + 1, sizeof(*commands));
    uint32_t flushes_count = 0;

    for (uint32_t i = 0; i < count; i++) {
        uint32_t before = flushes_count;
        commands[i] = (struct flush_command){tallies[i].label, tallies[i].database,
                                             .wall_ms = (int64_t)tallies[i].wall_ms};
        flushes_count = flush_reader_list_command(commands, i, flushes);
        if (flushes_count > before) {
            tallies[before] = tallies[i];
        } else {
            add(&tallies[before - 1], &tallies[i]);
        }
    }
    mem_free(commands);
    return flushes_count;
}

static void on_items(struct call *call, const struct survey_item *items, size_t items_count)
{
    struct tally *tallies = mem_alloc_zero(items_count + 1, sizeof(*tallies));
    struct reply reply = call_reply(call);
    size_t start = reply.buf->size, count = 0, shown = 0;

    for (size_t i = 0; i < items_count; i++) {
        count += decode(&items[i], &tallies[count]);
    }
    count = merge(tallies, count);
    struct listed_flush *flushes = mem_alloc_zero(count + 1, sizeof(*flushes));
    count = group(tallies, count, flushes);
    for (size_t i = 0; i < count && shown < FLUSHES_MAX; i++) {
        if (tallies[i].shares > 0) {
            reply_flush(&reply, call->clients, &flushes[i], &tallies[i]);
            shown++;
        }
    }
    reply_array_since(&reply, start, shown);
    mem_free(flushes);
    mem_free(tallies);
    call_finish(call);
}

enum run run_rf_flushed_summary(struct invocation *in)
{
    survey_start(in->call, &(struct survey){SERVER_TOPIC_FLUSHES, .respond = flush_summary_respond,
                                            .on_items = on_items});
    return RUN_STARTED;
}
