/* quorum/record/outcome.h - how an operation, a transaction or one of its steps has ended. */
#pragma once

/* Only DONE and UNCERTAIN can have applied anything. The numbers are on the wire.
 * redis/session/outcome.c has the error that a client gets for each. */
enum outcome {
    OUTCOME_DONE,              /* This includes a program that has aborted itself. */
    OUTCOME_NO_QUORUM,         /* Too few replicas are reachable, or able to serve the key. */
    OUTCOME_UNCERTAIN,         /* All writes may have been applied, or may still be, or none. */
    OUTCOME_BUSY,              /* A queue is full, or a node is stopping. */
    OUTCOME_UNREADABLE,        /* Too few replicas can read their copy. */
    OUTCOME_TOO_MANY_SIBLINGS, /* The write would exceed the sibling limit. */
    OUTCOME_DISK_FULL,         /* The coordinator or too many replicas lack disk space. */
    OUTCOME_SIBLINGS,          /* An update has found concurrent siblings. */
    OUTCOME_NOT_INTEGER,       /* This and the next three: errors of OP_INCREMENT. */
    OUTCOME_OVERFLOW,
    OUTCOME_NOT_FLOAT,
    OUTCOME_NOT_FINITE,
    OUTCOME_WRONG_TYPE,   /* An operation on strings has found a collection. */
    OUTCOME_BLOCKED,      /* A key is locked by a transaction that lacks a quorum. */
    OUTCOME_CONFLICT,     /* A new attempt, with records that are read again, may succeed. */
    OUTCOME_KEYS_LIMIT,   /* The program exceeds txn-max-keys. */
    OUTCOME_SIZE_LIMIT,   /* The program exceeds txn-max-bytes. */
    OUTCOME_TIME_LIMIT,   /* The transaction did not commit within txn-max-time-ms. */
    OUTCOME_NO_MEMORY,    /* Other commands hold the node's memory budget. */
    OUTCOME_MEMORY_LIMIT, /* The program needs more of that budget than one command gets. */
    OUTCOME_SCRIPT_LOST,  /* The node that ran a long script is lost, and may have failed by it. */
    OUTCOME_SLOW_QUORUM,  /* Enough replicas are reachable, but they did not respond in time. */
    OUTCOME_CLIENT_LEFT,  /* The cut-off of the client has passed (cutoff.h). Never on the wire. */
    OUTCOME_DISPUTED,     /* The clocks disagree on the expiry of a key. Never on the wire. */
    OUTCOME_POSTPONED,    /* See txn_request.output_max. Never on the wire. */
    OUTCOME_END,          /* One past the last outcome. */
};

/* A peer closes the connection if a message has a later outcome. */
#define OUTCOME_FOR_PEER_MAX OUTCOME_SCRIPT_LOST

/* Return true if too few replicas have responded, whether they are missing or slow. */
static inline bool outcome_lacks_responses(enum outcome outcome)
{
    return outcome == OUTCOME_NO_QUORUM || outcome == OUTCOME_SLOW_QUORUM;
}

/* Return the outcome to report to a peer. A peer reaches other members than this node does, so it
 * decides for itself whether a quorum is missing or slow. It also has a clock of its own. */
static inline enum outcome outcome_for_peer(enum outcome outcome)
{
    return outcome_lacks_responses(outcome) || outcome == OUTCOME_DISPUTED ? OUTCOME_NO_QUORUM
                                                                           : outcome;
}
