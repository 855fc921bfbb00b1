#include "redis/command/admin/compact.h"

#include "redis/info/audit.h"
#include "redis/session/invocation.h"

enum run run_rf_compact(struct invocation *in)
{
    static const char *const STATES[] = {
        [COMPACTION_NONE] = "none",         [COMPACTION_RUNNING] = "running",
        [COMPACTION_DONE] = "done",         [COMPACTION_CANCELLED] = "cancelled",
        [COMPACTION_NO_SPACE] = "no-space", [COMPACTION_FAILED] = "failed",
    };
    const struct clients_io *io = &in->clients->io;
    bool starts = bytes_equal_nocase(in->argv[1], "start");

    if (starts || bytes_equal_nocase(in->argv[1], "cancel")) {
        io->compact(io->context, starts);
    } else if (bytes_equal_nocase(in->argv[1], "status")) {
        audit_omit(in->call);
    } else {
        return invocation_syntax_error(in);
    }
    const struct compaction_report *report = &io->shell_stats(io->context)->compaction;
    reply_map(&in->reply, 4);
    reply_bulk_text(&in->reply, "state");
    reply_bulk_text(&in->reply, STATES[report->state]);
    reply_bulk_text(&in->reply, "done-bytes");
    reply_integer(&in->reply, (int64_t)report->done_bytes);
    reply_bulk_text(&in->reply, "total-bytes");
    reply_integer(&in->reply, (int64_t)report->total_bytes);
    reply_bulk_text(&in->reply, "freed-bytes");
    reply_integer(&in->reply, (int64_t)report->freed_bytes);
    return RUN_REPLIED;
}
