/* node/config/check.c - the rules that several keys decide together (options_check). */
#include "node/config/options.h"

#include <string.h>

/* With R + W > N every read quorum meets every write quorum (Attiya, Bar-Noy, Dolev 1995). A
 * database's own r, w and consistency count; the weakest decide, since a request may only raise
 * them. */
static enum err check_database(const struct options *options, unsigned index, struct buf *words)
{
    const struct options_database *database = &options->databases[index];
    unsigned r = database->r != 0 ? database->r : options->r;
    unsigned w = database->w != 0 ? database->w : options->w;
    if (r > options->n || w > options->n) {
        bool is_r = r > options->n;
        unsigned own = is_r ? database->r : database->w;
        if (own != 0) {
            buf_printf(words, "db.%u.", index);
        }
        buf_printf(words, "%s must be at most n, which is %u, not %u", is_r ? "r" : "w", options->n,
                   is_r ? r : w);
        return ERR_INVALID;
    }
    enum consistency consistency =
        database->consistency_set ? database->consistency : options->consistency;
    if (consistency == CONSISTENCY_QUORUM || r + w > options->n) {
        return OK;
    }
    bool is_own = database->r != 0 || database->w != 0 || database->consistency_set;
    if (is_own) {
        buf_printf(words, "database %u: ", index);
    }
    buf_printf(
        words,
        "consistency linearizable needs r + w above n, but r %u and w %u are not above n %u; "
        "raise r or w, or set consistency quorum",
        r, w, options->n);
    return ERR_INVALID;
}

bool options_database_sloppy(const struct options *options, unsigned index)
{
    const struct options_database *database = &options->databases[index];
    enum consistency consistency =
        database->consistency_set ? database->consistency : options->consistency;
    bool wanted = database->sloppy == SLOPPY_DEFAULT ? options->sloppy_quorum
                                                     : database->sloppy == SLOPPY_YES;

    return wanted && consistency == CONSISTENCY_QUORUM;
}

/* With fallbacks counted no read quorum need meet a write quorum: nothing that linearizable
 * promises would be left. */
static enum err check_sloppy(const struct options *options, struct buf *words)
{
    static const char WHY[] = "a write that fallbacks acknowledged is not seen by the next read";

    if (options->sloppy_quorum && options->consistency == CONSISTENCY_LINEARIZABLE) {
        buf_printf(words,
                   "sloppy-quorum yes needs consistency quorum, not linearizable: %s; set "
                   "consistency quorum, or db.N.consistency and db.N.sloppy-quorum of one database",
                   WHY);
        return ERR_INVALID;
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (options->databases[i].sloppy == SLOPPY_YES && !options_database_sloppy(options, i)) {
            buf_printf(words,
                       "db.%u.sloppy-quorum yes needs consistency quorum, not linearizable: %s; "
                       "set db.%u.consistency quorum",
                       i, WHY, i);
            return ERR_INVALID;
        }
    }
    return OK;
}

/* What listening on `listen` asks for: a secret when others can reach it, a name when it is a
 * wildcard. */
struct listen_rule {
    const char *key, *listen, *advertise_key, *advertise, *guard_key;
    bool guarded;
};

/* The page tells how members do, and no data; so it can be opened alone. */
static bool may_be_open(const struct options *options, const struct listen_rule *rule)
{
    return options->allow_open == ALLOW_OPEN_YES ||
           (options->allow_open == ALLOW_OPEN_HTTP && rule->listen == options->http_listen);
}

static enum err check_listen(const struct options *options, const struct listen_rule *rule,
                             struct buf *words)
{
    char host[128];
    uint16_t port;
    if (!options_address(rule->listen, host, &port)) {
        return OK; /* Off. */
    }
    if (options_is_wildcard(host) && rule->advertise[0] == '\0') {
        buf_printf(words,
                   "%s %s is a wildcard: set %s to the host:port under which others reach it",
                   rule->key, rule->listen, rule->advertise_key);
        return ERR_INVALID;
    }
    if (!options_is_loopback(host) && !rule->guarded && !may_be_open(options, rule)) {
        buf_printf(
            words,
            "%s %s can be reached from beyond this host: set %s, or allow-open %s if that is "
            "meant",
            rule->key, rule->listen, rule->guard_key,
            rule->listen == options->http_listen ? "http" : "yes");
        return ERR_INVALID;
    }
    return OK;
}

static enum err check_members(const struct options *options, struct buf *words)
{
    if (options->join[0] != '\0' &&
        (options->members_count > 0 || options->peer_listen[0] == '\0')) {
        buf_printf(words,
                   options->members_count > 0
                       ? "join and initial-members exclude each other: the cluster tells who "
                         "its members are"
                       : "peer-listen must not be off with join");
        return ERR_INVALID;
    }
    if (options->join[0] != '\0' && strcmp(options->join, options->client_listen) == 0) {
        buf_printf(
            words,
            "join must name another node, not this one's own client-listen %s; the first node "
            "of a cluster starts without join",
            options->client_listen);
        return ERR_INVALID;
    }
    if (options->members_count == 0) {
        return OK;
    }
    for (unsigned i = 0; i < options->members_count; i++) {
        if (strcmp(options->members[i].name, options->node_name) == 0) {
            if (options->peer_listen[0] == '\0' && options->members_count > 1) {
                buf_printf(words, "peer-listen must not be off when initial-members names others");
                return ERR_INVALID;
            }
            return OK;
        }
    }
    buf_printf(words, "node-name ");
    options_put_shown(words, options->node_name);
    buf_printf(words, " is not among initial-members:");
    for (unsigned i = 0; i < options->members_count && i < 8; i++) {
        buf_printf(words, " %s", options->members[i].name);
    }
    if (options->members_count > 8) {
        buf_printf(words, " and %u more", options->members_count - 8);
    }
    return ERR_INVALID;
}

bool options_has_password(const struct options *options)
{
    return options->default_user == DEFAULT_USER_AS_REQUIREPASS
               ? options->requirepass[0] != '\0'
               : options->default_user == DEFAULT_USER_CLOSED;
}

enum err options_check(const struct options *options, struct buf *words)
{
    bool has_password = options_has_password(options);
    const char *password = options->default_user == DEFAULT_USER_OPEN
                               ? "a password for the user default in users-file"
                               : "requirepass";
    const struct listen_rule rules[] = {
        {"client-listen", options->client_listen, "advertise-client", options->advertise_client,
         password, has_password},
        {"cluster-listen", options->cluster_listen, "advertise-cluster", options->advertise_cluster,
         password, has_password},
        {"peer-listen", options->peer_listen, "advertise-peer", options->advertise_peer,
         "secret-file", options->secret_file[0] != '\0'},
        {"http-listen", options->http_listen, "", "any" /* Nobody is told. */,
         "it to 127.0.0.1, and let a proxy in front of it ask for a password", false},
    };
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        enum err err = check_database(options, i, words);
        if (err != OK) {
            return err;
        }
    }
    enum err sloppy = check_sloppy(options, words);
    if (sloppy != OK) {
        return sloppy;
    }
    for (size_t i = 0; i < ARRAY_COUNT(rules); i++) {
        enum err err = check_listen(options, &rules[i], words);
        if (err != OK) {
            return err;
        }
    }
    if (options->max_request_bytes < options->max_value_bytes) {
        buf_printf(words, "max-request-bytes must not be smaller than max-value-bytes");
        return ERR_INVALID;
    }
    return check_members(options, words);
}
