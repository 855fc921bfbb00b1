#include "base/eta.h"

void eta_update(struct eta *eta, uint64_t now_ns, uint32_t left)
{
    if (left > eta->left) {
        eta->total = left;
        eta->began_ns = now_ns;
    }
    if (left != eta->left) {
        eta->left = left;
        eta->progress_ns = now_ns;
    }
}

uint32_t eta_seconds(const struct eta *eta, uint64_t now_ns)
{
    uint32_t done = eta->total - eta->left;

    if (eta->left == 0 || done == 0) {
        return eta->left == 0 ? 0 : ETA_UNKNOWN;
    }
    uint64_t needed_ms = (eta->progress_ns - eta->began_ns) / 1000000 * eta->left / done;
    uint64_t waited_ms = (now_ns - eta->progress_ns) / 1000000;
    if (waited_ms >= needed_ms || needed_ms / 1000 >= ETA_UNKNOWN - 1) {
        return ETA_UNKNOWN;
    }
    return (uint32_t)((needed_ms - waited_ms + 999) / 1000);
}
