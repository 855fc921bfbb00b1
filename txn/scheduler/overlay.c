/* txn/scheduler/overlay.c - the index of a view by position, and the merging of a page. */
#include "txn/scheduler/overlay.h"

#include "ring/slot.h"

enum { ADDED_MIN = 64 }; /* A page may gain this many keys whatever the query asks for. */

static const uint64_t POSITIONS_COUNT = (uint64_t)SLOTS_COUNT << 32;

/* The root covers all positions, and each child one half of its parent's. A node holds any entry of
 * its range. Below a range of one position, the first children form a list. */
struct txn_overlay_node {
    uint32_t children[2]; /* 1 + the index of a node; 0: none. */
};

/* A search for the keys that the view has set in a range of positions. */
struct search {
    const struct txn_overlay *overlay;
    uint64_t begin, end;
    uint32_t count, count_max; /* The search stops when `count` exceeds `count_max`. */
    struct bytes *keys;        /* If not NULL, these two receive the keys. */
    uint8_t *types;
};

void txn_overlay_release(struct txn_overlay *overlay)
{
    mem_free(overlay->nodes);
}

static void insert(struct txn_overlay *overlay, uint32_t index)
{
    struct bytes key = txn_view_entry(overlay->view, index)->key;

    if (key_database(key) >= QUORUM_DATABASES) {
        return;
    }
    uint64_t position = key_position(key);
    uint32_t *link = &overlay->roots[key_database(key)];
    for (uint64_t half = POSITIONS_COUNT / 2; half > 0 && *link != 0; half /= 2) {
        link = &overlay->nodes[*link - 1].children[(position & half) != 0];
    }
    overlay->nodes[index] = (struct txn_overlay_node){{*link, 0}};
    *link = index + 1;
}

static void index_new_entries(struct txn_overlay *overlay)
{
    uint32_t count = txn_view_count(overlay->view);

    if (count > overlay->capacity) {
        overlay->capacity = count + count / 2;
        overlay->nodes = mem_resize(overlay->nodes, overlay->capacity * sizeof(*overlay->nodes));
    }
    while (overlay->count < count) {
        insert(overlay, overlay->count++);
    }
}

static void visit_entry(struct search *search, uint32_t index)
{
    const struct txn_view_entry *entry = txn_view_entry(search->overlay->view, index);
    uint64_t position = key_position(entry->key);
    struct key_parts parts;

    if (!entry->written || !entry->live || position < search->begin || position >= search->end ||
        key_decode(entry->key, &parts) != OK) {
        return;
    }
    if (search->keys != NULL) {
        search->keys[search->count] = parts.user;
        search->types[search->count] = entry->value->type;
    }
    search->count++;
}

/* Visit the subtree at `link`, which covers `size` positions from `first` on. */
static void visit(struct search *search, uint32_t link, uint64_t first, uint64_t size)
{
    while (link != 0 && first < search->end && first + size > search->begin &&
           search->count <= search->count_max) {
        const struct txn_overlay_node *node = &search->overlay->nodes[link - 1];
        visit_entry(search, link - 1);
        if (size > 1) {
            size /= 2;
            visit(search, node->children[1], first + size, size);
        }
        link = node->children[0];
    }
}

static void run_search(struct search *search, uint8_t database)
{
    search->count = 0;
    if (search->end - search->begin <= 1) {
        search->count_max = UINT32_MAX;
    }
    visit(search, search->overlay->roots[database], 0, POSITIONS_COUNT);
}

struct list_result txn_overlay_page(struct txn_overlay *overlay, const struct list_query *query,
                                    const struct list_result *page, struct arena *arena)
{
    struct search search = {.overlay = overlay,
                            .begin = query->position,
                            .end = page->position_next,
                            .count_max = MAX(query->count_max, (uint32_t)ADDED_MIN)};
    struct list_result merged = *page;

    ASSERT(page->outcome == OUTCOME_DONE);
    index_new_entries(overlay);
    run_search(&search, query->database);
    while (search.count > search.count_max) {
        search.end = search.begin + (search.end - search.begin) / 2;
        run_search(&search, query->database);
    }
    search.keys = ARENA_ARRAY(arena, struct bytes, (size_t)search.count + page->keys_count);
    search.types = arena_alloc(arena, (size_t)search.count + page->keys_count);
    run_search(&search, query->database);
    for (uint32_t i = 0; i < page->keys_count; i++) {
        struct bytes key = key_encode(arena, query->database, page->keys[i]);
        bool is_cut_off = search.end < page->position_next && key_position(key) >= search.end;
        if (!is_cut_off && !txn_view_is_written(overlay->view, key)) {
            search.keys[search.count] = page->keys[i];
            search.types[search.count++] = page->types[i];
        }
    }
    merged.keys = search.keys;
    merged.types = search.types;
    merged.keys_count = search.count;
    merged.position_next = search.end;
    return merged;
}
