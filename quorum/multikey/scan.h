/* quorum/multikey/scan.h - SCAN: merges pages of keys from R replicas. */
#pragma once

#include "base/map.h"

struct commit;
struct coordinator;
struct env;
struct list_query;
struct message;
struct summary;
struct vnode_layer;
struct vnodes;

/* The SCAN requests of this node, and the range scans that it runs for any SCAN. */
struct key_scans {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct coordinator *coordinator;

    struct map all; /* By id. A struct listing; from 2^40 on, a struct list_scan. */
};

/* Initialize the module. All arguments must outlive it. */
void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct coordinator *coordinator);
void key_scans_release(struct key_scans *scans);
void key_scan_start(struct key_scans *scans, const struct list_query *query, uint64_t token);
/* One owner's part of a page. */
void key_scan_on_page(struct key_scans *scans, uint16_t from, const struct message *listed);
void key_scans_on_member(struct key_scans *scans, uint16_t member, bool live);
/* None ends later than drain_ns. */
void key_scans_drain(struct key_scans *scans);
void key_scans_on_resume(struct key_scans *scans, uint64_t slept_ns);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t key_scans_deadline_ns(const void *context);
void key_scans_on_timer(void *context);
