#include "node/http/assets.h"

/* The page loads only this node's files, runs no inline code, cannot assign strings to HTML sinks
 * such as innerHTML, and cannot be framed. */
#define CONTENT_SECURITY_POLICY                                                                    \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "                    \
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "            \
    "require-trusted-types-for 'script'"

struct asset {
    const char *name, *content_type;
    size_t size;
    const char *data;
};

/* cmake/embed.cmake generates the rows. A string compiles much faster than a list of bytes. */
#pragma GCC diagnostic ignored "-Woverlength-strings"
static const struct asset ASSETS[] = {
#include "node/assets.inc"
};

void assets_serve(struct exchange *exchange)
{
    size_t prefix_size = strlen(ASSETS_PATH);
    struct bytes name = BYTES_LITERAL("index.html");

    if (exchange->path.size >= prefix_size) {
        name = (struct bytes){exchange->path.data + prefix_size, exchange->path.size - prefix_size};
    }
    for (const struct asset *asset = ASSETS; asset < ASSETS + ARRAY_COUNT(ASSETS); asset++) {
        if (bytes_equal(name, bytes_of(asset->name))) {
            (void)exchange_respond(exchange, 200, asset->content_type);
            exchange->constant_response = (struct bytes){(const uint8_t *)asset->data, asset->size};
            exchange_set_header(exchange, "Content-Security-Policy", CONTENT_SECURITY_POLICY);
            exchange_set_header(exchange, "Referrer-Policy", "no-referrer");
            return;
        }
    }
    exchange_fail(exchange, 404, "NOTFOUND", "no such path; the console is at /");
}
