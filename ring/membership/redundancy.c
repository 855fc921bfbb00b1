#include "ring/membership/redundancy.h"

#include "ring/host.h"

/* Return the most replicas of a partition that placement gives to one host, if `n` are placed in
 * `region`, or anywhere if that is NULL. Each round gives one more to every host that has a member
 * for it. The members suffice for `n`. */
static unsigned host_limit(const struct configuration *configuration, const char *region,
                           unsigned n)
{
    const struct configured_member *members = configuration->members;
    unsigned limit = 0;

    for (unsigned placed = 0; placed < n; limit++) {
        for (unsigned i = 0; i < configuration->members_count && placed < n; i++) {
            unsigned before = 0;
            if (!configured_member_stores_in(&members[i], region)) {
                continue;
            }
            for (unsigned j = 0; j < i && before <= limit; j++) {
                before += configured_member_stores_in(&members[j], region) &&
                          host_is_same(members[i].ring.name, members[j].ring.name);
            }
            placed += before == limit;
        }
    }
    return limit;
}

const char *redundancy_single_copy(const struct configuration *configuration)
{
    const struct region_counts regions = configuration_attainable_regions(configuration);
    struct configured_set set = {.count = region_counts_total(&regions)};
    unsigned limit = 0;
    uint8_t r, w;

    for (unsigned i = 0; i < regions.count; i++) {
        unsigned own = host_limit(configuration, regions.items[i].name, regions.items[i].n);
        limit = MAX(limit, own);
    }
    if (regions.count == 0) {
        for (unsigned i = 0; i < configuration->members_count && set.count < configuration->n;
             i++) {
            set.count += configured_member_stores(&configuration->members[i]);
        }
        limit = host_limit(configuration, NULL, set.count);
    }
    configuration_quorums(configuration, &set, &r, &w);
    if (set.count <= 1) {
        return "each key has one copy, so the loss of one node loses data";
    }
    if (configuration->w == 1) {
        return "one copy acknowledges a write, so the loss of one node can lose data";
    }
    return limit >= w ? "the copies that acknowledge a write can share a host, so the loss of one "
                        "host can lose data"
                      : NULL;
}

static unsigned count_on_host(const struct configuration *configuration,
                              const struct configured_set *set, const char *name)
{
    unsigned count = 0;

    for (unsigned i = 0; i < set->count; i++) {
        count += host_is_same(configuration->members[set->members[i]].ring.name, name);
    }
    return count;
}

bool redundancy_has_single_copy(const struct configuration *configuration)
{
    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *set =
            partition->old.count > 0 ? &partition->old : &partition->new;
        uint8_t r, w;
        configuration_quorums(configuration, set, &r, &w);
        for (unsigned i = 0; i < set->count; i++) {
            const char *name = configuration->members[set->members[i]].ring.name;
            if (count_on_host(configuration, set, name) >= w) {
                return true;
            }
        }
    }
    return false;
}

bool redundancy_has_single_regional_copy(const struct region_counts *regions)
{
    unsigned singles = 0;

    for (unsigned i = 0; i < regions->count; i++) {
        singles += regions->items[i].n == 1;
    }
    return singles > (regions->count > 2 ? 1U : 0U);
}

static bool needs_host(const struct configuration *configuration, const struct configured_set *set,
                       const char *name)
{
    unsigned on_host = count_on_host(configuration, set, name);
    uint8_t r, w;

    configuration_quorums(configuration, set, &r, &w);
    return on_host > 0 && set->count - on_host < MAX(r, w);
}

uint32_t redundancy_count_needing_host(const struct configuration *configuration, const char *name)
{
    uint32_t count = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        count += needs_host(configuration, &partition->old, name) ||
                 needs_host(configuration, &partition->new, name);
    }
    return count;
}

/* Return whether a quorum of `size` replicas needs the host. A set that is smaller than N uses the
 * quorums of the cluster instead. */
static bool global_quorum_needs_host(const struct configuration *configuration,
                                     const struct configured_set *set, const char *name,
                                     unsigned size)
{
    unsigned on_host = count_on_host(configuration, set, name);

    return on_host > 0 && set->count >= configuration->n && set->count - on_host < size;
}

/* Return whether a quorum of the replicas in the region of `host` needs that host. */
static bool regional_quorum_needs_host(const struct configuration *configuration,
                                       const struct configured_set *set,
                                       const struct ring_member *host,
                                       const struct redundancy_quorums *quorums)
{
    unsigned on_host = count_on_host(configuration, set, host->name), local = 0;

    for (unsigned i = 0; on_host > 0 && i < set->count; i++) {
        local += region_is_same(configuration->members[set->members[i]].ring.rack, host->rack);
    }
    unsigned r = quorums->r != 0 ? quorums->r : local / 2 + 1;
    unsigned w = quorums->w != 0 ? quorums->w : local / 2 + 1;
    return on_host > 0 && local < on_host + MAX(r, w);
}

/* The quorums that the members on other hosts use for a database. */
struct scopes {
    bool is_global;
    bool is_regional; /* In the region of the host in question. */
};

static struct scopes scopes_in_use(const struct configuration *configuration,
                                   const struct ring_member *host, bool is_regional)
{
    struct scopes scopes = {.is_global = !is_regional};

    for (unsigned i = 0; is_regional && i < configuration->members_count; i++) {
        const struct ring_member *other = &configuration->members[i].ring;
        if (configuration->members[i].status >= MEMBER_REMOVED ||
            host_is_same(other->name, host->name)) {
            continue;
        }
        if (region_is_same(other->rack, host->rack)) {
            scopes.is_regional = true;
        } else if (region_counts_find(&configuration->regions, other->rack) < 0) {
            scopes.is_global = true; /* A region without replicas uses global quorums. */
        }
    }
    return scopes;
}

uint32_t redundancy_count_needing_host_for(const struct configuration *configuration,
                                           const struct ring_member *host,
                                           const struct redundancy_quorums *quorums)
{
    const struct scopes scopes = scopes_in_use(configuration, host, quorums->is_regional);
    unsigned size = MAX(quorums->r, quorums->w);
    uint32_t count = 0;

    for (uint32_t p = 0; p < configuration->partitions_count; p++) {
        const struct configured_partition *partition = &configuration->partitions[p];
        const struct configured_set *sets[] = {&partition->old, &partition->new};
        bool is_needed = false;
        for (size_t i = 0; i < ARRAY_COUNT(sets); i++) {
            is_needed |= scopes.is_global &&
                         global_quorum_needs_host(configuration, sets[i], host->name, size);
            is_needed |= scopes.is_regional &&
                         regional_quorum_needs_host(configuration, sets[i], host, quorums);
        }
        count += is_needed;
    }
    return count;
}
