/* tests/unit/node/test_snapshots.c - who gets a snapshot, and how its reads yield to clients. */
#include "node/snapshot/snapshots.h"

#include "base/time_units.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { KEYS_COUNT = 6000, BATCH = 100, WAIT_MS = 100 };

#define SCAN_ALL "RF.SNAPSHOT SCAN \"\" \"\"\r\n"
/* The options select the prefixes 0x00 to 0x3f, which all keys have. */
#define SCAN_SELECTED_START "RF.SNAPSHOT SCAN \"\" \"\" \"\\x00\\x80\\x40\\x80\\x80\\x40\\x00"

static uint64_t reader_id;
static size_t received;
static uint64_t first_stalled_id; /* This client and all later ones stop reading. 0: none. */
static unsigned closed_count;

static bool count_received(struct cluster *cluster, unsigned index, struct effect *effect)
{
    if (effect->type == EFFECT_CLIENT_SEND && first_stalled_id != 0 &&
        effect->client_send.id >= first_stalled_id && effect->client_send.bytes.size > 1000) {
        cluster_post(
            cluster, index, 0,
            (struct event){.type = EVENT_CLIENT_BLOCKED,
                           .client_blocked = {.id = effect->client_send.id, .unsent_bytes = 1000}});
    }
    closed_count += effect->type == EFFECT_CLIENT_CLOSE;
    if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == reader_id) {
        received += effect->client_send.bytes.size;
    }
    return true;
}

static void start(struct cluster *cluster)
{
    struct buf lines;

    first_stalled_id = closed_count = 0;
    cluster_init(cluster, 1);
    cluster_set_members(cluster, 1);
    cluster->options->partitions = 4;
    cluster->options->n = cluster->options->r = cluster->options->w = 1;
    cluster->options->background_share_percent = 1;
    cluster->hooks.effect = count_received;
    cluster_start(cluster, 0);
    cluster_run(cluster, 2 * NS_PER_SECOND);
    uint64_t id = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    buf_init(&lines, SIZE_MAX);
    for (unsigned i = 1; i <= KEYS_COUNT; i++) {
        buf_printf(&lines, "SET key:%u v\r\n", i);
        if (i % BATCH == 0) {
            cluster_send(cluster, 0, id, buf_bytes(&lines));
            cluster_run(cluster, 20 * NS_PER_MS);
            buf_clear(&lines);
        }
    }
    buf_release(&lines);
    reader_id = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    cluster_send(cluster, 0, reader_id,
                 BYTES_LITERAL("RF.SNAPSHOT CREATE\r\nRF.SNAPSHOT RESUME\r\n"));
    cluster_run(cluster, 20 * NS_PER_SECOND);
    cluster->hosts[0].scan_ns = NS_PER_MS;
}

/* Return the size of the reply that has arrived after WAIT_MS. */
static size_t scan(struct cluster *cluster, struct bytes command)
{
    received = 0;
    cluster_send(cluster, 0, reader_id, command);
    cluster_run(cluster, WAIT_MS * NS_PER_MS);
    return received;
}

TEST(a_scan_has_a_rate_only_beside_clients_and_an_increment_never)
{
    struct cluster cluster;
    struct buf selected;

    start(&cluster);
    size_t whole = scan(&cluster, BYTES_LITERAL(SCAN_ALL));
    ck_assert_uint_gt(whole, KEYS_COUNT * 20);

    buf_init(&selected, SIZE_MAX);
    buf_printf(&selected, SCAN_SELECTED_START);
    for (unsigned byte = 0; byte < 0x40; byte++) {
        buf_printf(&selected, "\\x01\\x%02x", byte);
    }
    buf_printf(&selected, "\"\r\n");
    (void)cluster_call(&cluster, 0, 0, "GET key:1");
    ck_assert_uint_eq(scan(&cluster, buf_bytes(&selected)), whole);
    buf_release(&selected);

    ck_assert_uint_eq(scan(&cluster, BYTES_LITERAL(SCAN_ALL)), 0);
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    ck_assert_uint_eq(received, whole);
    cluster_release(&cluster);
}

TEST(a_batch_stays_below_the_limit_of_a_connection)
{
    struct cluster cluster;

    start(&cluster);
    (void)cluster_call(&cluster, 0, 0, "CONFIG SET client-output-max-bytes 64kb");
    cluster_run(&cluster, 2 * NS_PER_SECOND);
    size_t size = scan(&cluster, BYTES_LITERAL(SCAN_ALL));
    ck_assert_uint_gt(size, 8 * 1024);
    ck_assert_uint_lt(size, 32 * 1024);
    cluster_release(&cluster);
}

TEST(a_node_can_end_while_a_scan_waits)
{
    struct cluster cluster;

    start(&cluster);
    (void)cluster_call(&cluster, 0, 0, "GET key:1");
    ck_assert_uint_eq(scan(&cluster, BYTES_LITERAL(SCAN_ALL)), 0);
    cluster_disconnect(&cluster, 0, reader_id);
    cluster_run(&cluster, WAIT_MS * NS_PER_MS);
    cluster_release(&cluster);
}

/* Send SYNC on `count` connections, which read only the start of the file. */
static void stall_transfers(struct cluster *cluster, unsigned count)
{
    cluster_send(cluster, 0, reader_id, BYTES_LITERAL("RF.SNAPSHOT RELEASE\r\n"));
    cluster_run(cluster, WAIT_MS * NS_PER_MS);
    (void)cluster_call(cluster, 0, 0, "SETBIT large 8000000 1");
    cluster_run(cluster, 20 * NS_PER_SECOND); /* Without clients, reads are not throttled. */
    first_stalled_id = cluster->client_last + 1;
    for (unsigned i = 0; i < count; i++) {
        cluster_send(cluster, 0, cluster_connect(cluster, 0, LISTENER_STANDALONE),
                     BYTES_LITERAL("REPLCONF capa eof\r\nSYNC\r\n"));
    }
    cluster_run(cluster, 5 * NS_PER_SECOND);
}

TEST(transfers_leave_a_snapshot_for_a_backup)
{
    struct cluster cluster;

    start(&cluster);
    stall_transfers(&cluster, STORAGE_SNAPSHOTS_MAX);
    ck_assert_int_eq(cluster_call(&cluster, 0, 0, "RF.SNAPSHOT CREATE").type, RESP_BULK);
    cluster_release(&cluster);
}

TEST(a_transfer_ends_when_its_client_has_read_nothing_for_a_minute)
{
    struct cluster cluster;

    start(&cluster);
    stall_transfers(&cluster, 1);
    cluster_run(&cluster, 50 * NS_PER_SECOND);
    ck_assert_uint_eq(closed_count, 0);
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert_uint_eq(closed_count, 1);
    cluster_release(&cluster);
}

UNIT_MAIN(transfers_leave_a_snapshot_for_a_backup,
          a_transfer_ends_when_its_client_has_read_nothing_for_a_minute,
          a_scan_has_a_rate_only_beside_clients_and_an_increment_never,
          a_batch_stays_below_the_limit_of_a_connection, a_node_can_end_while_a_scan_waits)
