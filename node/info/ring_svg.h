/* node/info/ring_svg.h - declarations of ring_svg.c. */
#pragma once

#include "node/session/env.h"

/* The same picture, each partition in its place. */
void info_put_ring_svg(const struct view *view, struct buf *out);
