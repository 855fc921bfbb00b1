/* node/info/anti_entropy.h - declarations of anti_entropy.c. */
#pragma once

#include "node/session/env.h"

/* The section # Repair. */
void info_put_repair(struct clients *clients, enum listener_mode listener_mode, struct buf *out);
