/* base/redact.c - hides the credentials of a URL or a connection string in a message. */
#include "base/redact.h"

#include "base/bytes.h"

#include <ctype.h>
#include <stdio.h>

enum { WORD_SIZE_MIN = 4, NAME_SIZE = 64 };

struct message {
    const char *text;
    bool *is_hidden; /* By byte. */
};

/* Hide each occurrence of a secret. A short one must not be a part of a longer word. */
static void hide(struct message *message, const char *secret, size_t size)
{
    const char *text = message->text;

    for (size_t at = 0; size > 0 && text[at] != '\0'; at++) {
        if (strncmp(text + at, secret, size) == 0 &&
            (size >= WORD_SIZE_MIN || ((at == 0 || !isalnum((uint8_t)text[at - 1])) &&
                                       !isalnum((uint8_t)text[at + size])))) {
            memset(message->is_hidden + at, true, size);
        }
    }
}

static void hide_with_words(struct message *message, const char *at, const char *end)
{
    hide(message, at, (size_t)(end - at));
    for (const char *word = at; at <= end; at++) {
        if (at == end || !isalnum((uint8_t)*at)) {
            hide(message, word, at - word >= WORD_SIZE_MIN ? (size_t)(at - word) : 0);
            word = at + 1;
        }
    }
}

static void hide_user(struct message *message, const char *source)
{
    const char *end = strrchr(source, '@'), *scheme = strstr(source, "://");

    if (end == NULL) {
        return;
    }
    bool has_scheme = scheme != NULL && scheme < end;
    const char *at = has_scheme ? scheme + strlen("://") : source;
    /* Without a colon, an '@' after a slash belongs to a path. */
    if (at + strcspn(at, ":") < end || (has_scheme && at + strcspn(at, "/") > end)) {
        hide_with_words(message, at, end);
    }
}

static bool names_secret(const char *at, size_t size)
{
    static const char *const WORDS[] = {"key", "secret", "pass",  "token",  "cred",
                                        "sas", "sig",    "grant", "cookie", "header"};
    char name[NAME_SIZE];
    bool is_secret = false;

    snprintf(name, sizeof(name), "%.*s", (int)size, at);
    for (size_t i = 0; i < ARRAY_COUNT(WORDS); i++) {
        is_secret = is_secret || strcasestr(name, WORDS[i]) != NULL;
    }
    return is_secret;
}

/* A quote in a quoted value is doubled. The last value of a connection string ends at the colon
 * before the path. */
static const char *value_end(const char *at)
{
    const char *end = at;

    while ((*at == '"' || *at == '\'') && *end == *at) {
        end = strchrnul(end + 1, *at);
        end += *end != '\0';
    }
    const char *comma = strchrnul(end, ','), *colon = strrchr(end, ':');
    return *comma == '\0' && colon != NULL ? colon : comma;
}

static void hide_values(struct message *message, const char *source)
{
    for (const char *at = source; (at = strchr(at, '=')) != NULL; at++) {
        const char *name = at;
        while (name > source && strchr(",:?&;=/", name[-1]) == NULL) {
            name--;
        }
        if (names_secret(name, (size_t)(at - name))) {
            hide_with_words(message, at + 1, value_end(at + 1));
        }
    }
}

const char *redact(const char *text, const char *source, char out[REDACT_SIZE])
{
    struct message message = {text, mem_alloc_zero(strlen(text) + 1, sizeof(bool))};
    struct buf result;

    hide_user(&message, source);
    hide_values(&message, source);
    buf_init(&result, SIZE_MAX);
    for (size_t i = 0; text[i] != '\0'; i++) {
        if (!message.is_hidden[i]) {
            buf_put_u8(&result, (uint8_t)text[i]);
        } else if (!message.is_hidden[i + 1]) {
            buf_put_bytes(&result, BYTES_LITERAL("***"));
        }
    }
    buf_put_u8(&result, '\0');
    snprintf(out, REDACT_SIZE, "%s", (const char *)result.data);
    buf_release(&result);
    mem_free(message.is_hidden);
    return out;
}
