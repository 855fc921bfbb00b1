/* redis/acl/acl.h - users and their permissions for commands, keys and channels.
 *
 * The rule syntax is that of Redis 7.0: `on >secret ~cache:* %R~shared:* &news +@read`. A user
 * has a root selector and may have more selectors, written in parentheses. A request is allowed
 * if one selector allows all of it. Rules may name Redis commands that Ringfort lacks, so
 * existing ACL files load unchanged. Ringfort adds the rules of enum acl_limit, such as
 * `max-connections=100`.
 *
 * Pure. A struct acl owns its users, and the limits below bound their memory. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"

struct acl;
struct command;
struct command_table;

enum {
    ACL_USERS_MAX = 1000,
    ACL_NAME_MAX = 1024,
    ACL_LIST_SIZE_MAX = 64 * 1024,   /* Bytes of one password, key or channel list. */
    ACL_SELECTORS_MAX = 32,          /* Selectors per user. */
    ACL_RULES_PER_CHANGE_MAX = 1024, /* Includes the rules inside selectors. */
    ACL_FIRST_ARGS_SIZE_MAX = 1024,  /* Bytes of a selector's rules like +select|0. */
};

/* What a user may use of each node. */
enum acl_limit { ACL_LIMIT_REQUESTS, ACL_LIMIT_CONNECTIONS, ACL_LIMITS_COUNT };
enum { ACL_LIMIT_MAX = 1000000000 };

/* The rule of each limit, up to its number. */
extern const char *const ACL_LIMIT_RULES[ACL_LIMITS_COUNT];

struct acl_user {
    struct list link;
    const struct command_table *table; /* Borrowed. */
    const struct acl *acl;             /* The table of users that owns this one. */
    struct bytes name;                 /* Owned. */
    bool on, nopass;
    uint32_t limits[ACL_LIMITS_COUNT]; /* 0: none. */
    bool unrestricted;                 /* The root selector allows every request. */
    uint32_t databases;                /* A bit for database 0, and for each that it may SELECT. */
    bool loaded_from_file;             /* The user was defined by acl_load. */
    bool has_unknown_rule;             /* acl_define_user has skipped a rule of a later release. */
    const char *sanitize;  /* "" or a *sanitize-payload flag, which is only displayed. */
    struct buf passwords;  /* The 32-byte SHA-256 hash of each password. */
    struct list selectors; /* The first element is the root selector. */
    struct buf text;       /* The user's rules as ACL LIST shows them. */
    struct buf definition; /* The user's rules, with a newline before each further selector instead
                              of parentheses around it. */
};

/* The encoded users from which catalog.h derives the table. */
struct acl_sources {
    struct buf configured, catalog;
};

/* The result of a permission check. If all selectors deny a request, the highest value is
 * reported. */
enum acl_denial {
    ACL_ALLOWED,
    ACL_DENIED_COMMAND,
    ACL_DENIED_KEY,
    ACL_DENIED_CHANNEL,
    ACL_OVER_BUDGET, /* Matching the arguments against the user's patterns takes too long. */
};

/* What a reply or a message would reveal about keys that the user's request has not named. */
struct acl_sight {
    const struct bytes *key; /* The name of the key, or NULL for all keys. */
    uint32_t databases;      /* A bit for each of their databases; 0 for that of the connection. */
    /* NULL if only names are revealed. Otherwise values are too, and this is the `group` of the
     * commands of their type. Any other group stands for strings. */
    const char *value_group;
    const struct command *through; /* Unless NULL, the same selector must allow this command. */
    bool is_notification;          /* The name is in a keyspace notification. */
};

/* Return the limit that a rule sets, or ACL_LIMITS_COUNT if the rule is of another kind. */
enum acl_limit acl_limit_of(struct bytes rule);

/* Return a table with the user "default", which has all permissions and requires `password`
 * unless that is "". The caller frees the table with acl_free. */
struct acl *acl_new(const struct command_table *table, const char *password);
/* Free the table and all of its users. */
void acl_free(struct acl *acl);
/* Return the list of struct acl_user, sorted by name. */
const struct list *acl_users(const struct acl *acl);
/* Return the sources of the table, which are empty at first. */
struct acl_sources *acl_sources(const struct acl *acl);
/* Return the user "default", which always exists. */
struct acl_user *acl_default(const struct acl *acl);
/* Return the user with this name, or NULL. */
struct acl_user *acl_find(const struct acl *acl, struct bytes name);
/* Replace the passwords of the default user, as `requirepass` does. "" means no password. */
void acl_set_password(struct acl *acl, const char *password);
/* Return whether a new connection is authenticated as "default" without AUTH. */
bool acl_is_open(const struct acl *acl);
/* Return whether any user has a password, or "default" is not open. */
bool acl_has_passwords(const struct acl *acl);
/* Return whether `rule`, which is >password or #hash, names the only password of `user`. */
bool acl_has_only_password(const struct acl_user *user, struct bytes rule);
/* Return the named user if it is enabled and accepts the password, otherwise NULL. */
struct acl_user *acl_authenticate(const struct acl *acl, struct bytes name, struct bytes password);

/* Create or change a user, as ACL SETUSER does. If the name or a rule is invalid, a limit is
 * exceeded, or the change would drop an unknown rule without `reset` as its first rule, change
 * nothing, append a message to `error` and return false. */
bool acl_set_user(struct acl *acl, struct bytes name, const struct bytes *rules, uint32_t count,
                  struct buf *error);
/* Create a user, or replace all its rules, from the `definition` of a user on any node. Return the
 * user. A rule that this version does not know is skipped, but stays in `definition`. */
struct acl_user *acl_define_user(struct acl *acl, struct bytes name, struct bytes definition);
/* Remove and free a user other than "default". No session may still refer to the user. */
void acl_remove(struct acl *acl, struct acl_user *user);
/* Load an ACL file, which has one `user NAME RULES` line per user, empty lines and # comments.
 * At the first invalid line, write a message without passwords to `error` and return false. The
 * users of earlier lines remain defined. */
bool acl_load(struct acl *acl, struct bytes text, struct buf *error);

/* Check a request. If a key or channel is denied, `*at` is its index in `argv`. */
enum acl_denial acl_check(const struct acl_user *user, const struct command *command,
                          const struct bytes *argv, uint32_t argc, uint32_t *at);
/* Return whether one selector allows the request and may also read every key. SORT requires this
 * for patterns, whose keys are not known in advance. */
bool acl_may_read_all_keys(const struct acl_user *user, const struct command *command,
                           const struct bytes *argv, uint32_t argc);
/* Return whether one selector allows a command that writes keys, and a key for it to write. */
bool acl_may_write_keys(const struct acl_user *user);
/* Return whether one selector has keys that it does not allow to write. */
bool acl_has_read_only_keys(const struct acl_user *user);
/* Return whether one selector allows a command that writes keys, and allows it to write `key`. */
bool acl_may_write_key(const struct acl_user *user, struct bytes key);
/* Return whether the user may subscribe to a channel, or to a pattern, which must equal one in
 * the rules. Matching consumes `*budget` (base/glob.h); the result is false if the budget
 * runs out. */
bool acl_may_subscribe(const struct acl_user *user, struct bytes channel, bool is_pattern,
                       uint64_t *budget);
/* Return whether data may be sent to the user. Ask at the time of sending, because rules change.
 *
 * One selector must have a pattern for reading the key, and a command that reads: any of @read for
 * a name, and for a value the one that returns all of it, such as GET or HGETALL. The user must be
 * able to select the databases. A selector that may subscribe needs no such command for the
 * keyspace notifications of the keys that match its %R~ patterns, in any database.
 *
 * The result is false if matching the key against the user's patterns would take too long. */
bool acl_may_see(const struct acl_user *user, struct acl_sight sight);
/* Return whether the user may see the arguments of a request that the user `author` has made in
 * `database`. They can name any key, so those of others need acl_may_see for all values. `author`
 * and `command` are NULL if they are unknown. */
bool acl_may_see_request(const struct acl_user *user, const struct bytes *author, unsigned database,
                         const struct command *command);
/* Return whether the user may run ACL SETUSER, and could therefore act as any other user. */
bool acl_is_administrator(const struct acl_user *user);
/* Return whether the user may see and stop the running scripts of others: its root selector has
 * the rule `~*`, or could add it with ACL SETUSER. */
bool acl_is_unconfined(const struct acl_user *user);
