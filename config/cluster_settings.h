/* config/cluster_settings.h - the list of the values that CONFIG SET has given to the whole
 * cluster.
 *
 *     list    (name | value)...          each as a varint size and its bytes
 *
 * A name occurs once, and the newest entry is last. A value is text, as in the configuration file,
 * so that a node can skip the settings that its version does not know. Pure. */
#pragma once

#include "base/bytes.h"

struct cluster_setting {
    struct bytes name, value;
};

/* Read the next entry, which borrows from the list. Return false at the end of the list, or if it
 * is malformed. */
bool cluster_settings_next(struct reader *list, struct cluster_setting *out);
/* Return true if `list` is well formed. */
bool cluster_settings_are_valid(struct bytes list);
/* Get the value of `name`. Return false if the list has none. */
bool cluster_settings_find(struct bytes list, struct bytes name, struct bytes *value);
/* Give `name` a value, or remove its entry if `value` is NULL. Neither may point into `list`. The
 * list is unchanged if it has that value already. */
void cluster_settings_set(struct buf *list, struct bytes name, const struct bytes *value);
