/* quorum/coordinator/operation.h - the interface between the coordinator and one kind of operation.
 *
 * Each kind of operation is one row of the table in operation.c. */
#pragma once

#include "quorum/coordinator/request.h"

/* The input of a decision. It is valid during the current step only. */
struct query_result {
    struct local_record local;
    struct merged merged; /* The local record, merged with the read responses. */
};

/* How a request continues after the query phase. */
enum decision {
    DECISION_READ,           /* Return the merged value, after read repair if that is needed. */
    DECISION_WRITE,          /* Write a new version, if W replicas can accept it. */
    DECISION_WRITE_ADMITTED, /* Write a new version. The operation has checked the replicas. */
    DECISION_REPLY,          /* Return `request->result` and `request->outcome` without writing. */
    DECISION_HANDLED,        /* The operation has replied by itself. The request may have ended. */
};

/* A version to write, and the dots that it replaces. Both point into the request's arena. */
struct new_version {
    struct version version;
    const struct dot *replaced;
    uint32_t replaced_count;
};

struct operation {
    /* Choose how the request continues, and fill in the operation's part of the result. */
    enum decision (*decide)(struct coordinator *coordinator, struct request *request,
                            const struct query_result *found);
    /* Return the version to write, with a new dot. NULL for an operation that never writes. */
    struct new_version (*build)(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found);
    /* Optional: add to `request->write.message`. `updated` is the local record with the new version
     * applied, and is saved afterwards. */
    void (*amend)(struct coordinator *coordinator, struct request *request,
                  const struct query_result *found, struct object *updated);
    bool unmerged; /* `decide` gets the raw responses, and `found->merged` is empty. */
};

/* Return the row of the request's operation. */
const struct operation *operation_of(const struct request *request);

/* Set the fields of `request->result` that describe the stored value. The value itself is copied
 * into the request's arena if the operation returns it. */
void get_fill_result(struct coordinator *coordinator, struct request *request,
                     const struct merged *merged);

/* The `build` step of SET and DEL: a value or a tombstone that replaces every version found. */
struct new_version put_build(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found);
/* Build the operation's version, add it to the local record and to the open batch, and prepare
 * `request->write.message`. The request can no longer be refused afterwards. */
void put_apply(struct coordinator *coordinator, struct request *request,
               const struct operation *operation, const struct query_result *found);
/* Describe the previous value in `request->result`, if the operation reports it. */
void put_report_previous(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found);
/* Return the dots of all versions found that the write may replace, and set `count`. */
struct dot *put_replaced_dots(struct request *request, const struct query_result *found,
                              uint32_t *count);

/* Return true if the context of a causal write covers `version`. */
bool causal_has_seen(const struct op *op, const struct version *version);
/* Return true if an RF.SET would leave more siblings, or more bytes, than a key may have. */
bool causal_exceeds_sibling_limit(const struct coordinator *coordinator,
                                  const struct request *request, const struct object *local);
/* End OP_STEP_QUERY: put what the operation would write in its result. Nothing is applied. */
void put_describe(struct coordinator *coordinator, struct request *request,
                  const struct query_result *found);
/* Return true if the version of OP_STEP_WRITE would not change `local`. */
bool put_is_outranked(const struct request *request, const struct object *local);
