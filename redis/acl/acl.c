#include "redis/acl/acl.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/hex.h"
#include "quorum/record/key.h"
#include "redis/acl/describe.h"
#include "redis/acl/selector.h"
#include "redis/resp/spec.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

enum {
    HASH_SIZE = 32,
    FILE_USERS_MAX = 10000, /* ACL_USERS_MAX limits the users that commands add to these. */
};

struct acl {
    struct list users;
    uint32_t count;
    struct acl_user *default_user;
    struct acl_sources *sources;
};

const char *const ACL_LIMIT_RULES[ACL_LIMITS_COUNT] = {
    [ACL_LIMIT_REQUESTS] = "max-requests-per-second=",
    [ACL_LIMIT_CONNECTIONS] = "max-connections=",
};

/* ---- Users ---- */

static struct acl_selector *root_selector(const struct acl_user *user)
{
    ASSERT(!list_empty(&user->selectors));
    return CONTAINER_OF(user->selectors.next, struct acl_selector, link);
}

static struct acl_user *user_new(const struct command_table *table, struct bytes name)
{
    struct acl_user *user = mem_alloc_zero(1, sizeof(*user));
    uint8_t *copy = mem_alloc(name.size + 1);

    memcpy(copy, name.data, name.size);
    user->name = (struct bytes){copy, name.size};
    user->sanitize = "";
    user->table = table;
    buf_init(&user->passwords, ACL_LIST_SIZE_MAX);
    buf_init(&user->text, SIZE_MAX);
    buf_init(&user->definition, SIZE_MAX);
    list_init(&user->selectors);
    list_push_back(&user->selectors, &acl_selector_new(user->table)->link);
    return user;
}

static void clear_selectors(struct acl_user *user, bool all)
{
    struct acl_selector *root = root_selector(user);

    LIST_FOR_SAFE (item, after, &user->selectors) {
        if (all || item != &root->link) {
            acl_selector_free(CONTAINER_OF(item, struct acl_selector, link));
        }
    }
}

static void user_free(struct acl_user *user)
{
    clear_selectors(user, true);
    buf_release(&user->passwords);
    buf_release(&user->text);
    buf_release(&user->definition);
    mem_free((void *)(uintptr_t)user->name.data);
    mem_free(user);
}

static struct acl_user *user_copy(const struct acl_user *from)
{
    struct acl_user *to = user_new(from->table, from->name);

    to->on = from->on;
    to->nopass = from->nopass;
    to->sanitize = from->sanitize;
    memcpy(to->limits, from->limits, sizeof(to->limits));
    buf_put_bytes(&to->passwords, buf_bytes(&from->passwords));
    clear_selectors(to, true);
    LIST_FOR (item, &from->selectors) {
        const struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        list_push_back(&to->selectors, &acl_selector_copy(selector)->link);
    }
    return to;
}

/* Derive from the selectors what each delivery of data needs to know. */
static void summarize(struct acl_user *user)
{
    const struct acl_selector *root = root_selector(user);

    user->unrestricted = root->any_command && root->any_key && root->any_channel;
    user->databases = 1;
    LIST_FOR (item, &user->selectors) {
        struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        acl_selector_summarize(selector);
        user->databases |= acl_selector_databases(selector);
    }
}

/* Move the rules of `from` into `to` and free `from`. Sessions keep their pointers to `to`. */
static void user_replace(struct acl_user *to, struct acl_user *from)
{
    struct buf passwords = to->passwords;

    to->on = from->on;
    to->nopass = from->nopass;
    to->sanitize = from->sanitize;
    memcpy(to->limits, from->limits, sizeof(to->limits));
    to->has_unknown_rule = from->has_unknown_rule;
    to->passwords = from->passwords;
    from->passwords = passwords;
    clear_selectors(to, true);
    while (!list_empty(&from->selectors)) {
        struct list *first = from->selectors.next;
        list_remove(first);
        list_push_back(&to->selectors, first);
    }
    summarize(to);
    list_push_back(&from->selectors, &acl_selector_new(from->table)->link);
    user_free(from);
}

/* Hash the password of a >password or <password rule, or parse the hash of a #hash or !hash
 * rule. Return false if the hash is not 64 lowercase hex digits. */
static bool read_hash(struct bytes rule, uint8_t out[HASH_SIZE])
{
    struct bytes text = acl_skip(rule, 1);

    if (rule.data[0] == '>' || rule.data[0] == '<') {
        hash_sha256(text, out);
        return true;
    }
    return text.size == (size_t)2 * HASH_SIZE && hex_is_lower_case(text) && hex_decode(text, out);
}

/* Return the offset of a hash in user->passwords, or the buffer's size if it is absent. */
static size_t find_hash(const struct acl_user *user, const uint8_t hash[HASH_SIZE])
{
    size_t at = 0;

    /* Every hash is compared in full, so the timing reveals nothing. */
    size_t found = user->passwords.size;
    for (; at < user->passwords.size; at += HASH_SIZE) {
        if (hash_equal(user->passwords.data + at, hash, HASH_SIZE)) {
            found = at;
        }
    }
    return found;
}

bool acl_has_only_password(const struct acl_user *user, struct bytes rule)
{
    uint8_t hash[HASH_SIZE];

    return user->passwords.size == HASH_SIZE && read_hash(rule, hash) && find_hash(user, hash) == 0;
}

static enum acl_error set_password(struct acl_user *user, struct bytes rule)
{
    uint8_t hash[HASH_SIZE];

    if (!read_hash(rule, hash)) {
        return ACL_ERROR_BAD_HASH;
    }
    size_t at = find_hash(user, hash);
    bool exists = at < user->passwords.size;
    if (rule.data[0] == '<' || rule.data[0] == '!') {
        if (!exists) {
            return ACL_ERROR_NO_SUCH_PASSWORD;
        }
        memmove(user->passwords.data + at, user->passwords.data + at + HASH_SIZE,
                user->passwords.size - at - HASH_SIZE);
        user->passwords.size -= HASH_SIZE;
        return ACL_OK;
    }
    if (!exists && user->passwords.size + HASH_SIZE > ACL_LIST_SIZE_MAX) {
        return ACL_ERROR_LIMIT;
    }
    if (!exists) {
        buf_put(&user->passwords, hash, HASH_SIZE);
    }
    user->nopass = false;
    return ACL_OK;
}

/* Add a selector from the space-separated rules between its parentheses. */
static enum acl_error add_selector(struct acl_user *user, struct bytes rules)
{
    struct acl_selector *selector;
    enum acl_error result = ACL_OK;
    unsigned count = 0;
    size_t at = 0;

    LIST_FOR (item, &user->selectors) {
        count++;
    }
    if (count > ACL_SELECTORS_MAX) {
        return ACL_ERROR_LIMIT;
    }
    selector = acl_selector_new(user->table);
    list_push_back(&user->selectors, &selector->link);
    while (result == ACL_OK && at < rules.size) {
        size_t end = at;
        while (end < rules.size && !isspace(rules.data[end])) {
            end++;
        }
        if (end > at) {
            result = acl_selector_apply(selector, (struct bytes){rules.data + at, end - at});
        }
        at = end + 1;
    }
    return result;
}

enum acl_limit acl_limit_of(struct bytes rule)
{
    enum acl_limit limit = 0;

    for (; limit < ACL_LIMITS_COUNT; limit++) {
        size_t size = MIN(rule.size, strlen(ACL_LIMIT_RULES[limit]));
        if (bytes_equal_nocase((struct bytes){rule.data, size}, ACL_LIMIT_RULES[limit])) {
            break;
        }
    }
    return limit;
}

static enum acl_error set_limit(struct acl_user *user, enum acl_limit limit, struct bytes rule)
{
    int64_t number;

    if (!bytes_to_i64(acl_skip(rule, strlen(ACL_LIMIT_RULES[limit])), &number) || number < 0 ||
        number > ACL_LIMIT_MAX) {
        return ACL_ERROR_BAD_NUMBER;
    }
    user->limits[limit] = (uint32_t)number;
    return ACL_OK;
}

static enum acl_error user_apply(struct acl_user *user, struct bytes rule)
{
    struct bytes keyword = acl_until_nul(rule);

    if (rule.size == 0) {
        return ACL_OK;
    }
    if (bytes_equal_nocase(keyword, "on") || bytes_equal_nocase(keyword, "off")) {
        user->on = keyword.size == 2;
    } else if (bytes_equal_nocase(keyword, "skip-sanitize-payload")) {
        user->sanitize = "skip-sanitize-payload";
    } else if (bytes_equal_nocase(keyword, "sanitize-payload")) {
        user->sanitize = "sanitize-payload";
    } else if (bytes_equal_nocase(keyword, "nopass") || bytes_equal_nocase(keyword, "resetpass")) {
        user->nopass = keyword.size == 6;
        buf_clear(&user->passwords);
    } else if (memchr("><#!", rule.data[0], 4) != NULL) {
        return set_password(user, rule);
    } else if (rule.data[0] == '(' && rule.data[rule.size - 1] == ')' && rule.size > 1) {
        return add_selector(user, (struct bytes){rule.data + 1, rule.size - 2});
    } else if (bytes_equal_nocase(keyword, "clearselectors")) {
        clear_selectors(user, false);
    } else if (bytes_equal_nocase(keyword, "reset")) {
        clear_selectors(user, true);
        list_push_back(&user->selectors, &acl_selector_new(user->table)->link);
        buf_clear(&user->passwords);
        user->on = user->nopass = false;
        user->sanitize = "sanitize-payload";
        memset(user->limits, 0, sizeof(user->limits));
    } else if (acl_limit_of(rule) != ACL_LIMITS_COUNT) {
        return set_limit(user, acl_limit_of(rule), rule);
    } else {
        return acl_selector_apply(root_selector(user), rule);
    }
    return ACL_OK;
}

/* ---- All users ---- */

struct acl *acl_new(const struct command_table *table, const char *password)
{
    struct acl *acl = mem_alloc_zero(1, sizeof(*acl));
    struct acl_user *default_user = user_new(table, BYTES_LITERAL("default"));
    struct acl_selector *root = root_selector(default_user);

    list_init(&acl->users);
    list_push_back(&acl->users, &default_user->link);
    acl->count = 1;
    acl->sources = mem_alloc(sizeof(*acl->sources));
    buf_init(&acl->sources->configured, SIZE_MAX);
    buf_init(&acl->sources->catalog, SIZE_MAX);
    acl->default_user = default_user;
    default_user->acl = acl;
    acl_selector_set_all(root, true);
    root->any_key = root->any_channel = true;
    default_user->on = true;
    summarize(default_user);
    acl_set_password(acl, password);
    return acl;
}

void acl_free(struct acl *acl)
{
    LIST_FOR_SAFE (item, after, &acl->users) {
        user_free(CONTAINER_OF(item, struct acl_user, link));
    }
    buf_release(&acl->sources->configured);
    buf_release(&acl->sources->catalog);
    mem_free(acl->sources);
    mem_free(acl);
}

struct acl_sources *acl_sources(const struct acl *acl)
{
    return acl->sources;
}

const struct list *acl_users(const struct acl *acl)
{
    return &acl->users;
}

struct acl_user *acl_default(const struct acl *acl)
{
    return acl->default_user;
}

struct acl_user *acl_find(const struct acl *acl, struct bytes name)
{
    LIST_FOR (item, &acl->users) {
        struct acl_user *user = CONTAINER_OF(item, struct acl_user, link);
        if (bytes_equal(user->name, name)) {
            return user;
        }
    }
    return NULL;
}

void acl_set_password(struct acl *acl, const char *password)
{
    struct acl_user *user = acl->default_user;
    uint8_t hash[HASH_SIZE];

    buf_clear(&user->passwords);
    user->nopass = password[0] == '\0';
    if (!user->nopass) {
        hash_sha256(bytes_of(password), hash);
        buf_put(&user->passwords, hash, HASH_SIZE);
    }
    acl_describe(user);
}

bool acl_is_open(const struct acl *acl)
{
    return acl->default_user->nopass && acl->default_user->on;
}

bool acl_has_passwords(const struct acl *acl)
{
    LIST_FOR (item, acl_users(acl)) {
        if (CONTAINER_OF(item, struct acl_user, link)->passwords.size > 0) {
            return true;
        }
    }
    return !acl_is_open(acl);
}

struct acl_user *acl_authenticate(const struct acl *acl, struct bytes name, struct bytes password)
{
    struct acl_user *user = acl_find(acl, name);
    uint8_t hash[HASH_SIZE];

    hash_sha256(password, hash);
    bool accepted =
        user != NULL && user->on && (user->nopass || find_hash(user, hash) < user->passwords.size);
    return accepted ? user : NULL;
}

static void insert(struct acl *acl, struct acl_user *user)
{
    struct list *at = acl->users.next;

    user->acl = acl;
    while (at != &acl->users &&
           bytes_compare(CONTAINER_OF(at, struct acl_user, link)->name, user->name) < 0) {
        at = at->next;
    }
    list_insert_before(at, &user->link);
    acl->count++;
}

/* Write the rules to `out`, each with a u32 size, and rejoin selectors that span several
 * arguments. Return the index of an argument with an unmatched parenthesis, or -1. */
static int join_selectors(const struct bytes *rules, uint32_t count, struct buf *out)
{
    int begin = -1;
    struct buf joined;

    buf_init(&joined, SIZE_MAX);
    for (uint32_t i = 0; i < count; i++) {
        struct bytes rule = rules[i];
        bool ends = rule.size > 0 && rule.data[rule.size - 1] == ')';
        if (rule.size > 0 && rule.data[0] == '(' && !ends) {
            buf_clear(&joined); /* Redis also discards an earlier unfinished selector. */
            buf_put_bytes(&joined, rule);
            begin = (int)i;
            continue;
        }
        if (begin >= 0) {
            buf_put_u8(&joined, ' ');
            buf_put_bytes(&joined, rule);
            rule = buf_bytes(&joined);
        }
        if (begin < 0 || ends) {
            buf_put_be32(out, (uint32_t)rule.size);
            buf_put_bytes(out, rule);
            begin = -1;
        }
    }
    buf_release(&joined);
    return begin;
}

static void put_text(struct buf *error, struct bytes text)
{
    text = acl_until_nul(text);
    buf_printf(error, "%.*s", (int)MIN(text.size, (size_t)1024), (const char *)text.data);
}

static size_t count_rules(const struct bytes *rules, uint32_t count)
{
    size_t total = count;

    for (uint32_t i = 0; i < count && total <= ACL_RULES_PER_CHANGE_MAX; i++) {
        for (size_t at = 0; at < rules[i].size; at++) {
            total += isspace(rules[i].data[at]) != 0;
        }
    }
    return total;
}

bool acl_set_user(struct acl *acl, struct bytes name, const struct bytes *rules, uint32_t count,
                  struct buf *error)
{
    struct acl_user *user = acl_find(acl, name);
    enum acl_error result = ACL_OK;
    struct buf joined;

    if (acl_has_spaces(name)) {
        buf_printf(error, "Usernames can't contain spaces or null characters");
        return false;
    }
    if (name.size > ACL_NAME_MAX) {
        buf_printf(error, "the user name is longer than %d bytes", ACL_NAME_MAX);
        return false;
    }
    if (user == NULL && acl->count > FILE_USERS_MAX) {
        buf_printf(error, "the limit of %d users is reached", FILE_USERS_MAX);
        return false;
    }
    if (count_rules(rules, count) > ACL_RULES_PER_CHANGE_MAX) {
        buf_printf(error, "at most %d rules can be applied at a time", ACL_RULES_PER_CHANGE_MAX);
        return false;
    }
    /* The new definition would lack that rule, which may deny a command on the newer nodes. */
    if (user != NULL && user->has_unknown_rule &&
        (count == 0 || !bytes_equal_nocase(rules[0], "reset"))) {
        buf_printf(error, "the user has a rule that this version of Ringfort does not know: change "
                          "it through a newer node, or begin the rules with 'reset'");
        return false;
    }
    buf_init(&joined, SIZE_MAX);
    int open = join_selectors(rules, count, &joined);
    if (open >= 0) {
        buf_printf(error, "Unmatched parenthesis in acl selector starting at '");
        put_text(error, rules[open]);
        buf_printf(error, "'.");
        buf_release(&joined);
        return false;
    }
    struct acl_user *changed =
        user == NULL ? user_new(acl->default_user->table, name) : user_copy(user);
    struct reader reader = reader_of(buf_bytes(&joined));
    while (result == ACL_OK && reader_left(&reader) > 0) {
        struct bytes rule = reader_bytes(&reader, reader_be32(&reader));
        result = user_apply(changed, rule);
        if (result != ACL_OK) {
            buf_printf(error, "Error in ACL SETUSER modifier '");
            put_text(error, rule);
            buf_printf(error, "': %s", ACL_ERROR_TEXTS[result]);
        }
    }
    buf_release(&joined);
    if (result != ACL_OK) {
        user_free(changed);
        return false;
    }
    if (user == NULL) {
        user = user_new(acl->default_user->table, name);
        insert(acl, user);
    }
    user_replace(user, changed);
    acl_describe(user); /* This takes a millisecond, so ACL LIST must not do it for all users. */
    return true;
}

struct acl_user *acl_define_user(struct acl *acl, struct bytes name, struct bytes definition)
{
    struct acl_user *user = acl_find(acl, name);
    struct acl_user *defined = user_new(acl->default_user->table, name);
    struct acl_selector *selector = NULL; /* NULL while the root selector is read. */

    for (size_t at = 0, end = 0; at < definition.size; at = ++end) {
        while (end < definition.size && !isspace(definition.data[end])) {
            end++;
        }
        struct bytes rule = {definition.data + at, end - at};
        enum acl_error result =
            selector == NULL ? user_apply(defined, rule) : acl_selector_apply(selector, rule);
        defined->has_unknown_rule |=
            rule.size > 0 && (result == ACL_ERROR_UNKNOWN_NAME || result == ACL_ERROR_SYNTAX);
        if (end < definition.size && definition.data[end] == '\n') {
            selector = acl_selector_new(defined->table);
            list_push_back(&defined->selectors, &selector->link);
        }
    }
    if (user == NULL) {
        user = user_new(defined->table, name);
        insert(acl, user);
    }
    user_replace(user, defined);
    buf_clear(&user->definition);
    buf_put_bytes(&user->definition, definition);
    acl_describe_text(user);
    return user;
}

void acl_remove(struct acl *acl, struct acl_user *user)
{
    ASSERT(user != acl->default_user);
    list_remove(&user->link);
    acl->count--;
    user_free(user);
}

/* Split a line at white space into at most `max` tokens, and return their number. */
static uint32_t split(struct bytes text, struct bytes *out, uint32_t max)
{
    uint32_t count = 0;

    for (size_t at = 0; at < text.size && count < max; at++) {
        size_t begin = at;
        while (at < text.size && !isspace(text.data[at])) {
            at++;
        }
        if (at > begin) {
            out[count++] = (struct bytes){text.data + begin, at - begin};
        }
    }
    return count;
}

/* Errors in users-file are logged, and a rule that is not about commands, keys or channels may
 * contain a password. Remove such a quoted rule from the message in `error`. */
static void redact_rule(struct buf *error)
{
    uint8_t *open = memchr(error->data, '\'', error->size);
    uint8_t *end = error->data + error->size;
    uint8_t *close = open == NULL ? NULL : memrchr(open, '\'', (size_t)(end - open));
    uint8_t *reason = close;

    if (open == close || strchr("+-~%&", open[1]) != NULL) {
        return;
    }
    while (reason > open && (end - reason < 3 || memcmp(reason, "': ", 3) != 0)) {
        reason--;
    }
    char rest[256];
    reason = reason > open ? reason + 1 : end;
    snprintf(rest, sizeof(rest), "%.*s", (int)(end - reason), (const char *)reason);
    error->size = (size_t)(open - error->data);
    buf_printf(error, "(redacted)%s", rest);
}

/* Define a user from one line. The line replaces all earlier rules, including those of
 * "default". */
static bool load_line(struct acl *acl, struct bytes *line, uint32_t count, struct buf *error)
{
    struct bytes name = line[1];
    struct acl_user *user = acl_find(acl, name);

    if (user != NULL && user->loaded_from_file) {
        buf_printf(error, "the user is already defined on an earlier line");
        return false;
    }
    for (uint32_t i = 2; i < count; i++) {
        if (bytes_equal(line[i], BYTES_LITERAL("#"))) {
            buf_printf(error, "# begins a password hash here; a comment needs a line of its own");
            return false;
        }
    }
    line[1] = BYTES_LITERAL("reset");
    if (!acl_set_user(acl, name, line + 1, count - 1, error)) {
        redact_rule(error);
        return false;
    }
    acl_find(acl, name)->loaded_from_file = true;
    return true;
}

bool acl_load(struct acl *acl, struct bytes text, struct buf *error)
{
    enum { TOKENS_MAX = 1024 };
    struct bytes line[TOKENS_MAX];
    unsigned number = 0;

    while (text.size > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.size);
        size_t size = end == NULL ? text.size : (size_t)(end - text.data);
        uint32_t count = split((struct bytes){text.data, size}, line, TOKENS_MAX);
        number++;
        text = acl_skip(text, size + (end != NULL));
        if (count == 0 || line[0].data[0] == '#') {
            continue;
        }
        buf_printf(error, "line %u: ", number);
        if (count < 2 || count == TOKENS_MAX || !bytes_equal_nocase(line[0], "user")) {
            buf_printf(error, "expected `user NAME RULES`, with fewer than %d words", TOKENS_MAX);
            return false;
        }
        if (!load_line(acl, line, count, error)) {
            return false;
        }
        buf_clear(error);
    }
    return true;
}

/* Return true if a request would let a user who may only read store a large library. The number of
 * libraries is limited, so such a user cannot fill the disks with small ones. */
static bool stores_too_much_code(const struct acl_user *user, const struct command *command,
                                 const struct bytes *argv, uint32_t argc)
{
    enum { CODE_SIZE_MAX = 128 * 1024 };

    return argc > 2 && argv[2].size > CODE_SIZE_MAX &&
           command_has_word("function|load function|restore", bytes_of(command->name)) &&
           !acl_is_unconfined(user) && !acl_may_write_keys(user);
}

/* Return true if a request removes or replaces scripts or functions, which all users share. A
 * function runs with the permissions of its caller, so replacing one gives access to any key. */
static bool replaces_shared_code(const struct command *command, const struct bytes *argv,
                                 uint32_t argc)
{
    if (strcmp(command->group, "scripting") != 0 || command->traits.transaction.script) {
        return false;
    }
    if (strcmp(command->name, "function|load") == 0) {
        return argc > 3;
    }
    if (strcmp(command->name, "function|restore") == 0) {
        return argc > 3 && !bytes_match_option(argv[3], "APPEND");
    }
    return command_has_word("function|delete function|flush script|flush", bytes_of(command->name));
}

/* Return true if any client can get all permissions without a password. Users are then no defence,
 * and scripts and functions are shared as in Redis. */
static bool is_open(const struct acl *acl)
{
    return acl->default_user->on && acl->default_user->nopass && acl->default_user->unrestricted;
}

static bool denies_with(const struct acl_user *user)
{
    LIST_FOR (item, &user->selectors) {
        if (CONTAINER_OF(item, struct acl_selector, link)->denies_with) {
            return true;
        }
    }
    return false;
}

enum acl_denial acl_check(const struct acl_user *user, const struct command *command,
                          const struct bytes *argv, uint32_t argc, uint32_t *at)
{
    enum acl_denial denial = ACL_DENIED_COMMAND;
    uint64_t budget = GLOB_STEPS;

    *at = 0;
    /* The command after the options of RF.WITH has a check of its own. */
    if (user->unrestricted || (command->traits.form.with && !denies_with(user))) {
        return ACL_ALLOWED;
    }
    if (stores_too_much_code(user, command, argv, argc)) {
        return ACL_DENIED_COMMAND;
    }
    bool needs_all_keys = replaces_shared_code(command, argv, argc) && !is_open(user->acl);
    LIST_FOR (item, &user->selectors) {
        const struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        uint32_t here = 0;
        if (needs_all_keys && !acl_selector_is_unconfined(selector)) {
            continue;
        }
        enum acl_denial one = acl_selector_check(selector, command, argv, argc, &here, &budget);
        if (one == ACL_ALLOWED) {
            return ACL_ALLOWED;
        }
        if (budget == 0) {
            return ACL_OVER_BUDGET;
        }
        if (one > denial || (one == denial && here > *at)) {
            denial = one;
            *at = here;
        }
    }
    return denial;
}

bool acl_may_read_all_keys(const struct acl_user *user, const struct command *command,
                           const struct bytes *argv, uint32_t argc)
{
    uint64_t budget = GLOB_STEPS;
    uint32_t at;

    LIST_FOR (item, &user->selectors) {
        const struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        if (acl_selector_reads_all_keys(selector) &&
            acl_selector_check(selector, command, argv, argc, &at, &budget) == ACL_ALLOWED) {
            return true;
        }
    }
    return false;
}

bool acl_may_write_keys(const struct acl_user *user)
{
    LIST_FOR (item, &user->selectors) {
        if (acl_selector_writes_keys(CONTAINER_OF(item, struct acl_selector, link))) {
            return true;
        }
    }
    return false;
}

bool acl_has_read_only_keys(const struct acl_user *user)
{
    LIST_FOR (item, &user->selectors) {
        if (acl_selector_has_read_only_keys(CONTAINER_OF(item, struct acl_selector, link))) {
            return true;
        }
    }
    return false;
}

bool acl_may_write_key(const struct acl_user *user, struct bytes key)
{
    uint64_t budget = GLOB_STEPS;

    LIST_FOR (item, &user->selectors) {
        if (acl_selector_writes_key(CONTAINER_OF(item, struct acl_selector, link), key, &budget)) {
            return true;
        }
    }
    return false;
}

bool acl_may_subscribe(const struct acl_user *user, struct bytes channel, bool is_pattern,
                       uint64_t *budget)
{
    LIST_FOR (item, &user->selectors) {
        if (acl_selector_allows_channel(CONTAINER_OF(item, struct acl_selector, link), channel,
                                        is_pattern, budget)) {
            return true;
        }
    }
    return false;
}

bool acl_may_see(const struct acl_user *user, struct acl_sight sight)
{
    bool may_select = (sight.databases & ~user->databases) == 0;
    uint64_t budget = GLOB_STEPS;

    if (user->unrestricted) {
        return true;
    }
    LIST_FOR (item, &user->selectors) {
        const struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        if ((may_select || !selector->reads) && acl_selector_shows(selector, &sight, &budget)) {
            return true;
        }
    }
    return false;
}

bool acl_may_see_request(const struct acl_user *user, const struct bytes *author, unsigned database,
                         const struct command *command)
{
    const struct acl_sight all = {.databases = 1U << MIN(database, (unsigned)QUORUM_DATABASES),
                                  .value_group = command != NULL ? command->group : ""};

    return (author != NULL && bytes_equal(user->name, *author)) || acl_may_see(user, all);
}

bool acl_is_administrator(const struct acl_user *user)
{
    LIST_FOR (item, &user->selectors) {
        if (acl_selector_allows(CONTAINER_OF(item, struct acl_selector, link), "acl|setuser")) {
            return true;
        }
    }
    return false;
}

bool acl_is_unconfined(const struct acl_user *user)
{
    return acl_selector_is_unconfined(root_selector(user));
}
