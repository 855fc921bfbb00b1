#include "cli/changes/position.h"

#include "base/hash.h"

#include <errno.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Some service managers do not set HOME. */
static const char *home_directory(void)
{
    const char *home = getenv("HOME");
    const struct passwd *user = home == NULL ? getpwuid(getuid()) : NULL;

    return user != NULL ? user->pw_dir : home;
}

void position_init(struct position *position, const char *cluster_id, const char *name)
{
    const char *state = getenv("XDG_STATE_HOME");
    bool has_state = state != NULL && state[0] == '/';
    const char *base = has_state ? state : home_directory();

    position->path[0] = '\0';
    if (base == NULL || base[0] != '/' || cluster_id[0] == '\0') {
        return;
    }
    int size =
        snprintf(position->path, sizeof(position->path), "%s%s/ringfort/consumer-%016" PRIx64, base,
                 has_state ? "" : "/.local/state",
                 hash_seeded(bytes_of(name), hash_xxh3(bytes_of(cluster_id))));
    if (size >= (int)sizeof(position->path)) {
        position->path[0] = '\0';
    }
}

bool position_load(const struct position *position, struct buf *token)
{
    FILE *file = fopen(position->path, "rbe");
    char part[4096];

    if (file == NULL) {
        return false;
    }
    for (size_t size; (size = fread(part, 1, sizeof(part), file)) > 0;) {
        buf_put(token, part, size);
    }
    (void)fclose(file);
    return true;
}

static void make_parents(char *path)
{
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
}

bool position_save(const struct position *position, struct bytes token)
{
    char temporary[sizeof(position->path) + sizeof(".new")];

    if (position->path[0] == '\0') {
        errno = ENOENT;
        return false;
    }
    snprintf(temporary, sizeof(temporary), "%s.new", position->path);
    FILE *file = fopen(temporary, "wbe");
    if (file == NULL && errno == ENOENT) {
        make_parents(temporary);
        file = fopen(temporary, "wbe");
    }
    if (file == NULL) {
        return false;
    }
    bool is_written = token.size == 0 || fwrite(token.data, token.size, 1, file) == 1;
    is_written = fclose(file) == 0 && is_written;
    return is_written && rename(temporary, position->path) == 0;
}

void position_delete(const struct position *position)
{
    (void)unlink(position->path);
}
