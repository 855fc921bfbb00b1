/* tests/fuzz/fuzz_signed.c - client arguments with a valid MAC or checksum, through a whole node.
 *
 * Input: one byte of mode, then the content to be signed. 0: a session token; 1: a context; 2: the
 * payload of RESTORE. Properties:
 * - the node answers every command, whatever the content;
 * - a later write replaces an earlier one;
 * - the hybrid clock ends at most an hour ahead of the wall clock. */
#include "quorum/record/key.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_node.h"
#include "tests/fuzz/fuzz_object.h"
#include "tests/fuzz/fuzz_replies.h"
#include "tests/lib/fakes/memory.h"

#include <string.h>

enum { MODE_SESSION, MODE_CONTEXT, MODE_DUMP, MODES_COUNT };
enum { CLIENT = 1, RECORD_KEY_AT = 33, RECORD_SIZE = RECORD_KEY_AT + 16 };

enum mark { MARK_SESSION, MARK_CONTEXT, MARK_DUMP, MARK_REFUSED };
const char *const FUZZ_MARKS[] = {"sessions_taken", "contexts_taken", "dumps_taken", "refused",
                                  NULL};

/* Copy the start of the record "cluster", which holds the cluster id and the token-signing key. */
static void visit_meta(void *context, struct bytes key, struct bytes value)
{
    if (bytes_equal(key, BYTES_LITERAL("cluster"))) {
        memcpy(context, value.data, RECORD_SIZE);
    }
}

/* Append `said` and its CRC-64/Jones, little-endian. */
static void put_dump(struct bytes said, struct buf *out)
{
    uint64_t crc = 0;

    for (size_t i = 0; i < said.size; i++) {
        crc ^= said.data[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ ((crc & 1) != 0 ? 0x95ac9329ac4bc9b5U : 0);
        }
    }
    buf_put_bytes(out, said);
    buf_put_be64(out, __builtin_bswap64(crc));
}

static void put_request(struct fuzz_node *node, unsigned mode, struct bytes said, struct buf *out)
{
    static const char *const BEFORE[] = {
        "*2\r\n$10\r\nRF.SESSION\r\n",
        "*5\r\n$6\r\nRF.SET\r\n$1\r\nk\r\n$1\r\nv\r\n$7\r\nCONTEXT\r\n",
        "*5\r\n$7\r\nRESTORE\r\n$1\r\nk\r\n$1\r\n0\r\n",
    };
    uint8_t record[RECORD_SIZE] = {0};
    struct arena arena;
    struct buf argument;

    arena_init(&arena, 256);
    buf_init(&argument, SIZE_MAX);
    memory_for_each(node->storage, STORAGE_META, visit_meta, record);
    struct causal_token_binding binding = {
        .cluster_id = record,
        .context_key = record + RECORD_KEY_AT,
        .key = mode == MODE_SESSION ? BYTES_LITERAL("session")
                                    : key_encode(&arena, 0, BYTES_LITERAL("k")),
    };
    if (mode == MODE_DUMP) {
        put_dump(said, &argument);
    } else {
        fuzz_sign_token(&binding, said, &argument);
    }
    buf_printf(out, "%s$%zu\r\n", BEFORE[mode], argument.size);
    buf_put_bytes(out, buf_bytes(&argument));
    buf_printf(out, "\r\n%s", mode == MODE_DUMP ? "$7\r\nREPLACE\r\n" : "");
    buf_release(&argument);
    arena_release(&arena);
}

/* Send `count` commands. Return their replies, which are valid until the next call. */
static struct bytes ask(struct fuzz_node *node, struct bytes commands, int64_t count)
{
    struct buf *replies = &node->clients[CLIENT].out;

    buf_clear(replies);
    fuzz_client_bytes(node, CLIENT, commands);
    fuzz_node_settle(node);
    ASSERT(replies_count(buf_bytes(replies)) == count);
    return buf_bytes(replies);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct options options;
    struct bytes said = {data, MIN(size, (size_t)4096)};
    unsigned mode = fuzz_mode(&said, MODES_COUNT);
    struct storage *storage = memory_new();
    struct fuzz_node node;
    struct buf request;

    fuzz_node_options(&options);
    fuzz_node_start(&node, &options, storage, NULL, 0);
    fuzz_client_open(&node, CLIENT, LISTENER_STANDALONE);
    (void)ask(&node, BYTES_LITERAL("SET k old\r\n"), 1);
    uint64_t began_ms = keyspace_hlc(node_keyspace(node.host->core)) >> 16;
    buf_init(&request, SIZE_MAX);
    put_request(&node, mode, said, &request);
    fuzz_mark(replies_have_error(ask(&node, buf_bytes(&request), 1)) ? MARK_REFUSED : mode);
    (void)ask(&node, BYTES_LITERAL("RF.SESSION\r\nRF.GET k\r\nINCR k\r\nRF.WITH R 1 GET k\r\n"), 4);
    (void)ask(&node, BYTES_LITERAL("MSET k 1 j 1\r\nSET k new\r\nRF.SESSION\r\n"), 3);
    ASSERT(bytes_equal(ask(&node, BYTES_LITERAL("GET k\r\n"), 1), BYTES_LITERAL("$3\r\nnew\r\n")));
    ASSERT(keyspace_hlc(node_keyspace(node.host->core)) >> 16 <= began_ms + 3601 * 1000);
    buf_release(&request);
    fuzz_node_release(&node);
    storage_close(storage);
    return 0;
}
