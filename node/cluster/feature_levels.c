#include "node/cluster/feature_levels.h"

#include "base/mutant.h"
#include "node/peer/control.h"
#include "quorum/record/tally.h"

static_assert(NODE_FORMAT_FIRST + FEATURE_LEVEL_MAX <= UINT8_MAX, "the format is one byte");

void feature_levels_start(struct feature_levels *levels, uint8_t supported)
{
    ASSERT(supported >= FEATURE_LEVEL_BASE);
    ASSERT(supported <= FEATURE_LEVEL_MAX);
    levels->supported = supported;
}

bool feature_levels_check(struct feature_levels *levels, unsigned level)
{
    if (level > levels->supported) {
        node_env_fatal(levels->env,
                       "the cluster requires feature level %u, and this version of Ringfort "
                       "supports only level %u: install the version that the other members run, "
                       "and keep the data directory; see docs/operating/upgrade.md",
                       level, levels->supported);
    }
    return level <= levels->supported;
}

bool feature_levels_load(struct feature_levels *levels, unsigned level)
{
    ASSERT(levels->env->state == NODE_LOADING_META);
    if (!feature_levels_check(levels, level)) {
        return false;
    }
    levels->required = MAX(levels->required, (uint8_t)level);
    return true;
}

void feature_levels_store(struct feature_levels *levels)
{
    const uint8_t format = (uint8_t)(NODE_FORMAT_FIRST + levels->required);

    node_env_put_meta(levels->env, BYTES_LITERAL("format"), &format, sizeof(format));
}

/* The peer exits on this message, so the log needs no rate limit. */
static void refuse(struct feature_levels *levels, struct connection *connection, uint8_t level)
{
    const char *reason = arena_printf(
        &levels->env->step, "it supports only feature level %u, and the cluster requires level %u",
        level, levels->required);

    node_env_log(levels->env, LOG_WARNING, "refused %s: %s",
                 member_table_name(levels->members, connection->member), reason);
    link_send_control(
        levels->links, connection,
        (struct control){.type = WIRE_REFUSED, .refused = {bytes_of(reason), levels->required}});
    link_close(levels->links, connection);
}

/* Close the connection of a program before 2.3 without a reason. It would exit on REFUSED, although
 * it may be serving together with a majority of the cluster. */
static void turn_away(struct feature_levels *levels, struct connection *connection)
{
    if (!levels->has_turned_away) {
        levels->has_turned_away = true;
        node_env_log(
            levels->env, LOG_WARNING,
            "%s runs a version before 2.3, so this node serves only once most members run "
            "2.3 or later: stop all nodes and start them with this version, or go back and "
            "upgrade to 2.3 first; see docs/operating/upgrade.md",
            member_table_name(levels->members, connection->member));
    }
    link_close_refused(levels->links, connection);
}

void feature_levels_require(struct feature_levels *levels, uint8_t level)
{
    if (level <= levels->required || !feature_levels_check(levels, level)) {
        return;
    }
    levels->required = level;
    feature_levels_store(levels);
    for (uint16_t i = 0; i < levels->members->count; i++) {
        struct connection *connection = levels->links->peers[i].connection;
        if (connection != NULL && levels->announced[i] >= level) {
            link_send_control(levels->links, connection,
                              (struct control){.type = WIRE_PING,
                                               .request = levels->env->now.ns,
                                               .ping.feature_level = level});
        } else if (connection != NULL && !MUTANT(feature_level_peers_kept)) {
            refuse(levels, connection, levels->announced[i]);
        }
    }
}

bool feature_levels_admit(struct feature_levels *levels, struct connection *connection,
                          uint8_t level)
{
    ASSERT(member_table_is_peer(levels->members, connection->member));
    if (level < levels->required && !MUTANT(feature_level_peer_unchecked)) {
        refuse(levels, connection, level);
        return false;
    }
    if (level < FEATURE_LEVEL_BASE) {
        turn_away(levels, connection);
        return false;
    }
    levels->announced[connection->member] = level;
    return true;
}

bool feature_levels_require_base(struct feature_levels *levels, const uint16_t *voters,
                                 unsigned voters_count)
{
    unsigned supporters = 0;

    for (unsigned i = 0; i < voters_count; i++) {
        supporters += feature_levels_of(levels, voters[i]) >= FEATURE_LEVEL_BASE;
    }
    if (supporters >= tally_majority_size(voters_count)) {
        feature_levels_require(levels, FEATURE_LEVEL_BASE);
    }
    return levels->required >= FEATURE_LEVEL_BASE;
}

uint8_t feature_levels_of(const struct feature_levels *levels, uint16_t member)
{
    ASSERT(member < levels->members->count);
    return member == levels->members->self                   ? levels->supported
           : levels->links->peers[member].connection != NULL ? levels->announced[member]
                                                             : 0;
}

uint8_t feature_levels_common(const struct feature_levels *levels)
{
    uint8_t common = levels->supported;

    for (uint16_t i = 0; i < levels->members->count; i++) {
        uint8_t level = feature_levels_of(levels, i);
        if (levels->members->items[i].status < MEMBER_REMOVED) {
            common = MIN(common, level);
        }
    }
    return common;
}
