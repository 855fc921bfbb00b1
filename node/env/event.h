/* node/env/event.h - the events that enter a step of the node, and the effects that leave it.
 *
 * node/node.h states the contract of a step. */
#pragma once

#include "base/bytes.h"
#include "node/config/options.h"
#include "storage/storage.h"

enum face {
    FACE_PLAIN,   /* client-listen: what a standalone Redis looks like. */
    FACE_CLUSTER, /* cluster-listen: what a Redis Cluster looks like. */
};

/* What the shell knows and the core reports (INFO, status). Sent about once a second. */
struct shell_stats {
    uint64_t resident_bytes, cpu_user_us, cpu_system_us, disk_free_bytes;
    uint64_t machine_bytes; /* Memory of the machine. */
    uint32_t process_id;
    uint64_t syscalls_read, syscalls_write, syncs; /* Issued by the shell since the start. */
    uint64_t slice_us_max; /* For so long nobody was answered or heard, at most. */
    struct storage_stats storage;
};

/* What the file `anchor` beside the store says: the store must be at least there. Made by the core
 * with every commit, written by the shell once that commit is durable. See
 * node/identity/durability_check.c. */
struct anchor {
    uint8_t node_id[16], cluster_id[16];
    char name[64];
    bool formed;   /* cluster_id is set: something may have been acknowledged. */
    bool accepted; /* By `ringfort recover`: what is there is the truth. */
    uint32_t epoch;
    uint64_t boot;
    uint64_t commit, hash; /* The last commit, and the hash over all of them. */
    uint8_t machine[16];   /* The machine's boot id, all 0 if unknown. */
};

/* The last commit that a process made, as it noted it outside of the store (node/io/commit_shm.h).
 */
struct witness {
    uint64_t commit, hash; /* As in the anchor; 0: nothing is known. */
};

/* The agreed configuration in the meta family. The name sorts first: all else is read in its light.
 */
#define NODE_CONFIGURATION_RECORD "CONFIGURATION"

enum event_type {
    EVENT_START,          /* First, once. Uses seed, anchor, witness, machine, configuration. */
    EVENT_STOP,           /* Orderly stop: finish what runs, mark the directory clean. */
    EVENT_TURN,           /* The loop's turn ends: close the open batch. */
    EVENT_TIMER,          /* effects->deadline_ns has come. */
    EVENT_CLIENT_OPEN,    /* id, face, address. */
    EVENT_CLIENT_BYTES,   /* id, bytes: the next piece of the client's stream, any size. */
    EVENT_CLIENT_ENDED,   /* id: it sends nothing more, and may still read replies. */
    EVENT_CLIENT_CLOSED,  /* id. Not sent for a client that the core closed. */
    EVENT_CLIENT_BLOCKED, /* id, sequence: so many bytes of replies are unread, more than
                             client-pause-bytes; 0: less than half of that. */
    EVENT_PEER_OPEN,      /* id, member (dialed) or MEMBER_NONE (accepted), address, own. */
    EVENT_PEER_FAILED,    /* member, words: a dial did not succeed. On: its machine says that nobody
                             listens there. */
    EVENT_PEER_BYTES,     /* id, bytes. */
    EVENT_PEER_CLOSED,    /* id. Not sent for a connection that the core closed. */
    EVENT_PEER_BLOCKED, /* id, on: the connection's out-queue passed its bound, or fell below half.
                         */
    EVENT_PEER_PORT,    /* err: what came of a PEER_LISTEN; ERR_NOT_FOUND: it was not free. */
    EVENT_PEER_UDP,     /* address, bytes: came by UDP, from anybody. */
    EVENT_PAGE,         /* bytes: the path that somebody asks for by HTTP. */
    EVENT_DISK_READ,    /* id, err, bytes: a DISK_READ is done. */
    EVENT_DISK_SCAN,    /* id, err, entries, entries_count, more. */
    EVENT_DURABLE,      /* sequence: every commit up to it is durable. */
    EVENT_STATS,        /* stats. */
};

enum {
    MEMBER_NONE = 0xffff,
    /* Of the data directory. 1 had pieces of large values in the store itself; what it says of
     * anything else is the same. */
    NODE_FORMAT_VERSION = 2,
    /* Accepted connections of peers that have not proved yet who they are; one more and the oldest
     * goes. The shell leaves room for all of them. */
    PEER_STRANGERS_MAX = 64,
};

struct event {
    enum event_type type;
    uint64_t now_ns; /* Monotonic; never falls. */
    int64_t wall_ms; /* Unix time; may jump. */
    uint64_t id;     /* Client, peer connection or disk request. Never reused in one run. */
    enum face face;
    uint16_t member;
    bool on;
    bool more;
    enum err err; /* Disk: OK, ERR_NOT_FOUND, ERR_IO or ERR_CORRUPT. */
    uint64_t sequence;
    struct bytes bytes;
    const char *address; /* "127.0.0.1:51234" of the other end. */
    const char *own;     /* The same of this end; NULL: unknown. */
    const char *words;   /* Why, for the log; a constant, or NULL. */
    const struct storage_entry *entries;
    size_t entries_count;
    const uint8_t *seed; /* 32 random bytes from getrandom(2). */
    const struct shell_stats *stats;
    const struct anchor *anchor;   /* NULL: there is none, or it is damaged. */
    const struct witness *witness; /* NULL: there is none. */
    const uint8_t *machine;        /* 16 bytes that change when the machine boots; NULL: unknown. */
    struct bytes configuration; /* Of the cluster that takes us in; empty: what the store says, or
                                   the options. */
};

enum effect_type {
    /* id, bytes: append to the client's stream. On: a message of what it subscribed to begins, and
     * sequence bytes of it come with the next effects. */
    EFFECT_CLIENT_SEND,
    EFFECT_CLIENT_CLOSE, /* id: close once everything sent before has left. */
    EFFECT_CLIENT_PAUSE, /* id, on: stop (or go on) reading from this client. */
    EFFECT_PEER_LISTEN,  /* Open the peer port, which was not needed so far: EVENT_PEER_PORT. On: if
                            it is free. */
    EFFECT_PEER_DIAL,    /* member, address: answered by EVENT_PEER_OPEN or EVENT_PEER_FAILED. */
    EFFECT_PEER_SEND,    /* id, bytes. */
    EFFECT_PEER_UDP,     /* member, address, bytes: a datagram; may get lost, nobody is told. */
    EFFECT_PEER_CLOSE,   /* id; on: at once, even if something is unsent. */
    EFFECT_PAGE,         /* sequence: the status, bytes: answer the EVENT_PAGE of this step. */
    EFFECT_DISK_READ,    /* id, family, key: read one record. */
    EFFECT_DISK_SCAN,    /* id, range. Sees all commits emitted before it. */
    EFFECT_DISK_PUT,     /* family, key, bytes: into the open batch. */
    EFFECT_DISK_DELETE,  /* family, key: into the open batch. */
    EFFECT_DISK_COMMIT,  /* sequence, anchor: write the batch, sync, write the anchor, then
                            EVENT_DURABLE. */
    EFFECT_DISK_DAMAGED, /* text: what cannot be read. Put the store aside and start again with an
                            empty one: at once, while loading; on: after an orderly stop. */
    /* text: where a member serves clients. After an orderly stop start again, as with `join`. */
    EFFECT_JOIN,
    EFFECT_LOG,     /* level, text; on: a change of state, not to be merged with the same words. */
    EFFECT_STOPPED, /* After EVENT_STOP: nothing is left to do; close and exit 0. */
    EFFECT_FATAL,   /* text: the node must not go on; print and exit 1. */
};

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERROR };

struct effect {
    enum effect_type type;
    enum storage_family family;
    enum log_level level;
    uint16_t member;
    bool on;
    uint64_t id;
    uint64_t sequence;
    struct bytes key;
    struct bytes bytes;
    struct storage_range range;
    const struct anchor *anchor;
    const char *text;    /* A log line, a fatal error, or an address to dial. */
    struct refbuf *share; /* CLIENT_SEND: where `bytes` lie, and may stay; or NULL. */
};

struct effects {
    const struct effect *items; /* In the order in which they must be carried out. */
    size_t count;
    uint64_t deadline_ns; /* When EVENT_TIMER is wanted; UINT64_MAX: never. */
    bool turn;            /* EVENT_TURN will write something; else it may be left out. */
};
