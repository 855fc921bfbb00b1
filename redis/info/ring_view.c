#include "redis/info/ring_view.h"

#include "base/json.h"
#include "redis/info/format.h"
#include "ring/slot.h"

#include <math.h>
#include <string.h>

enum {
    RADIUS = 10, /* Rows from the center to the outermost circle. */
    BAR_SIZE = 24,
};

static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

const struct configured_set *ring_view_replicas(const struct cluster_view *view, uint32_t partition)
{
    const struct configured_partition *of = &view->agreed->partitions[partition];

    return of->old.count > 0 ? &of->old : &of->new;
}

void ring_view_loads(const struct cluster_view *view, struct ring_load *loads)
{
    memset(loads, 0, view->agreed->members_count * sizeof(loads[0]));
    for (uint32_t p = 0; p < view->agreed->partitions_count; p++) {
        const struct configured_set *replicas = ring_view_replicas(view, p);
        for (unsigned i = 0; i < replicas->count; i++) {
            loads[replicas->members[i]].partitions++;
        }
        loads[replicas->members[0]].primaries++;
    }
}

bool ring_view_shows(const struct cluster_view *view, unsigned member)
{
    return member < view->members_count && view->agreed->members[member].status != MEMBER_GONE;
}

/* ---- Text ---- */

/* Return a member's letter. Members beyond the alphabet share the last letter. */
static char letter_of(const struct cluster_view *view, unsigned member)
{
    unsigned before = 0;

    for (unsigned i = 0; i < member && before < sizeof(LETTERS); i++) {
        before += ring_view_shows(view, i);
    }
    return LETTERS[MIN(before, (unsigned)sizeof(LETTERS) - 2)];
}

/* Return the character at an offset from the center. Slots run clockwise from the top. */
static char cell_of(const struct cluster_view *view, int right, int down)
{
    const double turn = 2 * acos(-1);
    int depth = RADIUS - (int)lround(sqrt(right * right + down * down));

    if (depth < 0 || depth >= CONFIGURATION_REPLICAS_MAX) {
        return ' ';
    }
    double angle = atan2(right, -down);
    double place = (angle < 0 ? angle + turn : angle) / turn * view->agreed->partitions_count;
    const struct configured_set *replicas =
        ring_view_replicas(view, (uint32_t)place % view->agreed->partitions_count);
    return depth < replicas->count ? letter_of(view, replicas->members[depth]) : ' ';
}

static void put_circle(const struct cluster_view *view, struct buf *out)
{
    for (int down = -RADIUS; down <= RADIUS; down++) {
        char line[4 * RADIUS + 2];
        unsigned size = 0;
        for (int right = -RADIUS; right <= RADIUS; right++) {
            line[size++] = cell_of(view, right, down);
            line[size++] = ' ';
        }
        while (size > 0 && line[size - 1] == ' ') {
            size--;
        }
        buf_printf(out, "    %.*s\n", (int)size, line);
    }
}

void ring_view_put_text(const struct cluster_view *view, struct buf *out)
{
    const struct configuration *agreed = view->agreed;
    struct ring_load loads[CONFIGURATION_MEMBERS_MAX];
    uint32_t load_max = 1, moving = change_moving(agreed);

    ring_view_loads(view, loads);
    for (unsigned i = 0; i < agreed->members_count; i++) {
        load_max = MAX(load_max, loads[i].partitions);
    }
    buf_printf(out,
               "%s: %u partitions, clockwise from the top.\n"
               "Each circle shows one replica; the outermost is the primary.\n\n",
               view->cluster_name, agreed->partitions_count);
    put_circle(view, out);
    buf_printf(out, "\n   %-16s %-13s %-*s %10s %8s\n", "member", "state", BAR_SIZE, "load",
               "partitions", "primary");
    for (unsigned i = 0; i < agreed->members_count; i++) {
        if (ring_view_shows(view, i)) {
            char bar[BAR_SIZE + 1] = "";
            memset(bar, '#', (size_t)loads[i].partitions * BAR_SIZE / load_max);
            buf_printf(out, " %c %-16s %-13s %-*s %10u %8u\n", letter_of(view, i),
                       agreed->members[i].ring.name, format_member_state(&view->members[i]),
                       BAR_SIZE, bar, loads[i].partitions, loads[i].primaries);
        }
    }
    if (moving > 0) {
        buf_printf(out, "\n%u partitions are moving to new replicas\n", moving);
    }
}

/* ---- JSON ---- */

static void put_names(const struct cluster_view *view, const char *name, const uint16_t *members,
                      unsigned count, struct buf *out)
{
    json_begin_array(out, name);
    for (unsigned i = 0; i < count; i++) {
        json_put_text(out, NULL, view->agreed->members[members[i]].ring.name);
    }
    json_end_array(out);
}

static void put_json_partition(const struct cluster_view *view, uint32_t p, struct buf *out)
{
    const struct configured_partition *partition = &view->agreed->partitions[p];
    const struct configured_set *replicas = ring_view_replicas(view, p);
    uint32_t count = view->agreed->partitions_count;

    json_break_line(out);
    json_begin_object(out, NULL);
    json_begin_array(out, "slots");
    json_put_u64(out, NULL, slot_partition_first(p, count));
    json_put_u64(out, NULL, slot_partition_first(p + 1, count) - 1U);
    json_end_array(out);
    put_names(view, "replicas", replicas->members, replicas->count, out);
    if (partition->old.count > 0) {
        put_names(view, "new_replicas", partition->new.members, partition->new.count, out);
    }
    if (partition->leaving_count > 0) {
        put_names(view, "leaving", partition->leaving, partition->leaving_count, out);
    }
    json_end_object(out);
}

void ring_view_put_json(const struct cluster_view *view, struct buf *out)
{
    const struct configuration *agreed = view->agreed;
    struct ring_load loads[CONFIGURATION_MEMBERS_MAX];

    ring_view_loads(view, loads);
    json_begin_object(out, NULL);
    json_put_text(out, "cluster", view->cluster_name);
    json_put_u64(out, "configuration", agreed->number);
    json_put_u64(out, "n", agreed->n);
    json_put_u64(out, "partitions_moving", change_moving(agreed));
    json_begin_array(out, "members");
    for (unsigned i = 0; i < agreed->members_count; i++) {
        if (ring_view_shows(view, i)) {
            json_break_line(out);
            json_begin_object(out, NULL);
            json_put_text(out, "name", agreed->members[i].ring.name);
            json_put_text(out, "rack", agreed->members[i].ring.rack);
            json_put_text(out, "state", format_member_state(&view->members[i]));
            json_put_u64(out, "weight", agreed->members[i].ring.weight);
            json_put_u64(out, "partitions", loads[i].partitions);
            json_put_u64(out, "partitions_primary", loads[i].primaries);
            json_end_object(out);
        }
    }
    json_end_array(out);
    json_begin_array(out, "partitions");
    for (uint32_t p = 0; p < agreed->partitions_count; p++) {
        put_json_partition(view, p, out);
    }
    json_end_array(out);
    json_end_object(out);
    buf_put_u8(out, '\n');
}
