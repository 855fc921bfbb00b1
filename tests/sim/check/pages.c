/* tests/sim/check/pages.c - checks that the stored pages are exactly those of the live collections.
 */
#include "tests/sim/check/pages.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "redis/types/tree/patch.h"
#include "tests/sim/sim.h"

struct stored {
    struct bytes key, value;
    bool is_used;
};

/* The records of all nodes, by the hashes of their keys. */
struct census {
    struct sim *sim;
    struct arena arena;
    struct map heads, pages;
    struct map expiring; /* The keys that have a value with a TTL, or with one on every field. */
    const char *problem;
    uint64_t page; /* The page that has the problem. */
};

static void count_node(struct census *census, unsigned node)
{
    const struct storage_range range = {
        .family = STORAGE_DATA, .entries_max = 1 << 20, .bytes_max = 256 << 20};
    struct storage_entry *entries = NULL;
    size_t count = 0;
    bool more = false;
    enum err err = storage_scan(census->sim->nodes[node].storage, &range, &census->arena, &entries,
                                &count, &more);

    ASSERT(err == OK && !more);
    for (size_t i = 0; i < count; i++) {
        struct object object;
        err = object_decode(entries[i].value, entries[i].key, &census->arena, &object);
        const struct version *top = err == OK ? object_top(&object) : NULL;
        if (top != NULL &&
            (top->expiry_ms != 0 || page_head_ttls(top->type, top->payload).end_ms != 0)) {
            (void)map_set(&census->expiring, hash_xxh3(entries[i].key), census);
        }
        if (top != NULL && (version_is_head(top) || key_is_page(entries[i].key))) {
            const struct stored stored = {entries[i].key, top->payload, false};
            (void)map_set(version_is_head(top) ? &census->heads : &census->pages,
                          hash_xxh3(stored.key),
                          arena_copy(&census->arena, &stored, sizeof(stored)));
        }
    }
}

/* Return a page and mark it as used, or note the problem and return NULL. */
static const struct stored *use_page(struct census *census, const struct collection_id *id,
                                     uint64_t number)
{
    struct stored *page = map_get(&census->pages, hash_xxh3(page_key(&census->arena, id, number)));

    census->page = number;
    if (page == NULL || page->is_used) {
        census->problem = page == NULL ? "is missing" : "is used twice";
        return NULL;
    }
    page->is_used = true;
    return page;
}

static void use_overflow(struct census *census, const struct collection_id *id, struct bytes text)
{
    const struct tree_overflow *overflow = tree_overflow_of(text);

    for (size_t at = 0; overflow != NULL && at < text.size && census->problem == NULL;
         at += TREE_OVERFLOW_PAGE_SIZE) {
        (void)use_page(census, id, overflow->page + at / TREE_OVERFLOW_PAGE_SIZE);
    }
}

/* Visit the pages below a node, which is NULL if it could not be decoded. */
static void walk(struct census *census, const struct collection_id *id,
                 const struct tree_node *node)
{
    if (node == NULL) {
        census->problem = "is malformed";
        return;
    }
    if (node->level > 1) {
        sim_mark(census->sim, MARK_TREE_DEEP);
    }
    for (uint32_t i = 0; i < node->count; i++) {
        use_overflow(census, id, node->entries[i].key);
        use_overflow(census, id, node->level == 0 ? node->entries[i].value : (struct bytes){0});
    }
    for (uint32_t i = 0; node->level > 0 && i < node->count && census->problem == NULL; i++) {
        const struct tree_child *child = node->entries[i].child;
        const struct stored *page = use_page(census, id, child->page);
        if (child->patch.size > 0) {
            sim_mark(census->sim, MARK_TREE_PATCHED);
            if (census->sim->swarm.is_unfinalized) {
                census->problem = "has a patch, which release 2.3 cannot read";
            }
        }
        struct reader contents = reader_of(page != NULL ? page->value : (struct bytes){NULL, 0});
        if (reader_be64(&contents) == child->version) {
            const struct bytes stored = reader_bytes(&contents, reader_left(&contents));
            walk(census, id, tree_patch_decode(stored, child->patch, &census->arena));
        } else if (page != NULL) {
            census->problem = "has another version than its parent names";
        }
    }
}

static void check_head(struct census *census, const struct stored *head,
                       const struct key_parts *key)
{
    struct reader in = reader_of(head->value);
    struct collection_id id;

    if (!page_head_read(&in, &id)) {
        return;
    }
    const struct stored *descriptor = use_page(census, &id, PAGE_DESCRIPTOR);
    if (descriptor != NULL &&
        !bytes_equal(descriptor->value,
                     page_descriptor_encode(&census->arena, key->database, key->user))) {
        census->problem = "names another key";
    }
    (void)reader_bytes(&in, reader_varint(&in)); /* The header. */
    (void)reader_varint(&in);                    /* The version. */
    (void)reader_varint(&in);                    /* The next page number. */
    walk(census, &id, tree_node_decode(&in, &census->arena));
}

/* Return true if the collector may be waiting: a page's descriptor names a key whose value has
 * expired by some clocks, but which active expiry has not yet deleted. */
static bool awaits_expiry(struct census *census, const struct stored *page)
{
    struct collection_id id;
    uint64_t number;
    uint8_t database;
    struct bytes name;
    const struct stored *descriptor =
        page_key_parse(page->key, &id, &number)
            ? map_get(&census->pages, hash_xxh3(page_key(&census->arena, &id, PAGE_DESCRIPTOR)))
            : NULL;

    return descriptor != NULL && page_descriptor_decode(descriptor->value, &database, &name) &&
           map_get(&census->expiring, hash_xxh3(key_encode(&census->arena, database, name))) !=
               NULL;
}

static bool check_census(struct census *census, char *detail, size_t detail_size)
{
    size_t unused = 0;

    MAP_FOR (i, &census->heads) {
        const struct stored *head = census->heads.slots[i].value;
        struct key_parts key;
        enum err err = key_decode(head->key, &key);
        ASSERT(err == OK);
        check_head(census, head, &key);
        if (census->problem != NULL) {
            (void)snprintf(detail, detail_size, "page %" PRIu64 " of key %.*s %s", census->page,
                           (int)key.user.size, (const char *)key.user.data, census->problem);
            return false;
        }
    }
    MAP_FOR (i, &census->pages) {
        const struct stored *page = census->pages.slots[i].value;
        /* Excuse: Unused pages may remain while the key of their collection has a value with a
         * TTL. */
        unused += !page->is_used && !awaits_expiry(census, page);
    }
    if (unused > 0) {
        (void)snprintf(detail, detail_size, "%zu stored pages belong to no collection", unused);
    }
    return unused == 0;
}

bool pages_are_exact(struct sim *sim, char *detail, size_t detail_size)
{
    struct census census = {.sim = sim};

    if (sim->collections.pairs_count == 0) {
        return true;
    }
    arena_init(&census.arena, 65536);
    map_init(&census.heads);
    map_init(&census.pages);
    map_init(&census.expiring);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!member_has_left(sim, i)) {
            count_node(&census, i);
        }
    }
    bool exact = check_census(&census, detail, detail_size);
    map_release(&census.heads);
    map_release(&census.pages);
    map_release(&census.expiring);
    arena_release(&census.arena);
    return exact || !collections_are_guaranteed(sim);
}
