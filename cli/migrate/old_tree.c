/* cli/migrate/old_tree.c - reads the counted B+tree of a collection of format 2. */
#include "cli/migrate/old_tree.h"

struct old_tree_entry {
    struct element element; /* In an inner node, its key is a lower bound for the child. */
    uint64_t page, version; /* Of the child. */
    uint64_t count;         /* Of the elements that the entry stands for. */
};

static struct bytes read_text(struct reader *in)
{
    return reader_bytes(in, (size_t)reader_varint(in));
}

/* Decode the rest of the input as a node, and return the number of its elements. */
static uint64_t read_node(struct reader *in, struct old_tree_node *node)
{
    uint64_t total = 0;

    node->level = reader_u8(in);
    uint64_t count = reader_varint(in);
    in->failed = in->failed || node->level >= OLD_TREE_LEVELS_MAX || count > reader_left(in) ||
                 (node->level > 0 && count == 0);
    node->count = in->failed ? 0 : (size_t)count;
    node->entries = ARENA_ARRAY(&node->arena, struct old_tree_entry, node->count);
    for (size_t i = 0; i < node->count; i++) {
        struct old_tree_entry entry = {.element.key = read_text(in), .count = 1};
        if (node->level == 0) {
            entry.element.value = read_text(in);
        } else {
            entry.page = reader_varint(in);
            entry.version = reader_varint(in);
            entry.count = reader_varint(in);
            (void)reader_varint(in); /* The bytes. */
        }
        node->entries[i] = entry;
        total += entry.count;
    }
    return total;
}

void old_tree_init(struct old_tree *tree, struct bytes head, struct export_pages pages)
{
    struct reader in = reader_of(head);

    *tree = (struct old_tree){.pages = pages};
    for (unsigned i = 0; i < OLD_TREE_LEVELS_MAX; i++) {
        arena_init(&tree->path[i].arena, 4096);
    }
    tree->has_pages = page_head_read(&in, &tree->id);
    tree->header = read_text(&in);
    (void)reader_varint(&in); /* The version. */
    (void)reader_varint(&in); /* The next page. */
    tree->count = read_node(&in, &tree->path[0]);
    tree->has_failed = !reader_done(&in) || (tree->path[0].level > 0 && !tree->has_pages);
}

void old_tree_release(struct old_tree *tree)
{
    for (unsigned i = 0; i < OLD_TREE_LEVELS_MAX; i++) {
        arena_release(&tree->path[i].arena);
    }
}

/* Make the child of `entry` follow its parent on the path, and return it. */
static struct old_tree_node *descend(struct old_tree *tree, struct old_tree_node *parent,
                                     const struct old_tree_entry *entry)
{
    struct old_tree_node *child = parent + 1;
    struct object record;

    if (child->page != entry->page || child->entries == NULL) {
        arena_reset(&child->arena);
        child->page = entry->page;
        const struct bytes key = page_key(&child->arena, &tree->id, entry->page);
        const struct version *top =
            tree->pages.get(tree->pages.context, &key, 1, &child->arena, &record)
                ? object_top(&record)
                : NULL;
        struct reader in = reader_of(top != NULL ? top->payload : (struct bytes){0});
        tree->has_failed = reader_be64(&in) != entry->version ||
                           read_node(&in, child) != entry->count || !reader_done(&in);
    }
    tree->has_failed = tree->has_failed || child->level != parent->level - 1;
    return child;
}

struct element old_tree_at(struct old_tree *tree, uint64_t index)
{
    struct old_tree_node *node = tree->path;

    while (!tree->has_failed && node->level > 0) {
        size_t i = 0;
        for (; i + 1 < node->count && index >= node->entries[i].count; i++) {
            index -= node->entries[i].count;
        }
        node = descend(tree, node, &node->entries[i]);
    }
    tree->has_failed = tree->has_failed || index >= node->count;
    return tree->has_failed ? (struct element){0} : node->entries[index].element;
}

uint64_t old_tree_rank(struct old_tree *tree, struct bytes key)
{
    struct old_tree_node *node = tree->path;
    uint64_t rank = 0;

    while (!tree->has_failed && node->level > 0) {
        size_t i = 0;
        for (; i + 1 < node->count && bytes_compare(node->entries[i + 1].element.key, key) <= 0;
             i++) {
            rank += node->entries[i].count;
        }
        node = descend(tree, node, &node->entries[i]);
    }
    if (tree->has_failed) {
        return 0;
    }
    for (size_t i = 0; i < node->count; i++) {
        rank += bytes_compare(node->entries[i].element.key, key) < 0;
    }
    return rank;
}
