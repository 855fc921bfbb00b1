#include "redis/info/ring_svg.h"

#include "redis/info/format.h"
#include "redis/info/ring_view.h"

#include <math.h>
#include <string.h>

enum {
    SIZE = 640, /* The side of the ring's square, in pixels. */
    RADIUS = 290,
    MARGIN = 24,
    ROW = 22,
    BAR = 240,
};

/* Append a member's color. Consecutive members differ by the golden angle in hue, and every
 * third is darker. */
static void put_color(unsigned member, struct buf *out)
{
    const unsigned hue = member * 137 % 360, high = member % 3 == 2 ? 170 : 225, low = 70;
    unsigned between = low + (high - low) * (hue % 60) / 60;
    unsigned falls = high + low - between;
    const unsigned colors[6][3] = {{high, between, low}, {falls, high, low},   {low, high, between},
                                   {low, falls, high},   {between, low, high}, {high, low, falls}};
    const unsigned *rgb = colors[hue / 60];

    buf_printf(out, "#%02x%02x%02x", rgb[0], rgb[1], rgb[2]);
}

/* Append the arc from partition `from` to `to`. An arc longer than half the ring is split in
 * two. */
static void put_arc(const struct cluster_view *view, double radius, double from, double to,
                    struct buf *out)
{
    const double step = 2 * acos(-1) / view->agreed->partitions_count;
    const double middle = SIZE / 2.0;

    if (2 * (to - from) > view->agreed->partitions_count) {
        put_arc(view, radius, from, (from + to) / 2, out);
        from = (from + to) / 2;
    }
    buf_printf(out, "M%.1f %.1fA%.1f %.1f 0 0 1 %.1f %.1f", middle + radius * sin(from * step),
               middle - radius * cos(from * step), radius, radius, middle + radius * sin(to * step),
               middle - radius * cos(to * step));
}

/* Append the arcs of the partitions where the member is at position `rank` of the preference
 * list. Adjacent partitions share one arc. */
static void put_arcs(const struct cluster_view *view, uint16_t member, unsigned rank, double radius,
                     struct buf *out)
{
    uint32_t count = view->agreed->partitions_count;
    uint32_t from = count;

    for (uint32_t p = 0; p <= count; p++) {
        const struct configured_set *replicas = p < count ? ring_view_replicas(view, p) : NULL;
        bool has = replicas != NULL && rank < replicas->count && replicas->members[rank] == member;
        bool ends = from < count && (!has || 2 * (p - from) >= count);
        if (ends) {
            put_arc(view, radius, from, p, out);
            from = count;
        }
        if (has && from == count) {
            from = p;
        }
    }
}

static void put_moving(const struct cluster_view *view, struct buf *out)
{
    buf_printf(out, "<path stroke=\"#222\" stroke-width=\"6\" d=\"");
    for (uint32_t p = 0; p < view->agreed->partitions_count; p++) {
        const struct configured_partition *partition = &view->agreed->partitions[p];
        if (partition->old.count > 0 || partition->leaving_count > 0) {
            put_arc(view, RADIUS + 12, p, p + 1, out);
        }
    }
    buf_printf(out, "\"/>\n");
}

static void put_ring(const struct cluster_view *view, struct buf *out)
{
    const struct configuration *agreed = view->agreed;
    const double width = 180.0 / MAX(agreed->n, (uint8_t)3);

    buf_printf(out, "<g fill=\"none\" stroke-width=\"%.1f\">\n", width - 3);
    for (uint16_t member = 0; member < agreed->members_count; member++) {
        if (ring_view_shows(view, member)) {
            buf_printf(out, "<path stroke=\"");
            put_color(member, out);
            buf_printf(out, "\" d=\"");
            for (unsigned rank = 0; rank < CONFIGURATION_REPLICAS_MAX; rank++) {
                put_arcs(view, member, rank, RADIUS - width * (rank + 0.5), out);
            }
            buf_printf(out, "\"/>\n");
        }
    }
    if (change_moving(agreed) > 0) {
        put_moving(view, out);
    }
    buf_printf(out, "</g>\n");
}

static void put_member(const struct cluster_view *view, unsigned member,
                       const struct ring_load *load, uint32_t load_max, unsigned y, struct buf *out)
{
    const unsigned bar_x = SIZE + 200;
    unsigned width = (unsigned)((uint64_t)load->partitions * BAR / load_max);

    buf_printf(out, "<text x=\"%u\" y=\"%u\">%s</text>", SIZE, y,
               view->agreed->members[member].ring.name);
    buf_printf(out, "<rect x=\"%u\" y=\"%u\" width=\"%u\" height=\"14\" fill=\"", bar_x, y - 12,
               width);
    put_color(member, out);
    buf_printf(out, "\"/><text x=\"%u\" y=\"%u\">%u %s</text>\n", bar_x + width + 8, y,
               load->partitions, format_member_state(&view->members[member]));
}

void ring_svg_put(const struct cluster_view *view, struct buf *out)
{
    const struct configuration *agreed = view->agreed;
    struct ring_load loads[CONFIGURATION_MEMBERS_MAX];
    unsigned y = 3 * MARGIN, shown = 0;
    uint32_t load_max = 1;

    ring_view_loads(view, loads);
    for (unsigned i = 0; i < agreed->members_count; i++) {
        load_max = MAX(load_max, loads[i].partitions);
        shown += ring_view_shows(view, i);
    }
    buf_printf(out,
               "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%u\" height=\"%u\" "
               "font-family=\"sans-serif\" font-size=\"14\">\n"
               "<rect width=\"100%%\" height=\"100%%\" fill=\"white\"/>\n",
               2 * SIZE - 100, MAX((unsigned)SIZE, y + shown * ROW + MARGIN));
    put_ring(view, out);
    buf_printf(out,
               "<text x=\"%u\" y=\"%u\" text-anchor=\"middle\">%s</text>"
               "<text x=\"%u\" y=\"%u\" text-anchor=\"middle\">%u partitions, n = %u</text>\n",
               SIZE / 2, SIZE / 2 - 4, view->cluster_name, SIZE / 2, SIZE / 2 + 16,
               agreed->partitions_count, agreed->n);
    buf_printf(out,
               "<text x=\"%u\" y=\"%u\">Partitions per member. Outermost circle: primary%s"
               "</text>\n",
               SIZE, 2 * MARGIN - 8, change_moving(agreed) > 0 ? "; black: moving" : "");
    for (unsigned i = 0; i < agreed->members_count; i++) {
        if (ring_view_shows(view, i)) {
            put_member(view, i, &loads[i], load_max, y, out);
            y += ROW;
        }
    }
    buf_printf(out, "</svg>\n");
}
