#include "client/credential.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum { SECRET_MIN = 16 };

struct credential {
    uint8_t bytes[2 * OPTIONS_SECRET_MAX]; /* A file that fills this is too long for every use. */
    size_t size;
};

/* Read the file at `path`, which the option `key` names, without its final line ends. The checks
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
    bool is_whole = size < sizeof(out->bytes);
    while (is_whole && size > 0 && (out->bytes[size - 1] == '\n' || out->bytes[size - 1] == '\r')) {
        size--;
    }
    out->size = size;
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
        memchr(password.bytes, '\n', password.size) != NULL) {
        buf_printf(error, "%s %s must hold one line of 1 to %d bytes, without a NUL byte", key,
                   path, OPTIONS_TEXT_MAX - 1);
        return ERR_INVALID;
    }
    memcpy(out, password.bytes, password.size);
    out[password.size] = '\0';
    return OK;
}
