#include "node/io/config_file.h"

#include "base/json.h"
#include "client/credential.h"
#include "config/parse.h"
#include "redis/acl/acl.h"
#include "redis/command/table.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { FILE_SIZE_MAX = 4 * 1024 * 1024, NAME_MAX_SIZE = 64 };

static const char BLANKS[] = " \t\v\f";
static const char NOT_UTF8[] = "the text is not UTF-8; save the file as UTF-8";

/* The content of users-file, which is too large for struct options. */
static struct buf users = {.size_max = SIZE_MAX};

struct file_reader {
    struct options *options;
    struct buf *error;
    const char *path;
    char name[NAME_MAX_SIZE]; /* The key whose value is being collected, or "". */
    unsigned name_number;     /* The line number of that key, from 1. */
    struct buf value;
    enum err err; /* The first error; later ones are ignored. */
};

/* Write the usual spelling of a word or a size: "Info" is "info", "true" is "yes", and "8 MiB" is
 * "8mb". Return false for any other kind of value. */
static bool respell(const char *value, char out[NAME_MAX_SIZE])
{
    static const char *const SYNONYMS[][2] = {
        {"true", "yes"}, {"on", "yes"}, {"false", "no"}, {"off", "no"}};
    size_t digits = strspn(value, "0123456789"), size = digits;
    const char *word = value + digits + (digits > 0 ? strspn(value + digits, BLANKS) : 0);

    if (strlen(value) >= NAME_MAX_SIZE || isalpha((unsigned char)word[0]) == 0 ||
        !parse_is_name(word, "-")) {
        return false;
    }
    memcpy(out, value, digits);
    for (; *word != '\0'; word++) {
        if (size != digits + 1 || digits == 0 || strcasecmp(word, "ib") != 0) {
            out[size++] = (char)tolower((unsigned char)*word);
        }
    }
    out[size] = '\0';
    for (size_t i = 0; i < ARRAY_COUNT(SYNONYMS); i++) {
        if (strcmp(out, SYNONYMS[i][0]) == 0) {
            snprintf(out, NAME_MAX_SIZE, "%s", SYNONYMS[i][1]);
        }
    }
    return true;
}

/* Set an option to a value as a person has typed it. Only a value that the option refuses is
 * respelled, so names, paths and passwords stay as they are. In event classes, case has a meaning.
 */
static enum err set_typed(struct options *options, const char *key, const char *value,
                          struct buf *error)
{
    char usual[NAME_MAX_SIZE];
    size_t before = error->size;
    enum err err = options_set(options, key, value, error);
    size_t after = error->size;

    if (err == ERR_INVALID && strcmp(key, "notify-keyspace-events") != 0 && respell(value, usual)) {
        err = options_set(options, key, usual, error);
        if (err != OK && strcmp(usual, "no") == 0) { /* A listener is "off". */
            err = options_set(options, key, "off", error);
        }
        error->size = err == OK ? before : after;
    }
    return err == OK ? OK : ERR_INVALID;
}

/* Read a text file into `text`, which the caller releases, without a byte order mark and with \n
 * for each kind of line end. A NUL byte follows the text. `label` begins a message. */
static enum err read_text(const char *label, const char *path, struct buf *text, struct buf *error)
{
    FILE *file = fopen(path, "re");
    unsigned number = 1;
    int byte = EOF, previous = EOF;
    enum err err = ERR_INVALID;

    buf_init(text, SIZE_MAX);
    while (file != NULL && text->size <= FILE_SIZE_MAX && (byte = getc(file)) > 0) {
        if (byte != '\n' || previous != '\r') {
            buf_put_u8(text, byte == '\r' ? (uint8_t)'\n' : (uint8_t)byte);
            number += byte == '\r' || byte == '\n';
        }
        if (text->size == 3 && bytes_equal(buf_bytes(text), BYTES_LITERAL("\xef\xbb\xbf"))) {
            buf_clear(text);
        }
        previous = byte;
    }
    if (file == NULL || ferror(file) != 0) {
        buf_printf(error, "%s%s: cannot be read: %s", label, path, strerror(errno));
        err = ERR_IO;
    } else if (byte == '\0') {
        buf_printf(error, "%s%s:%u: the line holds a NUL byte; save the file as UTF-8", label, path,
                   number);
    } else if (text->size > FILE_SIZE_MAX) {
        buf_printf(error, "%s%s: the file is larger than %d MB", label, path, FILE_SIZE_MAX >> 20);
    } else {
        err = OK;
    }
    if (file != NULL) {
        fclose(file);
    }
    buf_put_u8(text, '\0');
    text->size--;
    return err;
}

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

static bool is_quote(char c)
{
    return c == '"' || c == '\'';
}

/* Return the size of the space at `text` that is not one of ASCII, or 0. A word processor or a web
 * page leaves such a space, and an editor shows it as an ordinary one or not at all. */
static size_t unusual_space_size(const char *text)
{
    static const char *const SPACES[] = {"\u00a0", "\u202f", "\u205f",
                                         "\u2060", "\u3000", "\ufeff"};

    for (size_t i = 0; i < ARRAY_COUNT(SPACES); i++) {
        if (strncmp(text, SPACES[i], strlen(SPACES[i])) == 0) {
            return strlen(SPACES[i]);
        }
    }
    bool is_space = strncmp(text, "\xe2\x80", 2) == 0 && (uint8_t)text[2] >> 4 == 8; /* U+2000-F. */
    return is_space ? 3 : 0;
}

/* Return whether an ordinary space in the place of an unusual one would not belong to the value. */
static bool has_doubtful_space(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        size_t size = unusual_space_size(at);
        if (size > 0 && (at == text || at[size] == '\0' || at[size] == '#' || at[size] == ';')) {
            return true;
        }
    }
    return false;
}

/* Remove the quotes around `*value`. Return why its meaning is in doubt, or NULL. */
static const char *unquote(char **value)
{
    char *text = *value;
    size_t size = strlen(text);

    if (!json_is_utf8(bytes_of(text))) {
        return NOT_UTF8;
    }
    if (strncmp(text, "\xe2\x80", 2) == 0 && (uint8_t)text[2] >> 3 == 0x98 >> 3) { /* U+2018-F. */
        return "the value begins with a typographic quote; use ' or \"";
    }
    bool is_quoted = size > 1 && is_quote(text[0]) && text[size - 1] == text[0];
    if (!is_quoted && has_doubtful_space(text)) {
        return "the value begins or ends with a no-break or other unusual space; delete it, or put "
               "it within quotes";
    }
    if (!is_quote(text[0])) {
        return NULL;
    }
    if (!is_quoted) {
        return "the value begins with a quote, but does not end with it; put all of it in quotes";
    }
    if (text[0] == '"' && strchr(text, '\\') != NULL) {
        return "a backslash between double quotes may be meant as an escape; use single quotes";
    }
    text[size - 1] = '\0';
    *value = text + 1;
    return NULL;
}

/* Apply the key whose value has been collected. */
static void reader_set(struct file_reader *reader)
{
    if (reader->name[0] == '\0' || reader->err != OK) {
        return;
    }
    struct buf error;
    buf_init(&error, 1024);
    buf_put_u8(&reader->value, '\0');
    char *value = (char *)reader->value.data;
    const char *doubt = unquote(&value);
    if (doubt != NULL) {
        reader_fail(reader, reader->name_number, doubt, NULL);
    } else if (set_typed(reader->options, reader->name, value, &error) != OK) {
        reader_fail(reader, reader->name_number, "", NULL);
        buf_put_bytes(reader->error, buf_bytes(&error));
    }
    buf_release(&error);
    buf_clear(&reader->value);
    reader->name[0] = '\0';
}

/* Add one line's part of the value, without its comment and the white space around it. */
static void reader_add(struct file_reader *reader, const char *text)
{
    const char *start = text + strspn(text, BLANKS);
    const char *closing = is_quote(*start) ? strchr(start + 1, *start) : NULL;
    const char *end = closing != NULL ? closing : start;

    while (*end != '\0' &&
           (end == text || strchr("#;", *end) == NULL || strchr(BLANKS, end[-1]) == NULL)) {
        end++;
    }
    if (*end != '\0' && closing == NULL && strcmp(reader->name, "requirepass") == 0) {
        reader_fail(reader, reader->name_number,
                    "' #' or ' ;' may begin a comment or belong to the password; put the password "
                    "in quotes",
                    NULL);
    }
    while (end > start && strchr(BLANKS, end[-1]) != NULL) {
        end--;
    }
    if (end > start) {
        buf_printf(&reader->value, "%s%.*s", reader->value.size > 0 ? " " : "", (int)(end - start),
                   start);
    }
}

static bool is_key(const char *word)
{
    unsigned i = 0;

    while (options_key(i) != NULL && strcmp(options_key(i), word) != 0) {
        i++;
    }
    return options_key(i) != NULL;
}

static void reader_line(struct file_reader *reader, unsigned number, const char *line)
{
    const char *start = line + strspn(line, BLANKS);
    size_t size = strcspn(start, " \t=:");
    const char *after = start + size + strspn(start + size, BLANKS);
    char key[NAME_MAX_SIZE] = "";

    if (*start == '\0' || *start == '#' || *start == ';') {
        return;
    }
    for (size_t i = 0; i < MIN(size, sizeof(key) - 1); i++) {
        key[i] = (char)tolower((unsigned char)start[i]);
    }
    bool is_attribute = strcmp(reader->name, "initial-members") == 0 &&
                        (strncmp(start, "rack=", 5) == 0 || strncmp(start, "weight=", 7) == 0);
    bool is_setting =
        strcmp(key, "requirepass") == 0 || (*after == '=' && !is_attribute && is_key(key));
    if (start != line && reader->name[0] != '\0' && !is_setting) {
        if (strcmp(reader->name, "requirepass") == 0) {
            reader_fail(reader, number,
                        "an indented line continues the previous value, and requirepass needs a "
                        "line of its own",
                        NULL);
        }
        reader_add(reader, start);
        return;
    }
    reader_set(reader);
    /* Errors show only the first word of a line: the rest, or a lone word, can be a password. */
    if (*start == '[') {
        reader_fail(reader, number, "sections are not supported; expected key = value, not ", key);
    } else if (*after == '\0') {
        reader_fail(reader, number, "expected key = value", NULL);
    } else if (*after != '=' && *after != ':') {
        reader_fail(reader, number, "expected = after ", key);
    } else if (size == 0) {
        reader_fail(reader, number, "unknown key ", key);
    } else {
        memcpy(reader->name, key, sizeof(key));
        reader->name_number = number;
        reader_add(reader, after + 1);
    }
}

enum err config_file_read(struct options *options, const char *path, struct buf *error)
{
    struct file_reader reader = {.options = options, .error = error, .path = path};
    struct buf text;

    reader.err = read_text("", path, &text, error);
    buf_init(&reader.value, SIZE_MAX);
    char *rest = (char *)text.data;
    for (unsigned number = 1; reader.err == OK && rest != NULL; number++) {
        reader_line(&reader, number, strsep(&rest, "\n"));
    }
    reader_set(&reader);
    buf_release(&reader.value);
    buf_release(&text);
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
            err = set_typed(options, key, value, error);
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
        const char *value = credential_variable(variable_of(options_key(i), name));
        if (value != NULL && set_typed(options, options_key(i), value, &problem) != OK) {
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

static bool are_rules_plain_text(const char *text, struct buf *problem)
{
    for (unsigned number = 1; *text != '\0'; number++) {
        size_t size = strcspn(text, "\n");
        bool is_rule = text[strspn(text, BLANKS)] != '#';
        if (is_rule && !json_is_utf8((struct bytes){(const uint8_t *)text, size})) {
            buf_printf(problem, "line %u: %s", number, NOT_UTF8);
            return false;
        }
        /* It looks like the end of a word, but would join the next rule to a password. */
        if (is_rule && memmem(text, size, "\u00a0", 2) != NULL) {
            buf_printf(problem, "line %u: replace the no-break space by an ordinary one", number);
            return false;
        }
        text += size + (text[size] != '\0');
    }
    return true;
}

struct bytes config_file_users(void)
{
    return buf_bytes(&users);
}

static enum err read_users(struct options *options, struct buf *error)
{
    const char *path = options->users_file;

    buf_release(&users);
    enum err err = read_text("users-file ", path, &users, error);
    if (err != OK) {
        return err;
    }
    struct acl *acl = acl_new(&COMMAND_TABLE, options->requirepass);
    struct buf problem;
    buf_init(&problem, 4096);
    bool good = are_rules_plain_text((const char *)users.data, &problem) &&
                acl_load(acl, buf_bytes(&users), &problem);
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
