#include "redis/command/admin/consistency.h"

#include "redis/session/consistency.h"
#include "redis/session/guarantees.h"
#include "redis/session/invocation.h"

enum run run_rf_consistency_get(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct consistency_options options;

    if (!consistency_resolve(in->session, &(struct consistency_request){0}, &options, &in->reply)) {
        return RUN_REPLIED;
    }
    /* A cluster with fewer members than N uses smaller quorums, whatever is requested. */
    bool is_small = view->n < in->clients->options->n && !options.regional;
    reply_map(&in->reply, 6);
    reply_bulk_text(&in->reply, "n");
    reply_integer(&in->reply, view->n);
    reply_bulk_text(&in->reply, "r");
    reply_integer(&in->reply,
                  is_small ? view->r : consistency_quorum_size(view, &options, options.r));
    reply_bulk_text(&in->reply, "w");
    reply_integer(&in->reply,
                  is_small ? view->w : consistency_quorum_size(view, &options, options.w));
    reply_bulk_text(&in->reply, "consistency");
    reply_bulk_text(&in->reply, options.one_round ? "quorum" : "linearizable");
    reply_bulk_text(&in->reply, "sloppy");
    reply_bulk_text(&in->reply, options.sloppy ? "yes" : "no");
    reply_bulk_text(&in->reply, "scope");
    reply_bulk_text(&in->reply, options.regional ? "region" : "global");
    return RUN_REPLIED;
}

enum run run_rf_consistency_set(struct invocation *in)
{
    struct consistency_request previous = in->session->consistency;
    struct consistency_request request = previous;
    struct consistency_options options;
    uint32_t at = 2;

    if (!consistency_parse(in, &at, true, &request)) {
        return RUN_REPLIED;
    }
    if (at < in->argc) {
        reply_error_with_argument(&in->reply, "ERR unknown option '", in->argv[at],
                                  "'; RF.CONSISTENCY SET takes R, W, SCOPE, LINEARIZABLE, QUORUM, "
                                  "SLOPPY and DEFAULT");
        return RUN_REPLIED;
    }
    in->session->consistency = request;
    /* SLOPPY is repeated so that SLOPPY yes outside the quorum mode fails instead of being ignored.
     * The same goes for a new scope. */
    struct consistency_request trial = {
        .sloppy = request.sloppy,
        .scope = request.scope != previous.scope ? request.scope : DATABASE_SCOPE_DEFAULT};
    if (consistency_resolve(in->session, &trial, &options, &in->reply)) {
        reply_ok(&in->reply);
    } else {
        in->session->consistency = previous;
    }
    return RUN_REPLIED;
}

static const char *token_error(enum causal_token_result result)
{
    switch (result) {
    case CAUSAL_TOKEN_OTHER_CLUSTER:
        return "the session token belongs to another cluster";
    case CAUSAL_TOKEN_OTHER_KEY:
        return "this token is the context of a key, not a session token";
    case CAUSAL_TOKEN_FORGED:
        return "the session token was not issued by this cluster";
    case CAUSAL_TOKEN_IN_FUTURE:
        return "the session token is too far ahead of this node's clock";
    case CAUSAL_TOKEN_OK:
    case CAUSAL_TOKEN_MALFORMED:
        break;
    }
    return "the session token is malformed: send it exactly as RF.SESSION returned it";
}

enum run run_rf_session(struct invocation *in)
{
    struct session *session = in->session;
    struct keyspace *keyspace = clients_keyspace(in->clients);
    struct causal_token_binding cluster =
        clients_token_binding(in->clients, (struct bytes){NULL, 0});
    struct guarantees restored = {.count = 0};
    bool has_token = in->argc == 2;

    if (in->argc > 2) {
        reply_error(&in->reply, "ERR wrong number of arguments for 'rf.session' command");
        return RUN_REPLIED;
    }
    enum causal_token_result result =
        has_token ? guarantees_decode(cluster, in->argv[1], &in->clients->arena, &restored)
                  : CAUSAL_TOKEN_OK;
    if (result != CAUSAL_TOKEN_OK) {
        reply_error_printf(&in->reply, "ERR %s", token_error(result));
        return RUN_REPLIED;
    }
    if (session->guarantees == NULL) {
        session->guarantees = mem_alloc_zero(1, sizeof(*session->guarantees));
    }
    if (keyspace != NULL) { /* The session's next writes must be newer than all that it has seen. */
        keyspace_observe_hlc(keyspace, guarantees_newest(&restored));
    }
    if (has_token) {
        *session->guarantees = restored;
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    struct buf token;
    buf_init(&token, CAUSAL_TOKEN_SIZE_MAX);
    guarantees_encode(session->guarantees, cluster, &in->clients->arena, &token);
    reply_bulk(&in->reply, buf_bytes(&token));
    buf_release(&token);
    return RUN_REPLIED;
}
