#include "node/io/previous_store.h"

#include "base/map.h"
#include "node/env/event.h"
#include "quorum/vnode/journal.h"
#include "ring/change.h"

static const char UNREADABLE[] = "its metadata cannot be read";

/* Update `open`, a set of key hashes, by one record of the journal. Return false if the record is
 * malformed. */
static bool replay(struct bytes entries, struct map *open)
{
    struct reader in = reader_of(entries);
    bool is_valid = true;

    while (is_valid && reader_left(&in) > 0) {
        struct journal_entry entry;
        is_valid = journal_decode(&in, &entry);
        if (is_valid && entry.kind == JOURNAL_TRANSACTION) {
            (void)map_set(open, entry.key_hash, open);
        } else if (is_valid && (entry.kind == JOURNAL_TOMBSTONE || entry.kind == JOURNAL_SETTLED)) {
            (void)map_remove(open, entry.key_hash);
        }
        dotset_release(&entry.dots);
    }
    return is_valid;
}

static enum err read_meta(struct storage *storage, struct bytes name, struct buf *value)
{
    buf_clear(value);
    return storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, value);
}

static const char *journal_problem(struct storage *storage, struct buf *value)
{
    struct journal journal = {0};
    struct map open;
    enum err err = OK;

    map_init(&open);
    for (uint32_t index = 0; index <= UINT16_MAX && err == OK; index++) {
        uint8_t name[3] = {'j'};
        struct bytes entries;
        be16_set(name + 1, (uint16_t)index);
        err = read_meta(storage, (struct bytes){name, sizeof(name)}, value);
        if (err == OK &&
            (journal_recover(&journal, (uint16_t)index, buf_bytes(value), &entries) != OK ||
             !replay(entries, &open))) {
            err = ERR_MALFORMED;
        }
    }
    bool has_open = open.count > 0;
    map_release(&open);
    if (err != OK && err != ERR_NOT_FOUND) {
        return UNREADABLE;
    }
    return has_open ? "it was stopped with open transactions" : NULL;
}

/* Return whether this release was the last to run on the store, which has then passed the check. */
static bool was_accepted(struct storage *storage, struct buf *value)
{
    if (read_meta(storage, BYTES_LITERAL(NODE_UPGRADE_RECORD), value) != OK || value->size != 8) {
        return false;
    }
    uint64_t boot = be64_at(value->data);
    return read_meta(storage, BYTES_LITERAL("boot"), value) == OK && value->size == 8 &&
           be64_at(value->data) == boot;
}

static const char *stop_problem(struct storage *storage, struct buf *value)
{
    enum err err = read_meta(storage, BYTES_LITERAL("clean"), value);

    if (err == OK || was_accepted(storage, value)) {
        return NULL;
    }
    return err == ERR_NOT_FOUND ? "it was not stopped cleanly" : UNREADABLE;
}

static const char *membership_problem(struct storage *storage, struct buf *value)
{
    struct configuration configuration;
    enum err err = read_meta(storage, BYTES_LITERAL(NODE_CONFIGURATION_RECORD), value);

    if (err == ERR_NOT_FOUND) {
        return NULL;
    }
    if (err != OK || configuration_decode(buf_bytes(value), &configuration) != OK) {
        return UNREADABLE;
    }
    bool is_moving = change_moving(&configuration) > 0;
    configuration_release(&configuration);
    return is_moving ? "it was stopped during a membership change" : NULL;
}

const char *previous_store_problem(struct storage *storage)
{
    struct buf value;

    buf_init(&value, SIZE_MAX);
    const char *problem = stop_problem(storage, &value);
    problem = problem != NULL ? problem : membership_problem(storage, &value);
    problem = problem != NULL ? problem : journal_problem(storage, &value);
    buf_release(&value);
    return problem;
}
