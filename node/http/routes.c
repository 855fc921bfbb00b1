#include "node/http/routes.h"

#include "node/http/access.h"
#include "node/http/assets.h"
#include "node/http/console.h"
#include "node/http/keys.h"
#include "redis/info/metrics.h"

#define TEXT_CONTENT_TYPE "text/plain; version=0.0.4"

struct route {
    const char *path; /* A final '*' matches any suffix. */
    const char *methods;
    bool runs_commands;
    void (*handle)(struct exchange *exchange);
};

/* Serve a page that the core writes. */
static void respond_with_page(struct exchange *exchange, struct bytes path)
{
    const struct exchange_host *host = exchange->host;
    struct buf *out = exchange_respond(exchange, 503, TEXT_CONTENT_TYPE);
    unsigned status = host->page(host->context, path, out);

    if (status == 0) {
        buf_printf(out, "stopping\n");
        return;
    }
    exchange->status = status;
}

static void serve_page(struct exchange *exchange)
{
    bool is_private = bytes_equal(exchange->path, BYTES_LITERAL(METRICS_WITH_USERS));

    respond_with_page(exchange, is_private ? BYTES_LITERAL("") : exchange->path);
}

static void serve_readiness(struct exchange *exchange)
{
    const char *text = exchange_parameter(exchange, "db");
    int64_t database;

    if (text == NULL) {
        serve_page(exchange);
    } else if (bytes_to_i64(bytes_of(text), &database) && database >= 0 &&
               database < OPTIONS_DATABASES_COUNT) {
        const char *page = arena_printf(&exchange->arena, METRICS_READY_IN, (unsigned)database);
        respond_with_page(exchange, bytes_of(page));
    } else {
        exchange_fail(exchange, 400, "ERR", "the parameter 'db' must be a number from 0 to 15");
    }
}

static void on_metrics_login(struct exchange *exchange, redisReply *const *replies)
{
    bool shows_users =
        replies[0]->type != REDIS_REPLY_ERROR && replies[1]->type != REDIS_REPLY_ERROR;

    respond_with_page(exchange, shows_users ? BYTES_LITERAL(METRICS_WITH_USERS) : exchange->path);
}

/* The metrics of users need a login that could get the same figures from INFO. The others are
 * served in any case, so that a wrong password does not silence the alerts. */
static void serve_metrics(struct exchange *exchange)
{
    if (!access_queue_login(exchange, true /* is_operator */)) {
        serve_page(exchange);
        return;
    }
    exchange_command(exchange, 2, (struct bytes[]){BYTES_LITERAL("INFO"), BYTES_LITERAL("users")});
    exchange_await(exchange, on_metrics_login);
}

static void serve_unknown_api(struct exchange *exchange)
{
    exchange_fail(exchange, 404, "NOTFOUND", "no such path; keys are at " KEYS_PATH "KEY");
}

/* The first matching row applies. */
static const struct route ROUTES[] = {
    {"/", "GET, HEAD", false, assets_serve},
    {"/status.json", "GET, HEAD", true, console_status},
    {ASSETS_PATH "api/activity", "GET, HEAD", true, console_activity},
    {ASSETS_PATH "api/ring", "GET, HEAD", true, console_ring},
    {ASSETS_PATH "api/key", "GET, HEAD, POST", true, console_key},
    {ASSETS_PATH "api/read", "POST", true, console_read},
    {ASSETS_PATH "api/trace", "POST", true, console_trace},
    {ASSETS_PATH "api/pause", "POST", true, console_pause},
    {ASSETS_PATH "api/resume", "POST", true, console_resume},
    {ASSETS_PATH "*", "GET, HEAD", false, assets_serve},
    {KEYS_PATH "*", "GET, HEAD, PUT, DELETE", true, keys_handle},
    {"/v1/*", "GET, HEAD, PUT, DELETE", false, serve_unknown_api},
    {"/metrics", "GET, HEAD", false, serve_metrics},
    {"/readyz", "GET, HEAD", false, serve_readiness},
    {"*", "GET, HEAD", false, serve_page},
};

const char *routes_path(unsigned index)
{
    return index < ARRAY_COUNT(ROUTES) ? ROUTES[index].path : NULL;
}

static bool path_matches(const char *pattern, struct bytes path)
{
    size_t size = strcspn(pattern, "*");

    return (pattern[size] == '*' ? path.size >= size : path.size == size) &&
           memcmp(path.data, pattern, size) == 0;
}

static const struct route *route_of(const struct exchange *exchange)
{
    const struct route *route = ROUTES;

    while (!path_matches(route->path, exchange->path)) {
        route++;
    }
    return route;
}

static bool allows_method(const struct route *route, const char *method)
{
    for (const char *at = route->methods; *at != '\0'; at += strspn(at, ", ")) {
        size_t size = strcspn(at, ",");
        if (strlen(method) == size && memcmp(at, method, size) == 0) {
            return true;
        }
        at += size;
    }
    return false;
}

void routes_on_headers(struct exchange *exchange)
{
    const struct route *route = route_of(exchange);

    if (exchange->status != 0) {
        return;
    }
    if (!allows_method(route, exchange->method)) {
        exchange_fail(exchange, 405, "ERR",
                      arena_printf(&exchange->arena, "the methods are %s", route->methods));
        exchange_set_header(exchange, "Allow", route->methods);
    } else if (route->runs_commands) {
        bool is_operator = route->handle != keys_handle;
        exchange->listener_mode = is_operator ? LISTENER_STANDALONE : LISTENER_HTTP_KEYS;
        access_authenticate(exchange, is_operator);
    }
}

void routes_on_request(struct exchange *exchange)
{
    ASSERT(exchange->status == 0);
    route_of(exchange)->handle(exchange);
    ASSERT(exchange->status != 0 || exchange->next != NULL);
}
