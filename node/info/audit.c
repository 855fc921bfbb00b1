/* node/command/admin/audit.c - logs the commands that change users, configuration or members, and
 * flushes. */
#include "node/info/audit.h"

#include "node/acl/acl.h"
#include "node/session/invocation.h"

#include <string.h>

enum {
    WORD_SIZE_MAX = 200, /* Longer arguments are cut. */
    LINE_SIZE_MAX = 600, /* Further arguments continue on another line. */
};

static bool is_secret(const struct invocation *in, uint32_t index)
{
    struct bytes word = in->argv[index];

    if (strcmp(in->command->name, "acl|setuser") == 0) {
        return index > 2 && word.size > 0 && strchr("><#!", word.data[0]) != NULL;
    }
    if (strcmp(in->command->name, "config|set") != 0 || index < 3 || index % 2 == 0) {
        return false;
    }
    struct bytes key = in->argv[index - 1];
    struct bytes suffix = {key.data + key.size - MIN(key.size, (size_t)4),
                           MIN(key.size, (size_t)4)};
    return bytes_equal_nocase(suffix, "pass") || bytes_equal_nocase(suffix, "auth");
}

/* Escape everything that could be mistaken for the end of a word or a line. */
static void put_word(struct buf *line, struct bytes word)
{
    buf_printf(line, word.size == 0 ? " \"\"" : " ");
    size_t end = line->size + WORD_SIZE_MAX, i = 0;
    for (; i < word.size && line->size < end; i++) {
        uint8_t byte = word.data[i];
        buf_printf(line, byte > ' ' && byte <= '~' && byte != '\\' ? "%c" : "\\x%02x", byte);
    }
    if (i < word.size) {
        buf_printf(line, "...");
    }
}

void command_audit(const struct invocation *in)
{
    const struct clients_io *io = &in->clients->io;
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (uint32_t i = 0; i < in->argc;) {
        buf_clear(&line);
        buf_printf(&line, "audit: user");
        put_word(&line, in->session->user->name);
        buf_printf(&line, " at %s, db %u:%s", in->session->address, in->session->database,
                   i > 0 ? " ..." : "");
        for (; i < in->argc && line.size < LINE_SIZE_MAX; i++) {
            put_word(&line, is_secret(in, i) ? BYTES_LITERAL("(redacted)") : in->argv[i]);
        }
        buf_put_u8(&line, '\0');
        io->log(io->context, LOG_INFO, (const char *)line.data);
    }
    buf_release(&line);
}
