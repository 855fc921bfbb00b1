/* cli/backup/settings.h - the settings that CONFIG SET has made, in a backup and in a restore.
 *
 * A manifest has them as a list of config/cluster_settings.h. Only Ringfort's own settings of the
 * whole cluster are stored or believed. Those include no password, path or address. */
#pragma once

#include "base/bytes.h"

struct loader;
struct options;
struct redisReply;

/* Return true if `name` is one of those settings. */
bool settings_has(struct bytes name);
/* Append the entries in the reply of RF.CONFIG LIST to the list `out`. */
void settings_put(const struct redisReply *reply, struct buf *out);
/* Set `*target` to the cluster's settings, and to the defaults of all other options. Return false
 * if the user may not read them; `*target` then has only the limits that INFO shows. */
bool settings_read(struct loader *loader, struct options *target);

enum settings_action {
    SETTINGS_SHOW,  /* Print the commands that would make the cluster's settings equal. */
    SETTINGS_PLAN,  /* Also change `*target`. */
    SETTINGS_APPLY, /* Also run the commands. */
};

/* Compare the settings in `list`, which is not trusted, with `*target`. Return false if the loader
 * has stopped, which a refused setting causes. */
MUST_CHECK bool settings_restore(struct loader *loader, struct bytes list,
                                 enum settings_action action, struct options *target);
