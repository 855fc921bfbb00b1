#include "node/http/access.h"

#include "base/base64.h"
#include "config/address.h"
#include "redis/session/login.h"

#include <strings.h>

/* Return true if a browser has sent the request for a page of another origin. */
static bool is_cross_origin(const struct exchange *exchange)
{
    const char *site = exchange_header(exchange, "Sec-Fetch-Site");
    const char *origin = exchange_header(exchange, "Origin");
    const char *host = exchange_header(exchange, "Host");
    const char *authority = origin == NULL ? NULL : strstr(origin, "://");

    if (site != NULL) { /* "none" means that the user has typed the address. */
        return strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0;
    }
    return origin != NULL &&
           (authority == NULL || host == NULL || strcasecmp(authority + strlen("://"), host) != 0);
}

/* Return true if the Host header is missing, an IP address or localhost. Any other name may have
 * been pointed at this machine by DNS rebinding. */
static bool names_this_machine(struct exchange *exchange)
{
    const char *header = exchange_header(exchange, "Host");
    char host[128];
    uint16_t port;

    if (header == NULL) {
        return true;
    }
    bool is_valid = address_parse(header, host, &port) ||
                    address_parse(arena_printf(&exchange->arena, "%s:80", header), host, &port);
    return is_valid && (address_is_loopback(host) || !address_is_hostname(host));
}

static bool is_protected(struct exchange *exchange)
{
    const struct options *options = exchange->host->options;
    char host[128];
    uint16_t port;

    if (options_has_password(options) || options->allow_open == ALLOW_OPEN_YES) {
        return false;
    }
    return !address_parse(exchange->address, host, &port) || !address_is_loopback(host) ||
           !names_this_machine(exchange);
}

/* Return true if Redis clients need a certificate, which this client cannot have presented. */
static bool lacks_certificate(const struct exchange *exchange)
{
    const struct options_tls *tls = &exchange->host->options->tls;

    return tls->ca_cert_file[0] != '\0' && tls->auth_clients == TLS_AUTH_YES && !tls->http;
}

/* Decode "Basic base64(user:password)". Return false if the header has another form. */
static bool parse_basic(struct arena *arena, const char *header, struct bytes *user,
                        struct bytes *password)
{
    if (strncasecmp(header, "Basic ", strlen("Basic ")) != 0) {
        return false;
    }
    const char *encoded = header + strlen("Basic ");
    struct bytes decoded;

    if (!base64_get(bytes_of(encoded + strspn(encoded, " ")), BASE64_STANDARD, arena, &decoded)) {
        return false;
    }
    const uint8_t *colon = memchr(decoded.data, ':', decoded.size);
    if (colon == NULL) {
        return false;
    }
    *user = (struct bytes){decoded.data, (size_t)(colon - decoded.data)};
    *password = (struct bytes){colon + 1, decoded.size - user->size - 1};
    return true;
}

static void on_auth(struct exchange *exchange, redisReply *const *replies)
{
    (void)exchange_check(exchange, replies[0]);
}

/* The probe has succeeded unless authentication is required. The user need not be allowed PING. */
static void on_probe(struct exchange *exchange, redisReply *const *replies)
{
    if (replies[0]->type != REDIS_REPLY_ERROR) {
        return;
    }
    if (strncmp(replies[0]->str, "NOAUTH ", strlen("NOAUTH ")) == 0) {
        exchange_fail(exchange, 401, "NOAUTH", "Authentication required.");
    } else if (strncmp(replies[0]->str, "NOPERM ", strlen("NOPERM ")) != 0) {
        (void)exchange_check(exchange, replies[0]);
    }
}

bool access_queue_login(struct exchange *exchange, bool is_operator)
{
    const char *header = exchange_header(exchange, "Authorization");
    struct bytes user, password;

    if (header == NULL || is_cross_origin(exchange) || lacks_certificate(exchange) ||
        is_protected(exchange) || !parse_basic(&exchange->arena, header, &user, &password)) {
        return false;
    }
    if (user.size == 0) {
        user = BYTES_LITERAL("default");
    }
    if (is_operator) {
        exchange_command(exchange, 7,
                         (struct bytes[]){BYTES_LITERAL("HELLO"), BYTES_LITERAL("2"),
                                          BYTES_LITERAL("AUTH"), user, password,
                                          BYTES_LITERAL("SETNAME"),
                                          BYTES_LITERAL(LOGIN_OPERATOR_NAME)});
    } else {
        exchange_command(exchange, 3, (struct bytes[]){BYTES_LITERAL("AUTH"), user, password});
    }
    return true;
}

static void queue_probe(struct exchange *exchange, bool is_operator)
{
    if (is_operator) {
        exchange_command(exchange, 4,
                         (struct bytes[]){BYTES_LITERAL("HELLO"), BYTES_LITERAL("2"),
                                          BYTES_LITERAL("SETNAME"),
                                          BYTES_LITERAL(LOGIN_OPERATOR_NAME)});
    } else {
        exchange_command(exchange, 1, &BYTES_LITERAL("PING"));
    }
}

void access_authenticate(struct exchange *exchange, bool is_operator)
{
    const char *header = exchange_header(exchange, "Authorization");

    if (is_cross_origin(exchange)) {
        exchange_fail(exchange, 403, "DENIED", "requests from other web sites are not accepted");
    } else if (lacks_certificate(exchange)) {
        exchange_fail(exchange, 403, "DENIED",
                      "this node requires client certificates, so it serves data only over HTTPS; "
                      "set tls-http yes");
    } else if (is_protected(exchange)) {
        exchange_fail(exchange, 403, "DENIED",
                      "this node has no password, so it serves data only to its own machine, as "
                      "localhost or by IP address; set requirepass, or allow-open yes");
    } else if (header == NULL) {
        queue_probe(exchange, is_operator);
        exchange_await(exchange, on_probe);
    } else if (!access_queue_login(exchange, is_operator)) {
        exchange_fail(exchange, 401, "NOAUTH", "only Basic authentication is supported");
    } else {
        exchange_await(exchange, on_auth);
    }
}
