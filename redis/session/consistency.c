#include "redis/session/consistency.h"

#include "quorum/record/tally.h"
#include "redis/session/invocation.h"

enum { TIMEOUT_MIN_MS = 10, TIMEOUT_MAX_MS = 60000 };

/* ---- Resolving ---- */

static uint32_t first_set(uint32_t preferred, uint32_t otherwise)
{
    return preferred != 0 ? preferred : otherwise;
}

unsigned consistency_requested_size(unsigned size, unsigned n)
{
    if (size == REQUESTED_MAJORITY) {
        return tally_majority_size(n);
    }
    return size == REQUESTED_ALL ? n : size;
}

/* Return a requested R or W if it is a number, and otherwise 0. */
static unsigned number_of(unsigned size)
{
    return size < REQUESTED_MAJORITY ? size : 0;
}

static bool check_quorum_size(struct reply *reply, const char *name, int64_t value, unsigned n)
{
    if (value < 1 || value > n) {
        reply_error_printf(reply,
                           "ERR %s must be from 1 to %u (the replication factor N), not %lld", name,
                           n, (long long)value);
        return false;
    }
    return true;
}

static enum requested_mode mode_of(const struct session *session,
                                   const struct consistency_request *request)
{
    return request->mode != REQUESTED_DEFAULT ? request->mode : session->consistency.mode;
}

static enum consistency database_mode_of(const struct session *session)
{
    const struct options *node = session->clients->options;
    const struct options_database *database = &node->databases[session->database];

    return database->consistency_set ? database->consistency : node->consistency;
}

bool consistency_is_regional(const struct session *session,
                             const struct consistency_request *request)
{
    if (database_mode_of(session) != CONSISTENCY_QUORUM ||
        mode_of(session, request) == REQUESTED_LINEARIZABLE) {
        return false;
    }
    uint32_t scope = first_set(request->scope, session->consistency.scope);
    return scope == DATABASE_SCOPE_DEFAULT
               ? options_database_regional(session->clients->options, session->database)
               : scope == DATABASE_SCOPE_REGION;
}

unsigned consistency_quorum_size(const struct cluster_view *view,
                                 const struct consistency_options *options, unsigned size)
{
    if (!options->regional) {
        return size;
    }
    if (view->local_n == 0) {
        return MAX(size, MAX(view->r, view->w));
    }
    return size == 0 ? tally_majority_size(view->local_n) : MIN(size, view->local_n);
}

/* Apply the scope to `options`, which are otherwise complete. The R and W of a database or session
 * serve regions of any size, and are reduced to fit. Those of a request must be attainable. */
static bool resolve_scope(const struct session *session, const struct consistency_request *request,
                          struct consistency_options *options, struct reply *reply)
{
    unsigned asked = MAX(number_of(request->r), number_of(request->w));

    options->regional = consistency_is_regional(session, request);
    if (!options->regional && request->scope == DATABASE_SCOPE_REGION) {
        reply_error(reply, "ERR SCOPE region needs a quorum database and CONSISTENCY quorum: the "
                           "quorums of two regions do not overlap");
        return false;
    }
    if (!options->regional) {
        return true;
    }
    if (options->sloppy) {
        reply_error(reply, "ERR a sloppy quorum needs SCOPE global: the next read may miss a write "
                           "that fallback nodes acknowledged");
        return false;
    }
    unsigned local_n = asked > 0 ? clients_view(session->clients)->local_n : 0;
    if (local_n > 0 && asked > local_n) {
        reply_error_printf(reply,
                           "ERR R and W must be from 1 to %u (the replicas in this region), not "
                           "%u; use SCOPE global to count other regions",
                           local_n, asked);
        return false;
    }
    if (first_set(request->r, session->consistency.r) == REQUESTED_MAJORITY) {
        options->chosen_r = 0;
    }
    if (first_set(request->w, session->consistency.w) == REQUESTED_MAJORITY) {
        options->chosen_w = 0;
    }
    options->r = options->chosen_r;
    options->w = options->chosen_w;
    return true;
}

bool consistency_resolve(const struct session *session, const struct consistency_request *request,
                         struct consistency_options *options, struct reply *reply)
{
    const struct options *node = session->clients->options;
    const struct options_database *database = &node->databases[session->database];
    const struct consistency_request *saved = &session->consistency;
    unsigned database_r = first_set(database->r, node->r);
    unsigned database_w = first_set(database->w, node->w);
    unsigned chosen_r = consistency_requested_size(
        first_set(request->r, first_set(saved->r, database->r)), node->n);
    unsigned chosen_w = consistency_requested_size(
        first_set(request->w, first_set(saved->w, database->w)), node->n);
    unsigned r = first_set(chosen_r, node->r), w = first_set(chosen_w, node->w);
    enum requested_mode mode = mode_of(session, request);
    enum sloppy_option sloppy = request->sloppy != SLOPPY_DEFAULT ? request->sloppy : saved->sloppy;
    enum consistency database_mode = database_mode_of(session);
    bool lowered = r < database_r || w < database_w;

    if ((r > node->n && !check_quorum_size(reply, "R", r, node->n)) ||
        (w > node->n && !check_quorum_size(reply, "W", w, node->n))) {
        return false;
    }
    if (mode == REQUESTED_LINEARIZABLE && database_mode == CONSISTENCY_LINEARIZABLE && lowered) {
        reply_error_printf(reply,
                           "ERR linearizable needs R >= %u and W >= %u in this database; use "
                           "CONSISTENCY quorum for lower values",
                           database_r, database_w);
        return false;
    }
    if (mode == REQUESTED_LINEARIZABLE && r + w <= node->n) {
        reply_error_printf(reply, "ERR linearizable needs R + W > N, not R %u + W %u with N %u", r,
                           w, node->n);
        return false;
    }
    bool one_round = mode == REQUESTED_DEFAULT ? database_mode == CONSISTENCY_QUORUM || lowered
                                               : mode == REQUESTED_QUORUM;
    if (request->sloppy == SLOPPY_YES && !one_round) {
        reply_error(reply, "ERR SLOPPY yes needs CONSISTENCY quorum: the next read may miss a "
                           "write that fallback nodes acknowledged");
        return false;
    }
    *options = (struct consistency_options){
        .r = (uint8_t)r,
        .w = (uint8_t)w,
        .chosen_r = (uint8_t)chosen_r,
        .chosen_w = (uint8_t)chosen_w,
        .one_round = one_round,
        .sloppy = one_round &&
                  (sloppy == SLOPPY_DEFAULT ? options_database_sloppy(node, session->database)
                                            : sloppy == SLOPPY_YES),
        .reports_fallbacks = request->sloppy == SLOPPY_YES,
        .timeout_ms =
            first_set(request->timeout_ms, first_set(saved->timeout_ms, node->request_timeout_ms)),
    };
    return (!one_round && request->scope == DATABASE_SCOPE_DEFAULT) ||
           resolve_scope(session, request, options, reply);
}

/* ---- Parsing ---- */

bool consistency_parse_size(struct reply *reply, const char *name, struct bytes text, unsigned n,
                            uint8_t *out)
{
    int64_t value;

    if (bytes_equal_nocase(text, "one")) {
        value = 1;
    } else if (bytes_equal_nocase(text, "quorum")) {
        value = REQUESTED_MAJORITY;
    } else if (bytes_equal_nocase(text, "all")) {
        value = REQUESTED_ALL;
    } else if (!bytes_to_i64(text, &value)) {
        reply_error_printf(reply, "ERR %s must be one, quorum, all or a number from 1 to %u", name,
                           n);
        return false;
    } else if (!check_quorum_size(reply, name, value, n)) {
        return false;
    }
    *out = (uint8_t)value;
    return true;
}

static bool parse_timeout(struct invocation *in, struct bytes text, uint32_t *out)
{
    int64_t value;

    if (!invocation_parse_i64(in, text, &value)) {
        return false;
    }
    if (value < TIMEOUT_MIN_MS || value > TIMEOUT_MAX_MS) {
        reply_error_printf(&in->reply, "ERR TIMEOUT must be from %d to %d ms, not %lld",
                           TIMEOUT_MIN_MS, TIMEOUT_MAX_MS, (long long)value);
        return false;
    }
    *out = (uint32_t)value;
    return true;
}

/* Return SLOPPY_DEFAULT if `text` is neither yes nor no. */
static enum sloppy_option sloppy_of(struct bytes text)
{
    return bytes_equal_nocase(text, "yes")  ? SLOPPY_YES
           : bytes_equal_nocase(text, "no") ? SLOPPY_NO
                                            : SLOPPY_DEFAULT;
}

static bool parse_scope(struct bytes text, struct consistency_request *request)
{
    bool is_region = bytes_equal_nocase(text, "region");

    request->scope = is_region ? DATABASE_SCOPE_REGION : DATABASE_SCOPE_GLOBAL;
    return is_region || bytes_equal_nocase(text, "global");
}

static bool parse_mode(struct bytes text, bool for_session, struct consistency_request *request)
{
    if (bytes_equal_nocase(text, "linearizable")) {
        request->mode = REQUESTED_LINEARIZABLE;
    } else if (bytes_equal_nocase(text, "quorum")) {
        request->mode = REQUESTED_QUORUM;
    } else if (bytes_equal_nocase(text, "sloppy") && for_session) {
        request->mode = REQUESTED_QUORUM;
        request->sloppy = SLOPPY_YES;
    } else if (bytes_equal_nocase(text, "default")) {
        *request = (struct consistency_request){.token = request->token, .trace = request->trace};
    } else {
        return false;
    }
    return true;
}

/* Parse the option at `*at`, which is TRACE or TRACEPARENT, and advance `*at`. */
static bool parse_trace(struct invocation *in, uint32_t *at, struct trace_options *options)
{
    struct bytes value = invocation_arg(in, *at + 1);

    if (bytes_equal_nocase(in->argv[*at], "TRACE")) {
        bool is_json = bytes_equal_nocase(value, "JSON");
        options->reply = is_json ? TRACE_REPLY_JSON : TRACE_REPLY_TEXT;
        *at += is_json ? 2 : 1;
        return true;
    }
    if (!call_trace_parent_is_valid(value)) {
        reply_error(&in->reply, "ERR TRACEPARENT must be a W3C traceparent, such as "
                                "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        return false;
    }
    options->parent = value.data;
    *at += 2;
    return true;
}

static bool refuse(struct invocation *in, const char *error)
{
    reply_error(&in->reply, error);
    return false;
}

bool consistency_parse(struct invocation *in, uint32_t *at, bool for_session,
                       struct consistency_request *request)
{
    unsigned n = in->clients->options->n;

    while (*at < in->argc) {
        struct bytes name = in->argv[*at];
        struct bytes value = invocation_arg(in, *at + 1);
        bool is_r = bytes_equal_nocase(name, "R");
        bool is_w = bytes_equal_nocase(name, "W");
        bool is_timeout = bytes_equal_nocase(name, "TIMEOUT") && !for_session;
        bool is_mode = bytes_equal_nocase(name, "CONSISTENCY");
        bool is_scope = bytes_equal_nocase(name, "SCOPE");
        /* For a session, "sloppy" is an option if yes or no follows, and a mode otherwise. */
        bool is_sloppy = bytes_equal_nocase(name, "SLOPPY") &&
                         (!for_session || sloppy_of(value) != SLOPPY_DEFAULT);

        if (for_session && !is_sloppy && parse_mode(name, true, request)) {
            *at += 1;
            continue;
        }
        if (!for_session && bytes_equal_nocase(name, "TOKEN")) {
            if (value.size == 0 || value.size > TXN_TOKEN_SIZE_MAX) {
                reply_error_printf(&in->reply, "ERR TOKEN must have 1 to %d bytes",
                                   TXN_TOKEN_SIZE_MAX);
                return false;
            }
            request->token = value;
            *at += 2;
            continue;
        }
        if (!for_session &&
            (bytes_equal_nocase(name, "TRACE") || bytes_equal_nocase(name, "TRACEPARENT"))) {
            if (!parse_trace(in, at, &request->trace)) {
                return false;
            }
            continue;
        }
        if (!is_r && !is_w && !is_timeout && !is_mode && !is_sloppy && !is_scope) {
            return true;
        }
        if (*at + 1 == in->argc) {
            invocation_syntax_error(in);
            return false;
        }
        if (is_mode && !parse_mode(value, false, request)) {
            return refuse(in, "ERR CONSISTENCY must be linearizable, quorum or default");
        }
        if (is_scope && !parse_scope(value, request)) {
            return refuse(in, "ERR SCOPE must be region or global");
        }
        if (is_sloppy && sloppy_of(value) == SLOPPY_DEFAULT) {
            return refuse(in, "ERR SLOPPY must be yes or no");
        }
        if (is_sloppy) {
            request->sloppy = sloppy_of(value);
        }
        if ((is_r && !consistency_parse_size(&in->reply, "R", value, n, &request->r)) ||
            (is_w && !consistency_parse_size(&in->reply, "W", value, n, &request->w)) ||
            (is_timeout && !parse_timeout(in, value, &request->timeout_ms))) {
            return false;
        }
        *at += 2;
    }
    return true;
}

bool consistency_is_default(const struct session *session)
{
    const struct consistency_request *saved = &session->consistency;

    return saved->r == 0 && saved->w == 0 && saved->mode == REQUESTED_DEFAULT &&
           saved->sloppy == SLOPPY_DEFAULT && saved->scope == DATABASE_SCOPE_DEFAULT;
}
