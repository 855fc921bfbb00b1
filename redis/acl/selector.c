#include "redis/acl/selector.h"

#include "base/glob.h"
#include "quorum/record/key.h"
#include "redis/acl/acl.h"
#include "redis/acl/categories.h"
#include "redis/acl/channels.h"
#include "redis/resp/redis_names.h"
#include "redis/resp/spec.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

const char *const ACL_CATEGORY_NAMES[ACL_CATEGORIES] = {
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting",
};

/* ---- Command ids ---- */

static int compare_name(const void *name, const void *entry)
{
    return strcmp(name, *(const char *const *)entry);
}

static int redis_id(const char *name)
{
    const char *const *found = bsearch(name, REDIS_COMMANDS, REDIS_COMMANDS_COUNT,
                                       sizeof(REDIS_COMMANDS[0]), compare_name);

    return found == NULL ? -1 : (int)(found - REDIS_COMMANDS);
}

/* Return the id of a command. */
static unsigned acl_command_id(const struct command_table *table, const struct command *command)
{
    int id = redis_id(command->name);

    return id >= 0 ? (unsigned)id : REDIS_COMMANDS_COUNT + command_number(table, command);
}

unsigned acl_command_ids_count(const struct command_table *table)
{
    unsigned count = REDIS_COMMANDS_COUNT + table->count;

    ASSERT(count <= ACL_COMMAND_IDS_MAX);
    return count;
}

const char *acl_command_name(const struct command_table *table, unsigned id)
{
    if (id < REDIS_COMMANDS_COUNT) {
        return REDIS_COMMANDS[id];
    }
    const char *name = table->rows[id - REDIS_COMMANDS_COUNT].name;
    return redis_id(name) >= 0 ? NULL : name;
}

bool acl_command_in_category(const struct command_table *table, unsigned id, unsigned category)
{
    if (id < REDIS_COMMANDS_COUNT) {
        return (ACL_REDIS_CATEGORIES[id] >> category & 1) != 0;
    }
    const char *list = table->rows[id - REDIS_COMMANDS_COUNT].acl;
    const char *name = ACL_CATEGORY_NAMES[category];
    return strstr(list, name) != NULL && command_has_word(list, bytes_of(name));
}

bool acl_command_is_with(const struct command_table *table, unsigned id)
{
    return id >= REDIS_COMMANDS_COUNT && table->rows[id - REDIS_COMMANDS_COUNT].traits.form.with;
}

static unsigned add_category(struct bytes names[ACL_CATEGORIES_MAX], unsigned count,
                             struct bytes name)
{
    for (unsigned i = 0; i < count; i++) {
        if (bytes_equal(names[i], name)) {
            return count;
        }
    }
    ASSERT(count < ACL_CATEGORIES_MAX);
    names[count] = name;
    return count + 1;
}

unsigned acl_list_categories(const struct command_table *table,
                             struct bytes names[ACL_CATEGORIES_MAX])
{
    unsigned count = ACL_CATEGORIES;

    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        names[i] = bytes_of(ACL_CATEGORY_NAMES[i]);
    }
    for (unsigned i = 0; i < table->count; i++) {
        for (const char *at = table->rows[i].acl; *at != '\0'; at += *at == ' ') {
            size_t size = strcspn(at, " ");
            count = add_category(names, count, (struct bytes){(const uint8_t *)at, size});
            at += size;
        }
    }
    return count;
}

static bool is_subcommand_of(const char *name, const char *container)
{
    /* A rule with a category compares thousands of names, most of which differ at once. */
    for (; *container != '\0' && *name == *container; container++) {
        name++;
    }
    return *container == '\0' && *name == '|';
}

/* Return the id of a command such as "config|get", ignoring case, or -1. */
static int find_id(const struct command_table *table, struct bytes name)
{
    for (unsigned i = 0; i < acl_command_ids_count(table); i++) {
        if (acl_command_name(table, i) != NULL &&
            bytes_equal_nocase(name, acl_command_name(table, i))) {
            return (int)i;
        }
    }
    return -1;
}

static bool is_container(const struct command_table *table, unsigned id)
{
    for (unsigned i = 0; i < acl_command_ids_count(table); i++) {
        if (acl_command_name(table, i) != NULL &&
            is_subcommand_of(acl_command_name(table, i), acl_command_name(table, id))) {
            return true;
        }
    }
    return false;
}

/* ---- Entry lists ---- */

bool acl_next_entry(const struct buf *list, struct acl_entry *entry)
{
    size_t at = entry->text.data == NULL ? 0 : entry->at + 8 + entry->text.size;

    if (at == list->size) {
        return false;
    }
    *entry = (struct acl_entry){.at = at, .tag = be32_at(list->data + at)};
    entry->text = (struct bytes){list->data + at + 8, be32_at(list->data + at + 4)};
    return true;
}

static bool add_entry(struct buf *list, uint32_t tag, struct bytes text)
{
    if (list->size + 8 + text.size > ACL_LIST_SIZE_MAX) {
        return false;
    }
    buf_put_be32(list, tag);
    buf_put_be32(list, (uint32_t)text.size);
    buf_put_bytes(list, text);
    return true;
}

/* ---- Selectors ---- */

struct acl_selector *acl_selector_new(const struct command_table *table)
{
    struct acl_selector *selector = mem_alloc_zero(1, sizeof(*selector));

    selector->table = table;
    list_init(&selector->link);
    buf_init(&selector->keys, ACL_LIST_SIZE_MAX);
    buf_init(&selector->channels, ACL_LIST_SIZE_MAX);
    buf_init(&selector->first_args, ACL_LIST_SIZE_MAX);
    return selector;
}

void acl_selector_free(struct acl_selector *selector)
{
    list_remove(&selector->link);
    buf_release(&selector->keys);
    buf_release(&selector->channels);
    buf_release(&selector->first_args);
    mem_free(selector);
}

struct acl_selector *acl_selector_copy(const struct acl_selector *from)
{
    struct acl_selector *to = acl_selector_new(from->table);
    struct acl_selector empty = *to;

    *to = *from;
    list_init(&to->link);
    to->keys = empty.keys;
    to->channels = empty.channels;
    to->first_args = empty.first_args;
    buf_put_bytes(&to->keys, buf_bytes(&from->keys));
    buf_put_bytes(&to->channels, buf_bytes(&from->channels));
    buf_put_bytes(&to->first_args, buf_bytes(&from->first_args));
    return to;
}

static void set_bit(struct acl_selector *selector, unsigned id, bool allow)
{
    uint64_t bit = (uint64_t)1 << id % 64;

    selector->commands[id / 64] =
        allow ? selector->commands[id / 64] | bit : selector->commands[id / 64] & ~bit;
    selector->any_command = selector->any_command && allow;
    if (allow && acl_command_is_with(selector->table, id)) {
        selector->denies_with = false;
    }
}

/* Allow or deny the subcommands of a command. Those of Redis follow the command in name order,
 * and Ringfort may add its own. */
static void set_subcommands(struct acl_selector *selector, unsigned id, bool allow)
{
    const char *name = acl_command_name(selector->table, id);
    unsigned next = id + 1;

    for (; next < REDIS_COMMANDS_COUNT &&
           is_subcommand_of(acl_command_name(selector->table, next), name);
         next++) {
        set_bit(selector, next, allow);
    }
    if (id < REDIS_COMMANDS_COUNT ? next == id + 1 : strchr(name, '|') != NULL) {
        return; /* The command has no subcommands. */
    }
    for (unsigned i = 0; i < selector->table->count; i++) {
        if (is_subcommand_of(selector->table->rows[i].name, name)) {
            set_bit(selector, acl_command_id(selector->table, selector->table->rows + i), allow);
        }
    }
}

void acl_selector_set_command(struct acl_selector *selector, unsigned id, bool allow)
{
    struct acl_entry entry = {0};

    set_bit(selector, id, allow);
    set_subcommands(selector, id, allow);
    while (acl_next_entry(&selector->first_args, &entry)) {
        if (entry.tag == id) {
            be32_set(selector->first_args.data + entry.at, UINT32_MAX); /* Matches no command id. */
        }
    }
}

void acl_selector_set_category(struct acl_selector *selector, unsigned category, bool allow)
{
    for (unsigned i = 0; i < acl_command_ids_count(selector->table); i++) {
        if (acl_command_in_category(selector->table, i, category) &&
            acl_command_name(selector->table, i) != NULL) {
            acl_selector_set_command(selector, i, allow);
        }
    }
}

void acl_selector_set_all(struct acl_selector *selector, bool allow)
{
    memset(selector->commands, allow ? 255 : 0, sizeof(selector->commands));
    selector->any_command = selector->allows_future = allow;
    selector->denies_with = selector->denies_with && !allow;
    buf_clear(&selector->first_args);
}

/* ---- Rules ---- */

const char *const ACL_ERROR_TEXTS[] = {
    [ACL_ERROR_UNKNOWN_NAME] = "Unknown command or category name in ACL",
    [ACL_ERROR_SYNTAX] = "Syntax error",
    [ACL_ERROR_BAD_NUMBER] = "The limit must be a number up to 1000000000, or 0 for no limit",
    [ACL_ERROR_AFTER_ALL_KEYS] =
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and "
        "does not have any effect. Try 'resetkeys' to start with an empty list of patterns",
    [ACL_ERROR_AFTER_ALL_CHANNELS] =
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid "
        "and does not have any effect. Try 'resetchannels' to start with an empty list "
        "of channels",
    [ACL_ERROR_NO_SUCH_PASSWORD] =
        "The password you are trying to remove from the user does not exist",
    [ACL_ERROR_BAD_HASH] =
        "The password hash must be exactly 64 characters and contain only lowercase "
        "hexadecimal characters",
    [ACL_ERROR_SUBCOMMAND_FIRST_ARG] = "Allowing first-arg of a subcommand is not supported",
    [ACL_ERROR_LIMIT] =
        "limit exceeded: a user can have 64 KB each of passwords, key patterns and channel "
        "patterns, 1 KB of first-argument rules, and 32 selectors",
};

bool acl_has_spaces(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\0' || isspace(text.data[i])) {
            return true;
        }
    }
    return false;
}

struct bytes acl_until_nul(struct bytes text)
{
    const uint8_t *end = text.size == 0 ? NULL : memchr(text.data, '\0', text.size);

    return end == NULL ? text : (struct bytes){text.data, (size_t)(end - text.data)};
}

struct bytes acl_skip(struct bytes text, size_t size)
{
    return (struct bytes){text.data + size, text.size - size};
}

/* Apply a ~pattern, %R~pattern or %W~pattern rule. */
static enum acl_error add_key(struct acl_selector *selector, struct bytes rule)
{
    struct acl_entry entry = {0};
    uint32_t access = rule.data[0] == '~' ? ACL_READ | ACL_WRITE : 0;
    size_t at = 1;

    if (selector->any_key) {
        return ACL_ERROR_AFTER_ALL_KEYS;
    }
    for (; rule.data[0] == '%' && at < rule.size && rule.data[at] != '~'; at++) {
        uint32_t more = toupper(rule.data[at]) == 'R'   ? ACL_READ
                        : toupper(rule.data[at]) == 'W' ? ACL_WRITE
                                                        : 0;
        if (more == 0 || (access & more) != 0) {
            return ACL_ERROR_SYNTAX;
        }
        access |= more;
    }
    at += rule.data[0] == '%' && at < rule.size;
    struct bytes pattern = acl_skip(rule, at);
    if (access == 0 || acl_has_spaces(pattern)) {
        return ACL_ERROR_SYNTAX;
    }
    while (acl_next_entry(&selector->keys, &entry)) {
        if (bytes_equal(entry.text, pattern)) {
            be32_set(selector->keys.data + entry.at, entry.tag | access);
            return ACL_OK;
        }
    }
    return add_entry(&selector->keys, access, pattern) ? ACL_OK : ACL_ERROR_LIMIT;
}

static enum acl_error add_channel(struct acl_selector *selector, struct bytes pattern)
{
    struct acl_entry entry = {0};

    if (selector->any_channel) {
        return ACL_ERROR_AFTER_ALL_CHANNELS;
    }
    if (acl_has_spaces(pattern)) {
        return ACL_ERROR_SYNTAX;
    }
    while (acl_next_entry(&selector->channels, &entry)) {
        if (bytes_equal(entry.text, pattern)) {
            return ACL_OK;
        }
    }
    return add_entry(&selector->channels, 0, pattern) ? ACL_OK : ACL_ERROR_LIMIT;
}

/* Apply a rule such as +select|0, which allows a command with one first argument only. */
static enum acl_error add_first_arg(struct acl_selector *selector, unsigned id, struct bytes first)
{
    struct acl_entry entry = {0};

    if (acl_has_spaces(first)) { /* The user's definition could not be parsed again. */
        return ACL_ERROR_SYNTAX;
    }
    while (acl_next_entry(&selector->first_args, &entry)) {
        if (entry.tag == id && entry.text.size == first.size &&
            strncasecmp((const char *)entry.text.data, (const char *)first.data, first.size) == 0) {
            return ACL_OK;
        }
    }
    bool fits = selector->first_args.size + first.size <= ACL_FIRST_ARGS_SIZE_MAX;
    return fits && add_entry(&selector->first_args, id, first) ? ACL_OK : ACL_ERROR_LIMIT;
}

/* Apply a +command, +command|subcommand, -command or -command|subcommand rule. */
static enum acl_error apply_command(struct acl_selector *selector, struct bytes name, bool allow)
{
    const uint8_t *bar = name.size == 0 ? NULL : memrchr(name.data, '|', name.size);
    int id = find_id(selector->table, name);

    if (bar != NULL && allow) {
        struct bytes head = {name.data, (size_t)(bar - name.data)};
        int container = find_id(selector->table, head);
        if (container < 0) {
            return ACL_ERROR_UNKNOWN_NAME;
        }
        if (memchr(head.data, '|', head.size) != NULL) {
            return ACL_ERROR_SUBCOMMAND_FIRST_ARG;
        }
        if (head.size + 1 == name.size) {
            return ACL_ERROR_SYNTAX;
        }
        if (!is_container(selector->table, (unsigned)container)) {
            return add_first_arg(selector, (unsigned)container, acl_skip(name, head.size + 1));
        }
    }
    if (id < 0) {
        return ACL_ERROR_UNKNOWN_NAME;
    }
    acl_selector_set_command(selector, (unsigned)id, allow);
    selector->denies_with |= !allow && acl_command_is_with(selector->table, (unsigned)id);
    return ACL_OK;
}

static enum acl_error apply_category(struct acl_selector *selector, struct bytes name, bool allow)
{
    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        if (bytes_equal_nocase(name, ACL_CATEGORY_NAMES[i])) {
            acl_selector_set_category(selector, i, allow);
            return ACL_OK;
        }
    }
    const struct command_table *table = selector->table;
    enum acl_error error = ACL_ERROR_UNKNOWN_NAME;
    for (unsigned i = 0; i < table->count; i++) {
        if (command_has_word(table->rows[i].acl, name)) {
            acl_selector_set_command(selector, acl_command_id(table, &table->rows[i]), allow);
            error = ACL_OK;
        }
    }
    return error;
}

enum acl_error acl_selector_apply(struct acl_selector *selector, struct bytes rule)
{
    struct bytes keyword = acl_until_nul(rule);
    uint8_t first = keyword.size == 0 ? 0 : keyword.data[0];

    if (bytes_equal_nocase(keyword, "allkeys") || bytes_equal_nocase(keyword, "~*") ||
        bytes_equal_nocase(keyword, "resetkeys")) {
        selector->any_key = first != 'r' && first != 'R';
        buf_clear(&selector->keys);
    } else if (bytes_equal_nocase(keyword, "allchannels") || bytes_equal_nocase(keyword, "&*") ||
               bytes_equal_nocase(keyword, "resetchannels")) {
        selector->any_channel = first != 'r' && first != 'R';
        buf_clear(&selector->channels);
    } else if (bytes_equal_nocase(keyword, "allcommands") || bytes_equal_nocase(keyword, "+@all")) {
        acl_selector_set_all(selector, true);
    } else if (bytes_equal_nocase(keyword, "nocommands") || bytes_equal_nocase(keyword, "-@all")) {
        acl_selector_set_all(selector, false);
    } else if (first == '~' || first == '%') {
        return add_key(selector, rule);
    } else if (first == '&') {
        return add_channel(selector, acl_skip(rule, 1));
    } else if ((first == '+' || first == '-') && keyword.size > 1 && keyword.data[1] == '@') {
        return apply_category(selector, acl_skip(keyword, 2), first == '+');
    } else if (first == '+' || first == '-') {
        return apply_command(selector, acl_skip(keyword, 1), first == '+');
    } else {
        return ACL_ERROR_SYNTAX;
    }
    return ACL_OK;
}

/* ---- Permission checks ---- */

/* Return whether a first-argument rule allows the request. */
static bool allows_first_arg(const struct acl_selector *selector, unsigned id,
                             const struct command *command, const struct bytes *argv, uint32_t argc)
{
    struct acl_entry entry = {0};
    uint32_t at = strchr(command->name, '|') == NULL ? 1 : 2;
    struct bytes given = at < argc ? argv[at] : (struct bytes){NULL, 0};

    given = acl_until_nul(
        (struct bytes){given.data, MIN(given.size, (size_t)ACL_FIRST_ARGS_SIZE_MAX + 1)});
    while (acl_next_entry(&selector->first_args, &entry)) {
        if (entry.tag == id && at < argc && given.size == entry.text.size &&
            strncasecmp((const char *)given.data, (const char *)entry.text.data, given.size) == 0) {
            return true;
        }
    }
    return false;
}

/* Charge the visit of one pattern to a glob budget. Return false once the budget is used up. */
static bool spend_on_entry(uint64_t *budget)
{
    enum { ENTRY_STEPS = 4 };

    *budget -= MIN(*budget, (uint64_t)ENTRY_STEPS);
    return *budget > 0;
}

static bool allows_key(const struct acl_selector *selector, struct bytes key, uint32_t access,
                       uint64_t *budget)
{
    struct acl_entry entry = {0};

    while (spend_on_entry(budget) && acl_next_entry(&selector->keys, &entry)) {
        if ((entry.tag & access) == access && glob_match(entry.text, key, budget) == GLOB_MATCH) {
            return true;
        }
    }
    return false;
}

/* Return the key permissions that a command needs, from the flags of its key specification. */
static uint32_t access_of(const char *flags)
{
    bool writes = strstr(flags, "insert") != NULL || strstr(flags, "delete") != NULL ||
                  strstr(flags, "update") != NULL;

    return (strstr(flags, "access") != NULL ? ACL_READ : 0U) | (writes ? ACL_WRITE : 0U);
}

bool acl_selector_allows(const struct acl_selector *selector, const char *name)
{
    int id = redis_id(name);

    ASSERT(id >= 0);
    return acl_selector_has_command(selector, (unsigned)id);
}

bool acl_selector_is_unconfined(const struct acl_selector *selector)
{
    return selector->any_key || acl_selector_allows(selector, "acl|setuser");
}

bool acl_selector_reads_all_keys(const struct acl_selector *selector)
{
    struct acl_entry entry = {0};

    while (acl_next_entry(&selector->keys, &entry)) {
        if ((entry.tag & ACL_READ) != 0 && bytes_equal(entry.text, BYTES_LITERAL("*"))) {
            return true;
        }
    }
    return selector->any_key;
}

bool acl_selector_writes_keys(const struct acl_selector *selector)
{
    const struct command_table *table = selector->table;
    struct acl_entry entry = {0};
    bool has_key = selector->any_key;

    while (!has_key && acl_next_entry(&selector->keys, &entry)) {
        has_key = (entry.tag & ACL_WRITE) != 0;
    }
    for (unsigned i = 0; has_key && i < table->count; i++) {
        const struct command *command = &table->rows[i];
        /* Scripts lack the flag. They write only through the commands that the user may call. */
        if (command->traits.access.writes && command->key_flags != NULL &&
            acl_selector_has_command(selector, acl_command_id(table, command)) &&
            command_has_word(command->flags, BYTES_LITERAL("write"))) {
            return true;
        }
    }
    return false;
}

bool acl_selector_writes_key(const struct acl_selector *selector, struct bytes key,
                             uint64_t *budget)
{
    return (selector->any_key || allows_key(selector, key, ACL_WRITE, budget)) &&
           acl_selector_writes_keys(selector);
}

bool acl_selector_has_read_only_keys(const struct acl_selector *selector)
{
    struct acl_entry entry = {0};
    bool has_key = selector->any_key;

    while (!selector->any_key && acl_next_entry(&selector->keys, &entry)) {
        if ((entry.tag & ACL_WRITE) == 0) {
            return true;
        }
        has_key = true;
    }
    return has_key && !acl_selector_writes_keys(selector);
}

bool acl_selector_allows_channel(const struct acl_selector *selector, struct bytes channel,
                                 bool is_pattern, uint64_t *budget)
{
    struct acl_entry entry = {0};

    while (!selector->any_channel && spend_on_entry(budget) &&
           acl_next_entry(&selector->channels, &entry)) {
        if (is_pattern ? bytes_equal(entry.text, channel)
                       : glob_match(entry.text, channel, budget) == GLOB_MATCH) {
            return true;
        }
    }
    return selector->any_channel;
}

/* Return the index of the first channel argument, or 0 if there is none. Set `*last` to the
 * index of the last one. */
static uint32_t channels_of(const struct command *command, uint32_t argc, uint32_t *last)
{
    static const char *const NAMES[] = {"subscribe", "psubscribe", "ssubscribe"};

    *last = argc - 1;
    for (size_t i = 0; i < ARRAY_COUNT(NAMES); i++) {
        if (strcmp(command->name, NAMES[i]) == 0) {
            return 1;
        }
    }
    *last = 1;
    return strcmp(command->name, "publish") == 0 || strcmp(command->name, "spublish") == 0;
}

/* Return false for a command of Ringfort that shows what a denied command of Redis would show.
 * Rules that were written for Redis, such as `+@read -hgetall`, do not name the former. */
static bool allows_counterpart(const struct acl_selector *selector, const struct command *command)
{
    static const char *const COUNTERPARTS[][2] = {
        {"rf.largest", "scan"},      {"rf.peek|hash", "hgetall"},  {"rf.peek|list", "lrange"},
        {"rf.peek|set", "smembers"}, {"rf.peek|stream", "xrange"}, {"rf.peek|string", "get"},
        {"rf.peek|zset", "zrange"},  {"rf.users", "acl|list"},     {"rf.get", "get"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(COUNTERPARTS); i++) {
        if (strcmp(command->name, COUNTERPARTS[i][0]) == 0) {
            return acl_selector_allows(selector, COUNTERPARTS[i][1]);
        }
    }
    return true;
}

enum acl_denial acl_selector_check(const struct acl_selector *selector,
                                   const struct command *command, const struct bytes *argv,
                                   uint32_t argc, uint32_t *at, uint64_t *budget)
{
    bool always = command->traits.admission.no_auth;
    uint32_t last;

    if (!selector->any_command && !always) {
        unsigned id = acl_command_id(selector->table, command);
        if (!acl_selector_has_command(selector, id) &&
            !allows_first_arg(selector, id, command, argv, argc)) {
            return ACL_DENIED_COMMAND;
        }
        if (id >= REDIS_COMMANDS_COUNT && !allows_counterpart(selector, command)) {
            return ACL_DENIED_COMMAND;
        }
    }
    struct bytes subject; /* Only a user who could cause a keyspace event may imitate it. */
    if (!selector->any_key && strcmp(command->name, "publish") == 0 &&
        channels_find_key(argv[1], argv[2], &subject) &&
        !allows_key(selector, subject, ACL_WRITE, budget)) {
        *at = 1;
        return ACL_DENIED_CHANNEL;
    }
    struct command_keys keys = command_keys(command, argv, argc);
    uint32_t count = selector->any_key ? 0 : keys.count;
    for (uint32_t i = 0; i < count && strcmp(command->key_flags, "not_key") != 0; i++) {
        *at = command_key_index(&keys, i);
        if (!allows_key(selector, argv[*at], access_of(command_key_flags(command, argv, argc, i)),
                        budget)) {
            return ACL_DENIED_KEY;
        }
    }
    uint32_t channel = selector->any_channel ? 0 : channels_of(command, argc, &last);
    for (uint32_t i = channel; channel > 0 && i <= last; i++) {
        *at = i;
        if (!acl_selector_allows_channel(selector, argv[i],
                                         strcmp(command->name, "psubscribe") == 0, budget)) {
            return ACL_DENIED_CHANNEL;
        }
    }
    return ACL_ALLOWED;
}

/* ---- What a selector shows ---- */

/* Return whether the selector allows a command of @read that has keys or lists them. */
static bool allows_reading(const struct acl_selector *selector)
{
    const struct command_table *table = selector->table;

    for (const struct command *row = table->rows; row < table->rows + table->count; row++) {
        if (row->key_flags != NULL && command_has_word(row->acl, BYTES_LITERAL("read")) &&
            acl_selector_has_command(selector, acl_command_id(table, row)) &&
            allows_counterpart(selector, row)) {
            return true;
        }
    }
    return acl_selector_allows(selector, "scan") || acl_selector_allows(selector, "keys") ||
           acl_selector_allows(selector, "randomkey");
}

void acl_selector_summarize(struct acl_selector *selector)
{
    selector->reads = selector->any_command || allows_reading(selector);
    selector->listens =
        acl_selector_allows(selector, "subscribe") || acl_selector_allows(selector, "psubscribe");
}

uint32_t acl_selector_databases(const struct acl_selector *selector)
{
    struct acl_entry entry = {0};
    uint32_t databases = 0;
    int64_t number;

    if (acl_selector_allows(selector, "select")) {
        return (1U << QUORUM_DATABASES) - 1;
    }
    while (acl_next_entry(&selector->first_args, &entry)) {
        if (entry.tag == (uint32_t)redis_id("select") && bytes_to_i64(entry.text, &number) &&
            number >= 0 && number < QUORUM_DATABASES) {
            databases |= 1U << number;
        }
    }
    return databases;
}

/* Return the command that returns a whole value of the type whose commands have this group. */
static const char *reader_of_group(const char *group)
{
    static const char *const READERS[][2] = {
        {"hash", "hgetall"},      {"list", "lrange"}, {"set", "smembers"},
        {"sorted-set", "zrange"}, {"geo", "zrange"},  {"stream", "xrange"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(READERS); i++) {
        if (strcmp(group, READERS[i][0]) == 0) {
            return READERS[i][1];
        }
    }
    return "get";
}

bool acl_selector_shows(const struct acl_selector *selector, const struct acl_sight *sight,
                        uint64_t *budget)
{
    struct acl_entry entry = {0};

    if ((!selector->reads && !sight->is_notification) ||
        (sight->value_group != NULL &&
         !acl_selector_allows(selector, reader_of_group(sight->value_group))) ||
        (sight->through != NULL &&
         !acl_selector_has_command(selector, acl_command_id(selector->table, sight->through)))) {
        return false;
    }
    while (spend_on_entry(budget) && acl_next_entry(&selector->keys, &entry)) {
        bool counts = selector->reads ? (entry.tag & ACL_READ) != 0
                                      : selector->listens && entry.tag == ACL_READ;
        if (counts &&
            (sight->key != NULL ? glob_match(entry.text, *sight->key, budget) == GLOB_MATCH
                                : bytes_equal(entry.text, BYTES_LITERAL("*")))) {
            return true;
        }
    }
    return selector->any_key && selector->reads;
}
