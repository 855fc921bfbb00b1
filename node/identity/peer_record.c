#include "node/identity/peer_record.h"

#include "base/coverage.h"
#include "base/mutant.h"
#include "keyspace/membership.h"

#include <stdio.h>

enum { RECORD_FORMAT = 1, RECORD_SIZE = 37, RECORD_ADMITTED_AT = 29 };
/* Every PING can change a commit number, and storing each would keep an idle disk busy. */
enum { STORE_MS = 2000 };

/* -- Storage: 'm' | member index -> format | epoch | boot | run id | commit | admitted. An older
 * version wrote no `admitted`. */

static void store(struct peer_records *records, uint16_t member)
{
    struct peer_record *record = &records->items[member];
    uint8_t name[3] = {'m'}, value[RECORD_SIZE] = {RECORD_FORMAT};

    ASSERT(record->known);
    be16_set(name + 1, member);
    be32_set(value + 1, record->epoch);
    be64_set(value + 5, record->boot);
    be64_set(value + 13, record->run_id);
    be64_set(value + 21, record->commit);
    be64_set(value + RECORD_ADMITTED_AT, records->members->items[member].admitted);
    record->dirty = false;
    records->stored_sequence = keyspace_sequence(records->env->keyspace);
    durability_put_insignificant(records->durability, (struct bytes){name, sizeof(name)},
                                 (struct bytes){value, sizeof(value)});
}

enum err peer_record_load(struct peer_records *records, uint16_t member, struct bytes value)
{
    ASSERT(records->env->state == NODE_LOADING_META);
    if (member >= records->members->count ||
        (value.size != RECORD_SIZE && value.size != RECORD_ADMITTED_AT) ||
        value.data[0] != RECORD_FORMAT) {
        return ERR_MALFORMED;
    }
    uint64_t admitted = value.size == RECORD_SIZE ? be64_at(value.data + RECORD_ADMITTED_AT) : 0;
    if (admitted != records->members->items[member].admitted && !MUTANT(former_records_loaded)) {
        return OK; /* The record is that of a former member with the same index. */
    }
    records->items[member] = (struct peer_record){
        .known = true,
        .has_lasted = true,
        .epoch = be32_at(value.data + 1),
        .boot = be64_at(value.data + 5),
        .run_id = be64_at(value.data + 13),
        .commit = be64_at(value.data + 21),
    };
    return OK;
}

void peer_record_forget_member(struct peer_records *records, uint16_t member)
{
    ASSERT(member_table_is_peer(records->members, member));
    if (!MUTANT(former_record_inherited)) {
        records->items[member] = (struct peer_record){0};
    }
}

void peer_record_flush(struct peer_records *records)
{
    records->store_at_ns = node_env_after_ns(records->env, STORE_MS);
    for (uint16_t i = 0; i < records->members->count; i++) {
        if (records->items[i].dirty) {
            store(records, i);
        }
    }
}

void peer_record_on_tick(struct peer_records *records)
{
    /* While the disk hangs, each further commit would stay in memory. */
    if (records->env->now.ns >= records->store_at_ns &&
        records->stored_sequence <= records->durability->durable) {
        peer_record_flush(records);
    }
}

void peer_record_on_hello(struct peer_records *records, uint16_t member,
                          const struct peer_record *claimed, uint64_t durable)
{
    struct peer_record *record = &records->items[member];

    ASSERT(member_table_is_peer(records->members, member));
    ASSERT(!peer_record_is_rollback(record, claimed));
    if (!record->known || claimed->epoch > record->epoch) {
        record->commit = 0; /* The commits of an earlier store epoch may have been lost. */
    }
    bool is_new =
        !record->known || claimed->epoch != record->epoch || claimed->run_id != record->run_id;
    record->has_lasted = record->has_lasted && !is_new;
    record->known = true;
    record->epoch = claimed->epoch;
    record->boot = claimed->boot;
    record->run_id = claimed->run_id;
    record->commit = MAX(record->commit, durable);
    if (is_new) {
        store(records, member);
    }
}

void peer_record_on_commit(struct peer_records *records, uint16_t member, uint64_t commit)
{
    struct peer_record *record = &records->items[member];

    ASSERT(member_table_is_peer(records->members, member));
    if (record->known && commit > record->commit) {
        record->commit = commit;
        record->dirty = true;
    }
}

/* -- Rollback. */

bool peer_record_is_rollback(const struct peer_record *record, const struct peer_record *claimed)
{
    if (!record->known || claimed->run_id == 0 || MUTANT(rollback_undetected)) {
        return false;
    }
    if (claimed->epoch != record->epoch) {
        return claimed->epoch < record->epoch;
    }
    return claimed->run_id != record->run_id &&
           (claimed->boot <= record->boot || claimed->commit < record->commit);
}

static void send_rollback(struct peer_records *records, struct connection *connection,
                          uint32_t epoch)
{
    const struct peer_record *record = &records->items[connection->member];
    const struct control_rollback rollback = {
        .store_epoch = MAX(record->epoch, epoch), .boot = record->boot, .commit = record->commit};

    ASSERT(record->known);
    node_env_log(records->env, LOG_WARNING,
                 "%s has started from an older copy of its data directory (it had reported boot "
                 "%llu, commit %llu) and must catch up from its peers",
                 member_table_name(records->members, connection->member),
                 (unsigned long long)record->boot, (unsigned long long)record->commit);
    link_send_control(records->links, connection,
                      (struct control){.type = WIRE_ROLLBACK, .rollback = rollback});
}

bool peer_record_check(struct peer_records *records, struct connection *connection,
                       const struct peer_record *claimed)
{
    const struct peer_record *record = &records->items[connection->member];
    uint32_t epoch = keyspace_store_epoch(records->env->keyspace, connection->member);
    bool is_rollback = peer_record_is_rollback(record, claimed);
    /* A duplicate of the member may have announced a higher store epoch through other nodes. The
     * cluster would then ignore everything that this process sends. */
    bool is_superseded = record->known && claimed->run_id != 0 && claimed->epoch < epoch;

    ASSERT(connection->state == CONNECTION_GREETED);
    COVERAGE_MARK(hello_with_stale_store_epoch, is_superseded && !is_rollback);
    if (is_rollback || (is_superseded && !MUTANT(rollback_undetected))) {
        send_rollback(records, connection, epoch);
        return false;
    }
    return true;
}

void peer_record_on_rollback(struct peer_records *records, struct connection *connection,
                             const struct control *control)
{
    const struct control_rollback *rollback = &control->rollback;
    struct durability *durability = records->durability;
    uint16_t member = connection->member;
    uint32_t epoch = rollback->store_epoch;
    char reason[256];

    ASSERT(member_table_is_peer(records->members, member));
    if (epoch < durability->marker.epoch || epoch > DURABILITY_PEER_EPOCH_MAX) {
        return;
    }
    (void)snprintf(reason, sizeof(reason),
                   "the data directory is an older copy: it started at boot %llu and commit %llu, "
                   "but %s has recorded boot %llu and commit %llu",
                   (unsigned long long)records->identity->boot,
                   (unsigned long long)durability->store.commit,
                   member_table_name(records->members, member), (unsigned long long)rollback->boot,
                   (unsigned long long)rollback->commit);
    identity_raise_boot(records->identity, rollback->boot);
    durability_begin_rebuild(durability, epoch + 1, reason);
    actor_replace(records->actor);
    link_close_all(records->links);
}
