/* tests/sim/check/transactions.h - the workload of multi-key transactions, and its checks.
 *
 * List keys get APPEND, GET, SET, MGET and MSET, alone and inside MULTI, with and without WATCH,
 * and in Lua scripts. Some requests carry a token, and any client may repeat those. The
 * history must be strictly serializable (tests/lib/checkers/serial.h). Account keys get transfers,
 * which keep the total at zero, and every MGET of all accounts must return that total. */
#pragma once

#include "tests/lib/checkers/serial.h"
#include "tests/sim/world/client.h"

/* A client's progress from WATCH to MULTI. The client sends nothing else meanwhile. */
struct sim_watch {
    uint64_t conn;  /* The connection that watches, or 0. */
    bool confirmed; /* WATCH has succeeded. */
};

/* How the operations of a transaction on lists are sent. */
enum sim_form { FORM_LONE, FORM_MULTI, FORM_SCRIPT };

/* A request with a token, which is the index of its transaction. A repetition must come from a
 * connection of the same kind. */
struct sim_token {
    uint32_t txn;
    enum sim_form form;
    bool resp3;
    enum listener_mode listener_mode;
    uint64_t sent_ns; /* When the request was first sent. */
};

enum { SIM_TOKENS_MAX = 16 };

struct sim_transactions {
    struct sim_token tokens[SIM_TOKENS_MAX]; /* Ring buffer of the latest ones. */
    unsigned tokens_count;
    struct serial_history history;
    struct sim_watch watches[CLIENTS_MAX];
    char unbalanced[200]; /* Describes the first MGET with a wrong total, or is empty. */
};

/* Initialise an empty history. */
void transactions_init(struct sim *sim);

/* Free the history. */
void transactions_release(struct sim *sim);

/* Return whether `client` is between WATCH and MULTI, and so must send no other command. */
bool transactions_is_watching(const struct sim *sim, const struct sim_client *client);

/* Send a random command or transaction on the keys of the class of key index `key`, which is
 * KEY_LIST or KEY_ACCOUNT. */
void transactions_send(struct sim *sim, struct sim_client *client, unsigned key);

/* Send a plain GET of a list or account key. */
void transactions_send_get(struct sim *sim, struct sim_client *client, unsigned key);

/* Record a successful reply. Return false if the reply is invalid for the command. */
bool transactions_on_reply(struct sim *sim, struct sim_client *client,
                           const struct command *command, const struct resp_value *reply);

/* Record an error reply. `refused` means that nothing was applied. */
void transactions_on_error(struct sim *sim, struct sim_client *client,
                           const struct command *command, bool refused);

/* Return the number that stands for the reply to a GET in the audit: 0 for nil. */
uint64_t transactions_audit_value(const struct resp_value *reply);

/* Check the history of the lists and the totals of the accounts, and fail the run if needed. */
void transactions_check(struct sim *sim);
