/* node/startup.c - at a start the store is read: what this node is, what it has, what it must
 * still do.
 *
 * Three families, one after the other and page by page: meta, log, hints. What does not fit the
 * options ends the node in words; what does not fit itself is damage, and the store is put aside.
 */
#include "node/env/state.h"
#include "quorum/record/meta.h"
#include "quorum/recovery.h"

#include <string.h>

void load_configuration(struct node *node, struct bytes configuration)
{
    if (!topology_load(node, configuration)) {
        node_fatal(node, "the configuration in %s is damaged: give this node an empty data-dir",
                   node->options.data_dir);
    }
    if (node->state != NODE_STOPPED) {
        node_init_quorum(node);
        topology_begin(node);
    }
}

static void load_cluster(struct node *node, struct bytes value)
{
    if (!form_load(node, value)) {
        node_fatal(node,
                   "the data directory %s belongs to a cluster that was formed with other members, "
                   "racks, weights, partitions, n, r, w or cluster-name: start with what it was "
                   "formed with, or give a new data-dir",
                   node->options.data_dir);
    }
}

static void load_hlc_bound(struct node *node, uint64_t bound)
{
    const int64_t day_ms = 24 * 3600 * 1000; /* The bound runs ahead of the hybrid clock. */

    if (bound > timestamp_limit(node->now.wall_ms + day_ms)) {
        node_fatal(node,
                   "the data directory %s holds timestamps more than %d years ahead of this "
                   "machine's clock: correct the clock, or give this node an empty data-dir",
                   node->options.data_dir, TIMESTAMP_AHEAD_YEARS);
        return;
    }
    node->hlc_bound = bound;
}

/* The store is opened and yet not what was written: begin with an empty one. */
static void damaged(struct node *node, const char *what)
{
    effect_add(node, EFFECT_DISK_CORRUPT)->disk_corrupt.what = what;
    node->state = NODE_STOPPED;
}

/* What the quorum remembers of a member or a partition. */
static void load_numbered(struct node *node, struct bytes name, struct bytes value)
{
    uint16_t number = be16_at(name.data + 1);
    enum err err = name.data[0] == 'e'   ? quorum_recover_store_epoch(node->quorum, number, value)
                   : name.data[0] == 's' ? quorum_recover_transfer(node->quorum, number, value)
                   : name.data[0] == 'l' ? quorum_recover_health(node->quorum, number, value)
                                         : quorum_recover_handoff(node->quorum, number, value);
    if (err != OK) {
        node_fatal(node,
                   "the record of %s %u in %s is damaged: restore this node from its peers "
                   "with an empty data-dir of a new node",
                   name.data[0] == 'e'   ? "the store epoch of member"
                   : name.data[0] == 's' ? "the sync of partition"
                                         : "the owners of partition",
                   number, node->options.data_dir);
    }
}

/* What does not fit may only have been written with other options, and be quite whole: records that
 * are still to be read say so. */
static void seems_damaged(struct node *node, const char *what)
{
    node->damage = node->damage == NULL ? what : node->damage;
}

static bool says_whose(struct bytes name)
{
    return bytes_equal(name, BYTES_LITERAL("cluster")) || bytes_equal(name, BYTES_LITERAL("name"));
}

static void load_meta(struct node *node, struct bytes name, struct bytes value)
{
    struct reader in = reader_of(value);

    if (node->damage != NULL && !says_whose(name)) {
        return;
    }
    if (bytes_equal(name, BYTES_LITERAL(NODE_CONFIGURATION_RECORD))) {
        load_configuration(node, value);
    } else if (bytes_equal(name, BYTES_LITERAL("ballot"))) {
        vote_load(node, value);
    } else if (name.size == 3 && name.data[0] == 'c' &&
               be16_at(name.data + 1) >= node->options.partitions) {
        node_fatal(node,
                   "the data directory %s was formed with more than %u partitions: start "
                   "with what it was formed with, or give a new data-dir",
                   node->options.data_dir, node->options.partitions);
    } else if (name.size == 3 && name.data[0] == 'c') {
        if (quorum_recover_checkpoint(node->quorum, be16_at(name.data + 1), value) != OK) {
            seems_damaged(node, "the clock of a partition");
        }
    } else if (bytes_equal(name, BYTES_LITERAL("commit")) ||
               (name.size == 3 && name.data[0] == 'm')) {
        enum err err = name.size == 3 ? recall_load(node, be16_at(name.data + 1), value)
                                      : memory_load(node, value);
        if (err != OK) {
            seems_damaged(node, "a record of the last commit");
        }
    } else if (name.size == 3 && name.data[0] == 'w') {
        if (quorum_recover_watermark(node->quorum, be16_at(name.data + 1), value) != OK) {
            seems_damaged(node, "the GC watermark of a partition");
        }
    } else if (name.size == 4 && name.data[0] == 'f') {
        if (quorum_recover_range_tombstone(node->quorum, be16_at(name.data + 1), name.data[3],
                                           value) != OK) {
            seems_damaged(node, "the record of a FLUSHALL");
        }
    } else if (name.size == 1 + BLOB_ID_SIZE && name.data[0] == 'b') {
        if (quorum_recover_blob(node->quorum, name, value) != OK) {
            seems_damaged(node, "the record of a large value");
        }
    } else if (name.size == 3 && name.data[0] != 0 && strchr("eslo", name.data[0]) != NULL) {
        load_numbered(node, name, value);
    } else if (bytes_equal(name, BYTES_LITERAL("node")) && value.size == NODE_ID_SIZE) {
        memcpy(node->id, value.data, NODE_ID_SIZE);
        node->known = true;
    } else if (bytes_equal(name, BYTES_LITERAL("name"))) {
        if (!bytes_equal(value, bytes_of(node->options.node_name))) {
            node_fatal(node,
                       "the data directory %s belongs to node '%.*s', this is '%s': give each "
                       "node its own data-dir, or the name it had",
                       node->options.data_dir, (int)MIN(value.size, (size_t)63), value.data,
                       node->options.node_name);
        }
    } else if (bytes_equal(name, BYTES_LITERAL("cluster"))) {
        load_cluster(node, value);
    } else if (bytes_equal(name, BYTES_LITERAL("actor"))) {
        node->actor = reader_be64(&in);
    } else if (bytes_equal(name, BYTES_LITERAL(NODE_PROMISE_RECORD))) {
        retire_load(node, reader_be64(&in));
    } else if (bytes_equal(name, BYTES_LITERAL("boot"))) {
        node->boot = reader_be64(&in);
    } else if (bytes_equal(name, BYTES_LITERAL("hlc"))) {
        load_hlc_bound(node, reader_be64(&in));
    } else if (bytes_equal(name, BYTES_LITERAL("clean"))) {
        node->clean = true;
    } else if (bytes_equal(name, BYTES_LITERAL(QUORUM_COMPACTION_RECORD))) {
        node->folding = true;
    }
}

static void load_entries(struct node *node, const struct event_disk_scan *event)
{
    ASSERT(event->id == node->scan_id);
    if (event->err != OK) {
        if (event->err == ERR_CORRUPT) {
            damaged(node, "a table file");
        } else {
            node_fatal(node, "the store in %s cannot be read: %s", node->options.data_dir,
                       err_text(event->err));
        }
        return;
    }
    for (size_t i = 0; i < event->entries_count && node->state != NODE_STOPPED; i++) {
        const struct storage_entry *entry = &event->entries[i];
        if (node->state == NODE_LOADING_META) {
            load_meta(node, entry->key, entry->value);
        } else if (node->state == NODE_LOADING_HINTS) {
            quorum_recover_hint(node->quorum, entry->key, entry->value);
        } else if (quorum_recover_log(node->quorum, entry->key, entry->value) != OK) {
            damaged(node, "the log");
        }
    }
    if (event->more || node->state == NODE_STOPPED) {
        return;
    }
    if (node->damage != NULL) {
        damaged(node, node->damage);
    } else if (node->state == NODE_LOADING_META) {
        node->state = NODE_LOADING_LOG;
    } else if (node->state == NODE_LOADING_LOG) {
        node->state = NODE_LOADING_HINTS;
    } else {
        start_identify(node);
    }
}

/* What is being recovered from; STORAGE_FAMILIES_COUNT: nothing any more. */
static enum storage_family loading_family(const struct node *node)
{
    return node->state == NODE_LOADING_META    ? STORAGE_META
           : node->state == NODE_LOADING_LOG   ? STORAGE_LOG
           : node->state == NODE_LOADING_HINTS ? STORAGE_HINT
                                               : STORAGE_FAMILIES_COUNT;
}

/* Ask for the next page of it, from a key on. */
static void load_next(struct node *node, struct bytes from)
{
    const struct storage_range range = {.family = loading_family(node),
                                        .from = from,
                                        .entries_max = 10000,
                                        .bytes_max = 64 * 1024 * 1024};

    node_scan(node, ++node->scan_id, &range);
}

void load_begin(struct node *node)
{
    load_next(node, (struct bytes){NULL, 0});
}

bool load_on_scan(struct node *node, const struct event_disk_scan *event)
{
    if (loading_family(node) == STORAGE_FAMILIES_COUNT) {
        return false;
    }
    load_entries(node, event);
    if (node->state == NODE_STOPPED) {
        return true;
    }
    if (event->more && event->entries_count > 0) {
        /* The next page begins behind the last key. */
        struct bytes last = event->entries[event->entries_count - 1].key;
        uint8_t *from = arena_alloc(&node->step, last.size + 1);
        memcpy(from, last.data, last.size);
        from[last.size] = 0;
        load_next(node, (struct bytes){from, last.size + 1});
    } else if (loading_family(node) != STORAGE_FAMILIES_COUNT) {
        load_next(node, (struct bytes){NULL, 0});
    }
    return true;
}
