/* node/peer/hello.h - the body of the HELLO frame, with which a node introduces itself.
 *
 * The body is a MessagePack map with integer keys. Unknown keys are skipped. Pure. */
#pragma once

#include "node/env/env.h"

enum { HELLO_NONCE_SIZE = 16 };

struct hello {
    struct bytes cluster_name;
    struct bytes bootstrap_hash; /* 16 bytes: the hash of the initial cluster options. */
    struct bytes cluster_id;     /* 16 bytes, or empty before bootstrap. */
    struct bytes node_name, node_id;
    struct bytes nonce; /* HELLO_NONCE_SIZE random bytes, which WIRE_ACCEPT repeats. */
    struct bytes advertise[ADDRESSES_COUNT];
    struct bytes cluster_ip; /* The IP address of the cluster-mode listener, or empty. */
    uint64_t boot, actor;
    uint64_t configuration; /* The number of the sender's latest configuration. */
    uint64_t admitted;      /* The configuration that added the sender; 0 for an initial member. */
    uint64_t shard, shards; /* Always 0 and 1. */
    uint64_t phase;         /* An enum bootstrap_phase. */
    uint64_t transactional; /* options_transactional_databases. */
    uint64_t value_max;     /* max-value-bytes. */
    uint64_t store_epoch;
    uint64_t run_id;
    uint64_t users;     /* The version of the catalog of users that the sender has stored. */
    uint64_t recovered; /* The last commit that the sender found at startup. */
    uint64_t durable;   /* The sender's last durable commit that peers must remember. */
};

/* Append the encoding of `hello` to `out`. */
void hello_encode(const struct hello *hello, struct buf *out);
/* Decode a body; the byte fields of `out` point into it. Return false if the body is malformed, a
 * field is out of range, or a text contains characters that are unsafe to log or display. */
MUST_CHECK bool hello_decode(struct bytes body, struct arena *arena, struct hello *out);
