/* node/info/process.h - declarations of process.c. */
#pragma once

#include "node/session/env.h"

/* # Memory, # Persistence, # Stats (node/info/process.c) */
void info_put_memory(struct clients *clients, enum listener_mode listener_mode, struct buf *out);
void info_put_persistence(struct clients *clients, enum listener_mode listener_mode,
                          struct buf *out);
void info_put_stats(struct clients *clients, enum listener_mode listener_mode, struct buf *out);
