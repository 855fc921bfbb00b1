#include "cli/bug_report/parts.h"

#include "base/json.h"
#include "base/stopwatch.h"
#include "client/fields.h"
#include "client/redis_client.h"
#include "config/options.h"
#include "redis/command/table.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *parts_error_code(struct bytes error)
{
    static const char *const CODES[] = {
        "BUSY",      "BUSYGROUP", "BUSYKEY",   "CLUSTERDOWN", "CROSSSLOT", "ERR",
        "EXECABORT", "LOADING",   "MISCONF",   "MOVED",       "NOAUTH",    "NOGROUP",
        "NOPERM",    "NOPROTO",   "NOSCRIPT",  "NOTBUSY",     "OOM",       "TRYAGAIN",
        "UNBLOCKED", "UNCERTAIN", "WRONGPASS", "WRONGTYPE",
    };

    for (size_t i = 0; i < ARRAY_COUNT(CODES); i++) {
        size_t size = strlen(CODES[i]);
        if (error.size >= size && memcmp(error.data, CODES[i], size) == 0 &&
            (error.size == size || error.data[size] == ' ')) {
            return CODES[i];
        }
    }
    return "OTHER";
}

static void put_unchanged(const redisReply *reply, struct buf *out)
{
    buf_put_bytes(out, redis_reply_bytes(reply));
}

/* --- INFO ------------------------------------------------------------------------------------- */

/* Append `errorstat_CODE:count=N` with a code that is safe. The original can contain any byte but a
 * space, even a line end. A fragment of it is dropped. */
static void put_error_count(struct bytes line, struct buf *out)
{
    static const char PREFIX[] = "errorstat_", COUNT[] = ":count=";
    const uint8_t *colon = memrchr(line.data, ':', line.size);

    if (!bytes_starts_with(line, bytes_of(PREFIX)) || colon == NULL) {
        return;
    }
    const uint8_t *code = line.data + strlen(PREFIX);
    if (bytes_starts_with((struct bytes){colon, (size_t)(line.data + line.size - colon)},
                          bytes_of(COUNT))) {
        buf_printf(out, "%s%s%s%llu\n", PREFIX,
                   parts_error_code((struct bytes){code, (size_t)(colon - code)}), COUNT,
                   strtoull((const char *)colon + strlen(COUNT), NULL, 10));
    }
}

/* Append `user0:name=NAME,requests=1...` without the name, whose colons and commas are escaped. */
static void put_user(struct bytes line, struct buf *out)
{
    const uint8_t *colon = memchr(line.data, ':', line.size);
    const uint8_t *comma = memchr(line.data, ',', line.size);

    if (colon != NULL && comma != NULL) {
        buf_printf(out, "%.*s:name=(redacted)%.*s\n", (int)(colon - line.data),
                   (const char *)line.data, (int)(line.data + line.size - comma),
                   (const char *)comma);
    }
}

static void put_info(const redisReply *reply, struct buf *out)
{
    const char *end = reply->str + reply->len;
    struct bytes title = {0};

    for (const char *at = reply->str, *next;
         (next = memmem(at, (size_t)(end - at), "\r\n", 2)) != NULL; at = next + 2) {
        const struct bytes line = {(const uint8_t *)at, (size_t)(next - at)};
        bool is_field = line.size > 0 && !bytes_starts_with(line, bytes_of("# "));
        if (is_field && bytes_starts_with(title, bytes_of("# Errorstats"))) {
            put_error_count(line, out);
        } else if (is_field && bytes_starts_with(title, bytes_of("# Users"))) {
            put_user(line, out);
        } else {
            buf_printf(out, "%.*s\n", (int)line.size, at);
        }
        if (bytes_starts_with(line, bytes_of("# "))) {
            title = line;
        }
    }
}

/* --- Settings and events ---------------------------------------------------------------------- */

static void put_settings(const redisReply *reply, struct buf *out)
{
    for (unsigned i = 0; i < options_count(); i++) {
        const redisReply *value = redis_reply_field(reply, options_key(i));
        if (value->type != REDIS_REPLY_NIL) {
            buf_printf(out, "%s = ", options_key(i));
            buf_put_bytes(out, redis_reply_bytes(value));
            buf_put_u8(out, '\n');
        }
    }
}

static int append_text(const char *text, size_t size, void *out)
{
    buf_put(out, text, size);
    return 0;
}

/* The numbers are copied, so they are not read as fields_parse reads them. */
static void put_events(const redisReply *reply, struct buf *out)
{
    json_t *json = json_loadb(reply->str, reply->len, JSON_ALLOW_NUL, NULL);
    const json_t *events = json_object_get(json, "events");

    json_begin_array(out, NULL);
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_break_line(out);
        (void)json_dump_callback(json_array_get(events, i), append_text, out, JSON_COMPACT);
    }
    json_end_array(out);
    buf_put_u8(out, '\n');
    json_decref(json);
}

/* --- Slow requests ---------------------------------------------------------------------------- */

/* Return the name that the command table has for the request in `arguments`. */
static const char *command_name(const struct command_index *index, const redisReply *arguments)
{
    struct bytes words[2];
    uint32_t count = (uint32_t)MIN(arguments->elements, ARRAY_COUNT(words));

    for (uint32_t i = 0; i < count; i++) {
        words[i] = redis_reply_bytes(arguments->element[i]);
    }
    const struct command *command = count > 0 ? command_find_called(index, words, count) : NULL;
    return command != NULL ? command->name : "unknown";
}

/* `text` is the client's name, which has no space, and perhaps all waits: "NAME queue_us=1 ...". */
static void put_waits(const char *text, struct buf *out)
{
    if (text == NULL || strchr(text, ' ') == NULL) {
        return;
    }
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        const char *last = NULL;
        char name[32];
        snprintf(name, sizeof(name), "%s_us=", wait_cause_name(cause));
        for (const char *at = text; (at = strstr(at, name)) != NULL; at++) {
            last = at;
        }
        if (last != NULL) {
            json_put_u64(out, wait_cause_name(cause), strtoull(last + strlen(name), NULL, 10));
        }
    }
}

static void put_slow_requests(const redisReply *reply, struct buf *out)
{
    enum { ID, TIME, DURATION, ARGUMENTS, ADDRESS, NAME_AND_WAITS, FIELDS_COUNT };
    struct command_index index;

    command_index_init(&index, &COMMAND_TABLE);
    json_begin_array(out, NULL);
    for (size_t i = 0; i < reply->elements; i++) {
        redisReply *const *fields = reply->element[i]->element;
        if (reply->element[i]->elements < FIELDS_COUNT) {
            continue;
        }
        json_break_line(out);
        json_begin_object(out, NULL);
        json_put_i64(out, "time_s", fields[TIME]->integer);
        json_put_text(out, "command", command_name(&index, fields[ARGUMENTS]));
        json_put_u64(out, "words", fields[ARGUMENTS]->elements);
        json_put_i64(out, "duration_us", fields[DURATION]->integer);
        json_begin_object(out, "waits_us");
        put_waits(fields[NAME_AND_WAITS]->str, out);
        json_end_object(out);
        json_end_object(out);
    }
    json_end_array(out);
    buf_put_u8(out, '\n');
}

/* The commands that CLIENT PAUSE does not hold come first. */
const struct part PARTS[PARTS_COUNT] = {
    [PART_STATUS_JSON] = {"status.json", "RF.STATUS JSON", REDIS_REPLY_STRING, put_unchanged},
    {"status.txt", "RF.STATUS", REDIS_REPLY_STRING, put_unchanged},
    {"events.json", "RF.ACTIVITY 1", REDIS_REPLY_STRING, put_events},
    {"slow-requests.json", "SLOWLOG GET 1000", REDIS_REPLY_ARRAY, put_slow_requests},
    {"settings.txt", "CONFIG GET *", REDIS_REPLY_ARRAY, put_settings},
    {"info.txt", "INFO everything", REDIS_REPLY_STRING, put_info},
};
