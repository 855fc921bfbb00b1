/* redis/command/data/dump.h - RESTORE of a string with REPLACE, which is a plain write. */
#pragma once

#include "redis/session/env.h"

/* RESTORE key ttl payload REPLACE [options]. The errors are those of dump_parse_plain_restore. */
enum run run_restore(struct invocation *in);
