#include "node/acl/describe.h"

#include "node/acl/acl.h"
#include "node/acl/selector.h"
#include "node/resp/redis_names.h"

#include <limits.h>

/* What a user may do, in rules that would make the same user. Of commands, only a bit each is
 * known: as Redis 7.0 does, categories are taken as long as they say more than they spoil, each
 * time the one that spoils least; what is left is told one by one. */

/* How many commands of a category are allowed, and how many are not. Our own are not counted: a
 * user is told as Redis tells it. */
static void count_category(const struct acl_selector *selector, unsigned category, unsigned *on,
                           unsigned *off)
{
    *on = *off = 0;
    for (unsigned i = 0; i < REDIS_COMMANDS_COUNT; i++) {
        if (acl_command_in_category(selector->table, i, category)) {
            *on += acl_selector_has_command(selector, i);
            *off += !acl_selector_has_command(selector, i);
        }
    }
}

/* The category that is told next; -1: none would help. */
static int best_category(const struct acl_selector *left, uint32_t told, bool adds)
{
    unsigned least = UINT_MAX;
    unsigned most = 0;
    int best = -1;

    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        unsigned on, off;
        count_category(left, i, &on, &off);
        unsigned wrong = adds ? off : on;
        unsigned right = adds ? on : off;
        if ((told >> i & 1) == 0 && right > wrong &&
            (wrong < least || (wrong == least && right > most))) {
            best = (int)i;
            least = wrong;
            most = right;
        }
    }
    return best;
}

static void put_firsts(const struct acl_selector *selector, unsigned number, struct buf *out)
{
    struct acl_entry entry = {0};

    while (!acl_selector_has_command(selector, number) &&
           acl_next_entry(&selector->firsts, &entry)) {
        if (entry.tag == number) {
            buf_printf(out, " +%s|%.*s", acl_command_name(selector->table, number),
                       (int)entry.text.size, (const char *)entry.text.data);
        }
    }
}

void acl_describe_commands(const struct acl_selector *selector, struct buf *out)
{
    if (selector->any_command) { /* The usual one: each start of a node describes it. */
        buf_printf(out, "+@all");
        return;
    }
    struct acl_selector *told =
        acl_selector_new(selector->table); /* Who obeys what has been written so far. */
    struct acl_selector *left = acl_selector_copy(selector);
    bool adds = !selector->later;
    uint32_t categories = 0;
    int best;

    acl_selector_set_all(told, !adds);
    buf_printf(out, "%c@all", adds ? '-' : '+');
    while ((best = best_category(left, categories, adds)) >= 0) {
        buf_printf(out, " %c@%s", adds ? '+' : '-', ACL_CATEGORY_NAMES[best]);
        acl_selector_set_category(told, (unsigned)best, adds);
        acl_selector_set_category(left, (unsigned)best, !adds);
        categories |= (uint32_t)1 << best;
    }
    for (unsigned i = 0; i < acl_command_ids_count(selector->table); i++) {
        if (acl_command_name(selector->table, i) == NULL) {
            continue;
        }
        if (acl_selector_has_command(told, i) != acl_selector_has_command(selector, i)) {
            buf_printf(out, " %c%s", acl_selector_has_command(selector, i) ? '+' : '-',
                       acl_command_name(selector->table, i));
            acl_selector_set_command(told, i, acl_selector_has_command(selector, i));
        }
        put_firsts(selector, i, out);
    }
    acl_selector_free(told);
    acl_selector_free(left);
}

void acl_describe_keys(const struct acl_selector *selector, struct buf *out)
{
    static const char *const MARKS[] = {"", "%R", "%W", ""}; /* By enum acl_access. */
    struct acl_entry entry = {0};
    const char *between = "";

    if (selector->any_key) {
        buf_printf(out, "~*");
    }
    while (acl_next_entry(&selector->keys, &entry)) {
        buf_printf(out, "%s%s~", between, MARKS[entry.tag]);
        buf_put_bytes(out, entry.text);
        between = " ";
    }
}

void acl_describe_channels(const struct acl_selector *selector, struct buf *out)
{
    struct acl_entry entry = {0};
    const char *between = "";

    if (selector->any_channel) {
        buf_printf(out, "&*");
    }
    while (acl_next_entry(&selector->channels, &entry)) {
        buf_printf(out, "%s&", between);
        buf_put_bytes(out, entry.text);
        between = " ";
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
    struct buf *out = &user->text;

    buf_clear(out);
    buf_printf(out, "%s%s", user->on ? "on" : "off", user->nopass ? " nopass" : "");
    buf_printf(out, "%s%s", user->sanitize[0] == '\0' ? "" : " ", user->sanitize);
    for (size_t i = 0; i < user->passwords.size; i++) {
        buf_printf(out, "%s%02x", i % 32 == 0 ? " #" : "", user->passwords.data[i]);
    }
    LIST_FOR (item, &user->selectors) {
        bool is_own = item == user->selectors.next;
        buf_printf(out, is_own ? " " : " (");
        describe_selector(CONTAINER_OF(item, struct acl_selector, link), out);
        buf_printf(out, is_own ? "" : ")");
    }
}
