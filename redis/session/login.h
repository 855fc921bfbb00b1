/* redis/session/login.h - authentication state, with limits on connections and password guessing.
 *
 * Only authenticated connections count against max-clients. Unauthenticated connections use the
 * free slots and 32 extra ones; beyond that, a new connection displaces the oldest of them.
 *
 * A full node must still admit its operator, whose address and password can be those of any other
 * client. A connection for which there is no slot therefore *waits* in one of the extra slots. It
 * may log in with a HELLO that ends with SETNAME LOGIN_OPERATOR_NAME. It is refused if it sends
 * anything else, or nothing for half a second.
 *
 * A connection counts toward its user's max-connections from its AUTH, or else from its first other
 * command. A connection that is about to authenticate is thus never taken for one of "default".
 *
 * Each wrong password adds a second to a leaky bucket for its source address. While the bucket
 * holds more than 10 seconds, attempts from that address are delayed before the password is
 * checked, so that a fast reply does not reveal the right password. Pure. */
#pragma once

#include "base/base.h"
#include "base/list.h"

#define LOGIN_FULL_ERROR "ERR max number of clients reached"
#define LOGIN_USER_FULL_ERROR LOGIN_FULL_ERROR " for this user (max-connections)"

/* The subcommands of `ringfort` connect to a loopback address from LOGIN_CLI_ADDRESS. A connection
 * from there or with the name LOGIN_OPERATOR_NAME claims to be an operator's, which any client can
 * do. It is one while it is logged in as a user who may run RF.STATUS, and may then use
 * LOGIN_CLI_SLOTS slots beyond max-clients. */
#define LOGIN_CLI_ADDRESS "127.255.82.70"
#define LOGIN_OPERATOR_NAME "ringfort-admin"
enum { LOGIN_CLI_SLOTS = 8 };

struct acl_user;
struct clients;
struct session;

struct session_login {
    bool authenticated;
    bool is_counted;             /* The session counts toward max-connections of its user. */
    bool delay_over;             /* The delay has passed, so one password may be checked. */
    unsigned failures;           /* Wrong passwords, up to the number that lengthens the delay. */
    uint64_t retry_ns;           /* The earliest time for the delayed attempt. */
    struct login_source *source; /* The bucket of its address; NULL before the first attempt. */
    bool claims_operator;
    bool is_operator;       /* It has logged in as a user for whom that claim holds. */
    uint64_t wait_until_ns; /* When the session stops waiting for a slot. */
    struct list unauthenticated_link, delayed_link, waiting_link;
};

/* Return a new clients->logins. */
struct logins *login_new(struct clients *clients);
/* Free clients->logins. */
void login_free(struct clients *clients);
/* Initialize session->login, and assign the user as login_reset does. The session waits for a slot
 * until login_admit succeeds. */
void login_attach(struct session *session);
/* Remove the session from all lists of this module, and stop counting it. */
void login_detach(struct session *session);

/* Return true if the session has authenticated, or if the default user needs no password. */
bool login_is_authenticated(const struct session *session);
/* Set the session's user, and record whether it has authenticated. */
void login_set(struct session *session, struct acl_user *user, bool authenticated);
/* Return the session to the default user, authenticated only if that user needs no password. */
void login_reset(struct session *session);

/* Return true if `address` (host:port) is that of a subcommand on this machine. */
bool login_is_subcommand(const char *address);
/* Return `address` (host:port) without its port. */
struct bytes login_host_of(struct bytes address);
/* Note a command of a session that is not counted yet, which may claim to be an operator's. Return
 * false if the command must be refused because of max-clients. */
bool login_on_command(struct session *session, const struct bytes *argv, uint32_t argc);
/* Return true if max-clients allows the session to be logged in as `user`. */
bool login_has_slot(const struct session *session, const struct acl_user *user);
/* Return true if the session does not wait for a slot, or has just got one. */
bool login_admit(struct session *session);
/* Return the session that has waited longest for a slot, or NULL. */
struct session *login_first_waiting(const struct clients *clients);
/* Return true if clients other than operators take all slots, or login_note_full was called in the
 * last five seconds. */
bool login_is_full(const struct clients *clients);
/* Note that a client has been refused because of max-clients, which is also a symptom. */
void login_note_full(struct clients *clients);
/* Keep login_is_full true for a while if all slots are taken now. Call once a second. */
void login_on_stats(struct clients *clients);
/* Return true if max-connections of `user` allows this session to be one of its connections. */
bool login_user_has_slot(struct session *session, const struct acl_user *user);
/* Count the session as a connection of its user, until it is closed or login_set is called. This
 * ends its wait, so it must have a slot. */
void login_count(struct session *session);
/* Return the unauthenticated or waiting session that must be closed before another connection is
 * accepted, or NULL if none has to be. */
struct session *login_displaced(const struct clients *clients);
/* Return the unauthenticated sessions, oldest first, linked by login.unauthenticated_link. */
const struct list *login_unauthenticated(const struct clients *clients);

/* Return true if a password of this session may be checked now. */
bool login_may_try(struct session *session);
/* Return false if login_may_try. Otherwise queue the session until its delay ends and return true.
 */
bool login_must_wait(struct session *session);
/* Record the result of a password check. */
void login_on_tried(struct session *session, bool succeeded);
