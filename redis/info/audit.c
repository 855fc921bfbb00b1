#include "redis/info/audit.h"

#include "redis/acl/acl.h"
#include "redis/session/invocation.h"

#include <string.h>

enum {
    ARGUMENT_SIZE_MAX = 200, /* Longer arguments are truncated. */
    LINE_SIZE_MAX = 600,     /* Further arguments continue on another line. */
};

static bool is_secret(const struct invocation *in, uint32_t index)
{
    struct bytes argument = in->argv[index];

    if (strcmp(in->command->name, "acl|setuser") == 0) {
        return index > 2 && argument.size > 0 && strchr("><#!", argument.data[0]) != NULL;
    }
    if (strcmp(in->command->name, "rf.join") == 0) {
        return index > 5 && bytes_equal_nocase(in->argv[index - 1], "PROOF");
    }
    if (strcmp(in->command->name, "config|set") != 0 || index < 3 || index % 2 == 0) {
        return false;
    }
    struct bytes key = in->argv[index - 1];
    struct bytes suffix = {key.data + key.size - MIN(key.size, (size_t)4),
                           MIN(key.size, (size_t)4)};
    return bytes_equal_nocase(suffix, "pass") || bytes_equal_nocase(suffix, "auth");
}

/* Append an argument, escaping each byte that could be mistaken for a separator. */
static void put_argument(struct buf *line, struct bytes argument)
{
    buf_printf(line, argument.size == 0 ? " \"\"" : " ");
    size_t end = line->size + ARGUMENT_SIZE_MAX, i = 0;
    for (; i < argument.size && line->size < end; i++) {
        uint8_t byte = argument.data[i];
        buf_printf(line, byte > ' ' && byte <= '~' && byte != '\\' ? "%c" : "\\x%02x", byte);
    }
    if (i < argument.size) {
        buf_printf(line, "...");
    }
}

void audit_log_command(const struct invocation *in)
{
    audit_log_command_in(in, in->session->database);
}

void audit_log_command_in(const struct invocation *in, uint8_t database)
{
    const struct clients_io *io = &in->clients->io;
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (uint32_t i = 0; i < in->argc;) {
        buf_clear(&line);
        buf_printf(&line, "audit: user");
        put_argument(&line, in->session->user->name);
        buf_printf(&line, " at %s, db %u:%s", in->session->address, database, i > 0 ? " ..." : "");
        for (; i < in->argc && line.size < LINE_SIZE_MAX; i++) {
            put_argument(&line, is_secret(in, i) ? BYTES_LITERAL("(redacted)") : in->argv[i]);
        }
        buf_put_u8(&line, '\0');
        io->log(io->context, LOG_INFO, (const char *)line.data);
    }
    buf_release(&line);
}
