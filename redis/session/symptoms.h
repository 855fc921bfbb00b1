/* redis/session/symptoms.h - notices that this node fails requests or keeps them waiting.
 *
 * A list of known faults misses every fault that is not on it. The verdict of RF.STATUS therefore
 * begins with what clients experience. Each node watches its own requests, and reports its symptoms
 * to the other members (node/cluster/member_health.h). There are three classes:
 *
 *   - *Failing.* The node refuses a connection at max-clients, or answers a request on data with an
 *     error that the client has not caused.
 *   - *Stalled.* The node has held a request for the request timeout, without starting it.
 *   - *Overloaded.* Requests move, but spend the request timeout in queues, or are refused there.
 *
 * A request that has started waits for replicas and disks only until its timeout, and then fails.
 * It waits longer only for an upload or a commit that makes progress, which is no symptom. Neither
 * is the time that other requests spend behind such work.
 *
 * The symptoms are judged once a second. Each failure counts, whereas the waits of one second count
 * once, because one slow moment delays many requests. A class is reported once it has counted twice
 * within a *span*, and until a span has passed without a count. The span is 15 seconds, or twice
 * the request timeout if that is longer. For example, a failure at 12:00:00 raises nothing. A
 * second one at 12:00:10 makes the node failing until 12:00:25. Pure. */
#pragma once

#include "redis/session/env.h"
#include "redis/session/timing.h"

/* A set of symptoms has one bit for each. The numbers are on the wire, so a new one comes last. */
enum symptom {
    SYMPTOM_TRYAGAIN, /* This and the next six: errors with that prefix. */
    SYMPTOM_UNCERTAIN,
    SYMPTOM_BUSY,
    SYMPTOM_MISCONF,
    SYMPTOM_LOADING,
    SYMPTOM_CLUSTERDOWN,
    SYMPTOM_OOM,
    SYMPTOM_NO_CONNECTION, /* A connection was refused at max-clients. */
    SYMPTOM_PAUSED,        /* This and the next three: what has held a request. */
    SYMPTOM_EVICTION,
    SYMPTOM_PUBLISHING,
    SYMPTOM_EVENT_LOOP,
    SYMPTOM_QUEUEING,
    SYMPTOM_SHEDDING,
    SYMPTOMS_COUNT,
};

enum symptom_class {
    SYMPTOM_CLASS_FAILING,
    SYMPTOM_CLASS_STALLED,
    SYMPTOM_CLASS_OVERLOADED,
    SYMPTOM_CLASSES_COUNT,
};

/* Return the class of a symptom. */
enum symptom_class symptom_class_of(enum symptom symptom);

/* Return a new clients->symptoms. */
struct symptoms *symptoms_new(void);
/* Free clients->symptoms. */
void symptoms_free(struct clients *clients);

/* Record one occurrence of a symptom. */
void symptoms_note(struct clients *clients, enum symptom symptom);
/* Judge the latest error reply of the node, which `call` has got for `command`. Several errors of
 * one request, as within EXEC, count once. */
void symptoms_on_error(const struct call *call, const struct command *command);
/* Judge the waits of a request that has ended after `duration`. */
void symptoms_on_done(const struct call *call, const struct call_duration *duration);
/* Record that an upload or a slow commit has made progress. */
void symptoms_on_progress(struct clients *clients);
/* Judge the wait of a session whose client has left. Clients with a short timeout leave before any
 * of their requests has waited for the request timeout. */
void symptoms_on_left(const struct session *session);

/* Examine the sessions that wait, and judge what was recorded since the last time. Call this
 * function at least once a second. More frequent calls are ignored. */
void symptoms_sample(struct clients *clients);
/* Return the set of symptoms that this node has at the monotonic time `now_ns`. */
uint32_t symptoms_at(const struct clients *clients, uint64_t now_ns);
