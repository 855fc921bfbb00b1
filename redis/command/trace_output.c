#include "redis/command/trace_output.h"

#include "base/hex.h"
#include "base/json.h"
#include "redis/session/call.h"
#include "redis/session/session.h"

#include <inttypes.h>

enum { BAR_COLUMNS = 20, INDENT_MAX = 16 };

/* The numbers of OTLP. */
enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_ERROR = 2 };

/* A peer may name any member as the receiver of a message. */
static const char *name_of(const struct clients *clients, uint16_t member)
{
    const struct cluster_view *view = clients_view(clients);

    return member < view->members_count ? view->members[member].name : "unknown";
}

/* -- Text. */

static double ms_between(int64_t start_ns, int64_t end_ns)
{
    return (double)(end_ns - start_ns) / 1e6;
}

/* Draw a span within the times from `first_ns` to `last_ns`. */
static void put_bar(struct buf *line, const struct span *span, int64_t first_ns, int64_t last_ns)
{
    double column_ms = ms_between(first_ns, MAX(last_ns, first_ns + 1)) / BAR_COLUMNS;
    int first = (int)MIN(ms_between(first_ns, span->start_ns) / column_ms, BAR_COLUMNS - 1.0);
    int end = MAX(first + 1, (int)(ms_between(first_ns, span->end_ns) / column_ms + 0.5));

    for (int i = 0; i < BAR_COLUMNS; i++) {
        buf_put_u8(line, i >= first && i < end ? '#' : '.');
    }
}

static void put_label(struct buf *line, const struct clients *clients, const struct span *span)
{
    buf_printf(line, "%*s%s", 2 * MIN((int)span->depth, INDENT_MAX), "", span->name);
    if (span->kind == SPAN_MESSAGE) {
        buf_printf(line, " to %s", name_of(clients, span->peer));
    }
    if (span->detail[0] != '\0') {
        buf_printf(line, " (%s)", span->detail);
    }
    if (span->error[0] != '\0') {
        buf_printf(line, " [%s]", span->error);
    }
}

static void reply_text(struct reply *reply, struct clients *clients,
                       const struct trace_result *result)
{
    const struct span_tree *trace = &result->trace;
    const struct span *root = trace->spans, *end = root + trace->count;
    int64_t last_ns = root->end_ns;
    int width = (int)strlen("node");
    struct buf line;

    for (const struct span *span = root; span < end; span++) {
        last_ns = MAX(last_ns, span->end_ns);
        width = MAX(width, (int)strlen(name_of(clients, span->member)));
    }
    reply_array(reply, 2 + trace->count);
    reply_simple(reply, arena_printf(&clients->arena, "trace %s: %s took %.3f ms%s",
                                     hex_text(&clients->arena, result->request->trace_id, 16),
                                     root->name, ms_between(root->start_ns, root->end_ns),
                                     trace->dropped_count > 0 ? "; some spans were dropped" : ""));
    reply_simple(reply, arena_printf(&clients->arena, "%-*s %9s %9s  %-*s  span", BAR_COLUMNS,
                                     "timeline", "start ms", "took ms", width, "node"));
    buf_init(&line, SIZE_MAX);
    for (const struct span *span = root; span < end; span++) {
        buf_clear(&line);
        put_bar(&line, span, root->start_ns, last_ns);
        buf_printf(&line, " %9.3f %9.3f  %-*s  ", ms_between(root->start_ns, span->start_ns),
                   ms_between(span->start_ns, span->end_ns), width, name_of(clients, span->member));
        put_label(&line, clients, span);
        buf_put_u8(&line, 0);
        reply_simple(reply, (const char *)line.data);
    }
    buf_release(&line);
}

/* -- OTLP. Ids are hexadecimal, and 64-bit integers are decimal strings. */

static void put_attribute(struct buf *out, const char *key, const char *value)
{
    json_begin_object(out, NULL);
    json_put_text(out, "key", key);
    json_begin_object(out, "value");
    json_put_text(out, "stringValue", value);
    json_end_object(out);
    json_end_object(out);
}

static void put_attributes(struct buf *out, struct clients *clients,
                           const struct trace_result *result, const struct span *span)
{
    json_begin_array(out, "attributes");
    if (span->depth == 0) {
        put_attribute(out, "db.system.name", "ringfort");
        put_attribute(out, "db.operation.name", span->name);
        put_attribute(out, "db.namespace",
                      arena_printf(&clients->arena, "%u", result->request->database));
    }
    if (span->depth == 0 && result->trace.dropped_count > 0) {
        put_attribute(out, "ringfort.dropped_spans",
                      arena_printf(&clients->arena, "%u", result->trace.dropped_count));
    }
    if (span->kind == SPAN_MESSAGE) {
        put_attribute(out, "ringfort.receiver", name_of(clients, span->peer));
    }
    if (span->detail[0] != '\0') {
        put_attribute(out, "ringfort.detail", span->detail);
    }
    json_end_array(out);
}

static void put_span(struct buf *out, struct clients *clients, const struct trace_result *result,
                     uint32_t index)
{
    const struct trace_request *request = result->request;
    const struct span *span = &result->trace.spans[index];
    uint64_t shift_ns = request->start_unix_ns - (uint64_t)result->trace.spans[0].start_ns;
    struct arena *arena = &clients->arena;
    uint64_t parent_id =
        index > 0 ? request->first_span_id + span->above : be64_at(request->parent_id);

    json_begin_object(out, NULL);
    json_put_text(out, "traceId",
                  hex_text(&clients->arena, request->trace_id, sizeof(request->trace_id)));
    json_put_text(out, "spanId",
                  arena_printf(arena, "%016" PRIx64, request->first_span_id + index));
    if (parent_id != 0) {
        json_put_text(out, "parentSpanId", arena_printf(arena, "%016" PRIx64, parent_id));
    }
    json_put_text(out, "name", span->name);
    json_put_u64(out, "kind", index == 0 ? KIND_SERVER : KIND_INTERNAL);
    json_put_text(out, "startTimeUnixNano",
                  arena_printf(arena, "%" PRIu64, (uint64_t)span->start_ns + shift_ns));
    json_put_text(out, "endTimeUnixNano",
                  arena_printf(arena, "%" PRIu64, (uint64_t)span->end_ns + shift_ns));
    put_attributes(out, clients, result, span);
    if (span->error[0] != '\0') {
        json_begin_object(out, "status");
        json_put_u64(out, "code", STATUS_ERROR);
        json_put_text(out, "message", span->error);
        json_end_object(out);
    }
    json_end_object(out);
}

/* Append the spans of the member of span `first`, which is its first one. */
static void put_resource(struct buf *out, struct clients *clients,
                         const struct trace_result *result, uint32_t first)
{
    uint16_t member = result->trace.spans[first].member;

    json_begin_object(out, NULL);
    json_begin_object(out, "resource");
    json_begin_array(out, "attributes");
    put_attribute(out, "service.name", "ringfort");
    put_attribute(out, "service.namespace", clients_view(clients)->cluster_name);
    put_attribute(out, "service.instance.id", name_of(clients, member));
    json_end_array(out);
    json_end_object(out);
    json_begin_array(out, "scopeSpans");
    json_begin_object(out, NULL);
    json_begin_object(out, "scope");
    json_put_text(out, "name", "ringfort");
    json_put_text(out, "version", RINGFORT_VERSION);
    json_end_object(out);
    json_begin_array(out, "spans");
    for (uint32_t i = first; i < result->trace.count; i++) {
        if (result->trace.spans[i].member == member) {
            put_span(out, clients, result, i);
        }
    }
    json_end_array(out);
    json_end_object(out);
    json_end_array(out);
    json_end_object(out);
}

static void put_json(struct buf *out, struct clients *clients, const struct trace_result *result)
{
    bool is_written[CONFIGURATION_MEMBERS_MAX] = {false};

    json_begin_object(out, NULL);
    json_begin_array(out, "resourceSpans");
    for (uint32_t i = 0; i < result->trace.count; i++) {
        uint16_t member = result->trace.spans[i].member;
        ASSERT(member < ARRAY_COUNT(is_written));
        if (!is_written[member]) {
            is_written[member] = true;
            put_resource(out, clients, result, i);
        }
    }
    json_end_array(out);
    json_end_object(out);
}

void trace_output_deliver(struct clients *clients, uint64_t client,
                          const struct trace_result *result)
{
    const struct trace_request *request = result->request;
    struct session *session = request->is_requested ? sessions_find(clients, client) : NULL;
    struct call *call = session != NULL ? calls_awaiting_trace(session) : NULL;
    struct buf json, encoded;

    buf_init(&json, SIZE_MAX);
    buf_init(&encoded, SIZE_MAX);
    if (request->is_sampled || (call != NULL && request->wants_json)) {
        put_json(&json, clients, result);
    }
    if (request->is_sampled) {
        clients->io.export_trace(clients->io.context, buf_bytes(&json));
    }
    if (call != NULL) {
        struct reply reply = {.buf = &encoded, .resp = call->resp};
        if (request->wants_json) {
            reply_bulk(&reply, buf_bytes(&json));
        } else {
            reply_text(&reply, clients, result);
        }
        call_reply_trace(call, buf_bytes(&encoded));
    }
    buf_release(&encoded);
    buf_release(&json);
}
