/* node/startup.h - takes a node from EVENT_START to the point where it contacts its peers.
 *
 * The node reads the column families meta, log and hint page by page, and passes each record to its
 * module. It reads none of the data. A store that does
 * not match the options is a fatal error. A store that is inconsistent in itself is corrupt, and
 * the shell replaces it with an empty one. The node then runs the durability check, and makes its
 * id, boot count and actor durable before it issues any dot. */
#pragma once

#include "node/env/event.h"

struct node;

struct startup {
    uint64_t hash_seed;         /* For the hash tables of the keyspace. */
    uint64_t scan_id;           /* Of the page that is being read. */
    const char *corrupt;        /* The first record that could not be decoded, or NULL. */
    bool has_corrupt_file;      /* It hides log entries or hints, and is not reported yet. */
    uint64_t identity_sequence; /* The commit that makes the node's identity durable. */
};

/* Handle EVENT_START: create the keyspace and the client side, and begin to read the store. */
void startup_begin(struct node *node, const struct event_start *event);
/* Return whether the store is being read, in which case every scan belongs to this
 * module. */
bool startup_is_loading(const struct node *node);
/* Load one page of records, and request the next page or finish loading. */
void startup_on_scan(struct node *node, const struct event_disk_scan *page);
/* Stop a starting node that has a password and members which it cannot authenticate
 * (config/secret.h). One that serves only logs that, or one command could stop the whole cluster.
 * Call this function whenever the users have changed. */
void startup_check_secret(struct node *node);
/* Once the node serves, report a corrupt file that the start has met. Call this periodically. */
void startup_report_corrupt_file(struct node *node);
/* Handle EVENT_DURABLE: begin the bootstrap once the node's identity is durable. */
void startup_on_durable(struct node *node, uint64_t sequence);
