/* node/peer/control.h - the messages that nodes exchange about connections, the cluster and
 * pub/sub.
 *
 * control_table.h declares each message. A message borrows its arrays and bytes. Pure. */
#pragma once

#include "base/schema.h"
#include "node/env/env.h"
#include "node/env/member_table.h"
#include "quorum/record/key.h"
#include "redis/host/cluster_view.h"
#include "ring/membership/paxos.h"
#include "ring/slot.h"

enum { HELLO_NONCE_SIZE = 16 };

enum wire_type {
#define CONTROL_OF(number, NAME, ...) WIRE_##NAME = number,
#include "node/peer/control_table.h"
};

#define SCHEMA_FIELD(member, ...) member
#define STRUCT SCHEMA_DECLARE
#include "node/peer/control_table.h"

/* Only the member of the union that belongs to `type` is valid. */
struct control {
    enum wire_type type;
    uint16_t flags;   /* The sender's status, which link_send_control sets. */
    uint64_t request; /* A response repeats that of its request. */
    union {
#define CONTROL_OF(number, NAME, name, tag, ...) struct tag name;
#include "node/peer/control_table.h"
    };
};

enum { CONTROL_BODY_OFFSET = offsetof(struct control, hello) };

/* Return the schema of a type's body, or NULL if the number is not that of a control message. */
const struct schema *control_schema(unsigned type);
/* Append the body. The frame header has the other members. */
void control_encode(const struct control *control, struct buf *out);
/* Decode a body into `control`, whose type is set and whose body is zeroed. Arrays are allocated
 * from `arena`, and bytes point into `encoded`. Return false if the input is malformed, or breaks a
 * limit or check of the table. */
MUST_CHECK bool control_decode(struct bytes encoded, struct arena *arena, struct control *control);
/* Copy a message and all that it borrows into `arena`. */
struct control *control_copy(const struct control *control, struct arena *arena);
