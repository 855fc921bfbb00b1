/* tests/sim/world/client.h - simulated RESP clients.
 *
 * A client has one connection at a time. Each reply must match its oldest command in flight, and an
 * extra, malformed or impossible reply fails the run. The first `swarm.clients_count` clients run
 * the workload, and the next ones those of check/convergent.h and check/latency.h. Client
 * CLIENTS_AUDIT + i audits node i after the faults end. */
#pragma once

#include "base/arena.h"
#include "node/node.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/sim/faults/swarm.h"

struct sim;
struct sim_client_events;

enum {
    CLIENTS_AUDIT = SIM_CLIENTS_MAX,
    CLIENTS_MAX = SIM_CLIENTS_MAX + SIM_NODES_MAX,
    COMMANDS_MAX = 32, /* Limit on commands in flight per client. */
    COMMAND_KEYS_MAX = 4,
    CLIENT_WAIT_MAX_MS = 20000, /* Time limit for a reply after the faults end. */
};

enum command_kind {
    COMMAND_SETUP, /* HELLO, SELECT */
    COMMAND_OK,    /* A later SELECT, MULTI or UNWATCH, which cannot fail. */
    COMMAND_ECHO,
    COMMAND_BAD, /* An invalid command, which must be rejected. */
    COMMAND_GET,
    COMMAND_SET,
    COMMAND_DEL,
    COMMAND_GETSET,
    COMMAND_SETNX, /* SET NX GET */
    COMMAND_GETDEL,
    COMMAND_INCR,
    COMMAND_EXISTS,
    COMMAND_TTL_UPDATE, /* EXPIRE, PERSIST, GETEX; see tests/sim/check/ttl.h. */
    COMMAND_TTL,
    COMMAND_MGET,
    COMMAND_MSET,
    COMMAND_BULK_WRITE,
    COMMAND_MDEL, /* DEL of several keys. */
    COMMAND_FLUSH,
    COMMAND_DBSIZE,
    COMMAND_KEYS,       /* KEYS * */
    COMMAND_OPERATOR,   /* See tests/sim/faults/recover.h. */
    COMMAND_FALLBACKS,  /* RF.FALLBACKS for the preceding DEL. */
    COMMAND_CONVERGENT, /* See tests/sim/check/convergent.h. */
    COMMAND_TIMED,      /* See tests/sim/check/latency.h. */
    COMMAND_OTHER,      /* From a checker that has its own connections. */
    COMMAND_QUEUED,     /* This kind and those up to COMMAND_BALANCE: check/transactions.h. */
    COMMAND_WATCH,
    COMMAND_WATCHED_MGET,
    COMMAND_LIST_ONE,  /* GET, APPEND or SET outside MULTI. */
    COMMAND_LIST_MANY, /* MGET or MSET. */
    COMMAND_LIST_EXEC,
    COMMAND_TRANSFER,   /* The EXEC of a transfer. */
    COMMAND_TOTAL,      /* MGET of all accounts. */
    COMMAND_BALANCE,    /* GET of one account. */
    COMMAND_COLLECTION, /* This kind and the next three: check/collections.h. */
    COMMAND_COLLECTION_FIELDS,
    COMMAND_COLLECTION_FLUSH,
    COMMAND_COLLECTION_AUDIT,
    COMMAND_CAUSAL_GET,
    COMMAND_CAUSAL_SET,
    COMMAND_CAUSAL_DEL,
};

/* One command in flight. */
struct command {
    enum command_kind kind;
    unsigned keys_count;
    unsigned keys[COMMAND_KEYS_MAX]; /* Index into the workload's keys. */
    size_t ops[COMMAND_KEYS_MAX];    /* Index into the key's history. */
    uint64_t marker;                 /* The number to echo, or the kind of a TTL command. */
    bool must_fail;                  /* An -ERR reply is expected. */
    bool has_token;                  /* The request may be repeated. */
    uint32_t padding_partitions;     /* COMMAND_LIST_EXEC: the mask of those of its further keys. */
    bool is_transaction;             /* Only for COMMAND_TIMED. */
    bool is_regional;                /* The request must not wait for another region. */
    bool is_unrepeatable;   /* COMMAND_OTHER: a causal write, or one of a `quorum` database. */
    unsigned raised_quorum; /* The larger of the R and W that the command asks for, or 0. */
    const char *name;       /* For the report of a failure: a static string, or NULL. */
    uint64_t sent_ns;
};

struct sim_client {
    unsigned index, node;
    enum listener_mode listener_mode;
    bool open, connecting;
    bool resp3;
    unsigned database; /* The database that the next command would use. */
    uint64_t conn;     /* Id of the client's end of the connection. */
    struct resp_client parser;
    struct arena arena;
    struct command commands[COMMANDS_MAX]; /* Ring buffer. */
    unsigned first, count;
    struct sim_client_events *events;
    uint64_t done; /* Number of replies received. */
};

struct sim_clients {
    struct sim_client items[CLIENTS_MAX];
    struct buf out;
};

/* Initialise all clients, disconnected. */
void clients_init(struct sim *sim);

/* Cancel the clients' events and free their memory. */
void clients_release(struct sim *sim);

/* Schedule the workload clients to connect within 100 ms. */
void clients_begin(struct sim *sim);

/* Handle the opening of connection `conn` of client `index`, and send the setup commands. */
void client_on_open(struct sim *sim, unsigned index, uint64_t conn);

/* Parse received bytes and pass each complete reply to the workload. */
void client_on_bytes(struct sim *sim, unsigned index, uint64_t conn, struct bytes bytes);

/* Handle a closed or refused connection. Commands in flight keep an unknown outcome. */
void client_on_closed(struct sim *sim, unsigned index, uint64_t conn);

/* Send `args` and queue a copy of `command` to match with the reply. The client must be connected
 * and have fewer than COMMANDS_MAX commands in flight. */
void client_send(struct sim *sim, struct sim_client *client, const struct command *command,
                 const struct bytes *args, size_t args_count);
/* Send SELECT unless the client already uses `database`. client_send does so for the keys of a
 * command. */
void client_select(struct sim *sim, struct sim_client *client, unsigned database);
/* Close the connection of client `index`, even with commands in flight, and reconnect later. */
void client_drop(struct sim *sim, unsigned index);
/* Schedule client `index` to connect or to send its next command after `delay_ns`. */
void client_wake(struct sim *sim, unsigned index, uint64_t delay_ns);

/* Return whether a wake-up of client `index` is scheduled. */
bool client_is_waking(const struct sim *sim, unsigned index);
/* Return the time limit for a reply in this run. */
uint64_t clients_wait_max_ms(const struct sim *sim);
/* Return whether any client is waiting for a reply. */
bool clients_busy(const struct sim *sim);
