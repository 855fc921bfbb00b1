/* redis/command/data/purge.c - the background transactions of expiry and eviction. */
#include "redis/command/data/purge.h"

#include "base/mutant.h"
#include "quorum/record/key.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/outbox.h"
#include "redis/pubsub/pubsub.h"
#include "redis/rdb/scalar.h"
#include "redis/types/effects.h"
#include "redis/types/program.h"

static void put_header(const struct clients *clients, const struct purge *purge,
                       struct buf *program)
{
    bool evicts = purge->kind == PURGE_EVICTED_KEY;
    struct key_parts parts;
    struct buf watches;

    buf_init(&watches, SIZE_MAX);
    for (; purge != NULL && evicts && !MUTANT(eviction_ignores_change); purge = purge->next) {
        if (key_decode(purge->key, &parts) == OK) {
            program_add_watch(&watches,
                              &(struct program_watch){parts.database, parts.user, *purge->stamp});
        }
    }
    /* purge_on_result learns of an eviction from its event, so the program must report that even
     * if it is not to be published. */
    uint32_t events = keyspace_events_enabled(clients) | (evicts ? NOTIFY_EVICTED : 0);
    program_begin(program, &(struct program_header){
                               .resp = 2, .notify_events = events, .watches = buf_bytes(&watches)});
    buf_release(&watches);
}

void purge_put_program(const struct clients *clients, const struct purge *purge,
                       struct buf *program)
{
    char digits[2][RDB_INTEGER_TEXT_SIZE];
    bool evicts = purge->kind == PURGE_EVICTED_KEY;
    struct key_parts parts;

    put_header(clients, purge, program);
    for (; purge != NULL; purge = purge->next) {
        if (key_decode(purge->key, &parts) != OK) {
            continue;
        }
        const struct bytes argv[] = {bytes_of(evicts ? "RF.EVICT" : "RF.HPURGE"), parts.user,
                                     rdb_format_integer(purge->until_ms, digits[0]),
                                     rdb_format_integer((int64_t)purge->size, digits[1])};
        program_add(program, parts.database, argv, evicts ? 2 : ARRAY_COUNT(argv));
    }
}

struct purge_result purge_on_result(struct clients *clients, const struct txn_result *outcome)
{
    struct purge_result purged = {0};
    struct program_output parsed;
    struct program_result result;
    struct side_effect effect;

    if (!program_output_parse(outcome->output, &parsed) || parsed.outcome != PROGRAM_RAN) {
        return purged;
    }
    struct reader results = reader_of(parsed.body);
    while (program_next_result(&results, &result)) {
        for (struct reader in = reader_of(result.effects); effects_next(&in, &effect);) {
            if (effect.kind == EFFECT_EVENT) {
                purged.evicted_count += effect.number == NOTIFY_EVICTED;
            } else if (effect.kind == EFFECT_EXPIRED_FIELDS) {
                clients->stats.expired_fields += effect.number;
            }
        }
        purged.has_more = bytes_equal(result.reply, BYTES_LITERAL(":1\r\n"));
    }
    outbox_publish(clients,
                   &(struct outgoing){.results = parsed.body, .order = outcome->publication});
    return purged;
}
