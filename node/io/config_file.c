#include "node/io/config_file.h"

#include "client/credential.h"
#include "config/parse.h"
#include "redis/acl/acl.h"
#include "redis/command/table.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    LINE_MAX_SIZE = 256 * 1024, /* Enough for initial-members with 1024 nodes. */
    FRAGMENT_MAX = 150,         /* inih reads 200 bytes per line, see reader_next. */
    NAME_MAX_SIZE = 64,
};

/* Debian's inih truncates lines at 200 bytes but supports continuation lines. The reader therefore
 * splits a long line into fragments, indents all but the first, and on_value() joins them again. */
struct file_reader {
    FILE *file;
    struct options *options;
    struct buf *error;
    const char *path;
    char *line;               /* The current line of the file. */
    size_t size, at;          /* Its size, and the bytes already passed to inih. */
    unsigned number;          /* Its line number, from 1. */
    bool is_fragment;         /* inih is reading a later fragment of the line. */
    bool is_continuation;     /* inih's current line continues the previous value. */
    char name[NAME_MAX_SIZE]; /* The key whose value is being collected, or "". */
    unsigned name_number;     /* The line number of that key. */
    struct buf value;
    enum err err; /* The first error; later ones are ignored. */
};

static void reader_fail(struct file_reader *reader, unsigned number, const char *text,
                        const char *value)
{
    if (reader->err != OK) {
        return;
    }
    reader->err = ERR_INVALID;
    buf_printf(reader->error, "%s:%u: %s", reader->path, number, text);
    if (value != NULL) {
        parse_put_quoted(reader->error, value);
    }
}

/* Reject quotes and trailing # comments, which other formats allow. Here they would silently become
 * part of a path or a password. */
static void reader_check_value(struct file_reader *reader)
{
    const struct buf *value = &reader->value;
    uint8_t first = value->size >= 2 ? value->data[0] : 0;
    bool is_password = strcmp(reader->name, "requirepass") == 0;

    if ((first == '"' || first == '\'') && value->data[value->size - 1] == first) {
        reader_fail(reader, reader->name_number, "write this value without quotes", NULL);
    } else if (value->size > 0 && !is_password &&
               memmem(value->data, value->size, " #", 2) != NULL) {
        reader_fail(reader, reader->name_number,
                    "a comment that begins with # needs a line of its own", NULL);
    }
}

/* Apply the key whose value has been collected. */
static void reader_set(struct file_reader *reader)
{
    if (reader->name[0] != '\0' && reader->err == OK) {
        reader_check_value(reader);
    }
    if (reader->name[0] == '\0' || reader->err != OK) {
        return;
    }
    struct buf error;
    buf_init(&error, 1024);
    buf_put_u8(&reader->value, '\0');
    reader->err =
        options_set(reader->options, reader->name, (const char *)reader->value.data, &error);
    if (reader->err != OK) {
        reader->err = ERR_INVALID;
        buf_printf(reader->error, "%s:%u: ", reader->path, reader->name_number);
        buf_put_bytes(reader->error, buf_bytes(&error));
    }
    buf_release(&error);
    reader->name[0] = '\0';
}

static int on_value(void *context, const char *section, const char *name, const char *value)
{
    struct file_reader *reader = context;
    if (section[0] != '\0') {
        return 1; /* reader_check_line() reports sections. */
    }
    if (reader->is_continuation) {
        if (!reader->is_fragment && reader->value.size > 0 && value[0] != '\0') {
            buf_put_u8(&reader->value, ' ');
        }
    } else {
        reader_set(reader);
        if (name[0] == '\0' || strlen(name) >= sizeof(reader->name)) {
            reader_fail(reader, reader->number, "unknown key ", name);
            return 1;
        }
        snprintf(reader->name, sizeof(reader->name), "%s", name);
        reader->name_number = reader->number;
        buf_clear(&reader->value);
    }
    if (buf_append(&reader->value, value, strlen(value)) != OK) {
        reader_fail(reader, reader->name_number, "the value is too long", NULL);
    }
    return 1;
}

/* Return whether the line starts with a word followed by = or, as inih allows, a colon. */
static bool has_key(const char *text)
{
    size_t word = strcspn(text, " \t=:");
    const char *after = text + word + strspn(text + word, " \t");

    return *after == '=' || *after == ':';
}

/* Whether the line sets requirepass, possibly after a byte order mark. */
static bool is_password_line(const char *text)
{
    static const char KEY[] = "requirepass";
    size_t word = strcspn(text, " \t=:"), size = sizeof(KEY) - 1;

    return word >= size && memcmp(text + word - size, KEY, size) == 0;
}

/* inih begins a comment at a semicolon after white space. */
static bool has_comment(const char *text)
{
    for (const char *at = text; (at = strchr(at + 1, ';')) != NULL;) {
        if (isspace((unsigned char)at[-1]) != 0) {
            return true;
        }
    }
    return false;
}

/* Check a line before inih sees it, because inih would accept or skip some mistakes. */
static void reader_check_line(struct file_reader *reader)
{
    const char *start = reader->line + strspn(reader->line, " \t\r\n");
    if (*start == '\0' || *start == '#' || *start == ';') {
        memcpy(reader->line, "\n", 2);
        reader->size = 1;
        return;
    }
    reader->is_continuation = start != reader->line && reader->name[0] != '\0';
    /* Errors show only the first word of a line: the rest, or a lone word, can be a password. */
    size_t shown = strcspn(start, " \t\r\n");
    bool is_alone = start[shown + strspn(start + shown, " \t\r\n")] == '\0';
    char text[100];
    snprintf(text, sizeof(text), "%.*s", (int)MIN(shown, sizeof(text) - 1), start);
    if (reader->is_continuation && (is_password_line(start) || is_password_line(reader->name))) {
        reader_fail(reader, reader->number,
                    "an indented line continues the previous value, and requirepass needs a line "
                    "of its own",
                    NULL);
    } else if (*start == '[') {
        reader_fail(reader, reader->number,
                    "sections are not supported; expected key = value, not ", text);
    } else if (!reader->is_continuation && !has_key(start)) {
        reader_fail(reader, reader->number, is_alone ? "expected key = value" : "expected = after ",
                    is_alone ? NULL : text);
    } else if (is_password_line(start) && has_comment(start)) {
        reader_fail(reader, reader->number,
                    "' ;' would begin a comment and cut the password: remove the comment, or use "
                    "requirepass-file",
                    NULL);
    }
}

static bool reader_line(struct file_reader *reader)
{
    int byte = '\0';
    reader->at = reader->size = 0;
    reader->is_continuation = false;
    while (byte != '\n' && (byte = getc(reader->file)) != EOF) {
        if (reader->size == 0) {
            reader->number++;
        }
        if (byte == '\0' || reader->size == LINE_MAX_SIZE - 1) {
            reader_fail(reader, reader->number,
                        byte == '\0' ? "the line holds a NUL byte" : "the line is too long", NULL);
            return false;
        }
        reader->line[reader->size++] = (char)byte;
    }
    if (reader->size == 0) {
        return false;
    }
    reader->line[reader->size] = '\0';
    reader_check_line(reader);
    if (reader->size > FRAGMENT_MAX) { /* Strip a trailing comment before the line is split. */
        for (char *at = reader->line; (at = strchr(at, ';')) != NULL; at++) {
            if (isspace((unsigned char)at[-1]) != 0) {
                memcpy(at, "\n", 2); /* This overwrites the ';' and the byte after it. */
                reader->size = strlen(reader->line);
                break;
            }
        }
    }
    return true;
}

/* inih calls this instead of fgets(). */
static char *reader_next(char *out, int out_size, void *context)
{
    struct file_reader *reader = context;
    if (reader->err != OK || (reader->at == reader->size && !reader_line(reader))) {
        return NULL;
    }
    size_t left = reader->size - reader->at;
    size_t fragment = left;
    if (left > FRAGMENT_MAX) {
        /* Split between two alphanumeric characters: inih strips blanks and treats '#' specially.
         */
        const char *from = reader->line + reader->at;
        fragment = FRAGMENT_MAX;
        while (fragment > 0 && (isalnum((unsigned char)from[fragment - 1]) == 0 ||
                                isalnum((unsigned char)from[fragment]) == 0)) {
            fragment--;
        }
        if (fragment == 0) {
            reader_fail(reader, reader->number, "the line is too long", NULL);
            return NULL;
        }
    }
    ASSERT((size_t)out_size > FRAGMENT_MAX + 2);
    reader->is_fragment = reader->at > 0;
    size_t blank = reader->is_fragment ? 1 : 0;
    if (reader->is_fragment) {
        reader->is_continuation = true;
        out[0] = ' ';
    }
    memcpy(out + blank, reader->line + reader->at, fragment);
    out[blank + fragment] = '\0';
    reader->at += fragment;
    return out;
}

enum err config_file_read(struct options *options, const char *path, struct buf *error)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        buf_printf(error, "%s: cannot be read: %s", path, strerror(errno));
        return ERR_IO;
    }
    struct file_reader reader = {.file = file, .options = options, .error = error, .path = path};
    reader.line = mem_alloc(LINE_MAX_SIZE);
    buf_init(&reader.value, LINE_MAX_SIZE);
    int result = ini_parse_stream(reader_next, &reader, on_value, &reader);
    reader_set(&reader);
    if (result != 0) { /* Already reported, unless a key is longer than a fragment. */
        reader_fail(&reader, reader.number, "expected key = value", NULL);
    }
    if (reader.err == OK && ferror(file) != 0) {
        buf_printf(error, "%s: cannot be read: %s", path, strerror(errno));
        reader.err = ERR_IO;
    }
    buf_release(&reader.value);
    mem_free(reader.line);
    fclose(file);
    return reader.err;
}

void config_file_put_unexpected(struct buf *error, char **arguments, int index)
{
    char key[NAME_MAX_SIZE];

    for (int i = 0; i < index; i++) {
        if (strstr(arguments[i], "pass") != NULL) {
            buf_printf(error, "argument %d, which is not shown because it follows a password",
                       index + 1);
            return;
        }
    }
    size_t size = strcspn(arguments[index], " \t=");
    snprintf(key, sizeof(key), "%.*s%s", (int)MIN(size, sizeof(key)), arguments[index],
             arguments[index][size] == '\0' ? "" : "...");
    parse_put_quoted(error, key);
}

bool config_file_is_option(const char *argument)
{
    size_t size = strcspn(argument, "=");

    return strncmp(argument, "--", 2) == 0 && strcspn(argument, " \t") >= size;
}

void config_file_hide_passwords(int count, char **arguments, struct arena *arena)
{
    static const char KEY[] = "--requirepass=";
    const size_t size = sizeof(KEY) - 1;

    for (int i = count - 1; i > 0; i--) {
        bool is_joined = strncmp(arguments[i], KEY, size) == 0;
        if (is_joined || strcmp(arguments[i - 1], "--requirepass") == 0) {
            char *password = arguments[i] + (is_joined ? size : 0);
            arguments[i] = arena_printf(arena, "%s", arguments[i]);
            explicit_bzero(password, strlen(password));
        }
    }
}

/* Parse one option and its value. Return the number of arguments used, or 0 on error. */
static int argument_next(int count, char **arguments, char key[NAME_MAX_SIZE], const char **value,
                         struct buf *error)
{
    const char *argument = arguments[0];
    const char *name = argument[1] == '-' ? argument + 2 : argument + 1;
    size_t size = argument[1] == '-' ? strcspn(name, "=") : 1;
    if (size >= NAME_MAX_SIZE) {
        buf_printf(error, "unknown key ");
        parse_put_quoted(error, name);
        return 0;
    }
    snprintf(key, NAME_MAX_SIZE, "%.*s", (int)size, name);
    if (name[size] == '=') {
        *value = name + size + 1;
        return 1;
    }
    if (count < 2) {
        buf_printf(error, "%s needs a value", argument);
        return 0;
    }
    *value = arguments[1];
    return 2;
}

/* Apply either only the -c files or only the other arguments. */
static enum err apply_arguments(struct options *options, int count, char **arguments, bool files,
                                struct buf *error)
{
    for (int i = 0; i < count;) {
        char key[NAME_MAX_SIZE];
        const char *value;
        if (!config_file_is_option(arguments[i]) && strcmp(arguments[i], "-c") != 0) {
            buf_printf(error, "expected --key value or -c FILE, not ");
            config_file_put_unexpected(error, arguments, i);
            return ERR_INVALID;
        }
        int used = argument_next(count - i, arguments + i, key, &value, error);
        if (used == 0) {
            return ERR_INVALID;
        }
        bool is_file = strcmp(arguments[i], "-c") == 0;
        enum err err = OK;
        if (is_file && files) {
            err = config_file_read(options, value, error);
        } else if (!is_file && !files) {
            err = options_set(options, key, value, error) == OK ? OK : ERR_INVALID;
        }
        if (err != OK) {
            return err;
        }
        i += used;
    }
    return OK;
}

static const char VARIABLE_PREFIX[] = "RINGFORT_";
enum { VARIABLE_SIZE = sizeof(VARIABLE_PREFIX) + NAME_MAX_SIZE };

/* Write the name of the variable of the option `key`, and return `out`. */
static const char *variable_of(const char *key, char out[VARIABLE_SIZE])
{
    snprintf(out, VARIABLE_SIZE, "%s%s", VARIABLE_PREFIX, key);
    for (char *at = out; *at != '\0'; at++) {
        *at = isalnum((unsigned char)*at) != 0 ? (char)toupper((unsigned char)*at) : '_';
    }
    return out;
}

static enum err apply_variables(struct options *options, struct buf *error)
{
    char name[VARIABLE_SIZE];
    enum err err = OK;
    struct buf problem;

    buf_init(&problem, 1024);
    for (unsigned i = 0; err == OK && options_key(i) != NULL; i++) {
        const char *value = getenv(variable_of(options_key(i), name));
        if (value != NULL && value[0] != '\0' &&
            options_set(options, options_key(i), value, &problem) != OK) {
            buf_printf(error, "the environment variable %s: ", name);
            buf_put_bytes(error, buf_bytes(&problem));
            err = ERR_INVALID;
        }
    }
    buf_release(&problem);
    return err;
}

static const char *key_at(const void *context, unsigned index)
{
    (void)context;
    return options_key(index);
}

void config_file_put_misspelled_variables(struct buf *out)
{
    const size_t prefix_size = sizeof(VARIABLE_PREFIX) - 1;

    for (char **entry = environ; *entry != NULL; entry++) {
        char key[NAME_MAX_SIZE] = "", name[VARIABLE_SIZE], meant[VARIABLE_SIZE];
        size_t size = strcspn(*entry, "=");
        if (strncmp(*entry, VARIABLE_PREFIX, prefix_size) != 0 ||
            size - prefix_size >= sizeof(key)) {
            continue;
        }
        for (size_t i = prefix_size; i < size; i++) {
            char c = (*entry)[i];
            key[i - prefix_size] = c == '_' ? '-' : (char)tolower((unsigned char)c);
        }
        snprintf(name, sizeof(name), "%.*s", (int)size, *entry);
        const char *nearest = parse_suggest(key, key_at, NULL);
        if (nearest != NULL && strcmp(variable_of(nearest, meant), name) != 0) {
            buf_printf(out, "warning: the environment variable %s is no option; did you mean %s?\n",
                       name, meant);
        }
    }
}

void config_file_unset_variables(void)
{
    char name[VARIABLE_SIZE];

    for (unsigned i = 0; options_key(i) != NULL; i++) {
        unsetenv(variable_of(options_key(i), name));
    }
}

enum err config_file_read_arguments(struct options *options, int count, char **arguments,
                                    struct buf *error)
{
    enum err err = apply_arguments(options, count, arguments, true /* files */, error);

    if (err == OK) {
        err = apply_variables(options, error);
    }
    return err != OK ? err : apply_arguments(options, count, arguments, false /* files */, error);
}

static enum err resolve_password(struct options *options, struct buf *error)
{
    if (options->requirepass_file[0] == '\0') {
        return OK;
    }
    if (options->requirepass[0] != '\0') {
        buf_printf(error, "requirepass and requirepass-file cannot be used together");
        return ERR_INVALID;
    }
    return credential_read_password("requirepass-file", options->requirepass_file,
                                    options->requirepass, error);
}

static enum err read_users(struct options *options, struct buf *error)
{
    const char *path = options->users_file;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        buf_printf(error, "users-file %s: cannot be read: %s", path, strerror(errno));
        return ERR_IO;
    }
    size_t size = fread(options->users, 1, sizeof(options->users), file);
    bool failed = ferror(file) != 0;
    fclose(file);
    if (failed || size == sizeof(options->users) || memchr(options->users, '\0', size) != NULL) {
        buf_printf(error, "users-file %s must be a text file of less than %zu bytes", path,
                   sizeof(options->users));
        return ERR_INVALID;
    }
    options->users[size] = '\0';
    struct acl *acl = acl_new(&COMMAND_TABLE, options->requirepass);
    struct buf problem;
    buf_init(&problem, 4096);
    bool good = acl_load(acl, (struct bytes){(const uint8_t *)options->users, size}, &problem);
    if (!good) {
        buf_printf(error, "users-file %s, %.*s", path, (int)problem.size,
                   (const char *)problem.data);
    }
    options->default_user = !acl_default(acl)->loaded_from_file ? DEFAULT_USER_AS_REQUIREPASS
                            : acl_is_open(acl)                  ? DEFAULT_USER_OPEN
                                                                : DEFAULT_USER_CLOSED;
    buf_release(&problem);
    acl_free(acl);
    return good ? OK : ERR_INVALID;
}

/* Use the host name, or "node" if that is not a valid node name. */
static void set_name_from_host(struct options *options)
{
    char host[sizeof(options->node_name)] = "";
    if (gethostname(host, sizeof(host) - 1) != 0 || !parse_is_name(host, "._-")) {
        snprintf(host, sizeof(host), "%s", "node");
    }
    snprintf(options->node_name, sizeof(options->node_name), "%s", host);
}

enum err config_file_finish(struct options *options, struct buf *error)
{
    if (options->node_name[0] == '\0') {
        set_name_from_host(options);
    }
    enum err password = resolve_password(options, error);
    if (password != OK) {
        return password;
    }
    if (options->secret_file[0] != '\0') {
        enum err err = credential_read_secret("secret-file", options->secret_file, options->secret,
                                              &options->secret_size, error);
        if (err != OK) {
            return err;
        }
    }
    if (options->accept_secret_file[0] != '\0') {
        enum err err =
            credential_read_secret("accept-secret-file", options->accept_secret_file,
                                   options->accept_secret, &options->accept_secret_size, error);
        if (err != OK) {
            return err;
        }
    }
    if (options->users_file[0] != '\0') {
        enum err err = read_users(options, error);
        if (err != OK) {
            return err;
        }
    }
    return options_check(options, error);
}
