/* cli/changes/position.h - keeps the last token that a consumer has acknowledged, in a local file.
 *
 * The cursor of a consumer is in the cluster. If all data directories return to an earlier state,
 * the cursor returns with them, so only something outside the cluster can show that. The file is in
 * $XDG_STATE_HOME/ringfort, by default ~/.local/state/ringfort. An outdated token is never wrong,
 * so the file is not synced. */
#pragma once

#include "base/bytes.h"

#include <limits.h>

struct position {
    char path[PATH_MAX]; /* Empty if there is no place for the file. */
};

/* Choose the file of a consumer. There is none if `cluster_id` is empty, or without a home
 * directory. */
void position_init(struct position *position, const char *cluster_id, const char *name);
/* Append the saved token, which may be empty. Return false if there is no file. */
bool position_load(const struct position *position, struct buf *token);
/* Replace the file in one step. Return false with errno set on failure. */
MUST_CHECK bool position_save(const struct position *position, struct bytes token);
/* Delete the file, if it exists. */
void position_delete(const struct position *position);
