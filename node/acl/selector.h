/* node/acl/selector.h - one set of rules of a user (node/acl/acl.h): commands, keys, channels.
 *
 * A command has a number: first come those of Redis 7.0, by name, then our own. So a set knows also
 * what is missing here.
 *
 * For acl*.c and the ACL commands. Pure. */
#pragma once

#include "node/acl/acl.h"

enum { ACL_COMMAND_IDS_MAX = 640, ACL_CATEGORIES = 21 };

/* What may be done with a key. */
enum acl_access { ACL_READ = 1, ACL_WRITE = 2 };

struct acl_selector {
    struct list link;
    const struct command_table *table; /* Borrowed. */
    bool any_command, any_key, any_channel;
    bool later; /* Began with all commands: those of later versions are allowed, too. */
    uint64_t commands[ACL_COMMAND_IDS_MAX / 64];
    /* Texts, see acl_next_entry. The tag of a key's pattern says what may be done with it; that of
     * a first argument is the number of the command that is allowed with such only. */
    struct buf keys, channels, firsts;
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
};
/* What is wrong with a rule, in Redis's words. */
extern const char *const ACL_ERROR_TEXTS[];

struct acl_selector *acl_selector_new(const struct command_table *table);
void acl_selector_free(struct acl_selector *selector);
struct acl_selector *acl_selector_copy(const struct acl_selector *from);
/* Add one rule about commands, keys or channels. */
enum acl_error acl_selector_apply(struct acl_selector *selector, struct bytes rule);
/* See acl_check. */
enum acl_denial acl_selector_check(const struct acl_selector *selector,
                                   const struct command *command, const struct bytes *argv,
                                   uint32_t argc, uint32_t *at, uint64_t *budget);
bool acl_selector_allows_channel(const struct acl_selector *selector, struct bytes channel,
                                 bool is_pattern, uint64_t *budget);

/* ---- Numbers of commands ---- */

extern const char *const ACL_CATEGORY_NAMES[ACL_CATEGORIES];

/* Numbers are below this; not each of them is a command. */
unsigned acl_command_ids_count(const struct command_table *table);
unsigned acl_command_id(const struct command_table *table, const struct command *command);
/* The full name of a command, as "config|get"; NULL: this is the number of none. */
const char *acl_command_name(const struct command_table *table, unsigned number);
bool acl_command_in_category(const struct command_table *table, unsigned number, unsigned category);
static inline bool acl_selector_has_command(const struct acl_selector *selector, unsigned number)
{
    return (selector->commands[number / 64] >> number % 64 & 1) != 0;
}
/* Allow a command with its subcommands, or forbid it. */
void acl_selector_set_command(struct acl_selector *selector, unsigned number, bool allow);
/* The same for all of a category. */
void acl_selector_set_category(struct acl_selector *selector, unsigned category, bool allow);
/* All commands, or none. */
void acl_selector_set_all(struct acl_selector *selector, bool allow);

/* ---- Words ---- */

/* Of a list of texts in a buffer: each a tag u32, a size u32 and bytes. */
struct acl_entry {
    size_t at; /* Of its tag. */
    uint32_t tag;
    struct bytes text;
};
/* The next one behind `*entry`, which begins as {0}. False: that was the last. */
bool acl_next_entry(const struct buf *list, struct acl_entry *entry);
bool acl_has_spaces(struct bytes text);
/* Words of rules end before a zero byte, as in Redis. */
struct bytes acl_until_nul(struct bytes text);
/* Without its first `size` bytes. */
struct bytes acl_skip(struct bytes text, size_t size);
