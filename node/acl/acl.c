#include "node/acl/acl.h"

#include "base/hash.h"
#include "node/acl/describe.h"
#include "node/acl/selector.h"
#include "node/resp/glob.h"
#include "node/resp/spec.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

enum { HASH_SIZE = 32 };

struct acl {
    struct list users;
    uint32_t count;
    struct acl_user *everybody; /* "default" */
};

/* ---- Users ---- */

static struct acl_selector *own_rules(const struct acl_user *user)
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
    list_init(&user->selectors);
    list_push_back(&user->selectors, &acl_selector_new(user->table)->link);
    return user;
}

static void clear_selectors(struct acl_user *user, bool all)
{
    struct acl_selector *own = own_rules(user);

    LIST_FOR_SAFE (item, after, &user->selectors) {
        if (all || item != &own->link) {
            acl_selector_free(CONTAINER_OF(item, struct acl_selector, link));
        }
    }
}

static void user_free(struct acl_user *user)
{
    clear_selectors(user, true);
    buf_release(&user->passwords);
    buf_release(&user->text);
    mem_free((void *)(uintptr_t)user->name.data);
    mem_free(user);
}

static struct acl_user *user_copy(const struct acl_user *from)
{
    struct acl_user *to = user_new(from->table, from->name);

    to->on = from->on;
    to->nopass = from->nopass;
    to->sanitize = from->sanitize;
    buf_put_bytes(&to->passwords, buf_bytes(&from->passwords));
    clear_selectors(to, true);
    LIST_FOR (item, &from->selectors) {
        const struct acl_selector *selector = CONTAINER_OF(item, struct acl_selector, link);
        list_push_back(&to->selectors, &acl_selector_copy(selector)->link);
    }
    return to;
}

/* `to` keeps its name and place, and becomes what `from` is, which is freed. */
static void user_become(struct acl_user *to, struct acl_user *from)
{
    struct buf passwords = to->passwords;

    to->on = from->on;
    to->nopass = from->nopass;
    to->sanitize = from->sanitize;
    to->passwords = from->passwords;
    from->passwords = passwords;
    clear_selectors(to, true);
    while (!list_empty(&from->selectors)) {
        struct list *first = from->selectors.next;
        list_remove(first);
        list_push_back(&to->selectors, first);
    }
    const struct acl_selector *own = own_rules(to);
    to->free = own->any_command && own->any_key && own->any_channel;
    list_push_back(&from->selectors, &acl_selector_new(from->table)->link);
    user_free(from);
    acl_describe(to); /* Now, since ACL LIST tells of all at once: each takes a millisecond. */
}

/* The SHA-256 of >password and <password, or what #hash and !hash say. */
static bool read_hash(struct bytes rule, uint8_t out[HASH_SIZE])
{
    struct bytes text = acl_skip(rule, 1);

    if (rule.data[0] == '>' || rule.data[0] == '<') {
        hash_sha256(text, out);
        return true;
    }
    static const char DIGITS[] = "0123456789abcdef";
    memset(out, 0, HASH_SIZE);
    for (size_t i = 0; i < text.size && i < (size_t)2 * HASH_SIZE; i++) {
        const char *digit = text.data[i] == '\0' ? NULL : strchr(DIGITS, text.data[i]);
        if (digit == NULL) {
            return false;
        }
        out[i / 2] = (uint8_t)(out[i / 2] << 4 | (digit - DIGITS));
    }
    return text.size == (size_t)2 * HASH_SIZE;
}

static size_t find_hash(const struct acl_user *user, const uint8_t hash[HASH_SIZE])
{
    size_t at = 0;

    /* All are compared in full: the time it takes tells nothing of them. */
    size_t found = user->passwords.size;
    for (; at < user->passwords.size; at += HASH_SIZE) {
        found = hash_equal(user->passwords.data + at, hash, HASH_SIZE) ? at : found;
    }
    return found;
}

static enum acl_error set_password(struct acl_user *user, struct bytes rule)
{
    uint8_t hash[HASH_SIZE];

    if (!read_hash(rule, hash)) {
        return ACL_ERROR_BAD_HASH;
    }
    size_t at = find_hash(user, hash);
    bool is_there = at < user->passwords.size;
    if (rule.data[0] == '<' || rule.data[0] == '!') {
        if (!is_there) {
            return ACL_ERROR_NO_SUCH_PASSWORD;
        }
        memmove(user->passwords.data + at, user->passwords.data + at + HASH_SIZE,
                user->passwords.size - at - HASH_SIZE);
        user->passwords.size -= HASH_SIZE;
        return ACL_OK;
    }
    if (!is_there && user->passwords.size + HASH_SIZE > ACL_LIST_SIZE_MAX) {
        return ACL_ERROR_LIMIT;
    }
    if (!is_there) {
        buf_put(&user->passwords, hash, HASH_SIZE);
    }
    user->nopass = false;
    return ACL_OK;
}

/* (rules with spaces between) */
static enum acl_error add_selector(struct acl_user *user, struct bytes rules)
{
    struct acl_selector *selector;
    enum acl_error fault = ACL_OK;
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
    while (fault == ACL_OK && at < rules.size) {
        size_t end = at;
        while (end < rules.size && !isspace(rules.data[end])) {
            end++;
        }
        if (end > at) {
            fault = acl_selector_apply(selector, (struct bytes){rules.data + at, end - at});
        }
        at = end + 1;
    }
    return fault;
}

static enum acl_error user_set(struct acl_user *user, struct bytes rule)
{
    struct bytes word = acl_until_nul(rule);

    if (rule.size == 0) {
        return ACL_OK;
    }
    if (bytes_equal_nocase(word, "on") || bytes_equal_nocase(word, "off")) {
        user->on = word.size == 2;
    } else if (bytes_equal_nocase(word, "skip-sanitize-payload")) {
        user->sanitize = "skip-sanitize-payload";
    } else if (bytes_equal_nocase(word, "sanitize-payload")) {
        user->sanitize = "sanitize-payload";
    } else if (bytes_equal_nocase(word, "nopass") || bytes_equal_nocase(word, "resetpass")) {
        user->nopass = word.size == 6;
        buf_clear(&user->passwords);
    } else if (memchr("><#!", rule.data[0], 4) != NULL) {
        return set_password(user, rule);
    } else if (rule.data[0] == '(' && rule.data[rule.size - 1] == ')' && rule.size > 1) {
        return add_selector(user, (struct bytes){rule.data + 1, rule.size - 2});
    } else if (bytes_equal_nocase(word, "clearselectors")) {
        clear_selectors(user, false);
    } else if (bytes_equal_nocase(word, "reset")) {
        clear_selectors(user, true);
        list_push_back(&user->selectors, &acl_selector_new(user->table)->link);
        buf_clear(&user->passwords);
        user->on = user->nopass = false;
        user->sanitize = "sanitize-payload";
    } else {
        return acl_selector_apply(own_rules(user), rule);
    }
    return ACL_OK;
}

/* ---- All users ---- */

struct acl *acl_new(const struct command_table *table, const char *password)
{
    struct acl *acl = mem_alloc_zero(1, sizeof(*acl));
    struct acl_user *everybody = user_new(table, BYTES_LITERAL("default"));
    struct acl_selector *own = own_rules(everybody);

    list_init(&acl->users);
    list_push_back(&acl->users, &everybody->link);
    acl->count = 1;
    acl->everybody = everybody;
    acl_selector_set_all(own, true);
    own->any_key = own->any_channel = true;
    everybody->free = everybody->on = true;
    acl_set_password(acl, password);
    return acl;
}

void acl_free(struct acl *acl)
{
    LIST_FOR_SAFE (item, after, &acl->users) {
        user_free(CONTAINER_OF(item, struct acl_user, link));
    }
    mem_free(acl);
}

const struct list *acl_users(const struct acl *acl)
{
    return &acl->users;
}

struct acl_user *acl_default(const struct acl *acl)
{
    return acl->everybody;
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
    struct acl_user *user = acl->everybody;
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
    return acl->everybody->nopass && acl->everybody->on;
}

struct acl_user *acl_authenticate(const struct acl *acl, struct bytes name, struct bytes password)
{
    struct acl_user *user = acl_find(acl, name);
    uint8_t hash[HASH_SIZE];

    hash_sha256(password, hash);
    bool fits =
        user != NULL && user->on && (user->nopass || find_hash(user, hash) < user->passwords.size);
    return fits ? user : NULL;
}

static void insert(struct acl *acl, struct acl_user *user)
{
    struct list *at = acl->users.next;

    while (at != &acl->users &&
           bytes_compare(CONTAINER_OF(at, struct acl_user, link)->name, user->name) < 0) {
        at = at->next;
    }
    list_insert_before(at, &user->link);
    acl->count++;
}

/* A selector may have been split into several words: put them together again, each an entry of
 * `out`. Return the word with which one begins that does not end, or -1. */
static int join_words(const struct bytes *rules, uint32_t count, struct buf *out)
{
    int begin = -1;
    struct buf joined;

    buf_init(&joined, SIZE_MAX);
    for (uint32_t i = 0; i < count; i++) {
        struct bytes rule = rules[i];
        bool ends = rule.size > 0 && rule.data[rule.size - 1] == ')';
        if (rule.size > 0 && rule.data[0] == '(' && !ends) {
            buf_clear(&joined); /* As Redis: what another one has begun is forgotten. */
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

static void put_text(struct buf *words, struct bytes text)
{
    text = acl_until_nul(text);
    buf_printf(words, "%.*s", (int)MIN(text.size, (size_t)1024), (const char *)text.data);
}

static size_t count_words(const struct bytes *rules, uint32_t count)
{
    size_t words = count;

    for (uint32_t i = 0; i < count && words <= ACL_RULES_PER_CHANGE_MAX; i++) {
        for (size_t at = 0; at < rules[i].size; at++) {
            words += isspace(rules[i].data[at]) != 0;
        }
    }
    return words;
}

bool acl_set_user(struct acl *acl, struct bytes name, const struct bytes *rules, uint32_t count,
                  struct buf *words)
{
    struct acl_user *user = acl_find(acl, name);
    enum acl_error fault = ACL_OK;
    struct buf joined;

    if (acl_has_spaces(name)) {
        buf_printf(words, "Usernames can't contain spaces or null characters");
        return false;
    }
    if (name.size > ACL_NAME_MAX) {
        buf_printf(words, "a user's name is longer than %d bytes", ACL_NAME_MAX);
        return false;
    }
    if (user == NULL && acl->count == ACL_USERS_MAX) {
        buf_printf(words, "there are %d users, and may be no more", ACL_USERS_MAX);
        return false;
    }
    if (count_words(rules, count) > ACL_RULES_PER_CHANGE_MAX) {
        buf_printf(words, "at most %d rules can be applied at a time", ACL_RULES_PER_CHANGE_MAX);
        return false;
    }
    buf_init(&joined, SIZE_MAX);
    int open = join_words(rules, count, &joined);
    if (open >= 0) {
        buf_printf(words, "Unmatched parenthesis in acl selector starting at '");
        put_text(words, rules[open]);
        buf_printf(words, "'.");
        buf_release(&joined);
        return false;
    }
    struct acl_user *changed =
        user == NULL ? user_new(acl->everybody->table, name) : user_copy(user);
    struct reader reader = reader_of(buf_bytes(&joined));
    while (fault == ACL_OK && reader_left(&reader) > 0) {
        struct bytes rule = reader_bytes(&reader, reader_be32(&reader));
        fault = user_set(changed, rule);
        if (fault != ACL_OK) {
            buf_printf(words, "Error in ACL SETUSER modifier '");
            put_text(words, rule);
            buf_printf(words, "': %s", ACL_ERROR_TEXTS[fault]);
        }
    }
    buf_release(&joined);
    if (fault != ACL_OK) {
        user_free(changed);
        return false;
    }
    if (user == NULL) {
        user = user_new(acl->everybody->table, name);
        insert(acl, user);
    }
    user_become(user, changed);
    return true;
}

void acl_remove(struct acl *acl, struct acl_user *user)
{
    ASSERT(user != acl->everybody);
    list_remove(&user->link);
    acl->count--;
    user_free(user);
}

/* The words of a line; at most `max` of them. */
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

/* Errors of users-file are logged, and a rule that is not about commands, keys or channels can be a
 * password or part of one. Remove such a rule, which stands in quotes, from the error in `words`.
 */
static void hide_rule(struct buf *words)
{
    uint8_t *open = memchr(words->data, '\'', words->size);
    uint8_t *end = words->data + words->size;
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
    words->size = (size_t)(open - words->data);
    buf_printf(words, "(redacted)%s", rest);
}

/* A line says all of a user: what "default" may do besides is forgotten. */
static bool read_line(struct acl *acl, struct bytes *line, uint32_t count, struct buf *words)
{
    struct bytes name = line[1];
    struct acl_user *user = acl_find(acl, name);

    if (user != NULL && user->loaded_from_file) {
        buf_printf(words, "there is another line for the same user");
        return false;
    }
    line[1] = BYTES_LITERAL("reset");
    if (!acl_set_user(acl, name, line + 1, count - 1, words)) {
        hide_rule(words);
        return false;
    }
    acl_find(acl, name)->loaded_from_file = true;
    return true;
}

bool acl_load(struct acl *acl, struct bytes text, struct buf *words)
{
    enum { WORDS_MAX = 1024 };
    struct bytes line[WORDS_MAX];
    unsigned number = 0;

    while (text.size > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.size);
        size_t size = end == NULL ? text.size : (size_t)(end - text.data);
        uint32_t count = split((struct bytes){text.data, size}, line, WORDS_MAX);
        number++;
        text = acl_skip(text, size + (end != NULL));
        if (count == 0 || line[0].data[0] == '#') {
            continue;
        }
        buf_printf(words, "line %u: ", number);
        if (count < 2 || count == WORDS_MAX || !bytes_equal(line[0], BYTES_LITERAL("user"))) {
            buf_printf(words, "must be `user NAME RULES`, of less than %d words", WORDS_MAX);
            return false;
        }
        if (!read_line(acl, line, count, words)) {
            return false;
        }
        buf_clear(words);
    }
    return true;
}

enum acl_denial acl_check(const struct acl_user *user, const struct command *command,
                          const struct bytes *argv, uint32_t argc, uint32_t *at)
{
    enum acl_denial denial = ACL_DENIED_COMMAND;
    uint64_t budget = GLOB_STEPS;

    *at = 0;
    if (user->free) {
        return ACL_ALLOWED;
    }
    LIST_FOR (item, &user->selectors) {
        uint32_t here = 0;
        enum acl_denial one = acl_selector_check(CONTAINER_OF(item, struct acl_selector, link),
                                                 command, argv, argc, &here, &budget);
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
