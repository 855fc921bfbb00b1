/* cli/backup/times.c - parses the durations and times on the command line of a backup. */
#include "cli/backup/times.h"

#include "base/time_units.h"
#include "config/parse.h"

#include <time.h>

#define DIGITS "0123456789"

bool times_parse_duration(const char *text, int64_t *duration_ms)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } UNITS[] = {{"ms", 1}, {"s", 1000}, {"m", 60000}, {"h", MS_PER_HOUR}, {"d", MS_PER_DAY}};
    size_t size = strspn(text, DIGITS);
    uint64_t count;

    for (size_t i = 0; i < ARRAY_COUNT(UNITS); i++) {
        if (strcmp(text + size, UNITS[i].name) == 0 && parse_digits(text, size, &count) &&
            count > 0 && count <= 365000 * MS_PER_DAY / UNITS[i].ms) {
            *duration_ms = (int64_t)(count * UNITS[i].ms);
            return true;
        }
    }
    return false;
}

/* Read the fraction of a second, if `*at` has one, and return it in ms. */
static int64_t take_fraction(const char **at)
{
    int64_t ms = 0;

    if (**at == '.') {
        for (int64_t unit = 100; *++*at >= '0' && **at <= '9'; unit /= 10) {
            ms += unit * (**at - '0');
        }
    }
    return ms;
}

static bool parse_date(const char *text, int64_t *time_ms)
{
    struct tm fields = {.tm_isdst = -1}, zone = {0};
    const char *at = strptime(text, "%Y-%m-%d", &fields);

    at = at != NULL && (*at == 'T' || *at == ' ') ? strptime(at + 1, "%H:%M", &fields) : NULL;
    if (at != NULL && *at == ':') {
        at = strptime(at + 1, "%S", &fields);
    }
    if (at == NULL) {
        return false;
    }
    int64_t ms = take_fraction(&at);
    int day = fields.tm_mday;
    bool is_local = *at == '\0';
    at = is_local || strcmp(at + (*at == ' '), "UTC") == 0 ? "" : strptime(at, "%z", &zone);
    int64_t seconds = is_local ? mktime(&fields) : timegm(&fields) - zone.tm_gmtoff;
    if (at == NULL || *at != '\0' || fields.tm_mday != day || seconds < 0) {
        return false;
    }
    *time_ms = seconds * 1000 + ms;
    return true;
}

bool times_parse_time(const char *text, int64_t *time_ms)
{
    size_t size = strspn(text, DIGITS);
    const char *at = text + size;
    int64_t ms = take_fraction(&at);
    uint64_t seconds;

    /* A number of over ten digits is probably in ms. As seconds, it would silently select the
     * latest snapshot, so it is refused. */
    if (*at != '\0' || size > 10 || !parse_digits(text, size, &seconds)) {
        return parse_date(text, time_ms);
    }
    *time_ms = (int64_t)seconds * 1000 + ms;
    return true;
}
