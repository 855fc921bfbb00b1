#include "redis/types/tree/patch.h"

#include "base/mutant.h"

enum {
    ELEMENT_SIZE_MIN = 3,  /* An item of the patch of a leaf has three numbers. */
    NUMBERS_SIZE_MAX = 64, /* Of the numbers of one item, and the count before the first. */
    SCRATCH_SIZE = 16 * 1024,
};

/* ---- Applying ---- */

/* A patch has no overflows, so a larger size must not be taken for one. */
static struct bytes read_text(struct reader *in)
{
    struct bytes text = reader_sized(in);

    in->failed |= text.size > TREE_INLINE_MAX;
    return text;
}

/* The leaf has room for `added_count` more entries. Its own ones move to the end of that room, and
 * are then merged with the new ones from the start. */
static void insert_elements(struct tree_node *leaf, uint32_t added_count, struct reader *in)
{
    struct tree_entry *to = leaf->entries, *from = to + added_count;
    uint64_t left = leaf->count;

    memmove(from, to, left * sizeof(*to));
    leaf->count += added_count;
    while (to < from && !in->failed) {
        uint64_t skipped = reader_varint(in);
        if (skipped > left) {
            in->failed = true;
            return;
        }
        memmove(to, from, skipped * sizeof(*to));
        to += skipped;
        from += skipped;
        left -= skipped;
        to->key = read_text(in);
        to->value = read_text(in);
        to++;
    }
}

/* Read an item of the patch of an inner node, after its `skipped`. */
static void read_reference(struct reader *in, struct tree_child *child)
{
    child->version = reader_varint(in);
    child->totals.count = reader_varint(in);
    child->totals.size = reader_varint(in);
    child->patch = reader_sized(in);
}

static void replace_references(struct tree_node *node, struct reader *in)
{
    uint32_t next = 0;

    for (struct tree_child *child; (child = tree_node_skip_to_child(node, in, &next)) != NULL;) {
        read_reference(in, child);
    }
}

struct tree_node *tree_patch_decode(struct bytes page, struct bytes patch, struct arena *arena)
{
    struct reader in = reader_of(page), changes = reader_of(patch);
    bool is_leaf = page.size > 0 && page.data[0] == 0;
    uint64_t added_count = is_leaf && patch.size > 0 ? reader_varint(&changes) : 0;

    if (added_count > patch.size / ELEMENT_SIZE_MIN) {
        return NULL;
    }
    struct tree_node *node = tree_node_read(&in, (uint32_t)added_count, arena);
    if (node == NULL) {
        return NULL;
    }
    if (added_count > 0) {
        insert_elements(node, (uint32_t)added_count, &changes);
    } else if (!is_leaf) {
        replace_references(node, &changes);
    }
    node->page = page;
    return reader_done(&changes) && tree_node_finish(node) ? node : NULL;
}

/* ---- Making ---- */

static bool texts_equal(struct bytes a, struct bytes b)
{
    if (a.size != b.size) {
        return false;
    }
    if (tree_overflow_of(a) != NULL) { /* Overflow pages never change. */
        return tree_overflow_of(a)->page == tree_overflow_of(b)->page;
    }
    return a.data == b.data || bytes_equal(a, b);
}

/* Taking each stored element at its first match finds them all whenever they are all there, even in
 * a list that has equal elements. */
static bool put_elements(const struct tree_node *stored, const struct tree_node *leaf,
                         size_t size_max, struct buf *out)
{
    uint32_t found_count = 0, skipped = 0;

    if (leaf->count > stored->count) {
        buf_put_varint(out, leaf->count - stored->count);
    }
    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_entry *entry = &leaf->entries[i];
        if (found_count < stored->count &&
            texts_equal(entry->key, stored->entries[found_count].key) &&
            texts_equal(entry->value, stored->entries[found_count].value)) {
            found_count++;
            skipped++;
            continue;
        }
        if (out->size + entry->key.size + entry->value.size > size_max) {
            return false;
        }
        buf_put_varint(out, skipped);
        buf_put_sized(out, entry->key);
        buf_put_sized(out, entry->value);
        skipped = 0;
    }
    return found_count == stored->count || MUTANT(page_patch_keeps_removed);
}

/* Return true if the patch of a node of `level` has elements, or is malformed. */
static bool has_elements(struct bytes patch, unsigned level)
{
    struct reader in = reader_of(patch);

    if (level == 0) {
        return patch.size > 0;
    }
    while (reader_left(&in) > 0) {
        struct tree_child child;
        (void)reader_varint(&in);
        read_reference(&in, &child);
        if (has_elements(child.patch, level - 1)) {
            return true;
        }
    }
    return in.failed;
}

static bool references_equal(const struct tree_child *a, const struct tree_child *b)
{
    return a->version == b->version && a->totals.count == b->totals.count &&
           a->totals.size == b->totals.size && bytes_equal(a->patch, b->patch);
}

static bool put_references(const struct tree_node *stored, const struct tree_node *node,
                           size_t size_max, struct buf *out)
{
    uint32_t next = 0;

    if (node->count != stored->count) {
        return false;
    }
    for (uint32_t i = 0; i < node->count; i++) {
        const struct tree_child *child = node->entries[i].child, *old = stored->entries[i].child;
        if (child->page != old->page ||
            !texts_equal(node->entries[i].key, stored->entries[i].key)) {
            return false;
        }
        if (references_equal(child, old)) {
            continue;
        }
        if (has_elements(old->patch, node->level - 1U) ||
            out->size + child->patch.size > size_max) {
            return false;
        }
        buf_put_varint(out, i - next);
        buf_put_varint(out, child->version);
        buf_put_varint(out, child->totals.count);
        buf_put_varint(out, child->totals.size);
        buf_put_sized(out, child->patch);
        next = i + 1;
    }
    return true;
}

bool tree_patch_make(struct bytes page, const struct tree_node *node, size_t size_max,
                     struct arena *arena, struct buf *out)
{
    struct reader in = reader_of(page);
    struct arena scratch;

    ASSERT(size_max <= TREE_INLINE_MAX);
    tree_reuse_buf(arena, out, size_max + NUMBERS_SIZE_MAX);
    arena_init(&scratch, SCRATCH_SIZE);
    const struct tree_node *stored = tree_node_read(&in, 0 /* spare_count */, &scratch);
    bool is_made = stored != NULL && stored->level == node->level &&
                   (node->level == 0 ? put_elements : put_references)(stored, node, size_max, out);
    arena_release(&scratch);
    return is_made && out->size <= size_max;
}
