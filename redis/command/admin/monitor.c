#include "redis/command/admin/monitor.h"

#include "base/hex.h"
#include "base/refbuf.h"
#include "redis/acl/acl.h"
#include "redis/session/invocation.h"
#include "redis/session/output.h"

#include <string.h>

/* Quoting is slow, so a line shows at most SHOWN_SIZE_MAX bytes of a command. */
enum { SHOWN_SIZE_MAX = 1024 * 1024, LINE_SIZE_MAX = 8 * SHOWN_SIZE_MAX };

enum { LINE_WORK = 32, WORD_WORK = 2, SEND_WORK = 16 }; /* For clients_charge. */

/* Append `text` in double quotes with Redis's escapes, such as \x00. */
static void put_quoted(struct buf *out, struct bytes text)
{
    static const char SPECIAL[] = "\n\r\t\a\b\\\"";
    static const char ESCAPES[] = "nrtab\\\"";
    uint8_t *at = buf_reserve(out, text.size * strlen("\\x00") + 2);

    *at++ = '"';
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool may_be_special = (byte != 0 && byte < 0x20) || byte == '\\' || byte == '"';
        const char *special = may_be_special ? strchr(SPECIAL, byte) : NULL;
        if (special != NULL) {
            *at++ = '\\';
            *at++ = (uint8_t)ESCAPES[special - SPECIAL];
        } else if (byte >= 0x20 && byte < 0x7f) {
            *at++ = byte;
        } else {
            *at++ = '\\';
            *at++ = 'x';
            hex_encode(&byte, 1, (char *)at); /* The next character replaces its NUL. */
            at += 2;
        }
    }
    *at++ = '"';
    out->size = (size_t)(at - out->data);
}

/* Whether an argument before `index` announces a password. All later arguments are then hidden,
 * because a password with an unquoted space arrives as several. */
static bool follows_password_key(const struct invocation *in, uint32_t index)
{
    enum { LOOK_MAX = 32 }; /* SLOWLOG keeps at most this many arguments. */
    static const char *const KEYS[] = {
        "requirepass", "masterauth", "masteruser", "tls-key-file-pass", "tls-client-key-file-pass",
        "auth",        "auth2",      "setuser"};

    for (uint32_t i = 1; i < MIN(index, (uint32_t)LOOK_MAX); i++) {
        for (size_t key = 0; key < ARRAY_COUNT(KEYS); key++) {
            if (bytes_equal_nocase(in->argv[i], KEYS[key])) {
                return true;
            }
        }
    }
    return index > LOOK_MAX;
}

bool monitor_is_secret(const struct invocation *in, uint32_t index)
{
    const char *name = in->command->name;

    /* SLOWLOG asks for each argument of every request, so ordinary commands must pass quickly. */
    if (in->command->path != PATH_HANDLER) {
        return false;
    }
    if (strcmp(name, "auth") == 0) {
        return index > 0;
    }
    if (strcmp(name, "hello") == 0) {
        return (index >= 2 && bytes_match_option(in->argv[index - 1], "AUTH")) ||
               (index >= 3 && bytes_match_option(in->argv[index - 2], "AUTH"));
    }
    if (strcmp(name, "rf.join") == 0) {
        return index > 5 && bytes_equal_nocase(in->argv[index - 1], "PROOF");
    }
    if (strcmp(name, "config|set") == 0 || strcmp(name, "acl|dryrun") == 0 ||
        strcmp(name, "migrate") == 0) {
        return follows_password_key(in, index);
    }
    return strcmp(name, "acl|setuser") == 0 && index >= 2;
}

/* A line that waits for the reply to its command. The text follows the array. */
struct monitor_line {
    struct bytes text;
    size_t monitors_count;
    uint64_t monitors[]; /* The ids of their connections. */
};

/* Return true if an option of SORT or GEORADIUS makes argv[index] a key or a pattern of keys.
 * command_keys lists no patterns, and only the last of several destinations. */
static bool is_key_option(const struct invocation *in, uint32_t index)
{
    return (in->command->keys == KEYS_SORT || in->command->keys == KEYS_GEORADIUS) &&
           (bytes_match_option(in->argv[index - 1], "BY") ||
            bytes_match_option(in->argv[index - 1], "GET") ||
            bytes_match_option(in->argv[index - 1], "STORE") ||
            bytes_match_option(in->argv[index - 1], "STOREDIST")) &&
           !command_has_word("# nosort", in->argv[index]);
}

/* Return true if the check of a long list of keys must be given up after the key number `index`. */
static bool is_too_slow(const struct invocation *in, uint32_t index)
{
    enum { CHECKED_KEYS_MIN = 1024 };

    return index >= CHECKED_KEYS_MIN && clients_event_is_long(in->clients);
}

/* Return true for a data command whose keys the user may see, provided that it is well formed.
 * Other commands, such as scripts, can have any key or value as an argument. */
static bool may_see_keys(const struct acl_user *user, const struct invocation *in, uint8_t database)
{
    const struct command *command = in->command;

    if (!command_accesses_data(command) || command->traits.transaction.script ||
        !command_arity_fits(command, in->argc)) {
        return false;
    }
    struct command_keys keys = command_keys(command, in->argv, in->argc);
    struct acl_sight sight = {.databases = 1U << MIN(database, (uint8_t)QUORUM_DATABASES),
                              .value_group = command->group};
    for (uint32_t i = 0; i < keys.count; i++) {
        sight.key = &in->argv[command_key_index(&keys, i)];
        if (!acl_may_see(user, sight) || is_too_slow(in, i)) {
            return false;
        }
    }
    for (uint32_t i = 1; i < in->argc; i++) {
        sight.key = &in->argv[i];
        if (is_key_option(in, i) && !acl_may_see(user, sight)) {
            return false;
        }
    }
    return keys.count > 0;
}

static bool is_listening(const struct session *session)
{
    return session->mode.monitor && !session->mode.reply_off;
}

static void put_line(struct buf *line, const struct invocation *in, uint8_t database,
                     const char *source)
{
    int64_t wall_ms = in->clients->now.wall_ms;
    size_t left = SHOWN_SIZE_MAX;

    buf_printf(line, "+%lld.%06lld [%u %s]", (long long)(wall_ms / 1000),
               (long long)(wall_ms % 1000 * 1000), database, source);
    for (uint32_t i = 0; i < in->argc; i++) {
        struct bytes word = monitor_is_secret(in, i) ? BYTES_LITERAL("(redacted)") : in->argv[i];
        buf_put_u8(line, ' ');
        put_quoted(line, (struct bytes){word.data, MIN(word.size, left)});
        if (word.size >= left) {
            buf_printf(line, " \"(truncated)\"");
            break;
        }
        left -= word.size + 1;
    }
    buf_put(line, "\r\n", 2);
    clients_charge(in->clients, LINE_WORK + (uint64_t)WORD_WORK * in->argc, 2 * line->size);
}

/* All monitors share one copy of a long line. `*share` is NULL until then, and must be released. */
static void send_line(struct session *monitor, struct bytes text, struct refbuf **share)
{
    struct buf copy;

    clients_charge(monitor->clients, SEND_WORK, text.size);
    if (text.size < OUTPUT_SHARED_PUSH_MIN) {
        output_push(monitor, text);
        return;
    }
    if (*share == NULL) {
        buf_init(&copy, text.size);
        buf_put_bytes(&copy, text);
        *share = refbuf_from_buf(&copy);
    }
    output_pass(monitor, *share, buf_bytes(&(*share)->buf));
}

/* Send the command to the monitors that may see it in any case. Return the line for those that may
 * see it only if it succeeds, or NULL if there are none. The caller frees it. */
static struct monitor_line *feed(struct invocation *in, uint8_t database, const char *source)
{
    const struct bytes *author = in->session != NULL ? &in->session->user->name : NULL;
    struct monitor_line *line = NULL;
    struct refbuf *share = NULL;
    struct buf text, ids;

    /* Scripts have the flag skip_monitor for compatibility, but Redis shows them too. */
    if (strstr(in->command->flags, "admin") != NULL ||
        (strstr(in->command->flags, "skip_monitor") != NULL &&
         !in->command->traits.transaction.script)) {
        return NULL;
    }
    buf_init(&text, LINE_SIZE_MAX);
    buf_init(&ids, SIZE_MAX);
    put_line(&text, in, database, source);
    LIST_FOR (item, sessions_monitors(in->clients)) {
        struct session *session = CONTAINER_OF(item, struct session, monitor_link);
        bool resets = session == in->session && strcmp(in->command->name, "reset") == 0;
        if (!is_listening(session) || resets) {
            continue;
        }
        if (acl_may_see_request(session->user, author, database, in->command)) {
            send_line(session, buf_bytes(&text), &share);
        } else if (may_see_keys(session->user, in, database)) {
            buf_put(&ids, &session->id, sizeof(session->id));
        }
    }
    if (ids.size > 0) {
        line = mem_alloc(sizeof(*line) + ids.size + text.size);
        line->monitors_count = ids.size / sizeof(line->monitors[0]);
        memcpy(line->monitors, ids.data, ids.size);
        line->text.data = memcpy(line->monitors + line->monitors_count, text.data, text.size);
        line->text.size = text.size;
    }
    refbuf_release(share);
    buf_release(&ids);
    buf_release(&text);
    return line;
}

/* Send a line if its command has succeeded, and free it. NULL is allowed. */
static void end_line(struct clients *clients, struct monitor_line *line, bool has_succeeded)
{
    struct refbuf *share = NULL;

    for (size_t i = 0; line != NULL && has_succeeded && i < line->monitors_count; i++) {
        struct session *session = sessions_find(clients, line->monitors[i]);
        if (session != NULL && is_listening(session)) {
            send_line(session, line->text, &share);
        }
    }
    refbuf_release(share);
    mem_free(line);
}

void monitor_feed(struct invocation *in)
{
    mem_free(feed(in, in->session->database, in->session->address));
}

void monitor_feed_from_script(struct invocation *in, uint8_t database, bool has_succeeded)
{
    end_line(in->clients, feed(in, database, "lua"), has_succeeded);
}

void monitor_evict_all(struct clients *clients)
{
    LIST_FOR (item, sessions_monitors(clients)) {
        output_evict_subscriber(CONTAINER_OF(item, struct session, monitor_link));
    }
}

void monitor_on_start(struct invocation *in)
{
    struct call *call = in->call;

    mem_free(call->monitor_line);
    call->monitor_line = feed(in, in->session->database, in->session->address);
    if (call->monitor_line != NULL) {
        call_count_request(call, call->monitor_line->text.size);
    }
}

/* If the client has left, the call may have ended before its arguments were checked. */
void monitor_on_done(struct call *call)
{
    end_line(call->clients, call->monitor_line, !call->failed && call->session != NULL);
    call->monitor_line = NULL;
}

enum run run_monitor(struct invocation *in)
{
    if (multi_queue_is_running(in->session->multi)) {
        reply_error(&in->reply, "ERR MONITOR isn't allowed for DENY BLOCKING client");
    } else if (!in->session->mode.monitor) {
        session_set_monitor(in->session, true);
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}
