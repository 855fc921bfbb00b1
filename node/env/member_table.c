#include "node/env/member_table.h"

#include <string.h>

/* Insert a member so that the table stays sorted by name. */
static void insert(struct member_table *table, const struct options_member *member)
{
    unsigned at = table->count++;

    ASSERT(at < CONFIGURATION_MEMBERS_MAX);
    for (; at > 0 && strcmp(member->name, table->items[at - 1].ring.name) < 0; at--) {
        table->items[at] = table->items[at - 1];
    }
    struct member_entry *entry = &table->items[at];
    *entry = (struct member_entry){.status = MEMBER_ACTIVE};
    memcpy(entry->ring.name, member->name, sizeof(entry->ring.name));
    memcpy(entry->ring.rack, member->rack, sizeof(entry->ring.rack));
    entry->ring.weight = member->weight;
    memcpy(entry->address, member->address, sizeof(entry->address));
}

void member_table_init(struct member_table *table, const struct options *options,
                       const char *own_address)
{
    ASSERT(table->count == 0);
    if (options->members_count == 0) {
        /* A router gets its real entry from the configuration of its cluster. */
        struct options_member alone = {.weight = MAX(options->weight, 1U)};
        memcpy(alone.name, options->node_name, sizeof(alone.name));
        memcpy(alone.rack, options->rack, sizeof(alone.rack));
        memcpy(alone.address, own_address, MIN(strlen(own_address), sizeof(alone.address) - 1));
        insert(table, &alone);
    }
    for (unsigned i = 0; i < options->members_count; i++) {
        insert(table, &options->members[i]);
    }
    /* A node that joined later need not be an initial member. Its configuration sets `self`. */
    int self = member_table_find(table, bytes_of(options->node_name));
    table->self = (uint16_t)MAX(self, 0);
}

void member_table_assign(struct member_table *table, const struct configuration *configuration,
                         uint16_t self)
{
    ASSERT(configuration->members_count <= CONFIGURATION_MEMBERS_MAX);
    ASSERT(self < configuration->members_count);
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        const struct configured_member *from = &configuration->members[i];
        struct member_entry *entry = &table->items[i];
        entry->ring = from->ring;
        entry->status = from->status;
        entry->admitted = from->admitted;
        memcpy(entry->address, from->address, sizeof(entry->address));
        memcpy(entry->id, from->id, NODE_ID_SIZE);
        entry->id_known = entry->id_final = true;
    }
    table->count = configuration->members_count;
    table->self = self;
}

void member_table_set_id(struct member_table *table, uint16_t index, const uint8_t id[NODE_ID_SIZE])
{
    ASSERT(index < table->count);
    memcpy(table->items[index].id, id, NODE_ID_SIZE);
    table->items[index].id_known = true;
}

void member_table_finalize_ids(struct member_table *table)
{
    for (uint16_t i = 0; i < table->count; i++) {
        ASSERT(table->items[i].id_known);
        table->items[i].id_final = true;
    }
}

int member_table_find(const struct member_table *table, struct bytes name)
{
    for (int i = table->count - 1; i >= 0; i--) {
        if (bytes_equal(name, bytes_of(table->items[i].ring.name))) {
            return i;
        }
    }
    return -1;
}

const char *member_table_name(const struct member_table *table, uint16_t index)
{
    ASSERT(index < table->count);
    return table->items[index].ring.name;
}

bool member_table_has_left(const struct member_table *table, uint16_t index)
{
    ASSERT(index < table->count);
    return table->items[index].status == MEMBER_GONE;
}

bool member_table_stores(const struct member_table *table, uint16_t index)
{
    return !member_table_has_left(table, index) && table->items[index].ring.weight > 0;
}
