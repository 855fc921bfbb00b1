#include "redis/command/admin/flushed.h"

#include "keyspace/undo/kept_flush.h"
#include "redis/acl/acl.h"
#include "redis/info/audit.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "ring/slot.h"

enum run run_rf_flushed(struct invocation *in)
{
    const struct acl_sight all = {.databases = (1U << QUORUM_DATABASES) - 1,
                                  .value_group = "string"};
    int64_t partition = 0, number = 0;

    if (in->command->variant == KEPT_SCAN && !acl_may_see(in->session->user, all)) {
        reply_error(&in->reply, "NOPERM RF.FLUSHED SCAN needs permission to GET all keys (%R~*), "
                                "and to select every database");
        audit_on_refused(in->call, BYTES_LITERAL(""));
        return RUN_REPLIED;
    }
    if ((in->argc > 2 && !bytes_to_i64(in->argv[2], &partition)) ||
        (in->argc > 3 && !bytes_to_i64(in->argv[3], &number)) || partition < 0 ||
        partition >= SLOTS_COUNT || number < 0) {
        reply_error(&in->reply, "ERR value is not an integer or out of range");
        return RUN_REPLIED;
    }
    const struct kept_request request = {(enum kept_action)in->command->variant,
                                         (uint32_t)partition, (uint64_t)number,
                                         invocation_arg(in, 4), invocation_arg(in, 5)};
    return operation_run_encoded(
        in, (struct cluster_query){CLUSTER_QUERY_FLUSHED, .flushed = &request});
}
