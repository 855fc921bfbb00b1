#include "redis/command/admin/scrub.h"

#include "redis/session/invocation.h"
#include "ring/slot.h"

/* Parse [first [last]], which selects all slots, one slot or a range. Return false after replying
 * with an error. */
static bool slots_parse(struct invocation *in, uint32_t *first, uint32_t *last)
{
    int64_t from = 0, to = SLOTS_COUNT - 1;

    if (in->argc > 3) {
        (void)invocation_syntax_error(in);
        return false;
    }
    if (in->argc > 1 && !invocation_parse_i64(in, in->argv[1], &from)) {
        return false;
    }
    if (in->argc == 2) {
        to = from;
    }
    if (in->argc > 2 && !invocation_parse_i64(in, in->argv[2], &to)) {
        return false;
    }
    if (from < 0 || to >= SLOTS_COUNT || from > to) {
        reply_error(&in->reply, "ERR slots must be from 0 to 16383, with first <= last");
        return false;
    }
    *first = (uint32_t)from;
    *last = (uint32_t)to;
    return true;
}

static void put_number(struct reply *reply, const char *name, uint64_t value)
{
    reply_bulk_text(reply, name);
    reply_integer(reply, (int64_t)value);
}

/* Summarize a result. "identical-here" means that this node is not a replica of all the slots. */
static const char *verify_state(const struct verify_result *result)
{
    if (result->has_corrupt_file) {
        return "corrupt-file";
    }
    if (result->differing > 0) {
        return "differing";
    }
    if (result->unknown > 0 || result->identical == 0) {
        return "unknown";
    }
    return result->elsewhere > 0 ? "identical-here" : "identical";
}

enum run run_rf_verify(struct invocation *in)
{
    struct verify_result result;
    uint32_t first, last;

    if (!slots_parse(in, &first, &last)) {
        return RUN_REPLIED;
    }
    in->clients->io.verify(in->clients->io.context, first, last, &result);
    reply_map(&in->reply, 12);
    reply_bulk_text(&in->reply, "state");
    reply_bulk_text(&in->reply, verify_state(&result));
    put_number(&in->reply, "identical", result.identical);
    put_number(&in->reply, "differing", result.differing);
    put_number(&in->reply, "unknown", result.unknown);
    put_number(&in->reply, "elsewhere", result.elsewhere);
    put_number(&in->reply, "oldest-ms", result.oldest_ms);
    put_number(&in->reply, "since-scrub-ms", result.oldest_scan_ms);
    put_number(&in->reply, "scrubbing", result.reading);
    put_number(&in->reply, "damaged", result.rebuilding);
    uint32_t named = MIN(result.differing, (uint32_t)VERIFY_SLOTS_MAX);
    reply_bulk_text(&in->reply, "differing-slots");
    reply_array(&in->reply, named);
    for (uint32_t i = 0; i < named; i++) {
        reply_integer(&in->reply, result.slots[i]);
    }
    put_number(&in->reply, "busy", result.busy);
    put_number(&in->reply, "comparing", result.comparing);
    return RUN_REPLIED;
}

enum run run_rf_scrub(struct invocation *in)
{
    uint32_t first, last;

    if (!slots_parse(in, &first, &last)) {
        return RUN_REPLIED;
    }
    uint32_t partitions = clients_view(in->clients)->place->partitions_count;
    reply_integer(&in->reply, in->clients->io.scrub(in->clients->io.context,
                                                    slot_partition((uint16_t)first, partitions),
                                                    slot_partition((uint16_t)last, partitions)));
    return RUN_REPLIED;
}

enum run run_rf_repair(struct invocation *in)
{
    uint32_t first, last, started = 0;

    if (!slots_parse(in, &first, &last)) {
        return RUN_REPLIED;
    }
    uint32_t partitions = clients_view(in->clients)->place->partitions_count;
    uint32_t end = slot_partition((uint16_t)last, partitions);
    for (uint32_t p = slot_partition((uint16_t)first, partitions); p <= end; p++) {
        started += in->clients->io.repair(in->clients->io.context, (uint16_t)p);
    }
    reply_integer(&in->reply, started);
    return RUN_REPLIED;
}
