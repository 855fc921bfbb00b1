#include "redis/session/call_trace.h"

#include "base/hex.h"
#include "base/time_units.h"
#include "redis/session/invocation.h"

/* The layout of a traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01 */
enum { TRACE_ID_AT = 3, PARENT_ID_AT = 36, FLAGS_AT = 53, TRACEPARENT_SIZE = 55, FLAG_SAMPLED = 1 };

/* Decode `size` bytes from valid digits. Return false if all of them are zero. */
static bool decode_hex(const uint8_t *digits, size_t size, uint8_t *out)
{
    static const uint8_t ZEROS[16];

    return hex_decode((struct bytes){digits, 2 * size}, out) && memcmp(out, ZEROS, size) != 0;
}

bool call_trace_parent_is_valid(struct bytes text)
{
    uint8_t version, id[16];

    if (text.size < TRACEPARENT_SIZE) {
        return false;
    }
    for (size_t i = 0; i < TRACEPARENT_SIZE; i++) {
        bool is_dash = i + 1 == TRACE_ID_AT || i + 1 == PARENT_ID_AT || i + 1 == FLAGS_AT;
        if (is_dash ? text.data[i] != '-' : !hex_is_lower_case((struct bytes){text.data + i, 1})) {
            return false;
        }
    }
    bool is_later = decode_hex(text.data, 1, &version);
    return version != 0xff &&
           (text.size == TRACEPARENT_SIZE || (is_later && text.data[TRACEPARENT_SIZE] == '-')) &&
           decode_hex(text.data + TRACE_ID_AT, 16, id) &&
           decode_hex(text.data + PARENT_ID_AT, 8, id);
}

static bool is_sampled(const struct invocation *in)
{
    uint32_t one_in = in->clients->options->trace_one_in;
    const uint8_t *parent = in->consistency.trace.parent;
    uint8_t flags;

    if (one_in == 0 ||
        (!command_accesses_data(in->command) && in->command->in_multi != IN_MULTI_EXEC)) {
        return false;
    }
    return parent != NULL ? decode_hex(parent + FLAGS_AT, 1, &flags) && (flags & FLAG_SAMPLED) != 0
                          : prng_chance(&in->clients->sampler, one_in);
}

/* Return NULL unless the node is serving. A starting node may replace its quorum. */
static struct tracer *tracer_of(const struct clients *clients)
{
    struct keyspace *keyspace = clients_keyspace(clients);

    return keyspace != NULL && clients_view(clients)->serving ? keyspace_tracer(keyspace) : NULL;
}

static void choose_ids(const struct invocation *in, struct trace_request *request)
{
    const struct clients_io *io = &in->clients->io;
    const uint8_t *parent = in->consistency.trace.parent;
    uint8_t random[sizeof(request->trace_id) + sizeof(uint64_t)];

    io->random(io->context, random, sizeof(random));
    memcpy(request->trace_id, random, sizeof(request->trace_id));
    request->first_span_id = be64_at(random + sizeof(request->trace_id)) / 2 + 1; /* None is 0. */
    if (parent != NULL) {
        (void)decode_hex(parent + TRACE_ID_AT, sizeof(request->trace_id), request->trace_id);
        (void)decode_hex(parent + PARENT_ID_AT, sizeof(request->parent_id), request->parent_id);
    }
}

struct call_trace call_trace_begin(const struct invocation *in, uint64_t queued_us)
{
    struct clients *clients = in->clients;
    const struct session *session = in->session;
    bool is_silent =
        in->call != NULL ? in->call->silent : session->mode.reply_off || session->mode.reply_skip;
    enum trace_reply reply = is_silent ? TRACE_REPLY_NONE : in->consistency.trace.reply;
    struct call_trace trace = {.wraps_reply = reply != TRACE_REPLY_NONE};

    if (session->multi != NULL && session->multi->running) {
        return (struct call_trace){.scope = session->multi->trace.scope};
    }
    bool samples = is_sampled(in);
    struct tracer *tracer = trace.wraps_reply || samples ? tracer_of(clients) : NULL;
    if (tracer == NULL) {
        return trace;
    }
    uint64_t start_ns = clients->clock_ns - queued_us * 1000;
    struct trace_request request = {
        .start_ns = start_ns,
        .is_requested = trace.wraps_reply,
        .waiter = {clients->hooks.on_trace, clients, session->id},
        .start_unix_ns = (uint64_t)clients->now.wall_ms * NS_PER_MS + start_ns - clients->now.ns,
        .database = session->database,
        .is_sampled = samples,
        .wants_json = reply == TRACE_REPLY_JSON,
    };
    choose_ids(in, &request);
    trace.scope.tracer = tracer;
    trace.scope.span = tracer_start(tracer, &request, invocation_container_name(in, in->command));
    trace.is_root = true;
    if (queued_us > 0) {
        tracer_add(tracer, trace.scope.span, "queue", start_ns);
    }
    return trace;
}

struct call_trace call_trace_join(const struct call *call)
{
    struct tracer *tracer = tracer_of(call->clients);

    return (struct call_trace){.scope = {tracer, tracer != NULL ? tracer->current : 0}};
}

void call_trace_attach(struct call *call, struct call_trace trace)
{
    call->trace = trace;
    call->trace.wraps_reply &= !call->silent; /* EXEC may have run CLIENT REPLY OFF. */
    if (call->trace.wraps_reply) {
        reply_array(&(struct reply){.buf = &call->reply, .resp = call->resp}, 2);
    }
}

void call_trace_end(struct call_trace *trace, const char *error)
{
    trace_scope_stage(&trace->scope, NULL);
    if (trace->is_root && trace->scope.span != 0) {
        (void)tracer_close(trace->scope.tracer, trace->scope.span, error);
        trace->is_awaited = trace->wraps_reply;
    }
    trace->scope.span = 0;
}
