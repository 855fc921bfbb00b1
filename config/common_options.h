/* config/common_options.h - the options that must be equal on all members.
 *
 * These options decide what a reply promises or what is stored, so clients must not depend on the
 * node that they reach. Other options describe one machine, or only limit and pace its work.
 *
 * A node describes its values as a list (config/cluster_settings.h) of those that are not the
 * default, after cluster-name, which is always listed. It sends the list with RF.JOIN and in HELLO.
 * Pure. */
#pragma once

#include "config/options.h"

enum { COMMON_OPTIONS_LIST_SIZE_MAX = 4096 };

/* A set of common options. Bit i stands for common_options_key(i). */
struct common_options_set {
    uint64_t words[2];
};

/* Return the name of common option number `index`, or NULL past the last one. */
const char *common_options_key(unsigned index);
/* Append the list that describes `options` to `out`. */
void common_options_describe(const struct options *options, struct buf *out);
/* Return the value of the common option `key` according to a list, which may be malformed. The
 * result points into the list or is a constant. */
struct bytes common_options_value(struct bytes list, const char *key);
/* Return the options that differ between two lists. */
struct common_options_set common_options_compare(struct bytes list, struct bytes other);
/* Return whether `set` has common option number `index`. */
bool common_options_set_has(const struct common_options_set *set, unsigned index);
/* Return whether a running cluster can change the option `key` from its value in `now` to that in
 * `then`. The members do not change at the same instant, so the old and the new quorums of a
 * linearizable database must overlap. That holds if both are at least the cluster's R and W. */
bool common_options_can_change(const char *key, const struct options *now,
                               const struct options *then);
