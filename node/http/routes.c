#include "node/http/routes.h"

#include "node/http/access.h"
#include "node/http/json.h"
#include "node/http/keys.h"

#define TEXT_CONTENT_TYPE "text/plain; version=0.0.4"

struct route {
    const char *path; /* A final '*' matches any suffix. */
    const char *methods;
    bool runs_commands;
    void (*handle)(struct exchange *exchange);
};

/* cmake/embed.cmake generates this from node/info/dashboard.html. */
static const uint8_t DASHBOARD[] = {
#include "node/dashboard.inc"
};

static void serve_dashboard(struct exchange *exchange)
{
    buf_put(exchange_respond(exchange, 200, "text/html; charset=utf-8"), DASHBOARD,
            sizeof(DASHBOARD));
}

static bool ends_with(struct bytes text, const char *suffix)
{
    size_t size = strlen(suffix);

    return text.size > size && memcmp(text.data + text.size - size, suffix, size) == 0;
}

/* Serve a page that the core writes. */
static void serve_page(struct exchange *exchange)
{
    const struct exchange_host *host = exchange->host;
    struct buf *out = exchange_respond(exchange, 503, TEXT_CONTENT_TYPE);
    unsigned status = host->page(host->context, exchange->path, out);

    if (status == 0) {
        buf_printf(out, "stopping\n");
        return;
    }
    exchange->status = status;
    if (status == 200 && ends_with(exchange->path, ".json")) {
        exchange->content_type = JSON_CONTENT_TYPE;
    } else if (status == 200 && ends_with(exchange->path, ".svg")) {
        exchange->content_type = "image/svg+xml";
    }
}

static void serve_unknown_api(struct exchange *exchange)
{
    exchange_fail(exchange, 404, "NOTFOUND", "no such path; keys are at " KEYS_PATH "KEY");
}

/* The first matching row applies. */
static const struct route ROUTES[] = {
    {"/", "GET, HEAD", false, serve_dashboard},
    {KEYS_PATH "*", "GET, HEAD, PUT, DELETE", true, keys_handle},
    {"/v1/*", "GET, HEAD, PUT, DELETE", false, serve_unknown_api},
    {"*", "GET, HEAD", false, serve_page},
};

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
        access_authenticate(exchange);
    }
}

void routes_on_request(struct exchange *exchange)
{
    ASSERT(exchange->status == 0);
    route_of(exchange)->handle(exchange);
    ASSERT(exchange->status != 0 || exchange->next != NULL);
}
