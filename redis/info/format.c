#include "redis/info/format.h"
#include "base/groups.h"

#include <stdio.h>

typedef unsigned long long ull;

const char *format_member_state(const struct view_member *member)
{
    if (member->rebuilding && (member->live || member->self)) {
        return "rebuilding";
    }
    if (member->status != MEMBER_ACTIVE) {
        return member->status == MEMBER_JOINING   ? "joining"
               : member->status == MEMBER_LEAVING ? "leaving"
                                                  : "removed";
    }
    if (member->duplicated || member->refuses) {
        return member->duplicated ? "duplicate" : "rejects-us";
    }
    if (member->disk_is_too_slow && !member->self) {
        return "disk-hung";
    }
    return member->self                                          ? "self"
           : member->live && member->disk_space != DISK_SPACE_OK ? "disk-full"
           : member->live                                        ? "live"
           : member->bootstrapping                               ? "bootstrapping"
           : member->connected                                   ? "unresponsive"
                                                                 : "down";
}

unsigned format_live_count(const struct cluster_view *view)
{
    unsigned live = 0;

    for (unsigned i = 0; i < view->members_count; i++) {
        live += view->members[i].live && view->members[i].status != MEMBER_GONE;
    }
    return live;
}

void format_duration(uint64_t ms, char text[FORMAT_DURATION_SIZE])
{
    uint64_t s = ms / 1000;

    if (s < 120) {
        snprintf(text, FORMAT_DURATION_SIZE, "%llus", (ull)s);
    } else if (s < 2 * 3600) {
        snprintf(text, FORMAT_DURATION_SIZE, "%llum", (ull)(s / 60));
    } else if (s < 2 * 86400) {
        snprintf(text, FORMAT_DURATION_SIZE, "%lluh", (ull)(s / 3600));
    } else {
        snprintf(text, FORMAT_DURATION_SIZE, "%llud", (ull)(s / 86400));
    }
}

const char *format_gossip_state(const struct verdict *verdict)
{
    static const char *const NAMES[] = {
        [RUMOR_ALIVE] = "alive",
        [RUMOR_SUSPECT] = "suspect",
        [RUMOR_DEAD] = "dead",
        [RUMOR_LEFT] = "stopped",
    };

    return verdict->is_known ? NAMES[verdict->state] : "unknown";
}

void format_find_hosts(const struct cluster_view *view, uint16_t *hosts)
{
    struct bytes *names = mem_alloc_zero(view->members_count, sizeof(*names));

    for (unsigned i = 0; i < view->members_count; i++) {
        names[i] = host_name_of(view->members[i].name);
    }
    (void)groups_find(names, view->members_count, hosts);
    mem_free(names);
}
