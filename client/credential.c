#include "client/credential.h"

#include "base/json.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { SECRET_MIN = 16 };

struct credential {
    uint8_t bytes[2 * OPTIONS_SECRET_MAX]; /* A file that fills this is too long for every use. */
    size_t size;
};

/* Remove a byte order mark and the final line ends from `text`. Return its new size. */
static size_t trim(uint8_t *text, size_t size)
{
    const struct bytes mark = BYTES_LITERAL("\xef\xbb\xbf");

    if (bytes_starts_with((struct bytes){text, size}, mark)) {
        size -= mark.size;
        memmove(text, text + mark.size, size);
    }
    while (size > 0 && (text[size - 1] == '\n' || text[size - 1] == '\r')) {
        size--;
    }
    return size;
}

const char *credential_variable(const char *name)
{
    const char *value = getenv(name);

    if (value == NULL) {
        return NULL;
    }
    size_t size = strlen(value);
    char *copy = memcpy(mem_alloc(size + 1), value, size);
    size_t trimmed = trim((uint8_t *)copy, size);
    copy[trimmed] = '\0';
    if (trimmed < size && setenv(name, copy, 1) == 0) { /* The environment owns the result. */
        value = getenv(name);
    }
    mem_free(copy);
    return trimmed == 0 ? NULL : value;
}

/* Read and trim the file at `path`, which the option `key` names. The checks
 * apply to the opened file, so a symbolic link counts as its target. */
static enum err read_credential(const char *key, const char *path, struct credential *out,
                                struct buf *error)
{
    FILE *file = fopen(path, "re");
    struct stat status;
    size_t size = file == NULL ? 0 : fread(out->bytes, 1, sizeof(out->bytes), file);

    if (file == NULL || ferror(file) != 0 || fstat(fileno(file), &status) != 0) {
        buf_printf(error, "%s %s: cannot be read: %s", key, path, strerror(errno));
        if (file != NULL) {
            fclose(file);
        }
        return ERR_IO;
    }
    fclose(file);
    if ((status.st_mode & (S_IWGRP | S_IRWXO)) != 0) {
        buf_printf(error, "%s %s can be %s: chmod 600 or 640 it", key, path,
                   (status.st_mode & S_IROTH) != 0 ? "read by others" : "changed or run by others");
        return ERR_INVALID;
    }
    out->size = size < sizeof(out->bytes) ? trim(out->bytes, size) : size;
    return OK;
}

enum err credential_read_secret(const char *key, const char *path, uint8_t out[OPTIONS_SECRET_MAX],
                                size_t *out_size, struct buf *error)
{
    struct credential secret;
    enum err err = read_credential(key, path, &secret, error);

    if (err != OK) {
        return err;
    }
    if (secret.size < SECRET_MIN || secret.size > OPTIONS_SECRET_MAX) {
        buf_printf(error, "%s %s must hold %d to %d bytes", key, path, SECRET_MIN,
                   OPTIONS_SECRET_MAX);
        return ERR_INVALID;
    }
    memcpy(out, secret.bytes, secret.size);
    *out_size = secret.size;
    return OK;
}

/* An editor does not show such a space, and `echo WORD > FILE` on Windows writes one. */
static bool ends_with_space(struct bytes text)
{
    const uint8_t *end = text.data + text.size;

    return end[-1] == ' ' || end[-1] == '\t' ||
           (text.size >= 2 && memcmp(end - 2, "\u00a0", 2) == 0);
}

enum err credential_read_password(const char *key, const char *path, char out[OPTIONS_TEXT_MAX],
                                  struct buf *error)
{
    struct credential password;
    enum err err = read_credential(key, path, &password, error);

    if (err != OK) {
        return err;
    }
    if (password.size == 0 || password.size >= OPTIONS_TEXT_MAX ||
        memchr(password.bytes, '\0', password.size) != NULL ||
        memchr(password.bytes, '\n', password.size) != NULL ||
        memchr(password.bytes, '\r', password.size) != NULL ||
        !json_is_utf8((struct bytes){password.bytes, password.size})) {
        buf_printf(error, "%s %s must hold one line of 1 to %d bytes in UTF-8, without a NUL byte",
                   key, path, OPTIONS_TEXT_MAX - 1);
        return ERR_INVALID;
    }
    if (ends_with_space((struct bytes){password.bytes, password.size})) {
        buf_printf(error, "%s %s: the password ends with a space or a tab; delete it", key, path);
        return ERR_INVALID;
    }
    memcpy(out, password.bytes, password.size);
    out[password.size] = '\0';
    return OK;
}
