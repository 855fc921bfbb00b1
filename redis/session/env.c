#include "redis/session/env.h"

#include "base/time_units.h"

const struct cluster_view *clients_view(const struct clients *clients)
{
    return clients->io.view(clients->io.context);
}

struct keyspace *clients_keyspace(const struct clients *clients)
{
    return clients->io.keyspace != NULL ? clients->io.keyspace(clients->io.context) : NULL;
}

const struct dataset_totals *clients_dataset(const struct clients *clients)
{
    static const struct dataset_totals EMPTY = {.bytes = DATASET_EMPTY_BYTES,
                                                .peak_bytes = DATASET_EMPTY_BYTES};
    struct keyspace *keyspace = clients_keyspace(clients);

    return keyspace != NULL ? keyspace_dataset(keyspace) : &EMPTY;
}

bool clients_event_is_long(struct clients *clients)
{
    const uint64_t long_ns = 50 * NS_PER_MS; /* Mere load ends an event after a fifth of this. */

    return clients->work - clients->step_work >= CLIENTS_STEP_WORK ||
           clients_read_clock(clients) >= MAX(clients->now.ns, clients->slice_ns) + long_ns;
}

void clients_begin_slice(struct clients *clients)
{
    clients->step_work = clients->work;
    clients->slice_ns = clients_read_clock(clients);
}

void clients_set_now(struct clients *clients, struct now now)
{
    if (now.ns != clients->now.ns) {
        clients->step_work = clients->work;
    }
    clients->now = now;
}

uint64_t clients_read_clock(struct clients *clients)
{
    clients->clock_ns = clients->io.clock_ns != NULL ? clients->io.clock_ns() : clients->now.ns;
    return clients->clock_ns;
}

void clients_log(const struct clients *clients, enum log_level level, const char *text)
{
    clients->io.log(clients->io.context, level, text);
}

struct causal_token_binding clients_token_binding(const struct clients *clients, struct bytes key)
{
    const struct cluster_view *view = clients_view(clients);
    struct keyspace *keyspace = clients_keyspace(clients);
    uint64_t hlc = keyspace != NULL ? keyspace_hlc(keyspace) : 0;

    return (struct causal_token_binding){
        .cluster_id = view->cluster_id,
        .context_key = view->context_key,
        .key = key,
        .timestamp_max = causal_token_timestamp_max(hlc, clients->now.wall_ms),
    };
}
