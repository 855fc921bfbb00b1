#include "node/cluster/split.h"

#include "base/mutant.h"
#include "ring/membership/forced_reconfig.h"

#include <stdio.h>

enum {
    RECENT_MS = 10000,   /* The dropped members dial the others several times in this period. */
    RECONNECT_MS = 5000, /* After a pause or a split, a node reaches its peers within this time. */
};

const char *split_other_side(const struct split *split)
{
    return split->other_ns != 0 && node_env_since_ms(split->env, split->other_ns) < RECENT_MS
               ? split->other_name
               : NULL;
}

/* Return whether the other side had been heard recently. */
static bool hear(struct split *split, struct bytes name)
{
    bool is_known = split_other_side(split) != NULL;

    (void)snprintf(split->other_name, sizeof(split->other_name), "%.*s", (int)name.size, name.data);
    split->other_ns = split->env->now.ns;
    return is_known;
}

void split_load(struct split *split, struct bytes record)
{
    if (record.size == 8 && !MUTANT(split_not_stored)) {
        split->stored = be64_at(record.data);
    }
}

static void store(struct split *split)
{
    uint64_t number = split->topology->latest.number;

    if (split->was_running && split->stored != number && split->env->state == NODE_SERVING) {
        node_env_put_meta_u64(split->env, BYTES_LITERAL(SPLIT_RECORD), number);
        split->stored = number;
    }
}

/* Return whether a recovery drops `member` unless it reaches it. Any other member can miss a
 * recovery and outlast it, so it proves nothing about when this node was running. */
static bool is_witness(const struct split *split, uint16_t member)
{
    return (member_table_stores(split->members, member) &&
            split->members->items[member].status != MEMBER_JOINING) ||
           MUTANT(split_router_believed);
}

static bool has_met_all(const struct split *split)
{
    for (uint16_t i = 0; i < split->members->count; i++) {
        if (i != split->members->self && is_witness(split, i) && !split->peers[i].has_met) {
            return MUTANT(split_any_meeting_counts);
        }
    }
    return true;
}

static bool is_outvoted(const struct split *split)
{
    return split->outvoted_ns != 0 &&
           node_env_since_ms(split->env, split->outvoted_ns) >= RECONNECT_MS;
}

static void stop(struct split *split)
{
    node_env_fatal(split->env,
                   "`ringfort recover` has declared node '%s' lost, and %s continues without it. "
                   "Keep the data in %s: it may hold acknowledged writes that no other node has. "
                   "If the recovery was a mistake, stop the recovered nodes, and then start this "
                   "node and the other lost ones again. See \"A recovery was a mistake\" in "
                   "docs/operating/troubleshooting.md",
                   split->env->options.node_name, split->other_name, split->env->options.data_dir);
}

bool split_stop_if_returned(struct split *split)
{
    if (!split->is_lost || split->was_running) {
        return false;
    }
    stop(split);
    return true;
}

void split_on_rejected(struct split *split, struct connection *connection, bool is_lost)
{
    struct node_env *env = split->env;
    uint16_t member = connection->member;
    bool is_known = hear(split, bytes_of(member_table_name(split->members, member)));

    link_close(split->links, connection);
    split->has_rejected = true;
    split->is_lost = split->is_lost || is_lost;
    split->was_running =
        split->was_running || (split->peers[member].has_met && is_witness(split, member));
    if (force_recover_has_majority(split->force_recover)) {
        split->outvoted_ns = 0;
        store(split);
    } else if (split->outvoted_ns == 0 || !is_known) {
        split->outvoted_ns = env->now.ns;
    }
    if (split->is_lost && is_outvoted(split) && !MUTANT(split_minority_serves)) {
        stop(split);
    } else if (split->is_lost && !split->was_running) {
        /* A node that is starting first hears the members of its own side. */
        if (env->state == NODE_SERVING || MUTANT(split_stops_before_peers)) {
            stop(split);
        }
    } else if (!is_known) {
        node_env_log_change(env, LOG_ERROR,
                            "`ringfort recover` has made %s part of a separate cluster: this node "
                            "keeps its data, and serves without that member while it reaches a "
                            "majority",
                            split->other_name);
    }
}

void split_on_status(struct split *split, uint16_t member, bool was_running)
{
    if (was_running && is_witness(split, member) && !MUTANT(split_not_passed_on) &&
        (!split->peers[member].is_recovered || MUTANT(split_survivor_believed))) {
        split->was_running = true;
    }
}

bool split_on_hello(struct split *split, struct connection *connection, uint64_t configuration,
                    bool was_running)
{
    uint16_t member = connection->member;
    uint64_t latest = split->topology->latest.number;
    bool is_later = forced_reconfig_is_later_series(configuration, latest);

    /* Every way of ending a split changes the configuration. */
    if (split->stored == latest || (split->stored != 0 && MUTANT(split_record_outlasts))) {
        split->was_running = true;
    }
    split->peers[member].is_recovered = is_later;
    split_on_status(split, member, was_running);
    if (!is_later) {
        split->peers[member].has_met = true;
        split->was_running = split->was_running || has_met_all(split);
        return false;
    }
    /* A node that was not dropped, such as a router, follows once the majority has gone. */
    if (!split->has_rejected || (!split->is_lost && is_outvoted(split))) {
        return false;
    }
    split_on_rejected(split, connection, split->is_lost);
    return true;
}

bool split_is_recovered(const struct split *split, uint16_t member)
{
    return member != MEMBER_NONE && split->peers[member].is_recovered;
}

bool split_on_former_member(struct split *split, struct bytes name, uint64_t configuration)
{
    return forced_reconfig_is_later_series(split->topology->latest.number, configuration) &&
           hear(split, name);
}

void split_on_configuration(struct split *split, const struct configuration *previous)
{
    if (previous == NULL ||
        !forced_reconfig_is_later_series(split->topology->latest.number, previous->number)) {
        return;
    }
    for (uint16_t i = 0; i < split->members->count; i++) {
        split->peers[i].is_recovered = false;
    }
    split->has_rejected = split->is_lost = false;
}
