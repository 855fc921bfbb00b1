#include "redis/info/metrics.h"

#include "redis/info/alerts.h"
#include "redis/info/figures.h"
#include "redis/info/prometheus.h"

static unsigned put_probe(const char *problem, const char *success, struct buf *out)
{
    buf_printf(out, "%s\n", problem == NULL ? success : problem);
    return problem == NULL ? 200 : 503;
}

unsigned metrics_http_get(struct clients *clients, struct bytes path, struct buf *out)
{
    if (bytes_equal(path, BYTES_LITERAL("/healthz"))) {
        buf_printf(out, "ok\n"); /* Liveness only. */
        return 200;
    }
    if (bytes_equal(path, BYTES_LITERAL("/readyz"))) {
        return put_probe(alerts_why_no_traffic(clients), "ready", out);
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (bytes_equal(path, bytes_of(arena_printf(&clients->arena, METRICS_READY_IN, i)))) {
            return put_probe(alerts_why_no_traffic_in(clients, i), "ready", out);
        }
    }
    if (bytes_equal(path, BYTES_LITERAL("/restartz"))) {
        return put_probe(figures_why_no_restart(clients, NULL), "safe to restart", out);
    }
    bool shows_users = bytes_equal(path, BYTES_LITERAL(METRICS_WITH_USERS));
    if (shows_users || bytes_equal(path, BYTES_LITERAL("/metrics"))) {
        prometheus_put(clients, shows_users, out);
        return 200;
    }
    buf_printf(out, "not found; the paths are /, /healthz, /readyz, /restartz, /metrics, "
                    "/status.json and /v1/keys/KEY\n");
    return 404;
}
