/* cli/backup/times.h - parses the durations and times on the command line of a backup. */
#pragma once

#include "base/base.h"

/* Parse a positive whole number with the unit ms, s, m, h or d, of at most 1,000 years, into ms.
 * Return false for anything else. */
MUST_CHECK bool times_parse_duration(const char *text, int64_t *duration_ms);
/* Parse a time into Unix ms: either seconds since 1970, or a date and a time of day as in
 * 2026-01-31T12:00:00.000Z (RFC 3339). A space may replace the T, and the seconds or their fraction
 * may be left out. The zone is Z, UTC or an offset such as +02:00, and is otherwise the local one.
 * Return false for anything else. */
MUST_CHECK bool times_parse_time(const char *text, int64_t *time_ms);
