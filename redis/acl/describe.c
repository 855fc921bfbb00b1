#include "redis/acl/describe.h"

#include "base/hex.h"
#include "redis/acl/acl.h"
#include "redis/acl/categories.h"
#include "redis/acl/selector.h"
#include "redis/resp/redis_names.h"

#include <limits.h>

/* A selector stores one bit per command, not the rules that set the bits, so the rules are
 * reconstructed. To match the output of Redis 7.0, a greedy loop picks categories that cover
 * more commands correctly than incorrectly, fewest mistakes first. The remaining commands are
 * listed individually. */

/* Count the allowed and denied commands of each category. Ringfort's own commands are excluded so
 * that the description equals that of Redis. */
static void count_categories(const struct acl_selector *selector, unsigned on[ACL_CATEGORIES],
                             unsigned off[ACL_CATEGORIES])
{
    for (unsigned i = 0; i < REDIS_COMMANDS_COUNT; i++) {
        unsigned *counts = acl_selector_has_command(selector, i) ? on : off;
        for (uint32_t rest = ACL_REDIS_CATEGORIES[i]; rest != 0; rest &= rest - 1) {
            counts[__builtin_ctz(rest)]++;
        }
    }
}

/* Return the next category to list, or -1 if none helps. `used` is a bitmap of those already
 * listed. */
static int best_category(const struct acl_selector *left, uint32_t used, bool adds)
{
    unsigned least = UINT_MAX;
    unsigned most = 0;
    unsigned on[ACL_CATEGORIES] = {0}, off[ACL_CATEGORIES] = {0};
    int best = -1;

    count_categories(left, on, off);
    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        unsigned wrong = adds ? off[i] : on[i];
        unsigned right = adds ? on[i] : off[i];
        if ((used >> i & 1) == 0 && right > wrong &&
            (wrong < least || (wrong == least && right > most))) {
            best = (int)i;
            least = wrong;
            most = right;
        }
    }
    return best;
}

static void put_first_args(const struct acl_selector *selector, unsigned id, struct buf *out)
{
    struct acl_entry entry = {0};

    while (!acl_selector_has_command(selector, id) &&
           acl_next_entry(&selector->first_args, &entry)) {
        if (entry.tag == id) {
            buf_printf(out, " +%s|%.*s", acl_command_name(selector->table, id),
                       (int)entry.text.size, (const char *)entry.text.data);
        }
    }
}

/* Return true if the rules so far, whose effect is `described`, need one more for a command. Only
 * the rule -rf.with denies RF.WITH, so it appears exactly if it was given. */
static bool needs_rule(const struct acl_selector *selector, const struct acl_selector *described,
                       unsigned id)
{
    if (acl_command_is_with(selector->table, id) && !acl_selector_has_command(selector, id)) {
        return selector->denies_with;
    }
    return acl_selector_has_command(described, id) != acl_selector_has_command(selector, id);
}

void acl_describe_commands(const struct acl_selector *selector, struct buf *out)
{
    if (selector->any_command) { /* The common case, which runs at every startup. */
        buf_printf(out, "+@all");
        return;
    }
    struct acl_selector *described =
        acl_selector_new(selector->table); /* The effect of the rules so far. */
    struct acl_selector *left = acl_selector_copy(selector);
    bool adds = !selector->allows_future;
    uint32_t categories = 0;
    int best;

    acl_selector_set_all(described, !adds);
    buf_printf(out, "%c@all", adds ? '-' : '+');
    while ((best = best_category(left, categories, adds)) >= 0) {
        buf_printf(out, " %c@%s", adds ? '+' : '-', ACL_CATEGORY_NAMES[best]);
        acl_selector_set_category(described, (unsigned)best, adds);
        acl_selector_set_category(left, (unsigned)best, !adds);
        categories |= (uint32_t)1 << best;
    }
    for (unsigned i = 0; i < acl_command_ids_count(selector->table); i++) {
        if (acl_command_name(selector->table, i) == NULL) {
            continue;
        }
        if (needs_rule(selector, described, i)) {
            buf_printf(out, " %c%s", acl_selector_has_command(selector, i) ? '+' : '-',
                       acl_command_name(selector->table, i));
            acl_selector_set_command(described, i, acl_selector_has_command(selector, i));
        }
        put_first_args(selector, i, out);
    }
    acl_selector_free(described);
    acl_selector_free(left);
}

void acl_describe_keys(const struct acl_selector *selector, struct buf *out)
{
    static const char *const MARKS[] = {"", "%R", "%W", ""}; /* By enum acl_access. */
    struct acl_entry entry = {0};
    const char *separator = "";

    if (selector->any_key) {
        buf_printf(out, "~*");
    }
    while (acl_next_entry(&selector->keys, &entry)) {
        buf_printf(out, "%s%s~", separator, MARKS[entry.tag]);
        buf_put_bytes(out, entry.text);
        separator = " ";
    }
}

void acl_describe_channels(const struct acl_selector *selector, struct buf *out)
{
    struct acl_entry entry = {0};
    const char *separator = "";

    if (selector->any_channel) {
        buf_printf(out, "&*");
    }
    while (acl_next_entry(&selector->channels, &entry)) {
        buf_printf(out, "%s&", separator);
        buf_put_bytes(out, entry.text);
        separator = " ";
    }
}

static void describe_selector(const struct acl_selector *selector, struct buf *out)
{
    size_t begin = out->size;

    acl_describe_keys(selector, out);
    buf_printf(out, "%s%s", out->size > begin ? " " : "",
               selector->any_channel ? "" : "resetchannels ");
    begin = out->size;
    acl_describe_channels(selector, out);
    buf_printf(out, "%s", out->size > begin ? " " : "");
    acl_describe_commands(selector, out);
}

void acl_describe(struct acl_user *user)
{
    struct buf *out = &user->definition;

    buf_clear(out);
    buf_printf(out, "%s%s", user->on ? "on" : "off", user->nopass ? " nopass" : "");
    buf_printf(out, "%s%s", user->sanitize[0] == '\0' ? "" : " ", user->sanitize);
    for (size_t at = 0; at < user->passwords.size; at += 32) {
        buf_printf(out, " #%s", hex_encode(user->passwords.data + at, 32, (char[65]){0}));
    }
    for (enum acl_limit limit = 0; limit < ACL_LIMITS_COUNT; limit++) {
        if (user->limits[limit] != 0) {
            buf_printf(out, " %s%u", ACL_LIMIT_RULES[limit], (unsigned)user->limits[limit]);
        }
    }
    LIST_FOR (item, &user->selectors) {
        buf_put_u8(out, item == user->selectors.next ? ' ' : '\n');
        describe_selector(CONTAINER_OF(item, struct acl_selector, link), out);
    }
    acl_describe_text(user);
}

void acl_describe_rules(const struct acl_user *user, bool with_limits, struct buf *out)
{
    struct bytes definition = buf_bytes(&user->definition);
    const char *close = "";

    /* Each word but the first begins with its separator. */
    for (size_t at = 0, end = 1; at < definition.size; at = end++) {
        while (end < definition.size && definition.data[end] != ' ' &&
               definition.data[end] != '\n') {
            end++;
        }
        struct bytes word = {definition.data + at, end - at};
        if (word.data[0] == '\n') {
            buf_printf(out, "%s (", close);
            buf_put_bytes(out, acl_skip(word, 1));
            close = ")";
        } else if (with_limits || acl_limit_of(acl_skip(word, 1)) == ACL_LIMITS_COUNT) {
            buf_put_bytes(out, word);
        }
    }
    buf_printf(out, "%s", close);
}

void acl_describe_text(struct acl_user *user)
{
    buf_clear(&user->text);
    acl_describe_rules(user, false /* with_limits */, &user->text);
}
