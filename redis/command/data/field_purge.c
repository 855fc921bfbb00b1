/* redis/command/data/field_purge.c - the transactions of active expiry that remove hash fields. */
#include "redis/command/data/field_purge.h"

#include "quorum/record/key.h"
#include "redis/rdb/scalar.h"
#include "redis/session/keyspace_events.h"
#include "redis/types/effects.h"
#include "redis/types/program.h"

void field_purge_put_program(const struct clients *clients, struct bytes key, int64_t until_ms,
                             uint64_t size, struct buf *program)
{
    char digits[2][RDB_INTEGER_TEXT_SIZE];
    struct key_parts parts;

    program_begin(program, &(struct program_header){
                               .resp = 2, .notify_events = keyspace_events_enabled(clients)});
    if (key_decode(key, &parts) == OK) {
        const struct bytes argv[] = {BYTES_LITERAL("RF.HPURGE"), parts.user,
                                     rdb_format_integer(until_ms, digits[0]),
                                     rdb_format_integer((int64_t)size, digits[1])};
        program_add(program, parts.database, argv, ARRAY_COUNT(argv));
    }
}

struct purge_result field_purge_on_result(struct clients *clients, const struct txn_result *outcome)
{
    struct purge_result purged = {0};
    struct program_output parsed;
    struct program_result result;
    struct side_effect effect;
    struct publisher publisher = pubsub_begin(clients, NULL, outcome->publication);

    if (!program_output_parse(outcome->output, &parsed) || parsed.outcome != PROGRAM_RAN) {
        return purged;
    }
    struct reader results = reader_of(parsed.body);
    if (!program_next_result(&results, &result)) {
        return purged;
    }
    for (struct reader in = reader_of(result.effects); effects_next(&in, &effect);) {
        if (effect.kind == EFFECT_EVENT) {
            keyspace_events_publish(&publisher, (uint32_t)effect.number, effect.first, effect.tag,
                                    effect.second);
        } else if (effect.kind == EFFECT_EXPIRED_FIELDS) {
            purged.removed_count += effect.number;
        }
    }
    pubsub_end(&publisher);
    clients->stats.expired_fields += purged.removed_count;
    purged.has_more = bytes_equal(result.reply, BYTES_LITERAL(":1\r\n"));
    return purged;
}
