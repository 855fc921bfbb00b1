/* node/command/data/dump.h - RESTORE with REPLACE, which is a plain write. */
#pragma once

#include "node/session/env.h"

/* RESTORE key ttl payload REPLACE [options]. The errors are those of dump_parse_restore. */
enum run run_restore(struct invocation *in);
