/* tests/lib/harnesses/transcript_format.c - formats peer messages for transcripts. */
#include "node/peer/wire.h"
#include "quorum/record/attempt.h"
#include "quorum/record/flush_record.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "quorum/record/rank.h"
#include "tests/lib/checkers/schema_text.h"
#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/transcript_world.h"

#include <string.h>

enum { FRAME_MAX = 64 << 20 };

struct bytes strip_padding(struct bytes word)
{
    const uint8_t *tilde = word.size >= 48 ? memchr(word.data, '~', word.size) : NULL;

    return tilde == NULL ? word : (struct bytes){word.data, (size_t)(tilde - word.data) + 1};
}

const char *format_key(struct world *world, struct bytes key)
{
    struct key_parts parts;

    if (key.size > 0 && (key.data[0] & KEY_PAYLOAD_BIT) != 0) {
        return arena_printf(&world->step, "<payload of %s>",
                            format_key(world, memory_record_key_of(key, &world->step)));
    }
    if (key_decode(key, &parts) != OK) {
        return "?";
    }
    if (parts.tag == KEY_TAG_RANGE_TOMBSTONE) {
        return "all keys";
    }
    if (parts.database == FLUSH_RECORDS_DATABASE) {
        return "<flush>";
    }
    if (key_is_job(key)) {
        return "<job>";
    }
    struct collection_id id;
    uint64_t page;
    if (page_key_parse(key, &id, &page)) {
        return arena_printf(&world->step, "<page %llu>", (unsigned long long)page);
    }
    struct bytes user = strip_padding(parts.user);
    return arena_printf(&world->step, "%.*s", (int)user.size, (const char *)user.data);
}

void format_dots(struct world *world, struct buf *out, const struct dot *dots, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        buf_printf(out, " (%s,%llu)", format_actor(world, dots[i].actor),
                   (unsigned long long)dots[i].counter);
    }
}

void format_version(struct world *world, struct buf *out, const struct version *version)
{
    struct flush_record record;

    format_dots(world, out, &version->dot, 1);
    if (version->kind == VERSION_TOMBSTONE) {
        buf_printf(out, (version->flags & VERSION_IMPLIED) != 0 ? " an implied tombstone"
                                                                : " a tombstone");
    } else if (version->kind == VERSION_COUNTER_TTL) {
        buf_printf(out, " a span");
    } else if (version->kind == VERSION_TTL_MARK) {
        buf_printf(out, " a mark");
    } else if (version->kind == VERSION_RANGE_TOMBSTONE) {
        buf_printf(out, " a clear");
    } else if (version->kind == VERSION_CONVERGENT) {
        buf_printf(out, " a convergent collection");
    } else if (version->type != VALUE_STRING) {
        buf_printf(out, " the head of a collection");
    } else if (version->payload_absent) {
        buf_printf(out, " of %llu bytes", (unsigned long long)version->payload_size);
    } else if (flush_record_decode(version->payload, &record)) {
        buf_printf(out, " the record of a flush");
    } else {
        buf_printf(out, " %s %.*s", version->kind == VERSION_COUNTER ? "counts" : "=",
                   (int)version->payload.size, (char *)version->payload.data);
    }
    if ((version->flags & VERSION_HAS_ORIGIN) != 0 && rank_is_forwarded(rank_of(version))) {
        buf_printf(out, ", forwarded");
    } else if (version->flags & VERSION_HAS_ORIGIN) {
        buf_printf(out, ", touched, from");
        format_dots(world, out, &version->origin, 1);
    }
    if (version->flags & VERSION_CAUSAL) {
        buf_printf(out, ", causal");
    }
    if (version->expiry_ms != 0) {
        buf_printf(out, ", until %lld", (long long)world_since_ms(world, version->expiry_ms));
    }
}

static void format_versions(struct world *world, struct buf *out, const struct version *versions,
                            uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        buf_printf(out, i > 0 ? ";" : "");
        format_version(world, out, &versions[i]);
    }
}

void format_vector(struct world *world, struct buf *out, const struct dotset *vector)
{
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct dotset_interval *interval = &vector->intervals[i];
        if (interval->actor == 0) {
            buf_printf(out, " all before generation %llu", (unsigned long long)interval->last);
            continue;
        }
        buf_printf(out, " %s:%llu", format_actor(world, interval->actor),
                   (unsigned long long)interval->first);
        if (interval->last > interval->first) {
            buf_printf(out, "-%llu", (unsigned long long)interval->last);
        }
    }
    if (vector->count == 0) {
        buf_printf(out, " nothing");
    }
}

static void format_read_response(struct world *world, struct buf *out,
                                 const struct message *message)
{
    static const char *const text[] = {" unknown", " held", " gone"};

    if (message->read_response.statuses.size == 0 && message->read_response.versions_count == 0) {
        buf_printf(out, "the same");
        return;
    }
    buf_printf(out, "of these:");
    for (size_t i = 0; i < message->read_response.statuses.size; i++) {
        unsigned status = message->read_response.statuses.data[i];
        buf_printf(out, "%s", status < ARRAY_COUNT(text) ? text[status] : " ?");
    }
    if (message->read_response.statuses.size == 0) {
        buf_printf(out, " all held");
    }
    if (message->read_response.versions_count > 0) {
        buf_printf(out, "; besides");
        format_versions(world, out, message->read_response.versions,
                        message->read_response.versions_count);
    }
}

static void format_repair(struct world *world, struct buf *out, const struct message *message)
{
    buf_printf(out, "repair %s:", format_key(world, message->key));
    format_versions(world, out, message->repair.versions, message->repair.versions_count);
    if (message->repair.obsolete_count > 0) {
        buf_printf(out, "%s gone", message->repair.versions_count > 0 ? ";" : "");
        format_dots(world, out, message->repair.obsolete, message->repair.obsolete_count);
    }
}

static void format_state(struct world *world, struct buf *out, const struct message *message)
{
    if (message->pull_response.log_truncated) {
        buf_printf(out, "my log no longer reaches that far back");
        return;
    }
    buf_printf(out, "you lack");
    for (uint32_t i = 0; i < message->pull_response.keys_count; i++) {
        const struct message_key *key = &message->pull_response.keys[i];
        buf_printf(out, "%s %s:", i > 0 ? " |" : "", format_key(world, key->key));
        format_versions(world, out, key->versions, key->versions_count);
        if (key->residual_count > 0) {
            buf_printf(out, "; gone");
            format_dots(world, out, key->residual, key->residual_count);
        }
        if (key->versions_count + key->residual_count == 0) {
            buf_printf(out, " nothing");
        }
    }
    /* The dots that these versions replaced. */
    buf_printf(out, message->pull_response.logged_count > 0 ? ", after" : "");
    for (uint32_t i = 0; i < message->pull_response.logged_count; i++) {
        format_dots(world, out, &message->pull_response.logged[i].dot, 1);
    }
    buf_printf(out, message->pull_response.complete ? "; that is all" : "; there is more");
}

static const char *format_op(enum op_kind kind)
{
    static const char *const text[] = {
        [OP_GET] = "get",
        [OP_SET] = "set",
        [OP_DEL] = "del",
        [OP_CAUSAL_GET] = "causal get",
        [OP_CAUSAL_SET] = "causal set",
        [OP_CAUSAL_DEL] = "causal del",
        [OP_EXPIRE] = "touch",
        [OP_INCREMENT] = "increment",
        [OP_DELETE_EXPIRED] = "reap",
        [OP_EXPLAIN] = "explain",
        [OP_BULK_WRITE] = "bulk-write",
        [OP_EDIT] = "edit",
        [OP_RESOLVE_ORPHANS] = "settle",
    };

    return text[kind];
}

static const char *format_outcome(enum outcome outcome)
{
    static const char *const text[OUTCOME_END] = {
        [OUTCOME_DONE] = "done",
        [OUTCOME_NO_QUORUM] = "no quorum",
        [OUTCOME_UNCERTAIN] = "uncertain",
        [OUTCOME_BUSY] = "busy",
        [OUTCOME_UNREADABLE] = "unreadable",
        [OUTCOME_TOO_MANY_SIBLINGS] = "too many siblings",
        [OUTCOME_DISK_FULL] = "no room",
        [OUTCOME_SIBLINGS] = "siblings",
        [OUTCOME_NOT_INTEGER] = "not an integer",
        [OUTCOME_OVERFLOW] = "overflow",
        [OUTCOME_NOT_FLOAT] = "not a float",
        [OUTCOME_NOT_FINITE] = "not finite",
        [OUTCOME_WRONG_TYPE] = "wrong type",
        [OUTCOME_BLOCKED] = "blocked",
        [OUTCOME_CONFLICT] = "conflict",
    };

    return text[outcome] != NULL ? text[outcome] : "failed";
}

static const char *format_refusal(enum refuse_reason reason)
{
    switch (reason) {
    case REFUSE_NOT_REPLICA:
        return "I am not a replica";
    case REFUSE_UNREADABLE:
        return "I cannot read my copy";
    case REFUSE_DISK_FULL:
        return "my disk is nearly full";
    case REFUSE_BUSY:
        return "I am busy";
    case REFUSE_CATCHING_UP:
        return "I count in no quorum yet";
    case REFUSE_VALUE:
        return "I do not have its value";
    case REFUSE_EPOCH:
        return "it has newer replicas";
    case REFUSE_BLOCKED:
        return "the key is blocked";
    case REFUSE_QUEUE_FULL:
        return "my queue was full; ask again";
    case REFUSE_SPARE:
        return "I have no room for a spare hint";
    case REFUSE_FILLING:
        return "I am being filled";
    case REFUSE_LATE:
        return "stored, but a transaction may have skipped it";
    }
    return "?";
}

/* Format the messages of scans, key counts and replica comparison. */
static void format_scan(struct world *world, struct buf *out, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_SCAN:
        buf_printf(out, "which keys do you hold?");
        return;
    case MESSAGE_SCAN_PAGE:
        if (message->scan_page.reason != 0) {
            buf_printf(out, "%s",
                       message->scan_page.reason == REFUSE_EPOCH
                           ? "I know other replicas"
                           : format_refusal(message->scan_page.reason));
            return;
        }
        buf_printf(out, "these:");
        for (uint32_t i = 0; i < message->scan_page.listed_count; i++) {
            buf_printf(out, " %.*s%s", (int)message->scan_page.listed[i].user.size,
                       (char *)message->scan_page.listed[i].user.data,
                       message->scan_page.listed[i].live ? "" : " (gone)");
        }
        return;
    case MESSAGE_COUNT:
        buf_printf(out, "how many keys are in %u partitions?", message->count.partitions_count);
        return;
    case MESSAGE_SCRUB:
        buf_printf(out,
                   message->scrub.wants_rebuild ? "may I rebuild p%u?"
                                                : "what are your contents of p%u?",
                   message->partition);
        return;
    case MESSAGE_SCRUB_RESPONSE:
        buf_printf(out, message->scrub_response.reason != 0      ? "not now"
                        : message->scrub_response.vector != NULL ? "yes, no other replica does"
                                                                 : "hashes of my contents");
        return;
    default:
        MAYBE(world != NULL);
        buf_printf(out, "so many: %llu",
                   (unsigned long long)(message->count_response.counts_count > 0
                                            ? message->count_response.counts[0].keys
                                            : 0));
    }
}

/* Format the messages of partition transfer and store epochs. */
static void format_transfer(struct world *world, struct buf *out, const struct message *message)
{
    if (message->type == MESSAGE_STORE_EPOCHS) {
        buf_printf(out, "store epochs:");
        for (uint32_t i = 0; i < message->store_epochs.entries_count; i++) {
            const struct message_store_epoch *entry = &message->store_epochs.entries[i];
            buf_printf(out, " n%u=%u", entry->member + 1U, entry->epoch);
        }
    } else if (message->type == MESSAGE_CHUNK_REQUEST && message->chunk_request.drained) {
        buf_printf(out, "all that you had is durable here");
    } else if (message->type == MESSAGE_CHUNK_REQUEST) {
        struct bytes after = message->chunk_request.after;
        struct key_parts parts;
        buf_printf(out, "transfer: request %s",
                   message->chunk_request.slot_end ? "keys" : "digests");
        if (after.size > 0 && key_decode(after, &parts) == OK) {
            buf_printf(out, " after %s", format_key(world, after));
        } else if (after.size > 0) {
            buf_printf(out, " after slot %u", key_slot(after));
        }
    } else if (message->chunk.digests != NULL) {
        buf_printf(out, "digests, as of");
        format_vector(world, out, &message->chunk.vector->vector);
    } else {
        uint32_t omitted = 0;
        for (uint32_t i = 0; i < message->chunk.keys_count; i++) {
            for (uint32_t j = 0; j < message->chunk.keys[i].versions_count; j++) {
                omitted += message->chunk.keys[i].versions[j].payload_absent;
            }
        }
        buf_printf(out, "%u keys", message->chunk.keys_count);
        if (omitted > 0) {
            buf_printf(out, " (%u values omitted)", omitted);
        }
        buf_printf(out, "%s, as of", message->chunk.complete ? ", the last" : "");
        format_vector(world, out, &message->chunk.vector->vector);
    }
}

/* Pings are not printed. */
static void format_tracking(struct buf *out, const struct message *message)
{
    static const char *const REQUESTS[] = {
        "open a feed",          "close the feed",  "",
        "track a key",          "forget a key",    "forget all keys",
        "track a prefix",       "forget a prefix", "find a client",
        "relay an invalidation"};
    static const char *const ITEMS[] = {"the feed is broken", "",
                                        "a key has changed",  "a partition was flushed",
                                        "the client is here", "the client is gone"};

    buf_printf(out, "%s",
               message->type == MESSAGE_TRACK ? REQUESTS[message->track.kind]
                                              : ITEMS[message->feed.kind]);
}

static void format_prepare(struct world *world, struct buf *out,
                           const struct message_txn_prepare *prepare)
{
    struct reader in = reader_of(prepare->items);
    uint64_t count = reader_varint(&in);
    struct attempt_item item;

    buf_printf(out, count == 0 && prepare->rechecks ? "transaction: check again"
                                                    : "transaction: vote on");
    for (uint64_t i = 0; i < MIN(count, (uint64_t)4) && attempt_item_decode(&in, &item); i++) {
        buf_printf(out, "%s %s %s", i > 0 ? "," : "", item.writes ? "writing" : "reading",
                   format_key(world, item.key));
    }
    if (count > 4) {
        buf_printf(out, " and %llu more", (unsigned long long)count - 4);
    }
}

static const char *format_verdict(enum txn_verdict verdict)
{
    return verdict == TXN_COMMIT ? "commit" : "abort";
}

static void format_no(struct world *world, struct buf *out, const struct message_txn_vote *vote)
{
    buf_printf(out, "transaction: no, ");
    if (vote->refused_count > 0) {
        buf_printf(out,
                   vote->refused[0].has_receipt ? "the job has committed" : "the job is too old");
    } else if (vote->blocker < world->nodes_count) {
        buf_printf(out, "%s has a lock", world->nodes[vote->blocker].name);
    } else {
        buf_printf(out, "%s", format_outcome(vote->reason));
    }
}

static void format_learn(struct buf *out, const struct message_txn_learn *learn)
{
    if (learn->outcome == TXN_UNDECIDED) {
        buf_printf(out, "transaction: my dots");
        return;
    }
    buf_printf(out, "transaction: the outcome is %s%s", format_verdict(learn->outcome),
               learn->dots.size > 0 ? ", with my dots" : "");
}

static void format_promise(struct buf *out, const struct message_txn_promise *promise)
{
    if (promise->outcome != TXN_UNDECIDED) {
        buf_printf(out, "transaction: I know the outcome, %s", format_verdict(promise->outcome));
    } else if (promise->is_granted) {
        buf_printf(out, "transaction: promised; my vote is %s", promise->has_yes ? "yes" : "no");
        if (promise->accepted != TXN_UNDECIDED) {
            buf_printf(out, ", and I have accepted %s", format_verdict(promise->accepted));
        }
    } else {
        buf_printf(out, "transaction: %s",
                   promise->abstains       ? "I abstain"
                   : promise->is_working   ? "I am working on it"
                   : promise->promised > 0 ? "I have promised a higher ballot"
                                           : "I am not working on it");
    }
}

static void format_txn(struct world *world, struct buf *out, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_TXN_FORWARD:
        buf_printf(out, "coordinate a transaction");
        return;
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_NOTIFY:
        buf_printf(out, "%s %s, change %llu",
                   message->type == MESSAGE_NOTIFY ? "notify of" : "subscribe to",
                   format_key(world, message->key),
                   (unsigned long long)(message->type == MESSAGE_NOTIFY
                                            ? message->notify.changes
                                            : message->subscribe.changes));
        return;
    case MESSAGE_UNSUBSCRIBE:
        buf_printf(out, "unsubscribe from %s", format_key(world, message->key));
        return;
    case MESSAGE_TXN_RESULT:
        buf_printf(out, "result of the forwarded transaction");
        return;
    case MESSAGE_TXN_RESERVE:
        buf_printf(out, message->txn_reserve.hold_ms > 0 ? "reserve keys" : "release the keys");
        return;
    case MESSAGE_TXN_RANGE:
        buf_printf(out, "%s range %s",
                   (const char *[]){"open", "renew", "check", "close"}[message->txn_range.action],
                   message->txn_range.is_lock ? "lock" : "watch");
        return;
    case MESSAGE_TXN_PREPARE:
        format_prepare(world, out, &message->txn_prepare);
        return;
    case MESSAGE_TXN_VOTE:
        format_no(world, out, &message->txn_vote);
        return;
    case MESSAGE_TXN_LEARN:
        format_learn(out, &message->txn_learn);
        return;
    case MESSAGE_TXN_DONE:
        buf_printf(out, "transaction: done, forget it");
        return;
    case MESSAGE_TXN_INQUIRE:
        buf_printf(out, message->txn_inquire.ballot == 0 ? "transaction: are you working on it?"
                                                         : "transaction: inquire");
        return;
    case MESSAGE_TXN_PROMISE:
        format_promise(out, &message->txn_promise);
        return;
    case MESSAGE_TXN_ACCEPT:
        buf_printf(out, "transaction: accept %s", format_verdict(message->txn_accept.proposal));
        return;
    case MESSAGE_TXN_READ:
        buf_printf(out, "transaction: %s %s", message->txn_read.wants_latest ? "refresh" : "read",
                   format_key(world, message->key));
        return;
    default:
        buf_printf(out, "transaction: the record");
    }
}

/* A message that has no wording of its own is printed with the names in its row. */
static void format_from_row(struct world *world, struct buf *out, const struct message *message)
{
    const struct message_row *row = message_row(message->type);

    buf_printf(out, "%s ", row->name);
    if (row->has_key) {
        buf_printf(out, "%s ", format_key(world, message->key));
    }
    schema_text(row->schema(), (const char *)message + row->offset, out);
}

static void format_message(struct world *world, struct buf *out, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_READ:
        buf_printf(out, "what do you hold of %s%s? I hold", format_key(world, message->key),
                   message->read.want_payloads ? "" : " (no values)");
        format_dots(world, out, message->read.dots, message->read.dots_count);
        buf_printf(out, message->read.dots_count == 0 ? " nothing" : "");
        return;
    case MESSAGE_READ_RESPONSE:
        format_read_response(world, out, message);
        return;
    case MESSAGE_TXN_PREPARE:
    case MESSAGE_TXN_VOTE:
    case MESSAGE_TXN_LEARN:
    case MESSAGE_TXN_DONE:
    case MESSAGE_TXN_INQUIRE:
    case MESSAGE_TXN_PROMISE:
    case MESSAGE_TXN_ACCEPT:
    case MESSAGE_TXN_READ:
    case MESSAGE_TXN_RECORD:
    case MESSAGE_TXN_FORWARD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
    case MESSAGE_TXN_RANGE:
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_UNSUBSCRIBE:
    case MESSAGE_NOTIFY:
        format_txn(world, out, message);
        return;
    case MESSAGE_TRACK:
    case MESSAGE_FEED:
        format_tracking(out, message);
        return;
    case MESSAGE_TRACE: /* The reply shows the trace. */
    case MESSAGE_TRACE_REPORT:
        return;
    case MESSAGE_THROTTLE: /* The announcements of work are not printed. */
        buf_printf(out, "%s", message->throttle.is_slow ? "my clients are slow" : "");
        return;
    case MESSAGE_PROBE:
        buf_printf(out, "%s", message->probe.is_response ? "response to the probe" : "probe");
        return;
    case MESSAGE_HINT:
        buf_printf(out, "keep for %s:", world->nodes[message->hint.target].name);
        format_versions(world, out, message->hint.versions, message->hint.versions_count);
        return;
    case MESSAGE_WRITE:
        buf_printf(out, "write %s:", format_key(world, message->key));
        format_versions(world, out, message->write.versions, message->write.versions_count);
        if (message->write.replaced_count > 0) {
            buf_printf(out, ", replacing");
            format_dots(world, out, message->write.replaced, message->write.replaced_count);
        }
        return;
    case MESSAGE_BULK_WRITE:
        buf_printf(out, "write a batch from %s, with the dots from",
                   format_key(world, message->key));
        format_dots(world, out, &message->bulk_write.first, 1);
        buf_printf(out, ", replacing %u versions", message->bulk_write.replaced_count);
        return;
    case MESSAGE_REPAIR:
        format_repair(world, out, message);
        return;
    case MESSAGE_ACKS:
        buf_printf(out, message->acks.ids_count > 1 ? "%u are durable here" : "it is durable here",
                   message->acks.ids_count);
        return;
    case MESSAGE_REFUSE:
        buf_printf(out, "%s", format_refusal(message->refusal.reason));
        return;
    case MESSAGE_REPORT:
        buf_printf(out, "durable here:");
        for (uint32_t i = 0; i < message->report.vectors_count; i++) {
            format_vector(world, out, &message->report.vectors[i].vector);
        }
        return;
    case MESSAGE_PULL:
        buf_printf(out, "what do I lack? I have");
        format_vector(world, out, &message->pull.vector->vector);
        return;
    case MESSAGE_PULL_RESPONSE:
        format_state(world, out, message);
        return;
    case MESSAGE_FORWARD:
        buf_printf(out, "%s %s %s",
                   message->forward.op.step == OP_STEP_WRITE ? "write the version of"
                                                             : "coordinate",
                   format_op(message->forward.op.kind), format_key(world, message->key));
        return;
    case MESSAGE_RESULT:
        buf_printf(out, "%s", format_outcome(message->result.outcome));
        if (message->result.found) {
            buf_printf(out, ", found %.*s", (int)message->result.value.size,
                       (char *)message->result.value.data);
        }
        return;
    case MESSAGE_STORE_EPOCHS:
    case MESSAGE_CHUNK_REQUEST:
    case MESSAGE_CHUNK:
        format_transfer(world, out, message);
        return;
    case MESSAGE_SCAN:
    case MESSAGE_SCAN_PAGE:
    case MESSAGE_COUNT:
    case MESSAGE_COUNT_RESPONSE:
    case MESSAGE_SCRUB:
    case MESSAGE_SCRUB_RESPONSE:
        format_scan(world, out, message);
        return;
    default:
        format_from_row(world, out, message);
        return;
    }
}

/* Describe a connection-level frame, or return NULL if the frame is not printed. */
static const char *format_control(const struct frame *frame, struct arena *arena)
{
    struct control control;

    if (wire_get_control(frame, arena, &control) != OK) {
        return NULL;
    }
    switch (control.type) {
    case WIRE_HELLO:
        return "hello";
    case WIRE_ACCEPT:
        return "accept";
    case WIRE_REFUSED:
        return arena_printf(arena, "refused: %.*s", (int)control.refused.reason.size,
                            (const char *)control.refused.reason.data);
    case WIRE_BOOTSTRAP:
        return "the cluster id and all node ids: store them";
    case WIRE_UNSUPPORTED:
        return "I do not know that type of message";
    default:
        return NULL; /* Pings and pongs. */
    }
}

void print_frames(struct world *world, unsigned from, unsigned to, struct bytes bytes)
{
    const char *sender = world->nodes[from].name, *receiver = world->nodes[to].name;
    struct frame frame;
    struct message message;
    size_t used = 0;

    while (bytes.size > 0 && wire_next(bytes, FRAME_MAX, &frame, &used) == OK) {
        struct buf text;
        buf_init(&text, SIZE_MAX);
        const char *control = world->shows.control ? format_control(&frame, &world->step) : NULL;
        if (control != NULL) {
            buf_printf(&text, "%s", control);
        } else if (world->shows.messages[frame.type] &&
                   wire_get_message(&frame, &world->step, &message) == OK &&
                   (message.type != MESSAGE_REPORT || message.report.vectors_count > 0)) {
            format_message(world, &text, &message);
        }
        if (text.size > 0) {
            print_line(world, "%s -> %s: %.*s", sender, receiver, (int)text.size,
                       (char *)text.data);
        }
        buf_release(&text);
        bytes = (struct bytes){bytes.data + used, bytes.size - used};
    }
}
