/* node/io/config_file.c - the only file that includes <ini.h>. */
#include "node/io/config_file.h"

#include "node/acl/acl.h"
#include "node/command/table.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    LINE_MAX_SIZE = 64 * 1024, /* initial-members of 256 nodes fit. */
    PIECE_MAX = 150,           /* inih reads 200 bytes per line, see reader_next. */
    NAME_MAX_SIZE = 64,
    SECRET_MIN = 16,
};

struct credential {
    uint8_t bytes[2 * OPTIONS_SECRET_MAX]; /* A file that fills this is too long for every use. */
    size_t size;
};

/* inih as Debian builds it truncates lines at 200 bytes, but joins lines that begin with a blank.
 * So a long line is handed over in pieces, each after the first behind a blank, and on_value glues
 * them together. */
struct file_reader {
    FILE *file;
    struct options *options;
    struct buf *words;
    const char *path;
    char *line;               /* The current line of the file... */
    size_t size, at;          /* ... and how much of it inih has seen. */
    unsigned number;          /* Its number, from 1. */
    bool glue;                /* The piece inih sees now goes on where the last one ended. */
    bool goes_on;             /* It goes on with the key before it. */
    char name[NAME_MAX_SIZE]; /* The key whose value is being collected; "" is none. */
    unsigned name_number;     /* Its line. */
    struct buf value;
    enum err err; /* The first error; nothing after it counts. */
};

static void reader_fail(struct file_reader *reader, unsigned number, const char *text,
                        const char *value)
{
    if (reader->err != OK) {
        return;
    }
    reader->err = ERR_INVALID;
    buf_printf(reader->words, "%s:%u: %s", reader->path, number, text);
    if (value != NULL) {
        options_put_shown(reader->words, value);
    }
}

/* What other programs' files mean by them would become part of a directory's name, or a password.
 */
static void reader_check(struct file_reader *reader)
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

/* The collected key is complete. */
static void reader_set(struct file_reader *reader)
{
    if (reader->name[0] != '\0' && reader->err == OK) {
        reader_check(reader);
    }
    if (reader->name[0] == '\0' || reader->err != OK) {
        return;
    }
    struct buf words;
    buf_init(&words, 1024);
    buf_put_u8(&reader->value, '\0');
    reader->err =
        options_set(reader->options, reader->name, (const char *)reader->value.data, &words);
    if (reader->err != OK) {
        reader->err = ERR_INVALID;
        buf_printf(reader->words, "%s:%u: ", reader->path, reader->name_number);
        buf_put_bytes(reader->words, buf_bytes(&words));
    }
    buf_release(&words);
    reader->name[0] = '\0';
}

static int on_value(void *context, const char *section, const char *name, const char *value)
{
    struct file_reader *reader = context;
    if (section[0] != '\0') {
        return 1; /* Reported by reader_look. */
    }
    if (reader->goes_on) {
        if (!reader->glue) {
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

/* A word, then = or, as inih has it, a colon. */
static bool has_key(const char *text)
{
    size_t word = strcspn(text, " \t=:");
    const char *behind = text + word + strspn(text + word, " \t");

    return *behind == '=' || *behind == ':';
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

/* Look at a new line before inih does, since inih would pass over what is wrong with it. */
static void reader_look(struct file_reader *reader)
{
    const char *start = reader->line + strspn(reader->line, " \t\r\n");
    if (*start == '\0' || *start == '#' || *start == ';') {
        memcpy(reader->line, "\n", 2);
        reader->size = 1;
        return;
    }
    reader->goes_on = start != reader->line && reader->name[0] != '\0';
    /* Errors show only the first word of a line: the rest, or a lone word, can be a password. */
    size_t shown = strcspn(start, " \t\r\n");
    bool is_alone = start[shown + strspn(start + shown, " \t\r\n")] == '\0';
    char text[100];
    snprintf(text, sizeof(text), "%.*s", (int)MIN(shown, sizeof(text) - 1), start);
    if (reader->goes_on && (is_password_line(start) || is_password_line(reader->name))) {
        reader_fail(reader, reader->number,
                    "an indented line continues the previous value, and requirepass needs a line "
                    "of its own",
                    NULL);
    } else if (*start == '[') {
        reader_fail(reader, reader->number, "there are no sections here, only key = value, not ",
                    text);
    } else if (!reader->goes_on && !has_key(start)) {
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
    reader->goes_on = false;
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
    reader_look(reader);
    if (reader->size > PIECE_MAX) { /* A comment must not hide in one of several pieces. */
        for (char *at = reader->line; (at = strchr(at, ';')) != NULL; at++) {
            if (isspace((unsigned char)at[-1]) != 0) {
                memcpy(at, "\n", 2); /* ";" and its NUL were there. */
                reader->size = strlen(reader->line);
                break;
            }
        }
    }
    return true;
}

/* What inih calls in place of fgets. */
static char *reader_next(char *out, int out_size, void *context)
{
    struct file_reader *reader = context;
    if (reader->err != OK || (reader->at == reader->size && !reader_line(reader))) {
        return NULL;
    }
    size_t left = reader->size - reader->at;
    size_t piece = left;
    if (left > PIECE_MAX) {
        /* Blanks at either end of a piece would be lost, and '#' at its start begins a comment. */
        const char *from = reader->line + reader->at;
        piece = PIECE_MAX;
        while (piece > 0 && (isalnum((unsigned char)from[piece - 1]) == 0 ||
                             isalnum((unsigned char)from[piece]) == 0)) {
            piece--;
        }
        if (piece == 0) {
            reader_fail(reader, reader->number, "the line is too long", NULL);
            return NULL;
        }
    }
    ASSERT((size_t)out_size > PIECE_MAX + 2);
    reader->glue = reader->at > 0;
    size_t blank = reader->glue ? 1 : 0;
    if (reader->glue) {
        reader->goes_on = true;
        out[0] = ' ';
    }
    memcpy(out + blank, reader->line + reader->at, piece);
    out[blank + piece] = '\0';
    reader->at += piece;
    return out;
}

enum err config_file(struct options *options, const char *path, struct buf *words)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        buf_printf(words, "%s: cannot be read: %s", path, strerror(errno));
        return ERR_IO;
    }
    struct file_reader reader = {.file = file, .options = options, .words = words, .path = path};
    reader.line = mem_alloc(LINE_MAX_SIZE);
    buf_init(&reader.value, LINE_MAX_SIZE);
    int result = ini_parse_stream(reader_next, &reader, on_value, &reader);
    reader_set(&reader);
    if (result != 0) { /* Nothing new, unless a key is longer than a piece. */
        reader_fail(&reader, reader.number, "expected key = value", NULL);
    }
    if (reader.err == OK && ferror(file) != 0) {
        buf_printf(words, "%s: cannot be read: %s", path, strerror(errno));
        reader.err = ERR_IO;
    }
    buf_release(&reader.value);
    mem_free(reader.line);
    fclose(file);
    return reader.err;
}

void config_put_unexpected(struct buf *words, char **arguments, int index)
{
    char key[NAME_MAX_SIZE];

    for (int i = 0; i < index; i++) {
        if (strstr(arguments[i], "pass") != NULL) {
            buf_printf(words, "argument %d, which is not shown because it follows a password",
                       index + 1);
            return;
        }
    }
    size_t size = strcspn(arguments[index], " \t=");
    snprintf(key, sizeof(key), "%.*s%s", (int)MIN(size, sizeof(key)), arguments[index],
             arguments[index][size] == '\0' ? "" : "...");
    options_put_shown(words, key);
}

bool config_is_option(const char *argument)
{
    size_t size = strcspn(argument, "=");

    return strncmp(argument, "--", 2) == 0 && strcspn(argument, " \t") >= size;
}

void config_hide_passwords(int count, char **arguments, struct arena *arena)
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

/* One step of the walk over the arguments. Return how many were used, 0 with words on error. */
static int argument_next(int count, char **arguments, char key[NAME_MAX_SIZE], const char **value,
                         struct buf *words)
{
    const char *argument = arguments[0];
    const char *name = argument[1] == '-' ? argument + 2 : argument + 1;
    size_t size = argument[1] == '-' ? strcspn(name, "=") : 1;
    if (size >= NAME_MAX_SIZE) {
        buf_printf(words, "unknown key ");
        options_put_shown(words, name);
        return 0;
    }
    snprintf(key, NAME_MAX_SIZE, "%.*s", (int)size, name);
    if (name[size] == '=') {
        *value = name + size + 1;
        return 1;
    }
    if (count < 2) {
        buf_printf(words, "%s needs a value", argument);
        return 0;
    }
    *value = arguments[1];
    return 2;
}

/* Walk over all arguments and use the files, or everything else. */
static enum err arguments_walk(struct options *options, int count, char **arguments, bool files,
                               struct buf *words)
{
    for (int i = 0; i < count;) {
        char key[NAME_MAX_SIZE];
        const char *value;
        if (!config_is_option(arguments[i]) && strcmp(arguments[i], "-c") != 0) {
            buf_printf(words, "expected --key value or -c FILE, not ");
            config_put_unexpected(words, arguments, i);
            return ERR_INVALID;
        }
        int used = argument_next(count - i, arguments + i, key, &value, words);
        if (used == 0) {
            return ERR_INVALID;
        }
        bool is_file = strcmp(arguments[i], "-c") == 0;
        enum err err = OK;
        if (is_file && files) {
            err = config_file(options, value, words);
        } else if (!is_file && !files) {
            err = options_set(options, key, value, words) == OK ? OK : ERR_INVALID;
        }
        if (err != OK) {
            return err;
        }
        i += used;
    }
    return OK;
}

enum err config_arguments(struct options *options, int count, char **arguments, struct buf *words)
{
    enum err err = arguments_walk(options, count, arguments, true /* files */, words);
    return err != OK ? err : arguments_walk(options, count, arguments, false /* files */, words);
}

/* Read the file at `path`, which the option `key` names, without its final line ends. The checks
 * apply to the opened file, so a symbolic link counts as its target. */
static enum err read_credential(const char *key, const char *path, struct credential *out,
                                struct buf *words)
{
    FILE *file = fopen(path, "re");
    struct stat status;
    size_t size = file == NULL ? 0 : fread(out->bytes, 1, sizeof(out->bytes), file);

    if (file == NULL || ferror(file) != 0 || fstat(fileno(file), &status) != 0) {
        buf_printf(words, "%s %s: cannot be read: %s", key, path, strerror(errno));
        if (file != NULL) {
            fclose(file);
        }
        return ERR_IO;
    }
    fclose(file);
    if ((status.st_mode & (S_IWGRP | S_IRWXO)) != 0) {
        buf_printf(words, "%s %s can be %s: chmod 600 or 640 it", key, path,
                   (status.st_mode & S_IROTH) != 0 ? "read by others" : "changed or run by others");
        return ERR_INVALID;
    }
    bool is_whole = size < sizeof(out->bytes);
    while (is_whole && size > 0 && (out->bytes[size - 1] == '\n' || out->bytes[size - 1] == '\r')) {
        size--;
    }
    out->size = size;
    return OK;
}

static enum err read_secret(const char *key, const char *path, uint8_t out[OPTIONS_SECRET_MAX],
                            size_t *out_size, struct buf *words)
{
    struct credential secret;
    enum err err = read_credential(key, path, &secret, words);

    if (err != OK) {
        return err;
    }
    if (secret.size < SECRET_MIN || secret.size > OPTIONS_SECRET_MAX) {
        buf_printf(words, "%s %s must hold %d to %d bytes", key, path, SECRET_MIN,
                   OPTIONS_SECRET_MAX);
        return ERR_INVALID;
    }
    memcpy(out, secret.bytes, secret.size);
    *out_size = secret.size;
    return OK;
}

enum err config_password_file(const char *key, const char *path, char out[OPTIONS_TEXT_MAX],
                              struct buf *words)
{
    struct credential password;
    enum err err = read_credential(key, path, &password, words);

    if (err != OK) {
        return err;
    }
    if (password.size == 0 || password.size >= OPTIONS_TEXT_MAX ||
        memchr(password.bytes, '\0', password.size) != NULL ||
        memchr(password.bytes, '\n', password.size) != NULL) {
        buf_printf(words, "%s %s must hold one line of 1 to %d bytes, without a NUL byte", key,
                   path, OPTIONS_TEXT_MAX - 1);
        return ERR_INVALID;
    }
    memcpy(out, password.bytes, password.size);
    out[password.size] = '\0';
    return OK;
}

enum err config_password(struct options *options, struct buf *words)
{
    if (options->requirepass_file[0] == '\0') {
        return OK;
    }
    if (options->requirepass[0] != '\0') {
        buf_printf(words, "requirepass and requirepass-file exclude each other");
        return ERR_INVALID;
    }
    return config_password_file("requirepass-file", options->requirepass_file, options->requirepass,
                                words);
}

static enum err read_users(struct options *options, struct buf *words)
{
    const char *path = options->users_file;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        buf_printf(words, "users-file %s: cannot be read: %s", path, strerror(errno));
        return ERR_IO;
    }
    size_t size = fread(options->users, 1, sizeof(options->users), file);
    bool failed = ferror(file) != 0;
    fclose(file);
    if (failed || size == sizeof(options->users) || memchr(options->users, '\0', size) != NULL) {
        buf_printf(words, "users-file %s must be a text file of less than %zu bytes", path,
                   sizeof(options->users));
        return ERR_INVALID;
    }
    options->users[size] = '\0';
    struct acl *acl = acl_new(&COMMAND_TABLE, options->requirepass);
    struct buf problem;
    buf_init(&problem, 4096);
    bool good = acl_load(acl, (struct bytes){(const uint8_t *)options->users, size}, &problem);
    if (!good) {
        buf_printf(words, "users-file %s, %.*s", path, (int)problem.size,
                   (const char *)problem.data);
    }
    options->default_user = !acl_default(acl)->loaded_from_file ? DEFAULT_USER_AS_REQUIREPASS
                            : acl_is_open(acl)                  ? DEFAULT_USER_OPEN
                                                                : DEFAULT_USER_CLOSED;
    buf_release(&problem);
    acl_free(acl);
    return good ? OK : ERR_INVALID;
}

/* A host's name may hold what a node's may not. */
static void name_by_host(struct options *options)
{
    char host[sizeof(options->node_name)] = "";
    if (gethostname(host, sizeof(host) - 1) != 0 || !options_is_name(host, "._-")) {
        snprintf(host, sizeof(host), "%s", "node");
    }
    snprintf(options->node_name, sizeof(options->node_name), "%s", host);
}

enum err config_finish(struct options *options, struct buf *words)
{
    if (options->node_name[0] == '\0') {
        name_by_host(options);
    }
    enum err password = config_password(options, words);
    if (password != OK) {
        return password;
    }
    if (options->secret_file[0] != '\0') {
        enum err err = read_secret("secret-file", options->secret_file, options->secret,
                                   &options->secret_size, words);
        if (err != OK) {
            return err;
        }
    }
    if (options->accept_secret_file[0] != '\0') {
        enum err err = read_secret("accept-secret-file", options->accept_secret_file,
                                   options->accept_secret, &options->accept_secret_size, words);
        if (err != OK) {
            return err;
        }
    }
    if (options->users_file[0] != '\0') {
        enum err err = read_users(options, words);
        if (err != OK) {
            return err;
        }
    }
    return options_check(options, words);
}
