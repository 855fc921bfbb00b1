/* redis/acl/selector.h - one set of command, key and channel permissions of an ACL user.
 *
 * Command permissions are a bitmap indexed by command id. The commands of Redis 7.0 come first,
 * in name order, including those that Ringfort lacks. Ringfort's own commands follow.
 *
 * Only redis/acl/ and the ACL commands use this header. Pure. */
#pragma once

#include "redis/acl/acl.h"

enum { ACL_COMMAND_IDS_MAX = 896, ACL_CATEGORIES = 21, ACL_CATEGORIES_MAX = 64 };

/* The permissions on a key, as bit flags. */
enum acl_access { ACL_READ = 1, ACL_WRITE = 2 };

struct acl_selector {
    struct list link;
    const struct command_table *table; /* Borrowed. */
    bool any_command, any_key, any_channel;
    bool allows_future;  /* The rules start from +@all, so future commands are allowed too. */
    bool reads, listens; /* It allows a command that reads or lists keys, or one that subscribes. */
    bool denies_with; /* The rule -rf.with is in effect. Without it, every user may use RF.WITH. */
    uint64_t commands[ACL_COMMAND_IDS_MAX / 64];
    /* Lists of struct acl_entry. The tag of a key pattern is its enum acl_access. The tag of a
     * first argument is the id of the command that is allowed with that argument. */
    struct buf keys, channels, first_args;
};

enum acl_error {
    ACL_OK,
    ACL_ERROR_UNKNOWN_NAME,
    ACL_ERROR_SYNTAX,
    ACL_ERROR_AFTER_ALL_KEYS,
    ACL_ERROR_AFTER_ALL_CHANNELS,
    ACL_ERROR_NO_SUCH_PASSWORD,
    ACL_ERROR_BAD_HASH,
    ACL_ERROR_SUBCOMMAND_FIRST_ARG,
    ACL_ERROR_LIMIT,
    ACL_ERROR_BAD_NUMBER,
};
/* The message for each enum acl_error. */
extern const char *const ACL_ERROR_TEXTS[];

/* Return a selector that allows nothing. The caller frees it with acl_selector_free. */
struct acl_selector *acl_selector_new(const struct command_table *table);
/* Unlink the selector from its list and free it. */
void acl_selector_free(struct acl_selector *selector);
/* Return an unlinked deep copy. The caller frees it with acl_selector_free. */
struct acl_selector *acl_selector_copy(const struct acl_selector *from);
/* Apply one command, key or channel rule. On error the selector is unchanged. */
enum acl_error acl_selector_apply(struct acl_selector *selector, struct bytes rule);
/* Check a request against this selector. If a key or channel is denied, `*at` is its index in
 * `argv`. Matching consumes `*budget`, and the request is denied if the budget runs out. */
enum acl_denial acl_selector_check(const struct acl_selector *selector,
                                   const struct command *command, const struct bytes *argv,
                                   uint32_t argc, uint32_t *at, uint64_t *budget);
/* Set `reads` and `listens`, after the last rule has been applied. */
void acl_selector_summarize(struct acl_selector *selector);
/* Return a bit for each database that the selector allows to SELECT. */
uint32_t acl_selector_databases(const struct acl_selector *selector);
/* Return whether the selector allows the command of Redis with this full name. */
bool acl_selector_allows(const struct acl_selector *selector, const char *name);
/* Decide acl_may_see for one selector, apart from the databases. Matching consumes `*budget`. */
bool acl_selector_shows(const struct acl_selector *selector, const struct acl_sight *sight,
                        uint64_t *budget);
/* Return whether the selector has the rule `~*`, or could add it with ACL SETUSER. */
bool acl_selector_is_unconfined(const struct acl_selector *selector);
/* Return whether the selector has a rule such as `~*` or `%R~*`. */
bool acl_selector_reads_all_keys(const struct acl_selector *selector);
/* Return whether the selector allows a command that writes keys, and a key for it to write. */
bool acl_selector_writes_keys(const struct acl_selector *selector);
/* Return whether the selector allows a command that writes keys, and allows it to write `key`.
 * Matching consumes `*budget`; the result is false if the budget runs out. */
bool acl_selector_writes_key(const struct acl_selector *selector, struct bytes key,
                             uint64_t *budget);
/* Return whether the selector has a key pattern whose keys it does not allow to write, because of
 * the pattern's own permissions or because it allows no command that writes. */
bool acl_selector_has_read_only_keys(const struct acl_selector *selector);
/* Return whether the selector allows a channel or pattern; see acl_may_subscribe. */
bool acl_selector_allows_channel(const struct acl_selector *selector, struct bytes channel,
                                 bool is_pattern, uint64_t *budget);

/* ---- Command ids ---- */

/* The categories of Redis 7.0. Any other category exists because a row of the table names it. */
extern const char *const ACL_CATEGORY_NAMES[ACL_CATEGORIES];

/* Set `names` to all categories, with those of Redis first, and return their number. The names are
 * static or point into the table. */
unsigned acl_list_categories(const struct command_table *table,
                             struct bytes names[ACL_CATEGORIES_MAX]);
/* Return the upper bound of command ids. Some ids below the bound are unused. */
unsigned acl_command_ids_count(const struct command_table *table);
/* Return the full name of a command, such as "config|get", or NULL if the id is unused. */
const char *acl_command_name(const struct command_table *table, unsigned id);
/* Return whether a command belongs to a category, which is an index into ACL_CATEGORY_NAMES. */
bool acl_command_in_category(const struct command_table *table, unsigned id, unsigned category);
/* Return whether a command is RF.WITH. */
bool acl_command_is_with(const struct command_table *table, unsigned id);
/* Return whether the selector allows a command with any first argument. */
static inline bool acl_selector_has_command(const struct acl_selector *selector, unsigned id)
{
    return (selector->commands[id / 64] >> id % 64 & 1) != 0;
}
/* Allow or deny a command and its subcommands, and drop the command's first-argument rules. */
void acl_selector_set_command(struct acl_selector *selector, unsigned id, bool allow);
/* Allow or deny every command of a category. */
void acl_selector_set_category(struct acl_selector *selector, unsigned category, bool allow);
/* Allow or deny all commands, and drop all first-argument rules. */
void acl_selector_set_all(struct acl_selector *selector, bool allow);

/* ---- Entry lists and rule text ---- */

/* One entry of a list that is stored in a buffer as: tag u32 | size u32 | bytes. */
struct acl_entry {
    size_t at; /* The offset of the entry in the buffer. */
    uint32_t tag;
    struct bytes text;
};
/* Advance `*entry`, which starts as {0}, to the next entry. Return false at the end of the list. */
bool acl_next_entry(const struct buf *list, struct acl_entry *entry);
/* Return whether the text contains white space or a NUL. */
bool acl_has_spaces(struct bytes text);
/* Return the text before its first NUL. Redis ends keywords and command names there. */
struct bytes acl_until_nul(struct bytes text);
/* Return the text without its first `size` bytes, which must exist. */
struct bytes acl_skip(struct bytes text, size_t size);
