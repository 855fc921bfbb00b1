/* tests/unit/redis/types/tree/test_tree.c - the counted B+tree against a sorted array. */
#include "base/prng.h"
#include "redis/types/tree/node.h"
#include "redis/types/tree/tree.h"
#include "tests/lib/unit.h"

#include <setjmp.h>

enum { PAGES_MAX = 1 << 16, MODEL_MAX = 8192 };

/* A store that checks how it is used, and the tree that is open on it. */
struct disk {
    struct buf pages[PAGES_MAX]; /* Empty for a page that does not exist. */
    uint64_t versions[PAGES_MAX];
    struct buf root;
    uint64_t pages_count, reads_count, bytes_count;
    struct arena arena, temporary;
    bool offers_temporary;
    struct tree *tree;
    jmp_buf *on_failure;
};

static void fail_tree(void *context)
{
    struct disk *disk = context;

    ck_assert_ptr_nonnull(disk->on_failure);
    longjmp(*disk->on_failure, 1);
}

static struct bytes read_into(struct disk *disk, uint64_t page, uint64_t version,
                              struct arena *arena)
{
    if (page >= PAGES_MAX || disk->pages[page].size == 0 || disk->versions[page] != version) {
        fail_tree(disk);
    }
    disk->reads_count++;
    disk->bytes_count += disk->pages[page].size;
    return arena_copy_bytes(arena, buf_bytes(&disk->pages[page]));
}

static struct bytes read_page(void *context, uint64_t page, uint64_t version)
{
    return read_into(context, page, version, &((struct disk *)context)->arena);
}

static struct bytes read_temporary_page(void *context, uint64_t page, uint64_t version)
{
    return read_into(context, page, version, &((struct disk *)context)->temporary);
}

static struct arena *temporary_arena(void *context)
{
    struct disk *disk = context;

    return disk->offers_temporary ? &disk->temporary : NULL;
}

static void prefetch_page(void *context, uint64_t page)
{
    const struct disk *disk = context;

    ASSERT(disk->on_failure != NULL || disk->pages[page].size > 0);
}

static void write_page(void *context, uint64_t page, uint64_t version, struct bytes contents)
{
    struct disk *disk = context;

    ASSERT(contents.size <= 256 * 1024);
    ASSERT(page < PAGES_MAX && version > disk->versions[page]);
    ASSERT(disk->pages[page].size > 0 || disk->versions[page] == 0); /* No number is used again. */
    disk->pages_count += disk->pages[page].size == 0;
    disk->bytes_count += contents.size;
    disk->versions[page] = version;
    mem_free(disk->pages[page].data);
    buf_init(&disk->pages[page], contents.size);
    buf_put_bytes(&disk->pages[page], contents);
}

static void remove_page(void *context, uint64_t page, size_t size)
{
    struct disk *disk = context;

    (void)size;
    ASSERT(disk->pages[page].size > 0);
    disk->pages_count--;
    buf_release(&disk->pages[page]);
}

static void charge(void *context, size_t size)
{
    (void)context, (void)size;
}

static const struct tree_store STORE = {
    .read = read_page,
    .read_temporary = read_temporary_page,
    .temporary_arena = temporary_arena,
    .prefetch = prefetch_page,
    .write = write_page,
    .remove = remove_page,
    .charge = charge,
    .fail = fail_tree,
};

static struct disk *disk_new(void)
{
    struct disk *disk = mem_alloc_zero(1, sizeof(*disk));

    arena_init(&disk->arena, 64 * 1024);
    arena_init(&disk->temporary, 4096);
    buf_init(&disk->root, 1 << 24);
    disk->tree = tree_open(NULL, &disk->arena, &STORE, disk);
    return disk;
}

static void disk_free(struct disk *disk)
{
    for (size_t i = 0; i < PAGES_MAX; i++) {
        mem_free(disk->pages[i].data);
    }
    buf_release(&disk->root);
    arena_release(&disk->arena);
    arena_release(&disk->temporary);
    mem_free(disk);
}

static void open_root(struct disk *disk)
{
    arena_reset(&disk->arena);
    arena_release(&disk->temporary);
    const struct bytes root = arena_copy_bytes(&disk->arena, buf_bytes(&disk->root));
    disk->tree = tree_open(&root, &disk->arena, &STORE, disk);
}

/* Save the tree, and forget all that is in memory. */
static void reopen(struct disk *disk)
{
    struct bytes root = tree_save(disk->tree, (struct bytes){0});

    buf_clear(&disk->root);
    buf_put_bytes(&disk->root, root);
    disk->bytes_count += root.size;
    open_root(disk);
}

/* Return `size` bytes that end with `number`, so that keys have long common prefixes. */
static struct bytes text_of(struct arena *arena, uint32_t number, size_t size)
{
    uint8_t *data = arena_alloc_zero(arena, size + 4);

    be32_set(data + size, number);
    return (struct bytes){data, size + 4};
}

struct model {
    struct element elements[MODEL_MAX];
    size_t count;
    struct arena arena;
    struct prng prng;
    size_t large_size; /* If not 0, half of the values have up to this size. */
};

static void model_splice(struct model *model, size_t rank, size_t removed,
                         const struct element *added)
{
    size_t added_count = added != NULL;

    memmove(model->elements + rank + added_count, model->elements + rank + removed,
            (model->count - rank - removed) * sizeof(*added));
    if (added != NULL) {
        model->elements[rank] = *added;
    }
    model->count += added_count - removed;
}

static void add_by_key(struct model *model, struct tree *tree, struct element element)
{
    size_t rank = 0;
    uint64_t found_rank;

    for (size_t high = model->count; rank < high;) {
        size_t middle = (rank + high) / 2;
        if (bytes_compare(model->elements[middle].key, element.key) < 0) {
            rank = middle + 1;
        } else {
            high = middle;
        }
    }
    bool exists = rank < model->count && bytes_equal(model->elements[rank].key, element.key);
    ASSERT(tree_find(tree, element.key, &found_rank) == exists && found_rank == rank);
    ASSERT(tree_put(tree, element) == !exists);
    model_splice(model, rank, exists, &element);
}

static void change_at_random(struct model *model, struct tree *tree, bool has_keys, size_t padding,
                             bool grows)
{
    struct prng *prng = &model->prng;
    size_t size = prng_chance(prng, 100) ? prng_below(prng, 9000) : prng_below(prng, 200);
    if (model->large_size > 0 && prng_chance(prng, 2)) {
        size = prng_below(prng, model->large_size);
    }
    struct element element = {.value = text_of(&model->arena, (uint32_t)prng_next(prng), size)};
    size_t rank = prng_chance(prng, 3) ? 0 : prng_below(prng, model->count + 1);

    if (rank < model->count && prng_chance(prng, 10)) {
        tree_set_at(tree, rank, element.value);
        model->elements[rank].value = element.value;
    } else if (!prng_chance(prng, 5) != grows || model->count == MODEL_MAX) {
        size_t wanted = prng_below(prng, prng_chance(prng, 100) ? 300 : 2);
        size_t count = MIN(wanted, model->count - rank);
        tree_remove_range(tree, rank, count);
        model_splice(model, rank, count, NULL);
    } else if (has_keys) {
        element.key = text_of(&model->arena, (uint32_t)prng_below(prng, 5000), padding);
        add_by_key(model, tree, element);
    } else {
        if (prng_chance(prng, 3)) {
            rank = model->count;
        }
        tree_insert_at(tree, rank, element);
        model_splice(model, rank, 0, &element);
    }
}

static void compare(const struct model *model, struct disk *disk)
{
    uint64_t size = 0;

    reopen(disk);
    disk->reads_count = 0;
    ck_assert_uint_eq(tree_count(disk->tree), model->count);
    for (size_t i = 0; i < model->count; i++) {
        struct element element = tree_at(disk->tree, i, 1000);
        ASSERT(bytes_equal(element.key, model->elements[i].key));
        ASSERT(bytes_equal(element.value, model->elements[i].value));
        size += element.key.size + element.value.size;
    }
    ck_assert_uint_eq(tree_size(disk->tree), size);
    for (size_t i = 0; model->large_size > 0 && i < model->count; i++) {
        uint64_t rank; /* The search reads the separators. */
        ASSERT(model->elements[i].key.size == 0 ||
               (tree_find(disk->tree, model->elements[i].key, &rank) && rank == i));
    }
    ck_assert_uint_eq(disk->reads_count, disk->pages_count); /* No page has leaked. */
}

TEST(a_tree_equals_an_array_while_it_grows_and_shrinks)
{
    static const size_t PADDINGS[] = {0, 0, 700, 5000};

    for (unsigned run = 0; run < ARRAY_COUNT(PADDINGS); run++) {
        struct model *model = mem_alloc_zero(1, sizeof(*model));
        struct disk *disk = disk_new();
        unsigned steps = run == 3 ? 1000 : 5000;
        arena_init(&model->arena, 64 * 1024);
        prng_init(&model->prng, run);
        for (unsigned step = 0; step < steps || model->count > 0; step++) {
            change_at_random(model, disk->tree, run > 0, PADDINGS[run], step < steps);
            if (step % 1000 == 0) {
                compare(model, disk);
            } else if (prng_chance(&model->prng, 4)) {
                reopen(disk);
            }
        }
        compare(model, disk);
        ck_assert(!tree_has_pages(disk->tree));
        arena_release(&model->arena);
        mem_free(model);
        disk_free(disk);
    }
}
END_TEST

/* The keys differ only in their last bytes, so the separators have overflow pages too. */
TEST(large_keys_and_values_are_kept_and_freed_with_their_elements)
{
    for (unsigned has_keys = 0; has_keys < 2; has_keys++) {
        struct model *model = mem_alloc_zero(1, sizeof(*model));
        struct disk *disk = disk_new();
        arena_init(&model->arena, 64 * 1024);
        prng_init(&model->prng, has_keys);
        model->large_size = 300 * 1000;
        for (unsigned step = 0; step < 120 || model->count > 0; step++) {
            size_t padding = prng_below(&model->prng, 3) * (TREE_INLINE_MAX - 3);
            change_at_random(model, disk->tree, has_keys, padding, step < 120);
            if (prng_chance(&model->prng, 3)) {
                prng_chance(&model->prng, 2) ? reopen(disk)
                                             : (void)tree_save(disk->tree, (struct bytes){0});
            }
            if (step % 40 == 0) {
                compare(model, disk);
            }
        }
        compare(model, disk);
        ck_assert_uint_eq(disk->pages_count, 0);
        arena_release(&model->arena);
        mem_free(model);
        disk_free(disk);
    }
}
END_TEST

TEST(temporary_leaves_can_be_dropped_between_any_reads_and_changes)
{
    for (unsigned run = 0; run < 4; run++) {
        struct model *model = mem_alloc_zero(1, sizeof(*model));
        struct disk *disk = disk_new();
        unsigned steps = run < 2 ? 1500 : 100;
        arena_init(&model->arena, 64 * 1024);
        prng_init(&model->prng, run);
        model->large_size = run < 2 ? 0 : 300 * 1000;
        disk->offers_temporary = true;
        for (unsigned step = 0; step < steps || model->count > 0; step++) {
            for (unsigned i = 0; i < 3 && model->count > 0; i++) {
                size_t rank = prng_below(&model->prng, model->count);
                ASSERT(
                    bytes_equal(tree_at(disk->tree, rank, 0).value, model->elements[rank].value));
            }
            change_at_random(model, disk->tree, run % 2 == 1, 0 /* padding */, step < steps);
            if (prng_chance(&model->prng, 10)) {
                reopen(disk);
            } else if (prng_chance(&model->prng, 3)) {
                tree_drop_temporary(disk->tree);
                arena_release(&disk->temporary);
            }
            if (step == steps) {
                compare(model, disk);
            }
        }
        compare(model, disk);
        arena_release(&model->arena);
        mem_free(model);
        disk_free(disk);
    }
}
END_TEST

TEST(a_large_element_is_not_touched_for_its_neighbors)
{
    struct disk *disk = disk_new();
    struct bytes large = text_of(&disk->arena, 1, 1 << 20);
    uint64_t rank;

    (void)tree_put(disk->tree, (struct element){large, large});
    reopen(disk);
    ck_assert(tree_has_pages(disk->tree));
    disk->bytes_count = 0;
    (void)tree_put(disk->tree, (struct element){.key = BYTES_LITERAL("after")});
    (void)tree_put(disk->tree, (struct element){.key = BYTES_LITERAL("")});
    reopen(disk);
    ck_assert(tree_find(disk->tree, BYTES_LITERAL("after"), &rank));
    tree_remove_range(disk->tree, 0, 2);
    reopen(disk);
    ck_assert_uint_lt(disk->bytes_count, TREE_PAGE_SIZE);
    ck_assert_uint_eq(disk->pages_count, 0);
    disk_free(disk);
}
END_TEST

static void append(struct disk *disk, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        tree_insert_at(disk->tree, tree_count(disk->tree),
                       (struct element){.value = text_of(&disk->arena, i, 400)});
    }
    reopen(disk);
}

TEST(a_queue_has_full_pages_and_touches_only_its_ends)
{
    struct disk *disk = disk_new();

    append(disk, 10000);
    ck_assert_uint_lt(disk->pages_count, 1020);
    for (unsigned i = 0; i < 300; i++) {
        disk->bytes_count = 0;
        tree_remove_range(disk->tree, 0, 1);
        append(disk, 1);
        ck_assert_uint_lt(disk->bytes_count, 5 * TREE_PAGE_SIZE);
    }
    ck_assert_uint_lt(disk->pages_count, 1020);
    disk->reads_count = 0;
    tree_remove_range(disk->tree, 3, 9995);
    reopen(disk);
    ck_assert_uint_lt(disk->reads_count, 22);
    ck_assert_uint_eq(disk->pages_count, 0);
    disk_free(disk);
}
END_TEST

static void put_number(struct disk *disk, uint32_t number)
{
    (void)tree_put(disk->tree, (struct element){text_of(&disk->arena, number, 0),
                                                text_of(&disk->arena, 0, 90)});
}

TEST(a_new_tree_has_large_leaves_until_they_are_edited)
{
    enum { COUNT = 5000, STRIDE = 1999 };
    struct disk *disk = disk_new();

    for (uint32_t i = 0; i < COUNT; i++) {
        put_number(disk, i * STRIDE % COUNT);
    }
    reopen(disk);
    ck_assert_uint_gt(tree_size(disk->tree) / disk->pages_count, TREE_PAGE_SIZE / 2);
    for (uint32_t i = 0; i < COUNT; i += 10) {
        put_number(disk, i);
        reopen(disk);
        size_t pages_count = disk->pages_count;
        disk->bytes_count = 0;
        tree_remove_range(disk->tree, i, 1);
        put_number(disk, i);
        reopen(disk);
        ck_assert_uint_lt(disk->bytes_count, 2 * (TREE_EDITED_LEAF_SIZE + 12 * TREE_CHILDREN_MAX));
        ck_assert_uint_eq(disk->pages_count, pages_count);
    }
    tree_remove_range(disk->tree, 30, COUNT - 30); /* The rest fills several small leaves. */
    put_number(disk, 10);
    reopen(disk);
    ck_assert_uint_eq(disk->pages_count, 0);
    disk_free(disk);
}
END_TEST

/* Version 2.0 gave an inner node up to TREE_ENTRIES_MAX children. */
TEST(a_node_above_the_limits_is_read_and_then_split)
{
    struct disk *disk = disk_new();
    struct buf *root = &disk->root;

    buf_put_varint(root, 1 /* version */);
    buf_put_varint(root, TREE_ENTRIES_MAX + 1);
    buf_put_u8(root, 1 /* level */);
    buf_put_varint(root, TREE_ENTRIES_MAX);
    for (unsigned i = 0; i < TREE_ENTRIES_MAX; i++) {
        const uint8_t leaf[] = {0 /* level */, 1 /* count */, 0, 1, (uint8_t)i};
        write_page(disk, i + 1, 1, (struct bytes){leaf, sizeof(leaf)});
        buf_put_varint(root, 0 /* key size */);
        buf_put_varint(root, i + 1);
        buf_put(root, "\1\1\1", 3); /* The version, the elements and their bytes. */
    }
    open_root(disk);
    append(disk, 1);
    ck_assert_uint_ge(disk->pages_count, TREE_ENTRIES_MAX + TREE_ENTRIES_MAX / TREE_CHILDREN_MAX);
    for (unsigned i = 0; i < TREE_ENTRIES_MAX; i++) {
        ck_assert_uint_eq(tree_at(disk->tree, i, 0).value.data[0], i);
    }
    disk_free(disk);
}
END_TEST

/* Return true if the tree reports a failure. */
static bool use_damaged(struct disk *disk)
{
    jmp_buf on_failure;

    disk->on_failure = &on_failure;
    if (setjmp(on_failure) != 0) {
        return true;
    }
    open_root(disk);
    for (uint64_t i = 0; i < tree_count(disk->tree); i++) {
        (void)tree_at(disk->tree, i, 100);
    }
    (void)tree_put(disk->tree, (struct element){.key = BYTES_LITERAL("k")});
    tree_remove_range(disk->tree, 1, tree_count(disk->tree) - 1);
    return false;
}

TEST(a_damaged_root_or_page_is_reported_or_harmless)
{
    struct disk *disk = disk_new();
    struct prng prng;
    unsigned failures = 0;

    prng_init(&prng, 1);
    append(disk, 50);
    for (unsigned i = 0; i < 2000; i++) {
        struct buf *damaged = i % 2 == 0 ? &disk->root : &disk->pages[1];
        uint8_t *byte = damaged->data + prng_below(&prng, MIN(damaged->size, (size_t)40));
        uint8_t original = *byte;
        *byte = (uint8_t)prng_next(&prng);
        failures += use_damaged(disk);
        *byte = original;
    }
    ck_assert_uint_gt(failures, 800);
    disk_free(disk);
}
END_TEST

UNIT_MAIN(large_keys_and_values_are_kept_and_freed_with_their_elements,
          temporary_leaves_can_be_dropped_between_any_reads_and_changes,
          a_large_element_is_not_touched_for_its_neighbors,
          a_tree_equals_an_array_while_it_grows_and_shrinks,
          a_queue_has_full_pages_and_touches_only_its_ends,
          a_new_tree_has_large_leaves_until_they_are_edited,
          a_node_above_the_limits_is_read_and_then_split,
          a_damaged_root_or_page_is_reported_or_harmless)
