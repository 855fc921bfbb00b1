/* node/acl/acl.h - users, and what each may do: commands, keys, channels.
 *
 * The rules are those of Redis 7.0, in its words: `on >secret ~cache:* %R~shared:* &news +@read`. A
 * user has a set of them, and may have further ones in parentheses, the *selectors*: a command is
 * allowed when one of the sets allows all of it. Commands of Redis that are not here have their
 * places in the rules, so that users can be taken over as they are.
 *
 * Pure. What a user holds in memory is bounded by ACL_USERS_MAX and ACL_LIST_SIZE_MAX. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"

struct acl;
struct command;
struct command_table;

enum {
    ACL_USERS_MAX = 1000,
    ACL_NAME_MAX = 1024,
    ACL_LIST_SIZE_MAX = 64 * 1024,   /* Bytes of a user's passwords, keys, or channels. */
    ACL_SELECTORS_MAX = 32,          /* Of a user. */
    ACL_RULES_PER_CHANGE_MAX = 1024, /* Rules of one change, including those inside selectors. */
    ACL_FIRST_ARGS_SIZE_MAX =
        1024, /* Bytes of a selector's first-argument rules, such as +select|0. */
};

struct acl_user {
    struct list link;
    const struct command_table *table; /* Borrowed. */
    struct bytes name;                 /* Owned. */
    bool on, nopass;
    bool free;             /* May do everything. */
    bool loaded_from_file; /* acl_load has made it. */
    const char *sanitize;  /* "", or a word that changes nothing here and is shown. */
    struct buf passwords;  /* SHA-256 of each, 32 bytes. */
    struct list selectors; /* The first is the user's own set of rules. */
    struct buf text;       /* The rules that make such a user, as ACL LIST shows them. */
};

/* What is denied; the later ones tell more. */
enum acl_denial {
    ACL_ALLOWED,
    ACL_DENIED_COMMAND,
    ACL_DENIED_KEY,
    ACL_DENIED_CHANNEL,
    ACL_OVER_BUDGET, /* Matching the arguments against the user's patterns takes too long. */
};

/* There is one user, "default", with this password; "": none is needed. */
struct acl *acl_new(const struct command_table *table, const char *password);
void acl_free(struct acl *acl);
/* All users by name. */
const struct list *acl_users(const struct acl *acl);
struct acl_user *acl_default(const struct acl *acl);
struct acl_user *acl_find(const struct acl *acl, struct bytes name); /* NULL: there is none. */
/* CONFIG SET requirepass */
void acl_set_password(struct acl *acl, const char *password);
/* Who connects is the user "default", and needs no password. */
bool acl_is_open(const struct acl *acl);
/* The user of that name, if it may log in with this password; else NULL. */
struct acl_user *acl_authenticate(const struct acl *acl, struct bytes name, struct bytes password);

/* Make or change a user by these rules, all or none. Return false, with Redis's words in `words`,
 * when one of them is none. */
bool acl_set_user(struct acl *acl, struct bytes name, const struct bytes *rules, uint32_t count,
                  struct buf *words);
/* Nobody may refer to it any more. */
void acl_remove(struct acl *acl, struct acl_user *user);
/* Take in the lines of a file, one for each user: `user NAME rules ...`. Empty ones and comments
 * are passed over. */
bool acl_load(struct acl *acl, struct bytes text, struct buf *words);

/* Whether a request is allowed; `*at` is the argument that is not. */
enum acl_denial acl_check(const struct acl_user *user, const struct command *command,
                          const struct bytes *argv, uint32_t argc, uint32_t *at);
/* Whether a user may listen to a channel, or to exactly this pattern. The steps are taken from
 * `*budget` (node/resp/glob.h); the result is false if they do not suffice. */
bool acl_may_subscribe(const struct acl_user *user, struct bytes channel, bool is_pattern,
                       uint64_t *budget);
