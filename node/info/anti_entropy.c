/* node/info/anti_entropy.c - the section # Repair of INFO: what brings replicas together again. */
#include "node/info/info.h"

#include "node/command/clients.h"

typedef unsigned long long ull;

void info_put_repair(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    struct quorum_stats s;

    MAYBE(listener_mode == LISTENER_STANDALONE);
    clients->io.quorum_stats(clients->io.context, &s);
    const struct {
        const char *name;
        uint64_t value;
    } FIELDS[] = {
        {"vnodes_ready", s.syncing[SYNC_NONE]},
        {"vnodes_syncing_truncated", s.syncing[SYNC_TRUNCATED]},
        {"vnodes_syncing_amnesiac", s.syncing[SYNC_AMNESIAC]},
        {"vnodes_syncing_damaged", s.syncing[SYNC_DAMAGED]},
        {"vnodes_joining", s.syncing[SYNC_JOINING]},
        {"vnodes_draining", s.syncing[SYNC_DRAINING]},
        {"vnodes_dropping", s.syncing[SYNC_DROPPING]},
        {"dropped_keys", s.drops_keys},
        {"scrub_compared", s.scrub_compared},
        {"scrub_differing", s.scrub_differing},
        {"scrub_damaged", s.scrub_damaged},
        {"starts_that_missed_records", s.doubts},
        {"scrub_waiting", s.scrub_waiting},
        {"scrub_healed", s.scrub_healed},
        {"scrub_read_partitions", s.patrol_partitions},
        {"scrub_read_bytes", s.patrol_bytes},
        {"scrub_read_differing", s.patrol_differing},
        {"scrub_reading", s.patrol_due},
        {"scrub_unread_s", s.patrol_unread_ms / 1000},
        {"repair_bytes_missed", s.missed_bytes},
        {"repair_bytes_read", s.read_repair_bytes},
        {"repair_bytes_truncated", s.sync_bytes_of[SYNC_TRUNCATED]},
        {"repair_bytes_amnesiac", s.sync_bytes_of[SYNC_AMNESIAC]},
        {"repair_bytes_damaged", s.sync_bytes_of[SYNC_DAMAGED]},
        {"writes_adopted", s.adopted},
        {"writes_in_no_clock", s.unsettled},
        {"counters_folded", s.folded},
        {"syncs_begun", s.syncs_begun},
        {"syncs_ended", s.syncs_ended},
        {"sync_keys", s.sync_keys},
        {"sync_bytes", s.sync_bytes},
        {"sync_chunks", s.sync_chunks},
        {"sync_chunks_again", s.sync_chunks_again},
        {"sync_chunks_sent", s.sync_chunks_sent},
        {"sync_bytes_sent", s.sync_bytes_sent},
        {"sync_refusals", s.sync_refusals},
        {"stale_epoch_messages", s.stale_epoch_messages},
        {"owners_epoch_refusals", s.epochs_refused},
        {"owners_epoch_behind", s.epochs_behind},
        {"clock_entries", s.clock_entries},
        {"clock_entries_max", s.clock_entries_max},
        {"clocks_sent", s.clocks_sent},
        {"digests_sent", s.digests_sent},
        {"digests_differing", s.digests_differing},
        {"states_sent", s.states_sent},
        {"states_joined", s.states_joined},
        {"state_keys", s.state_keys},
        {"state_bytes", s.state_bytes},
    };

    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        buf_printf(out, "%s:%llu\r\n", FIELDS[i].name, (ull)FIELDS[i].value);
    }
    /* Anti-entropy and handoff have no estimate here, but their remaining time is not 0. */
    bool other_work = clients_view(clients)->partitions_behind + s.syncing[SYNC_JOINING] > 0;
    if (s.sync_eta_s == ETA_UNKNOWN || (s.sync_eta_s == 0 && other_work)) {
        buf_printf(out, "sync_eta_s:unknown\r\n");
    } else {
        buf_printf(out, "sync_eta_s:%u\r\n", s.sync_eta_s);
    }
}
