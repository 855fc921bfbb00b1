/* node/info/gossip.c - the gossip state of each member, for INFO and RF.STATUS. */
#include "node/info/gossip.h"

#include "node/info/status.h"

#include <stdio.h>
#include <string.h>

typedef unsigned long long ull;

static const char *state_name(const struct verdict *verdict)
{
    static const char *const NAMES[] = {
        [RUMOR_ALIVE] = "alive",
        [RUMOR_SUSPECT] = "suspect",
        [RUMOR_DEAD] = "dead",
        [RUMOR_LEFT] = "stopped",
    };

    return verdict->is_known ? NAMES[verdict->state] : "unknown";
}

void info_put_verdict(const struct verdict *verdict, struct buf *out)
{
    char age[24];

    buf_printf(out, "%s", state_name(verdict));
    if (verdict->state != RUMOR_ALIVE) {
        info_age_text(verdict->since_ms, age);
        buf_printf(out, " for %s", age);
    }
    if (verdict->accusers[0] != '\0') {
        buf_printf(out, ", reported by %s", verdict->accusers);
    }
}

void info_put_verdict_json(const struct verdict *verdict, struct buf *out)
{
    buf_printf(out, "\"gossip\":\"%s\",\"gossip_since_ms\":%llu,\"reported_by\":[",
               state_name(verdict), (ull)verdict->since_ms);
    for (const char *at = verdict->accusers; *at != '\0';) {
        size_t size = strcspn(at, " ");
        buf_printf(out, "%s\"%.*s\"", at == verdict->accusers ? "" : ",", (int)size, at);
        at += size + (at[size] == ' ');
    }
    buf_printf(out, "]");
}

void info_put_gossip(struct clients *clients, enum listener_mode listener_mode, struct buf *out)
{
    const struct view *view = clients_view(clients);
    const struct gossip_stats *stats = &view->gossip;
    const struct {
        const char *name;
        uint64_t value;
    } FIELDS[] = {
        {"gossip_probe_ms", clients->options->gossip.probe_ms},
        {"gossip_local_health", stats->health},
        {"gossip_probes", stats->probes},
        {"gossip_probes_failed", stats->probes_failed},
        {"gossip_refutations", stats->refutations},
        {"gossip_local_pauses", stats->pauses},
        {"gossip_sent", stats->sent},
        {"gossip_sent_bytes", stats->bytes_sent},
        {"gossip_received", stats->received},
        {"gossip_received_bytes", stats->bytes_received},
        {"gossip_rejected", stats->refused},
        {"gossip_replayed", stats->replayed},
    };

    MAYBE(listener_mode == LISTENER_STANDALONE);
    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        buf_printf(out, "%s:%llu\r\n", FIELDS[i].name, (ull)FIELDS[i].value);
    }
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct verdict *verdict = &view->members[i].verdict;
        buf_printf(out, "gossip_member%u:name=%s,state=%s,since_ms=%llu,reported_by=", i,
                   view->members[i].name, state_name(verdict), (ull)verdict->since_ms);
        for (const char *at = verdict->accusers; *at != '\0'; at++) {
            buf_put_u8(out, *at == ' ' ? '+' : (uint8_t)*at);
        }
        buf_printf(out, "\r\n");
    }
}
