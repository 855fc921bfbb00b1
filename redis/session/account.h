/* redis/session/account.h - what each user consumes, on this node and in the whole cluster.
 *
 * Once a second, a node that has served requests reports to all others how its counters have grown.
 * Each node adds the reports to its own counters. A node therefore keeps one sum per user instead
 * of one per user and member, and no sum falls when a member restarts. Like any counter, the sums
 * begin when the node starts. They lack the reports of members that were unreachable at the time.
 *
 * A user is *active* for a short time after each of its commands on data. The reports carry that
 * too, because a command can cause work on any node. A user that becomes active is reported early.
 *
 *     report   entry...
 *     entry    id of the user u64 | is active u8 | one varint for each enum usage
 *
 * Pure. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "redis/session/admission.h"

struct acl_user;
struct arena;
struct clients;

/* The order is part of the peer protocol. */
enum usage {
    USAGE_REQUESTS,       /* Including those that were refused, or queued by MULTI. */
    USAGE_RUN_US,         /* From the start of each request until its reply. */
    USAGE_QUEUED_US,      /* From the arrival of each request until its start. */
    USAGE_BYTES_RECEIVED, /* Of the requests. */
    USAGE_BYTES_SENT,     /* Replies and messages. */
    USAGES_COUNT,
};

/* The names in INFO and RF.ACTIVITY. */
extern const char *const USAGE_NAMES[USAGES_COUNT];

/* Any module may add to `unreported`. */
struct account {
    struct list link;            /* In accounts_all. */
    uint64_t id;                 /* A hash of the user's name, which is the same on all nodes. */
    const struct acl_user *user; /* NULL once the user has been deleted. */
    uint32_t calls_count;        /* call.c: the calls that refer to the account. */
    uint32_t connections_count;  /* login.c: the sessions that count toward the user's limit. */
    uint64_t active_until_ns;    /* On any node. */
    bool was_active;             /* On this node, since its last report. */
    struct account_admission admission; /* admission.c */
    uint64_t unreported[USAGES_COUNT];  /* Of this node, since its last report. */
    uint64_t reported[USAGES_COUNT];    /* Of all nodes. */
};

/* Return a new clients->accounts, with an account for each user of clients->acl. */
struct accounts *accounts_new(struct clients *clients);
/* Free clients->accounts and all accounts. */
void accounts_free(struct clients *clients);
/* Return the list of struct account, oldest first. It may contain accounts of deleted users. */
const struct list *accounts_all(const struct clients *clients);
/* Return the account of `user`, which is created if necessary. */
struct account *accounts_open(struct clients *clients, const struct acl_user *user);
/* Close the account of a user that is about to be deleted, and that no open session has. The
 * account is freed by a later accounts_report, after its calls have ended. */
void accounts_close(struct clients *clients, const struct acl_user *user);

/* Send this node's report, unless it would be empty. Call about once a second. With a sole user and
 * more than ten members, some calls send nothing. */
void accounts_report(struct clients *clients);
/* Add the report of another node. Return false if it is malformed. The response is empty. */
bool accounts_on_report(struct clients *clients, struct bytes report, struct buf *response);
/* Set the sums that this node shows to 0, for CONFIG RESETSTAT. Other nodes keep theirs. */
void accounts_reset(struct clients *clients);

/* Record that the user has sent a command on data to this node. */
void account_set_active(struct clients *clients, struct account *account);
/* Return the monotonic time until which some other user is active on any node. It may be 0. */
uint64_t account_rivals_until_ns(const struct clients *clients, const struct account *account);
/* Return true if that time is still ahead. */
bool account_has_rivals(const struct clients *clients, const struct account *account);
/* Return true if several users are active at the monotonic time `now_ns`. */
bool accounts_are_competing(const struct clients *clients, uint64_t now_ns);
/* Return the number of users. */
size_t accounts_count(const struct clients *clients);

/* Return what the user has consumed in the whole cluster. */
uint64_t account_total(const struct account *account, enum usage usage);
/* Return the name of the user for INFO and the metrics, allocated from `arena`. Bytes that are
 * separators there, or not printable ASCII, are written as %XX. Return NULL if the user has been
 * deleted or has consumed nothing. */
const char *account_label(const struct account *account, struct arena *arena);
