/* redis/info/ring_svg.h - the ring as an SVG drawing. Pure. */
#pragma once

#include "redis/host/cluster_view.h"

/* Append an SVG document with one arc per replica in the color of its member, and a bar chart of
 * the load. The primary is on the outermost circle. */
void ring_svg_put(const struct cluster_view *view, struct buf *out);
