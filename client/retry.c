#include "client/retry.h"

#include "base/bytes.h"
#include "client/clock.h"

static uint64_t limit_s = 60;

struct retry retry_begin(uint64_t pause_ms, uint64_t limit_ms)
{
    return (struct retry){.pause_ms = pause_ms, .limit_ms = limit_ms, .began_ms = clock_now_ms()};
}

static uint64_t time_left_ms(const struct retry *retry)
{
    uint64_t elapsed_ms = clock_now_ms() - retry->began_ms;

    return retry->limit_ms - MIN(elapsed_ms, retry->limit_ms);
}

bool retry_next(struct retry *retry)
{
    if (retry->is_last) {
        return false;
    }
    if (retry->attempts++ > 0) {
        uint64_t left_ms = time_left_ms(retry);
        clock_sleep_ms(MIN(retry->pause_ms, left_ms));
    }
    retry->is_last = time_left_ms(retry) == 0;
    return true;
}

uint64_t retry_limit_ms(void)
{
    return limit_s * 1000;
}

bool retry_set_limit(const char *text)
{
    int64_t seconds = (int64_t)limit_s;

    if (text != NULL && (!bytes_to_i64(bytes_of(text), &seconds) || seconds < 0)) {
        return false;
    }
    limit_s = MIN((uint64_t)seconds, RETRY_FOREVER / 1000);
    return true;
}
