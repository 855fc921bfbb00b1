#include "cli/changes/position.h"

#include "base/hash.h"
#include "storage/file.h"

#include <errno.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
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
    return file_read_all(position->path, token);
}

bool position_save(const struct position *position, struct bytes token)
{
    struct file_draft draft;
    const char *name;

    errno = ENOENT;
    int directory = position->path[0] == '\0'
                        ? -1
                        : file_open_parent(position->path, true /* creates */, &name);
    if (directory < 0) {
        return false;
    }
    int error = file_draft_begin(&draft, directory, name, ".new");
    if (error == 0) {
        error = file_draft_end(&draft, file_write_all(draft.fd, token), false /* syncs */);
    }
    (void)close(directory);
    errno = error;
    return error == 0;
}

void position_delete(const struct position *position)
{
    (void)unlink(position->path);
}
