/* cli/import/source.c - the Redis server that is imported, and how its keys are reached. */
#include "cli/import/source.h"

#include "base/hex.h"
#include "config/parse.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>

enum { REDIS_PORT = 6379, TIMEOUT_MS = 30 * 1000 };

bool source_is_url(const char *text)
{
    return strncmp(text + strcspn(text, ":/"), "://", 3) == 0;
}

/* Return the text from `at` to `end` with its %XX escapes decoded. */
static const char *decode(const char *at, const char *end, struct arena *arena)
{
    char *text = arena_alloc_zero(arena, (size_t)(end - at) + 1), *out = text;

    while (at < end) {
        if (*at == '%' && end - at >= 3 &&
            hex_decode((struct bytes){(const uint8_t *)at + 1, 2}, (uint8_t *)out)) {
            out++;
            at += 3;
        } else {
            *out++ = *at++;
        }
    }
    return text;
}

static void take_credentials(struct source *source, char *at, const char *end, struct arena *arena)
{
    const char *colon = memchr(at, ':', (size_t)(end - at));
    const char *password = colon == NULL ? at : colon + 1;

    if (colon != NULL && colon > at) {
        source->options.user = decode(at, colon, arena);
    }
    if (password < end) {
        source->options.password = decode(password, end, arena);
    }
    memset(at, '*', (size_t)(end - at));
}

const char *source_parse_url(struct source *source, char *url, struct arena *arena)
{
    ASSERT(source_is_url(url));
    char *at = strstr(url, "://") + 3, *end = strrchr(at, '@');
    uint64_t port = REDIS_PORT;

    if (end != NULL) {
        take_credentials(source, at, end, arena);
        at = end + 1;
    }
    source->options.uses_tls = strncmp(url, "rediss://", 9) == 0;
    if (!source->options.uses_tls && strncmp(url, "redis://", 8) != 0) {
        return "the URL must begin with redis:// or rediss://";
    }
    bool has_brackets = *at == '[';
    size_t size = strcspn(at + has_brackets, has_brackets ? "]" : ":/?,");
    source->host = arena_printf(arena, "%.*s", (int)size, at + has_brackets);
    at += has_brackets + size;
    if (size == 0 || (has_brackets && *at++ != ']')) {
        return "the URL has no valid host";
    }
    size = *at == ':' ? strcspn(at, "/") : 0;
    if (size > 0 && (!parse_digits(at + 1, size - 1, &port) || port < 1 || port > UINT16_MAX)) {
        return "the port in the URL must be from 1 to 65535";
    }
    source->port = (int)port;
    at += size;
    return *at == '\0' || strcmp(at, "/") == 0 || strcmp(at, "/0") == 0
               ? NULL
               : "the URL cannot select a database or options: all databases are imported";
}

struct redis_client *source_connect(const struct source *source)
{
    struct redis_client *client =
        redis_client_connect(source->host, source->port, &source->options);

    redis_client_set_timeout(client, TIMEOUT_MS);
    freeReplyObject(redis_client_command(client, "READONLY")); /* Only a cluster accepts it. */
    return client;
}

bool source_error_is_temporary(const char *error)
{
    static const char ABORTED[] = "EXECABORT Transaction discarded because of: ";

    error += strncmp(error, ABORTED, strlen(ABORTED)) == 0 ? strlen(ABORTED) : 0;
    return redis_error_is_temporary(error) ||
           redis_error_has_code(error, "CLUSTERDOWN MASTERDOWN NOMASTERLINK");
}

/* A replica redirects every key if the user may not run READONLY. */
static bool serves_its_slots(struct redis_client *client)
{
    redisReply *readonly = redis_client_command(client, "READONLY");
    redisReply *info = redis_client_command(client, "INFO replication");
    char role[16];
    bool serves =
        (readonly != NULL && readonly->type != REDIS_REPLY_ERROR) ||
        (redis_reply_info_field(info, "role", role, sizeof(role)) && strcmp(role, "master") == 0);

    freeReplyObject(readonly);
    freeReplyObject(info);
    return serves;
}

bool source_has_moved_key(const struct source *source, struct redis_client **client,
                          const struct bytes *keys, size_t count)
{
    /* The server may have closed an idle connection, so a second one is tried. */
    for (int attempt = 0; attempt < 2 && count > 0; attempt++) {
        bool is_redirected = false;
        size_t replies_count = 0;
        if (*client == NULL) {
            *client = source_connect(source);
        }
        for (size_t i = 0; i < count; i++) {
            redis_client_append(*client, 2, (struct bytes[]){BYTES_LITERAL("PTTL"), keys[i]});
        }
        for (redisReply *reply;
             replies_count < count && (reply = redis_client_read_reply(*client)) != NULL;
             replies_count++) {
            is_redirected |= redis_reply_has_code(reply, "MOVED ASK");
            freeReplyObject(reply);
        }
        if (replies_count == count) {
            return is_redirected && serves_its_slots(*client);
        }
        redis_client_free(*client);
        *client = NULL;
    }
    return false;
}
