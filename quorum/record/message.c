/* quorum/record/message.c - the checks and schemas of message_table.h, and what is derived from
 * them. */
#include "quorum/record/message.h"

#include "quorum/record/convergent.h"
#include "quorum/record/key.h"
#include "quorum/record/replicas.h"
#include "ring/slot.h"

/* -- The checks that the table names. */

/* The slot and the hash of a stored key must match its name. */
/* Release 1.0 stored its decisions under the keys that now name jobs. Their tombstones and log
 * entries can outlive an upgrade, and replicate like any others. */
static bool is_key(struct bytes key)
{
    struct key_parts parts;

    return key_decode(key, &parts) == OK;
}

static bool is_dot_list(struct bytes dots)
{
    return dots.size % sizeof(struct dot) == 0;
}

static bool is_client_key(struct bytes key)
{
    return is_key(key) && key_database(key) < QUORUM_DATABASES;
}

static bool is_txn_key(struct bytes key)
{
    struct key_parts parts;

    return key_decode(key, &parts) == OK && (parts.tag == KEY_TAG_STRING || key_is_page(key));
}

static bool is_job_id(struct bytes id)
{
    struct key_parts parts;

    return id.size == 0 || (key_is_job(id) && key_decode(id, &parts) == OK);
}

static bool counter_leaves_room(uint64_t counter)
{
    return counter <= DOT_COUNTER_ISSUED_MAX;
}

static bool payload_is_valid(const struct version *version)
{
    if (version->payload_absent) {
        /* With the flag of a TTL update, a collection would get another version's payload. */
        return version->payload.size == 0 && (version->kind != VERSION_CONVERGENT ||
                                              (version->timestamp > 0 && version->flags == 0));
    }
    return version->payload.size == version->payload_size &&
           (version->kind != VERSION_CONVERGENT || convergent_is_valid(version));
}

static bool is_base(struct rank base)
{
    return base.timestamp != 0 ? base.origin.counter != 0
                               : base.origin.counter == 0 && base.revision == 0;
}

/* As on disk, the origin, the revision and the base depend on their flags. */
static bool accept_version(struct version *version)
{
    if ((version->flags & VERSION_HAS_BASE) == 0) {
        version->base = (struct rank){0};
    } else if (!is_base(version->base)) {
        return false;
    }
    if ((version->flags & VERSION_HAS_ORIGIN) == 0) {
        version->origin = (struct dot){0};
        version->revision = 0;
    } else if (version->origin.counter == 0) {
        return false;
    }
    return version_is_known(version) && payload_is_valid(version);
}

/* The timeout of a forwarded operation is the time that is left, so only a wait that has used up
 * that time counts against it. */
static bool accept_op(struct op *op)
{
    op->waited_ms = op->waited_ms >= op->timeout_ms ? op->timeout_ms : 0;
    return is_base(op->floor) &&
           (op->step == OP_STEP_ALL ||
            (op_takes_steps(op) && (op->step == OP_STEP_QUERY || rank_is_forwarded(op->rank))));
}

static bool have_payloads(const struct version *versions, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (versions[i].payload_absent) {
            return false;
        }
    }
    return true;
}

/* The new version may omit its payload if it is a TTL update, because the receiver may hold the
 * value, or if it was uploaded. The other versions always have theirs. */
static bool write_has_payloads(const struct message_write *write)
{
    bool is_ttl_update = write->versions[0].revision > 0;

    if (write->upload != NULL && write->versions[0].kind != VERSION_VALUE) {
        return false;
    }
    return (is_ttl_update || write->upload != NULL || have_payloads(write->versions, 1)) &&
           have_payloads(write->versions + 1, write->versions_count - 1);
}

static bool repair_has_payloads(const struct message_repair *repair)
{
    for (uint32_t i = 0; i < repair->versions_count; i++) {
        if (repair->versions[i].payload_absent && repair->versions[i].kind != VERSION_VALUE) {
            return false;
        }
    }
    return true;
}

bool span_text_is_valid(struct bytes text)
{
    return text.size == 0 || (text.size <= SPAN_TEXT_MAX && bytes_is_alphanumeric(text, " _.|-"));
}

/* -- Dot sets travel in their stored form, which is compact. */

static void encode_dotset(const void *value, struct buf *out)
{
    dotset_encode(value, out);
}

static void copy_dotset(void *value, struct arena *arena)
{
    struct dotset *set = value;

    set->intervals = arena_copy(arena, set->intervals, set->count * sizeof(set->intervals[0]));
    set->capacity = set->count;
}

static bool decode_dotset(struct bytes bytes, struct arena *arena, void *value)
{
    struct reader in = reader_of(bytes);
    struct dotset owned, *set = value;

    dotset_init(&owned);
    bool is_valid = dotset_decode(&owned, &in, DOTSET_INTERVALS_MAX) == OK && reader_done(&in);
    for (uint32_t i = 0; i < owned.count; i++) {
        is_valid = is_valid && counter_leaves_room(owned.intervals[i].last);
    }
    *set = owned;
    copy_dotset(set, arena);
    dotset_release(&owned);
    return is_valid;
}

static const struct schema_custom dotset_custom = {encode_dotset, decode_dotset, copy_dotset};

/* -- The table. */

#define SCHEMA_FIELD(member, ...) __VA_ARGS__
#define STRUCT SCHEMA_DEFINE
#define FIELDS_OF SCHEMA_DEFINE
#include "quorum/record/message_table.h"

enum { NO_KEY, KEY };

static const struct message_row ROWS[MESSAGE_END] = {
#define MESSAGE_OF(number, NAME, name, tag, key, epoch, ...)                                       \
    [number] = {#NAME, tag##_schema, offsetof(struct message, name), key, epoch},
#include "quorum/record/message_table.h"
};

const struct message_row *message_row(unsigned type)
{
    return type < MESSAGE_END && ROWS[type].name != NULL ? &ROWS[type] : NULL;
}

void message_encode(const struct message *message, struct buf *out)
{
    const struct message_row *row = message_row(message->type);

    ASSERT(row != NULL);
    if (row->has_key) {
        buf_put_sized(out, message->key);
    }
    schema_write(row->schema(), (const char *)message + row->offset, out);
}

bool message_decode(struct bytes encoded, struct arena *arena, struct message *message)
{
    const struct message_row *row = message_row(message->type);
    struct reader in = reader_of(encoded);

    ASSERT(row != NULL);
    if (row->has_key) {
        message->key = reader_sized(&in);
        if (!is_key(message->key)) {
            return false;
        }
    }
    struct schema_reader reader = {{in.at, (size_t)(in.end - in.at)}, arena, message->hlc};
    bool is_valid = schema_read(row->schema(), &reader, (char *)message + row->offset);
    message->timestamp_max = reader.timestamp_max;
    return is_valid;
}

struct message *message_copy(const struct message *message, struct arena *arena)
{
    const struct message_row *row = message_row(message->type);
    struct message *copy = arena_copy(arena, message, sizeof(*message));

    ASSERT(row != NULL);
    copy->key = arena_copy_bytes(arena, message->key);
    schema_copy(row->schema(), (char *)copy + row->offset, arena);
    return copy;
}

/* -- Accessors. */

const struct version *message_versions(const struct message *message, uint32_t *count)
{
    switch (message->type) {
    case MESSAGE_READ_RESPONSE:
        *count = message->read_response.versions_count;
        return message->read_response.versions;
    case MESSAGE_WRITE:
        *count = message->write.versions_count;
        return message->write.versions;
    case MESSAGE_REPAIR:
        *count = message->repair.versions_count;
        return message->repair.versions;
    case MESSAGE_HINT:
        *count = message->hint.versions_count;
        return message->hint.versions;
    default:
        *count = 0;
        return NULL;
    }
}

const struct message_key *message_keys(const struct message *message, uint32_t *count)
{
    switch (message->type) {
    case MESSAGE_PULL_RESPONSE:
        *count = message->pull_response.keys_count;
        return message->pull_response.keys;
    case MESSAGE_CHUNK:
        *count = message->chunk.keys_count;
        return message->chunk.keys;
    default:
        *count = 0;
        return NULL;
    }
}

static uint64_t digests_bytes(const struct message_digests *digests)
{
    struct buf dots;

    buf_init(&dots, SIZE_MAX);
    dotset_encode(&digests->dots, &dots);
    uint64_t bytes = 1 + dots.size + 18 * (uint64_t)digests->slots_count;
    buf_release(&dots);
    return bytes;
}

uint64_t message_keys_bytes(const struct message *message)
{
    uint32_t count;
    const struct message_key *keys = message_keys(message, &count);
    uint64_t bytes = 0;

    if (message->type == MESSAGE_CHUNK && message->chunk.digests != NULL) {
        bytes = digests_bytes(message->chunk.digests);
    } else if (message->type == MESSAGE_CHUNK) {
        bytes = message->chunk.records.size;
    }
    for (uint32_t i = 0; i < count; i++) {
        bytes += keys[i].key.size;
        for (uint32_t j = 0; j < keys[i].versions_count; j++) {
            bytes += 40 + keys[i].versions[j].payload.size;
        }
    }
    return bytes;
}

bool message_is_awaited(const struct message *message)
{
    switch (message->type) {
    case MESSAGE_READ_RESPONSE:
    case MESSAGE_ACKS:
    case MESSAGE_REFUSE:
    case MESSAGE_RESULT:
    case MESSAGE_SCAN_PAGE:
    case MESSAGE_COUNT_RESPONSE:
    case MESSAGE_STORE_EPOCHS: /* It must precede the responses that follow it. */
    case MESSAGE_TXN_PREPARE:  /* A part is never sent again. */
    case MESSAGE_TXN_VOTE:
    case MESSAGE_TXN_RECORD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
    case MESSAGE_TXN_RANGE: /* The request that it precedes must not arrive without it. */
    case MESSAGE_TXN_PROMISE:
    case MESSAGE_PROBE:
    case MESSAGE_UPLOAD_END: /* The receiver would keep the value for ever. */
    case MESSAGE_POLL_RESPONSE:
    case MESSAGE_CHANGES_PAGE:
        return true;
    default:
        return false;
    }
}

/* The receiver of these messages already handles them in any order, because it or their sender may
 * first wait for a disk. A voter, in contrast, refuses a TXN_PREPARE that a later attempt has
 * overtaken, and the age of a forwarded request is judged by the heartbeats before it. */
enum message_order message_order_of(enum message_type type)
{
    switch (type) {
    case MESSAGE_WRITE:
    case MESSAGE_REPAIR:
    case MESSAGE_HINT:
    case MESSAGE_BULK_WRITE:
    case MESSAGE_UPLOAD:
    case MESSAGE_RELAY:
        return MESSAGE_YIELDING_REQUEST;
    case MESSAGE_READ_RESPONSE:
    case MESSAGE_RESULT:
    case MESSAGE_TXN_RECORD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_PULL_RESPONSE:
    case MESSAGE_CHUNK:
    case MESSAGE_SCAN_PAGE:
    case MESSAGE_CHANGES_PAGE:
        return MESSAGE_YIELDING_RESPONSE;
    default:
        return MESSAGE_IN_ORDER;
    }
}

uint64_t message_upload_id(const struct message *message)
{
    if (message->type == MESSAGE_UPLOAD || message->type == MESSAGE_UPLOAD_END) {
        return message->request;
    }
    if (message->type == MESSAGE_WRITE && message->write.upload != NULL) {
        return message->write.upload->id;
    }
    return 0;
}

bool message_make_refusal(const struct message *response, struct message *refusal)
{
    enum message_type type = response->type;

    if (type != MESSAGE_READ_RESPONSE && type != MESSAGE_TXN_RECORD && type != MESSAGE_SCAN_PAGE &&
        type != MESSAGE_CHANGES_PAGE && !(type == MESSAGE_RESULT && response->result.only_reads)) {
        return false;
    }
    *refusal = (struct message){.type = type == MESSAGE_SCAN_PAGE ? type : MESSAGE_REFUSE,
                                .partition = response->partition,
                                .read_number = response->read_number,
                                .request = response->request,
                                .epoch = response->epoch,
                                .hlc = response->hlc};
    if (type == MESSAGE_SCAN_PAGE) {
        refusal->scan_page = (struct message_scan_page){.reason = REFUSE_QUEUE_FULL};
    } else {
        refusal->refusal = (struct message_refusal){.reason = REFUSE_QUEUE_FULL};
    }
    return true;
}
