/* tests/unit/storage/test_rocks.c - the RocksDB store: the storage contract, open errors, disk
 * failures and kills. Each test gets its own empty directory under $TMPDIR. The in-memory store is
 * the reference model. */
#include "storage/file.h"
#include "storage/rocks.h"
#include "storage/rocks_compaction.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prefix_filter.h"
#include "base/prng.h"
#include "storage/rocks_failure.h"
#include "storage/rocks_log.h"
#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/storage_contract.h"
#include "tests/lib/unit.h"

enum { BATCH = 16 };

static char parent[200], directory[256];

static void make_parent(void)
{
    const char *temporary = getenv("TMPDIR");
    snprintf(parent, sizeof(parent), "%s/test_rocks.XXXXXX",
             temporary != NULL ? temporary : "/tmp");
    ck_assert_ptr_nonnull(mkdtemp(parent));
    snprintf(directory, sizeof(directory), "%s/store", parent);
}

static void remove_files(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        unlinkat(dirfd(dir), entry->d_name, 0);
    }
    closedir(dir);
    rmdir(path);
}

static void remove_parent(void)
{
    remove_files(directory);
    remove_files(parent);
}

static enum err open_with(bool create, struct storage **storage, struct buf *message)
{
    struct rocks_options options = {
        .directory = directory, .cache_bytes = 8 << 20, .create = create, .zero_fill = true};
    buf_clear(message);
    return rocks_open(&options, storage, message);
}

static struct storage *open_store(void)
{
    struct storage *storage = NULL;
    struct buf message;
    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = open_with(true, &storage, &message);
    ck_assert_msg(err == OK, "%.*s", (int)message.size, (const char *)message.data);
    buf_release(&message);
    return storage;
}

/* Open the store with small memtables, which produce many table files. */
static struct storage *open_small(void)
{
    struct rocks_options options = {.directory = directory,
                                    .cache_bytes = 8 << 20,
                                    .write_buffer_bytes = ROCKS_WRITE_BUFFER_BYTES_MIN,
                                    .create = true,
                                    .zero_fill = true};
    struct storage *storage = NULL;
    struct buf message;
    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = rocks_open(&options, &storage, &message);
    ck_assert_msg(err == OK, "%.*s", (int)message.size, (const char *)message.data);
    buf_release(&message);
    return storage;
}

/* Expect the open to fail with a message that contains the directory and `part`. */
static void expect_refusal(bool create, enum err expected, const char *part)
{
    struct storage *storage = NULL;
    struct buf message;
    buf_init(&message, 2 * ROCKS_MESSAGE_SIZE_MIN);
    enum err err = open_with(create, &storage, &message);
    buf_put_u8(&message, 0);
    ck_assert_msg(err == expected, "%s: %s", err_text(err), (const char *)message.data);
    ck_assert_ptr_null(storage);
    ck_assert_ptr_nonnull(strstr((const char *)message.data, directory));
    ck_assert_msg(strstr((const char *)message.data, part) != NULL, "%s",
                  (const char *)message.data);
    ck_assert_ptr_null(strchr((const char *)message.data, '\n'));
    buf_release(&message);
}

#define X(name)                                                                                    \
    START_TEST(contract_##name)                                                                    \
    {                                                                                              \
        struct storage *storage = open_store();                                                    \
        name(storage);                                                                             \
        storage_close(storage);                                                                    \
        ck_assert_uint_eq(mem_used(), 0);                                                          \
    }                                                                                              \
    END_TEST
CONTRACT_LIST(X)
#undef X

/* The child's exit status must be 0. */
static void expect_child_ok(pid_t child)
{
    int status = 0;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_msg(WIFEXITED(status) && WEXITSTATUS(status) == 0, "child ended with %x", status);
}

static struct bytes random_key(struct prng *prng, uint8_t key[12])
{
    uint64_t size = prng_below(prng, 2) == 0 ? 2 : 12;
    memset(key, 0, 12);
    key[0] = (uint8_t)prng_below(prng, 4);
    key[size - 1] = (uint8_t)prng_below(prng, 50);
    return (struct bytes){key, size};
}

static void random_write(struct storage *rocks, struct storage *memory, struct prng *prng)
{
    uint8_t value[600];
    for (uint64_t i = 1 + prng_below(prng, 30); i > 0; i--) {
        uint8_t space[12];
        enum storage_family family = (enum storage_family)prng_below(prng, STORAGE_FAMILIES_COUNT);
        struct bytes key = random_key(prng, space);
        memset(value, (int)prng_below(prng, 256), sizeof(value));
        if (prng_chance(prng, 3)) {
            storage_delete(rocks, family, key);
            storage_delete(memory, family, key);
        } else {
            struct bytes bytes = {value, prng_below(prng, sizeof(value))};
            storage_put(rocks, family, key, bytes);
            storage_put(memory, family, key, bytes);
        }
    }
    ck_assert_int_eq(storage_commit(rocks), OK);
    ck_assert_int_eq(storage_commit(memory), OK);
}

static void random_get(struct storage *rocks, struct storage *memory, struct prng *prng)
{
    uint8_t space[12];
    struct buf a, b;
    struct bytes key = random_key(prng, space);
    enum storage_family family = (enum storage_family)prng_below(prng, STORAGE_FAMILIES_COUNT);
    buf_init(&a, 1024);
    buf_init(&b, 1024);
    ck_assert_int_eq(contract_get(memory, family, key, &a), contract_get(rocks, family, key, &b));
    ck_assert(bytes_equal(buf_bytes(&a), buf_bytes(&b)));
    /* The memory tier may report a cache miss, but never a wrong result. */
    buf_clear(&b);
    enum err err = storage_get(rocks, family, key, STORAGE_TIER_MEMORY, &b);
    ck_assert(err == ERR_WOULD_BLOCK || bytes_equal(buf_bytes(&a), buf_bytes(&b)));
    buf_release(&a);
    buf_release(&b);
}

static void random_scan(struct storage *rocks, struct storage *memory, struct prng *prng)
{
    uint8_t from[12], to[12];
    struct storage_entry *a, *b;
    size_t a_count, b_count;
    bool a_more, b_more;
    struct arena arena;
    struct storage_range range = {
        .family = (enum storage_family)prng_below(prng, STORAGE_FAMILIES_COUNT),
        .entries_max = 1 + prng_below(prng, 100),
        .bytes_max = 1 + prng_below(prng, 20000),
    };
    range.from = prng_chance(prng, 4) ? (struct bytes){0} : random_key(prng, from);
    range.to = prng_chance(prng, 4) ? (struct bytes){0} : random_key(prng, to);
    arena_init(&arena, 4096);
    struct buf prefixes = arena_buf(&arena, 128); /* In any order. */
    for (uint64_t left = prng_chance(prng, 2) ? prng_below(prng, 8) : 0; left > 0; left--) {
        uint8_t prefix[12];
        struct bytes key = random_key(prng, prefix);
        prefix_list_put(&prefixes, (struct bytes){key.data, 1 + prng_below(prng, key.size)});
    }
    range.prefixes = buf_bytes(&prefixes);
    ck_assert_int_eq(storage_scan(memory, &range, &arena, &a, &a_count, &a_more), OK);
    ck_assert_int_eq(storage_scan(rocks, &range, &arena, &b, &b_count, &b_more), OK);
    ck_assert_uint_eq(a_count, b_count);
    ck_assert_int_eq(a_more, b_more);
    for (size_t i = 0; i < a_count; i++) {
        ck_assert(bytes_equal(a[i].key, b[i].key));
        ck_assert(bytes_equal(a[i].value, b[i].value));
    }
    arena_release(&arena);
}

START_TEST(answers_as_the_store_in_memory_does)
{
    struct prng prng;
    struct storage *rocks = open_store();
    struct storage *memory = memory_new();
    prng_init(&prng, (uint64_t)_i);
    for (int step = 0; step < 1500; step++) {
        switch (prng_below(&prng, 4)) {
        case 0:
            random_write(rocks, memory, &prng);
            break;
        case 1:
            random_scan(rocks, memory, &prng);
            break;
        default:
            random_get(rocks, memory, &prng);
        }
        if (prng_chance(&prng, 100)) {
            ck_assert_int_eq(rocks_flush(rocks), OK);
        } else if (prng_chance(&prng, 200)) {
            ck_assert_int_eq(rocks_compact(rocks), OK);
        } else if (prng_chance(&prng, 200)) {
            storage_close(rocks);
            rocks = open_store();
        }
    }
    storage_close(rocks);
    storage_close(memory);
}
END_TEST

START_TEST(recovered_data_is_durable_before_it_is_served)
{
    struct storage_stats stats;
    struct storage *storage = open_store();
    contract_put(storage, "a", "1");
    contract_commit(storage); /* No sync. */
    storage_close(storage);
    storage = open_store();
    storage_stats(storage, &stats);
    ck_assert_uint_gt(stats.disk_bytes, 0); /* Replaying the log ends with a synced table file. */
    contract_expect(storage, bytes_of("a"), "1");
    storage_close(storage);
}
END_TEST

/* True when some file of the store contains `needle`. */
static bool files_contain(const char *needle)
{
    char command[512];
    snprintf(command, sizeof(command), "grep -rqaF -- '%s' '%s'", needle, directory);
    return system(command) == 0; /* NOLINT: the command is constant. */
}

START_TEST(deleted_key_leaves_no_byte_on_disk)
{
    struct storage *storage = open_store();
    contract_put(storage, "the-name-of-a-key", "0123456789zyxwvut");
    contract_commit(storage);
    ck_assert_int_eq(rocks_flush(storage), OK);
    ck_assert_uint_gt(rocks_count_bytes(storage, STORAGE_DATA), 0);
    storage_delete(storage, STORAGE_DATA, bytes_of("the-name-of-a-key"));
    contract_commit(storage);
    ck_assert(files_contain("the-name-of-a-key"));
    ck_assert(files_contain("0123456789zyxwvut"));
    ck_assert_int_eq(rocks_compact(storage), OK);
    ck_assert_uint_eq(rocks_count_bytes(storage, STORAGE_DATA), 0);
    storage_close(storage);
    storage = open_store(); /* Closing and opening drops obsolete files. */
    ck_assert(!files_contain("the-name-of-a-key"));
    ck_assert(!files_contain("0123456789zyxwvut"));
    storage_close(storage);
}
END_TEST

/* Nothing else is written, as on a full disk after FLUSHALL. */
START_TEST(deleted_keys_free_their_space_without_more_writes)
{
    enum { KEYS = 200, LOOKS_MAX = 2000 };
    static char value[16000];
    struct storage *storage = open_small();
    struct prng prng;
    char key[16];

    prng_init(&prng, 1);
    for (int i = 0; i < KEYS; i++) {
        for (size_t at = 0; at < sizeof(value) - 1; at++) {
            value[at] = (char)('!' + prng_below(&prng, 90));
        }
        snprintf(key, sizeof(key), "%d", i);
        contract_put(storage, key, value);
        contract_commit(storage);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    uint64_t full = rocks_count_bytes(storage, STORAGE_DATA);
    ck_assert_uint_gt(full, sizeof(value) * KEYS / 2);
    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "%d", i);
        storage_delete(storage, STORAGE_DATA, bytes_of(key));
    }
    contract_commit(storage);
    for (int i = 0; i < LOOKS_MAX && rocks_count_bytes(storage, STORAGE_DATA) > full / 10; i++) {
        rocks_reclaim_space(storage);
        usleep(10000);
    }
    ck_assert_uint_le(rocks_count_bytes(storage, STORAGE_DATA), full / 10);
    storage_close(storage);
}
END_TEST

/* 999 deleted keys lie between any two remaining keys. */
START_TEST(scan_among_deleted_keys_takes_no_longer_than_among_others)
{
    enum { KEYS = 40000, LEFT = 1000, BYTES_MAX = 256 * 1024 };
    struct storage *storage = open_store();
    struct arena arena;
    char key[16], last[16] = "";
    int scans = 0, found = 0;
    bool more = true;

    for (int i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "%05d", i);
        if (i % LEFT == 0) {
            contract_put(storage, key, "");
        } else {
            storage_delete(storage, STORAGE_DATA, bytes_of(key));
        }
    }
    contract_commit(storage);
    arena_init(&arena, 4096);
    for (; more; scans++) {
        struct storage_entry *entries = NULL;
        size_t count = 0;
        struct storage_range range = {
            .from = bytes_of(last), .entries_max = KEYS, .bytes_max = BYTES_MAX};
        ck_assert_int_eq(storage_scan(storage, &range, &arena, &entries, &count, &more), OK);
        ck_assert_uint_ge(count, more ? 2 : 1);
        ck_assert_uint_le(count, 5);       /* About 2,000 deleted keys use up this byte limit. */
        found += (int)count - (scans > 0); /* The scan resumes at the previous last key. */
        snprintf(last, sizeof(last), "%.*s", (int)entries[count - 1].key.size,
                 (const char *)entries[count - 1].key.data);
    }
    ck_assert_int_eq(found, KEYS / LEFT);
    ck_assert_int_ge(scans, KEYS / LEFT / 4);
    arena_release(&arena);
    storage_close(storage);
}
END_TEST

START_TEST(memory_tier_misses_only_uncached_keys)
{
    struct storage_stats stats;
    struct buf buf;
    struct storage *storage = open_store();
    buf_init(&buf, 64);
    contract_put(storage, "a", "1");
    contract_commit(storage);
    ck_assert_int_eq(storage_get(storage, STORAGE_DATA, bytes_of("a"), STORAGE_TIER_MEMORY, &buf),
                     OK);
    ck_assert_int_eq(rocks_flush(storage), OK);
    storage_close(storage);
    storage = open_store();
    ck_assert_int_eq(storage_get(storage, STORAGE_DATA, bytes_of("a"), STORAGE_TIER_MEMORY, &buf),
                     ERR_WOULD_BLOCK);
    contract_expect(storage, bytes_of("a"), "1");
    buf_clear(&buf);
    /* A read leaves no data block in the cache. The filter answers for an absent key. */
    ck_assert_int_eq(storage_get(storage, STORAGE_DATA, bytes_of("a"), STORAGE_TIER_MEMORY, &buf),
                     ERR_WOULD_BLOCK);
    ck_assert_int_eq(storage_get(storage, STORAGE_DATA, bytes_of("b"), STORAGE_TIER_MEMORY, &buf),
                     ERR_NOT_FOUND);
    storage_stats(storage, &stats);
    ck_assert_uint_eq(stats.gets_missed_memory, 2);
    buf_release(&buf);
    storage_close(storage);
}
END_TEST

/* RocksDB opens only some table files at startup. */
START_TEST(memory_tier_reports_a_miss_for_unopened_tables)
{
    enum { KEYS = 96, VALUE_SIZE = 32 * 1024 };
    static uint8_t value[VALUE_SIZE];
    struct prng prng;
    struct buf buf;
    struct storage *storage = open_small();
    prng_init(&prng, 1);
    buf_init(&buf, VALUE_SIZE);
    for (uint8_t i = 0; i < KEYS; i++) {
        for (size_t k = 0; k < VALUE_SIZE; k++) {
            value[k] = (uint8_t)prng_next(&prng);
        }
        storage_put(storage, STORAGE_DATA, (struct bytes){&i, 1},
                    (struct bytes){value, VALUE_SIZE});
        contract_commit(storage);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    storage_close(storage);
    storage = open_small();
    for (uint8_t i = 0; i < KEYS; i++) {
        buf_clear(&buf);
        enum err err =
            storage_get(storage, STORAGE_DATA, (struct bytes){&i, 1}, STORAGE_TIER_MEMORY, &buf);
        ck_assert(err == ERR_WOULD_BLOCK || (err == OK && buf.size == VALUE_SIZE));
    }
    buf_release(&buf);
    storage_close(storage);
}
END_TEST

/* Apply `change` to every file of the store whose name has `part` in it. Return how many. */
static int change_files(const char *part, void (*change)(const char *path))
{
    int changed = 0;
    DIR *dir = opendir(directory);
    ck_assert_ptr_nonnull(dir);
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        char path[600];
        if (strstr(entry->d_name, part) != NULL) {
            snprintf(path, sizeof(path), "%s/%s", directory, entry->d_name);
            change(path);
            changed++;
        }
    }
    closedir(dir);
    return changed;
}

static off_t flip_permille; /* The position in the file for flip_a_bit. */

static void flip_a_bit(const char *path)
{
    struct stat status;
    uint8_t byte;
    int fd = open(path, O_RDWR);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fstat(fd, &status), 0);
    ck_assert_int_eq(pread(fd, &byte, 1, status.st_size * flip_permille / 1000), 1);
    byte ^= 0x10;
    ck_assert_int_eq(pwrite(fd, &byte, 1, status.st_size * flip_permille / 1000), 1);
    close(fd);
}

static void flip_a_third_in(const char *path)
{
    flip_permille = 333;
    flip_a_bit(path);
}

static void unlink_path(const char *path)
{
    ck_assert_int_eq(unlink(path), 0);
}

static struct bytes numbered_key(uint64_t batch, uint8_t index, uint8_t key[9])
{
    be64_set(key, batch);
    key[8] = index;
    return (struct bytes){key, 9};
}

/* A batch of 16 keys that all have its number as their value. */
static enum err commit_batch(struct storage *storage, uint64_t batch)
{
    for (uint8_t i = 0; i < BATCH; i++) {
        uint8_t key[9], value[200] = {0};
        be64_set(value, batch);
        storage_put(storage, STORAGE_DATA, numbered_key(batch, i, key),
                    (struct bytes){value, sizeof(value)});
    }
    return storage_commit(storage);
}

/* Expect complete, consecutive batches from `first` on. Return the number after the last. */
static uint64_t expect_batches(struct storage *storage, uint64_t first)
{
    uint8_t from[9];
    uint64_t next = first;
    bool more = true;
    struct arena arena;
    arena_init(&arena, 1 << 16);
    while (more) {
        struct storage_entry *entries;
        size_t count;
        struct storage_range range = {.family = STORAGE_DATA,
                                      .from = numbered_key(next, 0, from),
                                      .entries_max = 64 * BATCH,
                                      .bytes_max = 1 << 20};
        arena_reset(&arena);
        ck_assert_int_eq(storage_scan(storage, &range, &arena, &entries, &count, &more), OK);
        ck_assert_uint_eq(count % BATCH, 0);
        for (size_t i = 0; i < count; i++) {
            uint8_t key[9];
            uint64_t batch = next + i / BATCH;
            ck_assert(bytes_equal(entries[i].key, numbered_key(batch, i % BATCH, key)));
            ck_assert_uint_eq(be64_at(entries[i].value.data), batch);
        }
        next += count / BATCH;
    }
    arena_release(&arena);
    return next;
}

/* Read one key from each of STORAGE_READS_MAX batches. Return how many reads failed. */
static unsigned get_many_of_batches(struct storage *storage)
{
    uint8_t keys[STORAGE_READS_MAX][9];
    struct storage_read reads[STORAGE_READS_MAX];
    unsigned failed = 0;

    for (size_t i = 0; i < STORAGE_READS_MAX; i++) {
        reads[i].key = numbered_key(STORAGE_READS_MAX - 1 - i, 0, keys[i]);
        buf_init(&reads[i].value, 1024);
    }
    storage_get_many(storage, STORAGE_DATA, reads, STORAGE_READS_MAX);
    for (size_t i = 0; i < STORAGE_READS_MAX; i++) {
        ck_assert(reads[i].err == OK || reads[i].err == ERR_CORRUPT);
        ck_assert(reads[i].err != OK || be64_at(reads[i].value.data) == be64_at(keys[i]));
        failed += reads[i].err != OK;
        buf_release(&reads[i].value);
    }
    return failed;
}

START_TEST(get_many_never_reports_a_damaged_key_as_absent)
{
    unsigned failed = 0;
    struct storage *storage = open_store();
    for (uint64_t batch = 0; batch < STORAGE_READS_MAX; batch++) {
        ck_assert_int_eq(commit_batch(storage, batch), OK);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    for (flip_permille = 0; flip_permille < 1000; flip_permille += 2) {
        ck_assert_int_eq(change_files(".sst", flip_a_bit), 1);
        failed += get_many_of_batches(storage);
        ck_assert_int_eq(change_files(".sst", flip_a_bit), 1);
    }
    ck_assert_uint_gt(failed, 0);
    ck_assert_uint_eq(get_many_of_batches(storage), 0);
    storage_close(storage);
}
END_TEST

START_TEST(bad_block_is_reported_and_never_a_short_answer)
{
    unsigned corrupt = 0;
    struct buf buf;
    struct storage *storage = open_store();
    buf_init(&buf, 1024);
    for (uint64_t batch = 0; batch < 100; batch++) {
        ck_assert_int_eq(commit_batch(storage, batch), OK);
    }
    ck_assert_int_eq(rocks_flush(storage), OK);
    storage_close(storage);
    ck_assert_int_eq(change_files(".sst", flip_a_third_in), 1);
    storage = open_store();
    for (uint64_t i = 0; i < 100 * BATCH; i++) {
        uint8_t key[9];
        enum err err =
            contract_get(storage, STORAGE_DATA, numbered_key(i / BATCH, i % BATCH, key), &buf);
        ck_assert(err == OK || err == ERR_CORRUPT);
        ck_assert(err != OK || be64_at(buf.data) == i / BATCH);
        corrupt += err == ERR_CORRUPT;
    }
    ck_assert_uint_gt(corrupt, 0);
    ck_assert_uint_lt(corrupt, 100 * BATCH);
    struct storage_range range = {.entries_max = 10000, .bytes_max = 1 << 20};
    struct storage_entry *entries;
    size_t count;
    bool more;
    struct arena arena;
    arena_init(&arena, 4096);
    ck_assert_int_eq(storage_scan(storage, &range, &arena, &entries, &count, &more), ERR_CORRUPT);
    ck_assert_ptr_nonnull(strstr(storage_failure(storage), "Corruption"));
    ck_assert_int_eq(commit_batch(storage, 100), OK); /* A failed read is not fatal. */
    struct storage_stats stats;
    storage_stats(storage, &stats);
    ck_assert_uint_gt(stats.corrupt_reads, corrupt); /* The gets and the scan. */
    ck_assert_int_eq(storage_sync(storage), OK);
    arena_release(&arena);
    buf_release(&buf);
    storage_close(storage);
}
END_TEST

/* Scan the keys of batches 0 to 99 past all unreadable ranges, and return their number. Each of the
 * others must lie in an unreadable range. */
static unsigned scan_past_unreadable_ranges(struct storage *storage)
{
    struct storage_range range = {.entries_max = 10000, .bytes_max = SIZE_MAX};
    struct arena arena;
    unsigned next = 0, found = 0;
    uint8_t key[9];

    arena_init(&arena, 4096);
    for (bool more = true; more;) {
        struct storage_entry *entries;
        size_t count;
        enum err err = storage_scan(storage, &range, &arena, &entries, &count, &more);
        for (size_t i = 0; i < count - more; i++, next++, found++) {
            ck_assert(bytes_equal(entries[i].key, numbered_key(next / BATCH, next % BATCH, key)));
        }
        ck_assert(err == ERR_CORRUPT || (err == OK && next == 100 * BATCH));
        if (more) {
            range.from = entries[count - 1].key;
            next = (unsigned)MIN(be64_at(range.from.data) + 1, (uint64_t)100) * BATCH;
        }
    }
    arena_release(&arena);
    return found;
}

static void write_one_table_file(void)
{
    struct storage *storage = open_store();

    for (uint64_t batch = 0; batch < 100; batch++) {
        ck_assert_int_eq(commit_batch(storage, batch), OK);
    }
    ck_assert_int_eq(rocks_compact(storage), OK);
    storage_close(storage);
}

START_TEST(store_with_a_bad_block_keeps_its_other_records_and_takes_writes)
{
    write_one_table_file();
    ck_assert_int_eq(change_files(".sst", flip_a_third_in), 1);
    struct storage *storage = open_store();
    unsigned found = scan_past_unreadable_ranges(storage);
    ck_assert_uint_gt(found, 80 * BATCH);
    ck_assert_uint_lt(found, 100 * BATCH);
    ck_assert_int_eq(rocks_compact(storage), ERR_IO);
    ck_assert_int_eq(storage_sync(storage), OK);
    contract_put(storage, "later", "1");
    ck_assert_int_eq(storage_commit(storage), ERR_CORRUPT);
    rocks_reopen_corrupt(storage);
    ck_assert_int_eq(storage_commit(storage), OK);
    ck_assert_int_eq(storage_sync(storage), OK);
    storage_close(storage);
    storage = open_store();
    contract_scan(storage, contract_range("l", ""), "later", false);
    storage_close(storage);
}
END_TEST

/* The end of a file has its filter, index, properties and footer. */
START_TEST(store_opens_with_a_changed_bit_in_the_metadata_of_a_table)
{
    unsigned noticed = 0;

    write_one_table_file();
    for (flip_permille = 879; flip_permille < 1000; flip_permille += 6) {
        struct storage_stats stats;
        ck_assert_int_eq(change_files(".sst", flip_a_bit), 1);
        struct storage *storage = open_store();
        storage_stats(storage, &stats);
        noticed += stats.has_corrupt_file;
        (void)get_many_of_batches(storage);
        (void)scan_past_unreadable_ranges(storage);
        storage_close(storage);
        ck_assert_int_eq(change_files(".sst", flip_a_bit), 1);
    }
    ck_assert_uint_gt(noticed, 0);
}
END_TEST

static off_t flip_from_end; /* The position in the file for flip_in_footer. */

static void flip_in_footer(const char *path)
{
    uint8_t byte;
    int fd = open(path, O_RDWR);
    off_t at = lseek(fd, -flip_from_end, SEEK_END);

    ck_assert_int_eq(pread(fd, &byte, 1, at), 1);
    byte ^= 0x40;
    ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

/* The footer has 53 bytes and no checksum, and begins with the positions of two blocks. */
START_TEST(store_opens_with_a_footer_that_points_beyond_its_file)
{
    write_one_table_file();
    for (flip_from_end = 44; flip_from_end <= 53; flip_from_end++) {
        ck_assert_int_eq(change_files(".sst", flip_in_footer), 1);
        struct storage *storage = open_store();
        (void)scan_past_unreadable_ranges(storage);
        storage_close(storage);
        ck_assert_int_eq(change_files(".sst", flip_in_footer), 1);
    }
}
END_TEST

/* Return the number of compaction threads whose priority is lower than that of the caller. */
static int count_compaction_threads(void)
{
    int own = getpriority(PRIO_PROCESS, 0), lower = 0;
    DIR *threads = opendir("/proc/self/task");

    ck_assert_ptr_nonnull(threads);
    for (struct dirent *entry = readdir(threads); entry != NULL; entry = readdir(threads)) {
        char path[300], name[32] = "";
        snprintf(path, sizeof(path), "/proc/self/task/%s/comm", entry->d_name);
        FILE *file = entry->d_name[0] == '.' ? NULL : fopen(path, "r");
        if (file != NULL) {
            lower += fgets(name, sizeof(name), file) != NULL && strstr(name, ":low") != NULL &&
                     getpriority(PRIO_PROCESS, (id_t)strtol(entry->d_name, NULL, 10)) ==
                         MIN(own + 10, 19);
            fclose(file);
        }
    }
    closedir(threads);
    return lower;
}

START_TEST(only_compaction_has_a_lower_priority)
{
    int own = getpriority(PRIO_PROCESS, 0);
    struct storage *storage = open_store();

    ck_assert_int_eq(count_compaction_threads(), 1);
    ck_assert_int_eq(getpriority(PRIO_PROCESS, 0), own);
    storage_close(storage);
}
END_TEST

static struct storage *open_on_machine(unsigned compactions_max, uint64_t disk_bytes)
{
    const struct rocks_options options = {.directory = directory,
                                          .cache_bytes = 8 << 20,
                                          .compactions_max = compactions_max,
                                          .disk_bytes = disk_bytes,
                                          .create = true};
    struct storage *storage = NULL;
    struct buf message;

    buf_init(&message, ROCKS_MESSAGE_SIZE_MIN);
    ck_assert_int_eq(rocks_open(&options, &storage, &message), OK);
    buf_release(&message);
    return storage;
}

START_TEST(compaction_threads_follow_the_limit_up_to_the_option)
{
    struct storage *storage = open_on_machine(3, 0 /* disk_bytes */);

    ck_assert_int_eq(count_compaction_threads(), 3);
    rocks_limit_compactions(storage, 1);
    while (count_compaction_threads() != 1) { /* The C API has no event for the end of a thread. */
        usleep(1000);
    }
    rocks_limit_compactions(storage, 4);
    ck_assert_int_eq(count_compaction_threads(), 3);
    storage_close(storage);
}
END_TEST

/* Return whether RocksDB has recorded that it uses these limits of the compaction debt. */
static bool has_debt_limits(uint64_t soft, uint64_t hard)
{
    char pattern[300], soft_line[64], hard_line[64];
    struct buf text;
    glob_t files;

    snprintf(pattern, sizeof(pattern), "%s/OPTIONS-*", directory);
    snprintf(soft_line, sizeof(soft_line), "soft_pending_compaction_bytes_limit=%llu\n",
             (unsigned long long)soft);
    snprintf(hard_line, sizeof(hard_line), "hard_pending_compaction_bytes_limit=%llu\n",
             (unsigned long long)hard);
    ck_assert_int_eq(glob(pattern, 0, NULL, &files), 0);
    buf_init(&text, SIZE_MAX);
    ck_assert(file_read_all(files.gl_pathv[files.gl_pathc - 1], &text));
    buf_put_u8(&text, 0);
    bool has_both = strstr((char *)text.data, soft_line) != NULL &&
                    strstr((char *)text.data, hard_line) != NULL;
    buf_release(&text);
    globfree(&files);
    return has_both;
}

START_TEST(the_limits_of_compaction_debt_grow_with_a_disk_above_256_gb)
{
    const uint64_t GB = 1ULL << 30;

    storage_close(open_on_machine(1, 255 * GB));
    ck_assert(has_debt_limits(64 * GB, 256 * GB));
    storage_close(open_on_machine(1, 260 * GB));
    ck_assert(has_debt_limits(65 * GB, 260 * GB));
}
END_TEST

START_TEST(absent_store_is_refused_unless_it_may_be_made)
{
    expect_refusal(false, ERR_NOT_FOUND, "does not exist");
    ck_assert_int_eq(mkdir(directory, 0700), 0);
    expect_refusal(false, ERR_NOT_FOUND, "no store");
    ck_assert_int_eq(access(directory, F_OK), 0);
    remove_parent();
    expect_refusal(true, ERR_NOT_FOUND, "does not exist");
}
END_TEST

START_TEST(file_in_place_of_the_directory_is_refused)
{
    int fd = open(directory, O_CREAT | O_WRONLY, 0600);
    ck_assert_int_ge(fd, 0);
    close(fd);
    expect_refusal(true, ERR_INVALID, "not a directory");
    unlink(directory);
}
END_TEST

START_TEST(directory_without_permission_is_refused)
{
    ck_assert_int_eq(mkdir(directory, 0555), 0);
    ck_assert_int_eq(chmod(parent, 0755), 0);
    pid_t child = fork();
    if (child == 0) {
        if (geteuid() == 0 && setuid(65534) != 0) {
            _exit(1);
        }
        expect_refusal(true, ERR_DENIED, "permission denied");
        _exit(0);
    }
    expect_child_ok(child);
}
END_TEST

START_TEST(directory_has_mode_0700_whatever_the_umask)
{
    static const mode_t masks[] = {0, 022, 0277};
    for (size_t i = 0; i < ARRAY_COUNT(masks); i++) {
        struct stat status;
        mode_t before = umask(masks[i]);
        struct storage *storage = open_store();
        umask(before);
        ck_assert_int_eq(stat(directory, &status), 0);
        ck_assert_uint_eq(status.st_mode & 07777, 0700);
        storage_close(storage);
        remove_files(directory);
    }
}
END_TEST

START_TEST(corrupt_store_is_refused_and_left_unchanged)
{
    struct storage *storage = open_store();
    contract_put(storage, "a", "1");
    contract_commit(storage);
    ck_assert_int_eq(rocks_flush(storage), OK);
    storage_close(storage);
    ck_assert_int_ge(change_files("MANIFEST", flip_a_third_in), 1);
    expect_refusal(true, ERR_CORRUPT, "restore a backup");
    ck_assert_int_eq(change_files("CURRENT", unlink_path), 1);
    expect_refusal(true, ERR_CORRUPT, "CURRENT");
    ck_assert_int_eq(change_files(".sst", unlink_path), 1); /* The file still existed. */
}
END_TEST

START_TEST(second_opening_is_refused_with_the_pid_of_the_first)
{
    int ready[2], done[2];
    char byte = 0, part[32];
    ck_assert_int_eq(pipe(ready), 0);
    ck_assert_int_eq(pipe(done), 0);
    pid_t child = fork();
    if (child == 0) {
        struct storage *storage = open_store();
        expect_refusal(true, ERR_EXISTS, "this process");
        contract_put(storage, "a", "1");
        contract_commit(storage);
        bool ok = write(ready[1], &byte, 1) == 1 && read(done[0], &byte, 1) == 1;
        storage_close(storage);
        _exit(ok ? 0 : 1);
    }
    ck_assert_int_eq(read(ready[0], &byte, 1), 1);
    snprintf(part, sizeof(part), "pid %d", (int)child);
    expect_refusal(true, ERR_EXISTS, part);
    ck_assert_int_eq(write(done[1], &byte, 1), 1);
    expect_child_ok(child);
    struct storage *storage = open_store();
    contract_expect(storage, bytes_of("a"), "1");
    storage_close(storage);
}
END_TEST

/* Run `child_main` in a child process. The parent must not have opened a store: RocksDB's threads
 * do not survive a fork, so the child's first flush would wait forever. */
static pid_t fork_child(void (*child_main)(uint64_t, int), uint64_t argument, int *in)
{
    int out[2];
    ck_assert_int_eq(pipe(out), 0);
    pid_t child = fork();
    if (child == 0) {
        child_main(argument, out[1]);
        _exit(0);
    }
    close(out[1]);
    *in = out[0];
    return child;
}

/* In a child with a file size limit of 1 MB: write until a failure, and report the number of synced
 * batches. */
static void write_until_full(uint64_t synced, int out)
{
    struct rlimit limit;
    struct storage *storage = open_store();
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &limit);
    struct rlimit small = {.rlim_cur = 1 << 20, .rlim_max = limit.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &small), 0);
    while (commit_batch(storage, synced) == OK && storage_sync(storage) == OK) {
        synced++;
        ck_assert_uint_lt(synced, 10000);
    }
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    for (int i = 0; i < 10; i++) { /* Writes must fail even with space available again. */
        ck_assert_int_eq(commit_batch(storage, synced + 1), ERR_IO);
        ck_assert_int_eq(storage_sync(storage), ERR_IO);
    }
    ck_assert_ptr_nonnull(strstr(storage_failure(storage), "File too large"));
    ck_assert_int_eq(write(out, &synced, sizeof(synced)), sizeof(synced));
}

START_TEST(no_write_succeeds_after_a_failed_one)
{
    uint64_t synced = 0;
    int in;
    /* The child exits without closing the store, as a node does. */
    expect_child_ok(fork_child(write_until_full, 0, &in));
    ck_assert_int_eq(read(in, &synced, sizeof(synced)), sizeof(synced));
    close(in);
    ck_assert_uint_gt(synced, 100);
    struct storage *storage = open_store();
    uint64_t found = expect_batches(storage, 0);
    ck_assert(found == synced || found == synced + 1);
    storage_close(storage);
}
END_TEST

/* In a child, until it is killed: commit batches from `next` on, and sync and report every
 * third. */
static void write_until_killed(uint64_t next, int out)
{
    struct storage *storage = open_store();
    for (;; next++) {
        ck_assert_int_eq(commit_batch(storage, next), OK);
        if (next % 3 == 0) {
            ck_assert_int_eq(storage_sync(storage), OK);
            ck_assert_int_eq(write(out, &next, sizeof(next)), sizeof(next));
        }
        if (next % 100 == 99) {
            ck_assert_int_eq(rocks_flush(storage), OK);
        }
    }
}

/* In a child: check that all batches are complete, and report their number. */
static void report_batches(uint64_t first, int out)
{
    struct storage *storage = open_store();
    uint64_t found = expect_batches(storage, first);
    ck_assert_int_eq(write(out, &found, sizeof(found)), sizeof(found));
    storage_close(storage);
}

START_TEST(kill_loses_no_synced_batch_and_tears_none)
{
    struct prng prng;
    uint64_t next = 0;
    prng_init(&prng, 1);
    for (int round = 0; round < 20; round++) {
        uint64_t synced = 0, reported = 0;
        int in;
        pid_t child = fork_child(write_until_killed, next, &in);
        /* Kill after the first sync or, every fifth time, possibly during WAL replay. */
        if (round % 5 != 4) {
            ck_assert_int_eq(read(in, &synced, sizeof(synced)), sizeof(synced));
        }
        usleep((useconds_t)prng_below(&prng, 100000));
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
        while (read(in, &reported, sizeof(reported)) == sizeof(reported)) {
            ck_assert(reported > synced || reported == 0);
            synced = reported;
        }
        close(in);
        child = fork_child(report_batches, round == 19 ? 0 : next, &in);
        expect_child_ok(child);
        ck_assert_int_eq(read(in, &reported, sizeof(reported)), sizeof(reported));
        close(in);
        ck_assert_uint_ge(reported, synced == 0 ? next : synced + 1);
        next = reported;
    }
    ck_assert_uint_gt(next, 100);
}
END_TEST

struct threads {
    struct storage *storage;
    atomic_bool stop;
};

static void *sync_loop(void *argument)
{
    struct threads *threads = argument;
    while (!atomic_load(&threads->stop)) {
        ASSERT(storage_sync(threads->storage) == OK);
    }
    return NULL;
}

/* Every batch overwrites the same 16 keys: a scan must find 16 equal values. */
static void *scan_loop(void *argument)
{
    struct threads *threads = argument;
    struct storage_range range = {.entries_max = 100, .bytes_max = 1 << 20};
    struct arena arena;
    arena_init(&arena, 4096);
    for (uint64_t last = 0; !atomic_load(&threads->stop);) {
        struct storage_entry *entries;
        size_t count;
        bool more;
        arena_reset(&arena);
        ASSERT(storage_scan(threads->storage, &range, &arena, &entries, &count, &more) == OK);
        ASSERT(count == BATCH);
        for (size_t i = 0; i < count; i++) {
            ASSERT(bytes_equal(entries[i].value, entries[0].value));
        }
        ASSERT(be64_at(entries[0].value.data) >= last);
        last = be64_at(entries[0].value.data);
    }
    arena_release(&arena);
    return NULL;
}

START_TEST(sync_and_scan_run_beside_commits)
{
    struct threads threads = {.storage = open_store()};
    pthread_t sync_thread, scan_thread;
    for (uint64_t number = 0; number < 20000; number++) {
        for (uint8_t i = 0; i < BATCH; i++) {
            uint8_t value[8];
            be64_set(value, number);
            storage_put(threads.storage, STORAGE_DATA, (struct bytes){&i, 1},
                        (struct bytes){value, 8});
        }
        ck_assert_int_eq(storage_commit(threads.storage), OK);
        if (number == 0) {
            ck_assert_int_eq(pthread_create(&sync_thread, NULL, sync_loop, &threads), 0);
            ck_assert_int_eq(pthread_create(&scan_thread, NULL, scan_loop, &threads), 0);
        }
    }
    atomic_store(&threads.stop, true);
    pthread_join(sync_thread, NULL);
    pthread_join(scan_thread, NULL);
    storage_close(threads.storage);
}
END_TEST

/* A RocksDB without assertions answers so after a flush has failed to sync the WAL. The node
 * restarts on a full disk only if the message admits that it lacks the cause. */
START_TEST(failure_of_an_earlier_write_has_an_unknown_cause)
{
    static const char *const TEXTS[] = {"Writer has previous error.",
                                        "Seen error. Skip writing buffer."};

    for (size_t i = 0; i < ARRAY_COUNT(TEXTS); i++) {
        struct rocks_failures failures = {0};
        char *status = NULL; /* The callee frees it with the C library. */

        ck_assert_int_gt(asprintf(&status, "IO error: %s", TEXTS[i]), 0);
        ck_assert_int_eq(rocks_failure_on_write(&failures, "sync", status), ERR_IO);
        ck_assert(rocks_failure_is_fatal(&failures));
        ck_assert_ptr_nonnull(strstr(rocks_failure_message(&failures), ROCKS_CAUSE_UNKNOWN));
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("rocks");
    TCase *contract = tcase_create("contract");
    TCase *rest = tcase_create("RocksDB");
    suite_add_tcase(suite, contract);
    suite_add_tcase(suite, rest);
    tcase_add_checked_fixture(contract, make_parent, remove_parent);
    tcase_add_checked_fixture(rest, make_parent, remove_parent);
    tcase_set_timeout(contract, 60);
    tcase_set_timeout(rest, 60);
#define X(name) tcase_add_test(contract, contract_##name);
    CONTRACT_LIST(X)
#undef X
    tcase_add_loop_test(rest, answers_as_the_store_in_memory_does, 0, 4);
    tcase_add_test(rest, recovered_data_is_durable_before_it_is_served);
    tcase_add_test(rest, deleted_key_leaves_no_byte_on_disk);
    tcase_add_test(rest, deleted_keys_free_their_space_without_more_writes);
    tcase_add_test(rest, scan_among_deleted_keys_takes_no_longer_than_among_others);
    tcase_add_test(rest, memory_tier_misses_only_uncached_keys);
    tcase_add_test(rest, memory_tier_reports_a_miss_for_unopened_tables);
    tcase_add_test(rest, bad_block_is_reported_and_never_a_short_answer);
    tcase_add_test(rest, get_many_never_reports_a_damaged_key_as_absent);
    tcase_add_test(rest, store_with_a_bad_block_keeps_its_other_records_and_takes_writes);
    tcase_add_test(rest, store_opens_with_a_changed_bit_in_the_metadata_of_a_table);
    tcase_add_test(rest, store_opens_with_a_footer_that_points_beyond_its_file);
    tcase_add_test(rest, only_compaction_has_a_lower_priority);
    tcase_add_test(rest, compaction_threads_follow_the_limit_up_to_the_option);
    tcase_add_test(rest, the_limits_of_compaction_debt_grow_with_a_disk_above_256_gb);
    tcase_add_test(rest, absent_store_is_refused_unless_it_may_be_made);
    tcase_add_test(rest, file_in_place_of_the_directory_is_refused);
    tcase_add_test(rest, directory_without_permission_is_refused);
    tcase_add_test(rest, directory_has_mode_0700_whatever_the_umask);
    tcase_add_test(rest, corrupt_store_is_refused_and_left_unchanged);
    tcase_add_test(rest, second_opening_is_refused_with_the_pid_of_the_first);
    tcase_add_test(rest, no_write_succeeds_after_a_failed_one);
    tcase_add_test(rest, failure_of_an_earlier_write_has_an_unknown_cause);
    tcase_add_test(rest, kill_loses_no_synced_batch_and_tears_none);
    tcase_add_test(rest, sync_and_scan_run_beside_commits);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
