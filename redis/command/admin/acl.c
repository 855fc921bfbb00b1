#include "redis/command/admin/acl.h"

#include "base/hex.h"
#include "redis/acl/acl.h"
#include "redis/acl/describe.h"
#include "redis/acl/selector.h"
#include "redis/command/admin/acl_log.h"
#include "redis/session/consistency.h"
#include "redis/session/invocation.h"

#include <stdio.h>
#include <string.h>

enum { NAME_SHOWN_MAX = 128 };

static const char OVER_BUDGET[] = "ERR checking these arguments against the user's ACL patterns "
                                  "would block the node; send fewer or shorter ones";

bool acl_authorize(struct invocation *in)
{
    struct session *session = in->session;
    uint32_t at;
    enum acl_denial denial = acl_check(session->user, in->command, in->argv, in->argc, &at);

    switch (denial) {
    case ACL_ALLOWED:
        return true;
    case ACL_DENIED_COMMAND:
        if (!in->command->traits.reporting.no_acl_log) {
            acl_log_add(in, denial, session->user->name, bytes_of(in->command->name));
        }
        reply_error_printf(&in->reply,
                           "NOPERM User %.*s has no permissions to run the '%s' command",
                           invocation_quoted_size(session->user->name, 128),
                           (const char *)session->user->name.data, in->command->name);
        return false;
    case ACL_DENIED_KEY:
    case ACL_DENIED_CHANNEL:
        acl_log_add(in, denial, session->user->name, in->argv[at]);
        reply_error_printf(&in->reply, "NOPERM No permissions to access a %s",
                           denial == ACL_DENIED_KEY ? "key" : "channel");
        return false;
    case ACL_OVER_BUDGET:
        reply_error(&in->reply, OVER_BUDGET);
        return false;
    }
    ASSERT(false);
    return false;
}

/* ---- Users ---- */

enum run run_acl_whoami(struct invocation *in)
{
    reply_bulk(&in->reply, in->session->user->name);
    return RUN_REPLIED;
}

enum run run_acl_users(struct invocation *in)
{
    const struct list *users = acl_users(in->clients->acl);
    size_t count = 0;
    struct buf text;

    LIST_FOR (item, users) {
        count++;
    }
    reply_array(&in->reply, count);
    buf_init(&text, SIZE_MAX);
    LIST_FOR (item, users) {
        const struct acl_user *user = CONTAINER_OF(item, struct acl_user, link);
        buf_clear(&text);
        buf_printf(&text, in->command->variant == 0 ? "" : "user ");
        buf_put_bytes(&text, user->name);
        if (in->command->variant == 1) {
            buf_put_u8(&text, ' ');
            buf_put_bytes(&text, buf_bytes(&user->text));
        } else if (in->command->variant == 2) {
            buf_put_u8(&text, ' ');
            acl_describe_rules(user, true /* with_limits */, &text);
        }
        reply_bulk(&in->reply, buf_bytes(&text));
    }
    buf_release(&text);
    return RUN_REPLIED;
}

static void reply_selector(struct reply *reply, const struct acl_selector *selector)
{
    static const struct {
        const char *name;
        void (*describe)(const struct acl_selector *, struct buf *);
    } PARTS[] = {{"commands", acl_describe_commands},
                 {"keys", acl_describe_keys},
                 {"channels", acl_describe_channels}};
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; i < ARRAY_COUNT(PARTS); i++) {
        buf_clear(&text);
        PARTS[i].describe(selector, &text);
        reply_bulk_text(reply, PARTS[i].name);
        reply_bulk(reply, buf_bytes(&text));
    }
    buf_release(&text);
}

static void reply_passwords(struct reply *reply, struct bytes hashes)
{
    char text[65];

    reply_array(reply, hashes.size / 32);
    for (size_t at = 0; at < hashes.size; at += 32) {
        reply_bulk_text(reply, hex_encode(hashes.data + at, 32, text));
    }
}

enum run run_acl_getuser(struct invocation *in)
{
    struct reply *reply = &in->reply;
    const struct acl_user *user = acl_find(in->clients->acl, in->argv[2]);
    size_t selectors = 0;

    if (user == NULL) {
        reply_null(reply);
        return RUN_REPLIED;
    }
    reply_map(reply, 6);
    reply_bulk_text(reply, "flags");
    reply_set(reply, 1 + (size_t)user->nopass + (user->sanitize[0] != '\0'));
    reply_bulk_text(reply, user->on ? "on" : "off");
    if (user->nopass) {
        reply_bulk_text(reply, "nopass");
    }
    if (user->sanitize[0] != '\0') {
        reply_bulk_text(reply, user->sanitize);
    }
    reply_bulk_text(reply, "passwords");
    reply_passwords(reply, buf_bytes(&user->passwords));
    LIST_FOR (item, &user->selectors) {
        selectors++;
    }
    LIST_FOR (item, &user->selectors) {
        bool is_root = item == user->selectors.next;
        if (!is_root) {
            reply_map(reply, 3);
        }
        reply_selector(reply, CONTAINER_OF(item, struct acl_selector, link));
        if (is_root) {
            reply_bulk_text(reply, "selectors");
            reply_array(reply, selectors - 1);
        }
    }
    return RUN_REPLIED;
}

enum run run_acl_file(struct invocation *in)
{
    if (in->clients->options->users_file[0] != '\0') {
        reply_error(&in->reply,
                    "ERR nothing was loaded or saved: users-file is read only at startup, and "
                    "never written. "
                    "ACL SETUSER and ACL DELUSER are durable and apply to the whole cluster");
        return RUN_REPLIED;
    }
    reply_error(&in->reply,
                "ERR This Redis instance is not configured to use an ACL file. You may want to "
                "specify users via the ACL SETUSER command and then issue a CONFIG REWRITE "
                "(assuming you have a Redis configuration file set) in order to store users in the "
                "Redis configuration.");
    return RUN_REPLIED;
}

/* ---- ACL CAT, ACL DRYRUN, ACL GENPASS ---- */

/* Return true if ACL CAT lists the command. A container is listed only through its subcommands. */
static bool is_listed(const struct command *command, struct bytes category)
{
    return !command->traits.form.container && command_has_word(command->acl, category);
}

enum run run_acl_cat(struct invocation *in)
{
    struct bytes names[ACL_CATEGORIES_MAX];
    unsigned names_count = acl_list_categories(in->clients->commands, names);
    size_t count = 0;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 2) {
        reply_array(&in->reply, names_count);
        for (unsigned i = 0; i < names_count; i++) {
            reply_bulk(&in->reply, names[i]);
        }
        return RUN_REPLIED;
    }
    const struct bytes category = acl_until_nul(in->argv[2]);
    bool is_known = false;
    for (unsigned i = 0; i < names_count && !is_known; i++) {
        is_known = names[i].size == category.size &&
                   strncasecmp((const char *)names[i].data, (const char *)category.data,
                               category.size) == 0;
    }
    if (!is_known) {
        struct bytes shown = {in->argv[2].data, MIN(in->argv[2].size, (size_t)NAME_SHOWN_MAX)};
        reply_error_with_argument(&in->reply, "ERR Unknown category '", shown, "'");
        return RUN_REPLIED;
    }
    for (unsigned i = 0; i < in->clients->commands->count; i++) {
        count += is_listed(in->clients->commands->rows + i, category);
    }
    reply_array(&in->reply, count);
    for (unsigned i = 0; i < in->clients->commands->count; i++) {
        if (is_listed(in->clients->commands->rows + i, category)) {
            reply_bulk_text(&in->reply, in->clients->commands->rows[i].name);
        }
    }
    return RUN_REPLIED;
}

static void reply_denied(struct invocation *in, struct bytes user, const char *before,
                         struct bytes what, const char *after)
{
    struct buf text;

    buf_init(&text, user.size + what.size + 256);
    buf_printf(&text, "User ");
    buf_put_bytes(&text, user);
    buf_printf(&text, " has no permissions to %s", before);
    buf_put_bytes(&text, acl_until_nul(what));
    buf_printf(&text, "%s", after);
    reply_bulk(&in->reply, buf_bytes(&text));
    buf_release(&text);
}

/* Check `argv` against the user's rules and store its table entry in `*command`. Return false after
 * replying with the reason for a denial. */
static bool check_permissions(struct invocation *in, const struct acl_user *user,
                              const struct bytes *argv, uint32_t argc,
                              const struct command **command)
{
    uint32_t at;

    *command = command_find_called(&in->clients->index, argv, argc);
    if (*command == NULL) {
        reply_error_with_argument(&in->reply, "ERR Command '", argv[0], "' not found");
        return false;
    }
    int arity = (*command)->arity;
    if (arity >= 0 ? argc != (uint32_t)arity : argc < (uint32_t)-arity) {
        reply_error_printf(&in->reply, "ERR wrong number of arguments for '%s' command",
                           (*command)->name);
        return false;
    }
    switch (acl_check(user, *command, argv, argc, &at)) {
    case ACL_ALLOWED:
        return true;
    case ACL_DENIED_COMMAND:
        reply_denied(in, user->name, "run the '", bytes_of((*command)->name), "' command");
        return false;
    case ACL_DENIED_KEY:
        reply_denied(in, user->name, "access the '", argv[at], "' key");
        return false;
    case ACL_DENIED_CHANNEL:
        reply_denied(in, user->name, "access the '", argv[at], "' channel");
        return false;
    case ACL_OVER_BUDGET:
        reply_error(&in->reply, OVER_BUDGET);
        return false;
    }
    ASSERT(false);
    return false;
}

enum run run_acl_dryrun(struct invocation *in)
{
    const struct acl_user *user = acl_find(in->clients->acl, in->argv[2]);
    const struct command *command;
    struct invocation inner = *in;
    struct consistency_request consistency = {.r = 0};
    uint32_t at = 1;

    if (user == NULL) {
        reply_error_with_argument(&in->reply, "ERR User '", in->argv[2], "' not found");
        return RUN_REPLIED;
    }
    inner.argv += 3;
    inner.argc -= 3;
    if (!check_permissions(&inner, user, inner.argv, inner.argc, &command) ||
        (command->traits.form.with &&
         (!consistency_parse(&inner, &at, false, &consistency) ||
          (at < inner.argc &&
           !check_permissions(&inner, user, inner.argv + at, inner.argc - at, &command))))) {
        in->reply = inner.reply;
        return RUN_REPLIED;
    }
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_acl_genpass(struct invocation *in)
{
    enum { BITS_MAX = 4096 };
    uint8_t random[BITS_MAX / 8];
    char text[BITS_MAX / 4 + 1];
    int64_t bits = 256;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 3 && !invocation_parse_i64(in, in->argv[2], &bits)) {
        return RUN_REPLIED;
    }
    if (bits <= 0 || bits > BITS_MAX) {
        reply_error(&in->reply, "ERR ACL GENPASS argument must be the number of bits for the "
                                "output password, a positive number up to 4096");
        return RUN_REPLIED;
    }
    size_t size = ((size_t)bits + 3) / 4;
    in->clients->io.random(in->clients->io.context, random, (size + 1) / 2);
    hex_encode(random, (size + 1) / 2, text);
    text[size] = '\0';
    reply_bulk_text(&in->reply, text);
    return RUN_REPLIED;
}
