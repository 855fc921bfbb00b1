#include "node/info/metrics.h"

#include "node/info/alerts.h"
#include "node/info/prometheus.h"

unsigned metrics_http_get(struct clients *clients, struct bytes path, struct buf *out)
{
    if (bytes_equal(path, BYTES_LITERAL("/healthz"))) {
        buf_printf(out, "ok\n"); /* Liveness only; /readyz reports readiness. */
        return 200;
    }
    if (bytes_equal(path, BYTES_LITERAL("/readyz"))) {
        const char *not_ready = alerts_why_not_ready(clients);
        buf_printf(out, "%s\n", not_ready == NULL ? "ready" : not_ready);
        return not_ready == NULL ? 200 : 503;
    }
    if (bytes_equal(path, BYTES_LITERAL("/metrics"))) {
        prometheus_put(clients, out);
        return 200;
    }
    buf_printf(out, "not found; the paths are /, /healthz, /readyz, /metrics, /status.json and "
                    "/v1/keys/KEY\n");
    return 404;
}
