/* tests/unit/node/io/test_datadir.c - a store that does not open: when a lone node may begin anew.
 */
#include "node/io/datadir.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/config/options.h"
#include "node/node.h"
#include "quorum/record/blob_ref.h"
#include "storage/storage.h"
#include "tests/lib/unit.h"

static char directory[64];
static struct options options;
static struct log log_out;
static struct store store;

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

static void write_file(const char *name, const char *text)
{
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

/* What a power failure leaves where the name of the first list of files was not synced. */
static void begin(const char *current)
{
    char path[128];

    memcpy(directory, "/tmp/ringfort-store-XXXXXX", 27);
    ck_assert_ptr_nonnull(mkdtemp(directory));
    (void)snprintf(path, sizeof(path), "%s/store", directory);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    write_file("store/CURRENT", current);
    options_init(&options);
    (void)snprintf(options.data_dir, sizeof(options.data_dir), "%s", directory);
    options.disk_reserve_bytes = 0;
    log_init(&log_out, &options);
    log_out.fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
}

static void end(void)
{
    close(log_out.fd);
    ck_assert_int_eq(nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

static void open_and_close(void)
{
    ck_assert(store_open(&store, &log_out, &options));
    storage_close(store.storage);
    anchor_close(&store.file);
    witness_close(store.last_commit);
}

TEST(a_store_that_was_never_open_is_begun_anew)
{
    begin("MANIFEST-000001\n");
    open_and_close();
    open_and_close(); /* And is one like any other. */
    end();
}

TEST(one_that_may_have_been_written_to_is_not)
{
    static const char *const files[] = {"anchor", "store/000004.log", "store/000008.sst"};

    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        begin("MANIFEST-000001\n");
        write_file(files[i], "something that cannot be read");
        ck_assert(!store_open(&store, &log_out, &options));
        end();
    }
    begin("MANIFEST-000005\n");
    ck_assert(!store_open(&store, &log_out, &options));
    end();
}

TEST(an_open_store_names_another_list_of_files_than_the_first)
{
    char path[128], name[32] = "";

    begin("MANIFEST-000001\n");
    open_and_close();
    (void)snprintf(path, sizeof(path), "%s/store/CURRENT", directory);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(name, sizeof(name), file));
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_str_ne(name, "MANIFEST-000001\n");
    end();
}

/* Write this number as that of the format, and whether there is a large value. */
static void set_format(uint8_t format, bool has_large)
{
    uint8_t large[BLOB_NAME_SIZE] = {'b', 'a'};

    ck_assert(store_open(&store, &log_out, &options));
    storage_put(store.storage, STORAGE_META, BYTES_LITERAL("format"), (struct bytes){&format, 1});
    storage_put(store.storage, STORAGE_META, BYTES_LITERAL("ballot"), BYTES_LITERAL("one"));
    if (has_large) {
        storage_put(store.storage, STORAGE_META, (struct bytes){large, sizeof(large)},
                    BYTES_LITERAL("one"));
    }
    ck_assert_int_eq(storage_commit(store.storage), OK);
    storage_close(store.storage);
    anchor_close(&store.file);
    witness_close(store.last_commit);
}

TEST(a_store_of_another_format_does_not_open)
{
    static const struct {
        uint8_t format;
        bool has_large, opens;
    } cases[] = {
        {NODE_FORMAT_VERSION, true, true},
        {NODE_FORMAT_VERSION + 1, false, false},
        {NODE_FORMAT_VERSION - 1, false, true},
        {NODE_FORMAT_VERSION - 1, true, false}, /* Its pieces lie where nobody looks any more. */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        begin("MANIFEST-000001\n");
        set_format(cases[i].format, cases[i].has_large);
        if (cases[i].opens) {
            open_and_close();
        } else {
            ck_assert(!store_open(&store, &log_out, &options));
        }
        end();
    }
}

/* Else who deletes to make room waits in vain, and does not know for what. */
TEST(a_disk_without_room_to_merge_files_is_told_of_until_it_has_some)
{
    char path[128], text[2048] = "";

    begin("MANIFEST-000001\n");
    close(log_out.fd);
    (void)snprintf(path, sizeof(path), "%s/log", directory);
    log_out.fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    options.disk_reserve_bytes = UINT64_MAX / 2;
    ck_assert(store_open(&store, &log_out, &options));
    store_on_room(&store, 0);
    ck_assert(store.is_short);
    store_on_room(&store, UINT64_MAX);
    ck_assert(!store.is_short);
    storage_close(store.storage);
    anchor_close(&store.file);
    witness_close(store.last_commit);
    log_tick(&log_out, true /* all */);
    ck_assert_int_gt(pread(log_out.fd, text, sizeof(text) - 1, 0), 0);
    const char *said = strstr(text, "gives its space back only once there are ");
    ck_assert_msg(said != NULL && strstr(said, "there is room to merge") != NULL, "%s", text);
    end();
}

UNIT_MAIN(a_store_that_was_never_open_is_begun_anew, one_that_may_have_been_written_to_is_not,
          an_open_store_names_another_list_of_files_than_the_first,
          a_store_of_another_format_does_not_open,
          a_disk_without_room_to_merge_files_is_told_of_until_it_has_some)
