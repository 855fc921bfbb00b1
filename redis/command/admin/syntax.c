#include "redis/command/admin/syntax.h"

#include "redis/session/invocation.h"

#include <string.h>

struct argument {
    struct bytes name, type, token, children, since, deprecated_since;
    char between; /* The separator of the children. */
    int64_t key_spec;
    bool optional, multiple, multiple_token;
};

static void reply_arguments(struct reply *reply, struct bytes syntax, char between);

static struct bytes cut(struct bytes text, size_t from, size_t to)
{
    ASSERT(from <= to);
    ASSERT(to <= text.size);
    return (struct bytes){text.data + from, to - from};
}

/* Return the size of the first item of `text`, which ends at a separator outside all brackets. */
static size_t item_size(struct bytes text, char between)
{
    int depth = 0;

    for (size_t i = 0; i < text.size; i++) {
        char c = (char)text.data[i];
        depth += c == '[' || c == '<' || c == '(';
        depth -= c == ']' || c == '>' || c == ')';
        if (depth == 0 && c == between) {
            return i;
        }
    }
    ASSERT(depth == 0);
    return text.size;
}

static size_t find_any(struct bytes text, const char *set)
{
    for (size_t i = 0; i < text.size; i++) {
        if (strchr(set, (char)text.data[i]) != NULL) {
            return i;
        }
    }
    return text.size;
}

static size_t find_last_colon(struct bytes text)
{
    size_t at = text.size;

    while (at > 0 && text.data[at - 1] != ':') {
        at--;
    }
    ASSERT(at > 0);
    return at - 1;
}

/* Move a trailing version such as "@7.0.0" from `item` to `out`, if `mark` precedes it. */
static void take_suffix(struct bytes *item, char mark, struct bytes *out)
{
    size_t at = item->size;

    while (at > 0 && strchr("0123456789.", (char)item->data[at - 1]) != NULL) {
        at--;
    }
    if (at > 0 && (char)item->data[at - 1] == mark) {
        *out = cut(*item, at, item->size);
        *item = cut(*item, 0, at - 1);
    }
}

static struct argument argument_of(struct bytes item)
{
    struct argument out = {.between = ' '};

    if (item.data[0] == '[') {
        out.optional = true;
        item = cut(item, 1, item.size - 1);
    }
    take_suffix(&item, '!', &out.deprecated_since);
    take_suffix(&item, '@', &out.since);
    if (item.size > 3 && (memcmp(item.data + item.size - 3, "...", 3) == 0 ||
                          memcmp(item.data + item.size - 3, "+++", 3) == 0)) {
        out.multiple = true;
        out.multiple_token = item.data[item.size - 1] == '+';
        item = cut(item, 0, item.size - 3);
    }
    if (item.data[0] == '=') {
        size_t colon = find_last_colon(item);
        out.name = cut(item, 1, colon);
        out.token = cut(item, colon + 1, item.size);
        out.type = BYTES_LITERAL("pure-token");
        return out;
    }
    size_t at = find_any(item, "=:<(");
    if (item.data[at] == '=') {
        out.token = cut(item, 0, at);
        item = cut(item, at + 1, item.size);
        at = find_any(item, ":<(");
    }
    ASSERT(at < item.size);
    if (item.data[at] == ':' && find_any(item, "<(") == item.size) {
        at = find_last_colon(item); /* A name may contain a colon: "ip:port:string". */
        out.name = cut(item, 0, at);
        out.type = cut(item, at + 1, item.size);
        uint8_t last = item.data[item.size - 1];
        if (last >= '1' && last <= '9') {
            out.type.size--;
            out.key_spec = last - '0';
        }
        return out;
    }
    at = find_any(item, "<(");
    out.name = cut(item, 0, at);
    out.type = item.data[at] == '<' ? BYTES_LITERAL("oneof") : BYTES_LITERAL("block");
    out.between = item.data[at] == '<' ? '|' : ' ';
    out.children = cut(item, at + 1, item.size - 1);
    return out;
}

static void reply_argument(struct reply *reply, struct bytes item)
{
    struct argument argument = argument_of(item);
    bool key = bytes_equal(argument.type, BYTES_LITERAL("key")) || argument.key_spec > 0;
    unsigned flags = (unsigned)argument.optional + argument.multiple + argument.multiple_token;

    reply_map(reply, 2U + key + (argument.token.size > 0) + (argument.since.size > 0) +
                         (argument.deprecated_since.size > 0) + (flags > 0) +
                         (argument.children.size > 0));
    reply_bulk_text(reply, "name");
    reply_bulk(reply, argument.name);
    reply_bulk_text(reply, "type");
    reply_bulk(reply, argument.type);
    if (key) {
        reply_bulk_text(reply, "key_spec_index");
        reply_integer(reply, argument.key_spec);
    }
    if (argument.token.size > 0) {
        reply_bulk_text(reply, "token");
        reply_bulk(reply, argument.token);
    }
    if (argument.since.size > 0) {
        reply_bulk_text(reply, "since");
        reply_bulk(reply, argument.since);
    }
    if (argument.deprecated_since.size > 0) {
        reply_bulk_text(reply, "deprecated_since");
        reply_bulk(reply, argument.deprecated_since);
    }
    if (flags > 0) {
        reply_bulk_text(reply, "flags");
        reply_set(reply, flags);
        if (argument.optional) {
            reply_simple(reply, "optional");
        }
        if (argument.multiple) {
            reply_simple(reply, "multiple");
        }
        if (argument.multiple_token) {
            reply_simple(reply, "multiple_token");
        }
    }
    if (argument.children.size > 0) {
        reply_bulk_text(reply, "arguments");
        reply_arguments(reply, argument.children, argument.between);
    }
}

static void reply_arguments(struct reply *reply, struct bytes syntax, char between)
{
    size_t count = 0;

    for (size_t at = 0; at < syntax.size;) {
        at += item_size(cut(syntax, at, syntax.size), between) + 1;
        count++;
    }
    reply_array(reply, count);
    for (size_t at = 0; at < syntax.size;) {
        struct bytes rest = cut(syntax, at, syntax.size);
        size_t size = item_size(rest, between);
        reply_argument(reply, cut(rest, 0, size));
        at += size + 1;
    }
}

/* Append the items of `syntax`. `between` separates them in both the input and the output. */
static void put_items(struct buf *out, struct bytes syntax, char between);

static void put_item(struct buf *out, const struct argument *argument, bool with_token)
{
    bool has_value = !bytes_equal(argument->type, BYTES_LITERAL("pure-token"));

    if (with_token && argument->token.size > 0) {
        buf_put_bytes(out, argument->token);
        buf_printf(out, "%s", has_value ? " " : "");
    }
    if (argument->children.size > 0) {
        /* Square brackets around the whole item already group the alternatives. */
        bool grouped = argument->optional && argument->token.size == 0 && !argument->multiple;
        bool parentheses = argument->between == '|' && !grouped;
        buf_printf(out, "%s", parentheses ? "(" : "");
        put_items(out, argument->children, argument->between);
        buf_printf(out, "%s", parentheses ? ")" : "");
    } else if (has_value) {
        buf_put_bytes(out, argument->name);
    }
}

static void put_items(struct buf *out, struct bytes syntax, char between)
{
    for (size_t at = 0; at < syntax.size;) {
        struct bytes rest = cut(syntax, at, syntax.size);
        size_t size = item_size(rest, between);
        struct argument argument = argument_of(cut(rest, 0, size));
        if (at > 0) {
            buf_put_u8(out, (uint8_t)between);
        }
        buf_printf(out, "%s", argument.optional ? "[" : "");
        put_item(out, &argument, true /* with_token */);
        if (argument.multiple && argument.between == '|') {
            buf_printf(out, " ...");
        } else if (argument.multiple) {
            buf_printf(out, " [");
            put_item(out, &argument, argument.multiple_token);
            buf_printf(out, " ...]");
        }
        buf_printf(out, "%s", argument.optional ? "]" : "");
        at += size + 1;
    }
}

void syntax_put_arguments(struct buf *out, const struct command *command)
{
    if (command->syntax[0] != '\0') {
        buf_put_u8(out, ' ');
        put_items(out, bytes_of(command->syntax), ' ');
    }
}

static void reply_docs(const struct command_table *commands, struct reply *reply,
                       const struct command *command)
{
    size_t subs = 0;
    bool arguments = command->syntax[0] != '\0';

    for (unsigned i = 0; i < commands->count; i++) {
        subs += command_is_sub_of(commands->rows + i, command);
    }
    reply_bulk_text(reply, command->name);
    reply_map(reply, 3U + arguments + (subs > 0));
    reply_bulk_text(reply, "summary");
    reply_bulk_text(reply, command->summary);
    reply_bulk_text(reply, "since");
    reply_bulk_text(reply, command->since);
    reply_bulk_text(reply, "group");
    reply_bulk_text(reply, command->group);
    if (arguments) {
        reply_bulk_text(reply, "arguments");
        reply_arguments(reply, bytes_of(command->syntax), ' ');
    }
    if (subs > 0) {
        reply_bulk_text(reply, "subcommands");
        reply_map(reply, subs);
        for (unsigned i = 0; i < commands->count; i++) {
            if (command_is_sub_of(commands->rows + i, command)) {
                reply_docs(commands, reply, commands->rows + i);
            }
        }
    }
}

enum run run_command_docs(struct invocation *in)
{
    size_t count = 0;

    for (uint32_t i = 2; i < in->argc; i++) {
        count += command_find_full(&in->clients->index, in->argv[i]) != NULL;
    }
    for (unsigned i = 0; in->argc == 2 && i < in->clients->commands->count; i++) {
        count += strchr(in->clients->commands->rows[i].name, '|') == NULL;
    }
    reply_map(&in->reply, count);
    for (uint32_t i = 2; i < in->argc; i++) {
        const struct command *command = command_find_full(&in->clients->index, in->argv[i]);
        if (command != NULL) {
            reply_docs(in->clients->commands, &in->reply, command);
        }
    }
    for (unsigned i = 0; in->argc == 2 && i < in->clients->commands->count; i++) {
        if (strchr(in->clients->commands->rows[i].name, '|') == NULL) {
            reply_docs(in->clients->commands, &in->reply, in->clients->commands->rows + i);
        }
    }
    return RUN_REPLIED;
}
