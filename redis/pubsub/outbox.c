#include "redis/pubsub/outbox.h"

#include "base/refbuf.h"
#include "redis/session/call.h"
#include "redis/types/program.h"

#include <stdio.h>

enum {
    MESSAGE_WORK = 32,
    TURN_MESSAGES_MIN = 16,            /* Progress must not depend on the clock. */
    UNAWAITED_SIZE_MAX = 16 * 1024,    /* A call with larger results waits for its events. */
    UNAWAITED_TOTAL_MAX = 1024 * 1024, /* See outbox_is_full. */
};

/* The progress of one struct outgoing. */
struct entry {
    struct list link;
    struct outgoing outgoing; /* `call` is NULL if it has not waited. */
    struct refbuf *share;     /* Holds the results while the entry is queued. */
    uint64_t session_id;      /* 0 without a session. */
    uint64_t first_turn;
    bool has_begun;
    struct publisher publisher;
    struct reader results, effects; /* What remains, of all results and of the current one. */
    size_t result_at;               /* The offset of the current result. */
    struct buf counted;             /* The results with the counts of receivers, */
    size_t counted_size;            /* up to this offset of the original ones. */
    uint64_t follows[];
};

struct outbox {
    struct list queue;
    struct timer timer;
    uint64_t turns_count;
    uint64_t unawaited_size; /* Of the entries without a call. */
};

/* ---- Publishing ---- */

static void publish_notification(struct publisher *publisher, const char *space, uint8_t database,
                                 struct bytes subject, struct bytes message)
{
    enum { PREFIX_SIZE = 24 };
    char *channel = arena_alloc(&publisher->clients->arena, PREFIX_SIZE + subject.size);
    size_t size = (size_t)snprintf(channel, PREFIX_SIZE, "__%s@%u__:", space, database);

    if (subject.size > 0) {
        memcpy(channel + size, subject.data, subject.size);
    }
    pubsub_add(publisher,
               &(struct publication){.kind = CHANNEL_NAME,
                                     .channel = {(const uint8_t *)channel, size + subject.size},
                                     .message = message});
}

/* Publish the name of an event on __keyspace@<db>__:<key>, and the key on __keyevent@<db>__:<name>.
 */
static void publish_event(struct publisher *publisher, const struct side_effect *effect)
{
    uint32_t enabled = publisher->clients->options->notify_events;

    if ((enabled & effect->number) != 0 && (enabled & NOTIFY_KEYSPACE) != 0) {
        publish_notification(publisher, "keyspace", effect->tag, effect->second, effect->first);
    }
    if ((enabled & effect->number) != 0 && (enabled & NOTIFY_KEYEVENT) != 0) {
        publish_notification(publisher, "keyevent", effect->tag, effect->first, effect->second);
    }
}

/* Copy the original results up to the offset `end`. */
static void copy_results(struct entry *entry, size_t end)
{
    buf_put(&entry->counted, entry->outgoing.results.data + entry->counted_size,
            end - entry->counted_size);
}

static void publish_message(struct entry *entry, const struct side_effect *effect)
{
    struct publisher *publisher = &entry->publisher;
    const struct publication message = {.kind = effect->tag == 1 ? CHANNEL_SHARD : CHANNEL_NAME,
                                        .channel = effect->first,
                                        .message = effect->second};
    size_t size = effect->first.size + effect->second.size;

    if (publisher->session != NULL) {
        /* Small messages share a window, so their sum must not pass for a large message. */
        size_t *total = &publisher->session->published_size;
        *total = MAX(MAX(*total, size), MIN(*total + size, (size_t)PUBLICATION_LARGE_SIZE));
    }
    pubsub_add(publisher, &message);
    uint64_t count = pubsub_count_elsewhere(publisher, &message);
    /* A script has had its count. Only a faulty peer reports two counts for one result. */
    if (effect->number != 1 || entry->counted_size > entry->result_at) {
        return;
    }
    count += pubsub_count_receivers(publisher->clients, message.kind, message.channel,
                                    true /* is_local */);
    const char *reply = arena_printf(&publisher->clients->arena, ":%u\r\n", (unsigned)count);
    copy_results(entry, entry->result_at);
    program_add_result(&entry->counted, &(struct program_result){.reply = bytes_of(reply)});
    entry->counted_size = entry->outgoing.results.size - reader_left(&entry->results);
}

/* Advance to the next message or event. Read it, and set `after` to what follows it in its result.
 * Return false at the end. */
static bool peek(struct entry *entry, struct side_effect *effect, struct reader *after)
{
    struct program_result result;

    for (;;) {
        for (*after = entry->effects; effects_next(after, effect); entry->effects = *after) {
            if (effect->kind == EFFECT_EVENT || effect->kind == EFFECT_PUBLISH) {
                return true;
            }
        }
        entry->result_at = entry->outgoing.results.size - reader_left(&entry->results);
        if (!program_next_result(&entry->results, &result)) {
            return false;
        }
        entry->effects = reader_of(result.effects);
    }
}

/* Publish messages until the step is long and `*forced_count` have been published. Return true
 * after the last one. */
static bool advance(struct clients *clients, struct entry *entry, unsigned *forced_count)
{
    struct session *session =
        entry->session_id != 0 ? sessions_find(clients, entry->session_id) : NULL;
    struct side_effect effect;
    struct reader after;

    if (!entry->has_begun) {
        entry->publisher = pubsub_begin(clients, session, entry->outgoing.order);
    }
    entry->publisher.session = session;
    entry->publisher.is_late =
        clients->outbox->turns_count - entry->first_turn > PUBLICATION_TURNS_MAX;
    for (; peek(entry, &effect, &after); entry->effects = after) {
        if (*forced_count == 0 && clients_event_is_long(clients)) {
            pubsub_pause(&entry->publisher);
            return false;
        }
        *forced_count -= *forced_count > 0;
        entry->has_begun = true;
        clients_charge(clients, MESSAGE_WORK, effect.first.size + effect.second.size);
        if (effect.kind == EFFECT_EVENT) {
            publish_event(&entry->publisher, &effect);
        } else {
            publish_message(entry, &effect);
        }
    }
    pubsub_end(&entry->publisher);
    return true;
}

static void end(struct entry *entry)
{
    struct bytes results = entry->outgoing.results;

    if (entry->counted.size > 0) {
        copy_results(entry, results.size);
        results = buf_bytes(&entry->counted);
    }
    if (entry->outgoing.call != NULL) {
        entry->outgoing.on_end(entry->outgoing.call, results, &entry->publisher);
    }
    buf_release(&entry->counted);
}

/* ---- The queue ---- */

static uint64_t unawaited_size_of(const struct entry *entry)
{
    return entry->outgoing.call == NULL ? sizeof(*entry) + entry->outgoing.results.size : 0;
}

static void on_turn(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct outbox *outbox = clients->outbox;
    unsigned forced_count = TURN_MESSAGES_MIN;

    clients_begin_slice(clients);
    outbox->turns_count++;
    while (!list_empty(&outbox->queue)) {
        struct entry *entry = CONTAINER_OF(outbox->queue.next, struct entry, link);
        if (!advance(clients, entry, &forced_count)) {
            timer_set(clients->timers, timer, clients->now.ns + 1);
            break;
        }
        list_remove(&entry->link);
        outbox->unawaited_size -= unawaited_size_of(entry);
        end(entry);
        refbuf_release(entry->share);
        mem_free(entry);
    }
    if (!outbox_is_full(clients)) {
        sessions_wake(clients, SESSIONS_PUBLISHING);
    }
}

/* Make the entry the owner of a reference to its results. */
static void keep_results(struct entry *entry)
{
    const struct call *call = entry->outgoing.call;
    struct bytes old = entry->outgoing.results;
    struct buf copy;

    if (call != NULL && refbuf_contains(call->output, old)) {
        entry->share = refbuf_retain(call->output);
        return;
    }
    buf_init(&copy, old.size);
    buf_put_bytes(&copy, old);
    entry->share = refbuf_from_buf(&copy);
    entry->outgoing.results = buf_bytes(&entry->share->buf);
    struct reader *const readers[] = {&entry->results, &entry->effects};
    for (size_t i = 0; i < ARRAY_COUNT(readers); i++) {
        const uint8_t *at = entry->outgoing.results.data + (readers[i]->at - old.data);
        *readers[i] = reader_of((struct bytes){at, reader_left(readers[i])});
    }
}

static bool has_effect(struct bytes results, enum side_effect_kind one, enum side_effect_kind other)
{
    struct program_result result;
    struct side_effect effect;

    for (struct reader in = reader_of(results); program_next_result(&in, &result);) {
        for (struct reader effects = reader_of(result.effects); effects_next(&effects, &effect);) {
            if (effect.kind == one || effect.kind == other) {
                return true;
            }
        }
    }
    return false;
}

/* `draft` borrows all that it refers to. */
static void enqueue(struct clients *clients, const struct entry *draft)
{
    struct outbox *outbox = clients->outbox;
    const struct outgoing *outgoing = &draft->outgoing;
    size_t follows_size = outgoing->order.follows_count * sizeof(uint64_t);
    struct entry *entry = mem_alloc(sizeof(*entry) + follows_size);
    struct call *call = outgoing->call;

    *entry = *draft;
    if (follows_size > 0) {
        memcpy(entry->follows, outgoing->order.follows, follows_size);
    }
    entry->outgoing.order.follows = entry->publisher.order.follows = entry->follows;
    keep_results(entry);
    list_init(&entry->link);
    list_push_back(&outbox->queue, &entry->link);
    timer_set_by(clients->timers, &outbox->timer, clients->now.ns + 1);
    if (outgoing->results.size <= UNAWAITED_SIZE_MAX &&
        !has_effect(outgoing->results, EFFECT_PUBLISH, EFFECT_PUBLISH)) {
        entry->outgoing.call = NULL;
    }
    outbox->unawaited_size += unawaited_size_of(entry);
    if (entry->outgoing.call != NULL) {
        call->claim.budget = clients->io.budget;
        budget_force(&call->claim, call->claim.size + outgoing->results.size);
    } else if (call != NULL) {
        outgoing->on_end(call, outgoing->results, NULL /* publisher */);
    }
}

bool outbox_has_messages(struct bytes results)
{
    return has_effect(results, EFFECT_EVENT, EFFECT_PUBLISH);
}

void outbox_publish(struct clients *clients, const struct outgoing *outgoing)
{
    struct session *session = outgoing->call != NULL ? outgoing->call->session : NULL;
    unsigned forced_count = 0;

    if (session != NULL) {
        session->published_size = 0;
    }
    if (!outbox_has_messages(outgoing->results)) {
        if (outgoing->call != NULL) {
            outgoing->on_end(outgoing->call, outgoing->results, NULL /* publisher */);
        }
        return;
    }
    struct entry entry = {.outgoing = *outgoing,
                          .session_id = session != NULL ? session->id : 0,
                          .first_turn = clients->outbox->turns_count,
                          .results = reader_of(outgoing->results),
                          .effects = reader_of((struct bytes){outgoing->results.data, 0})};
    buf_init(&entry.counted, CLIENTS_BUF_SIZE_MAX);
    if (outbox_is_empty(clients) && advance(clients, &entry, &forced_count)) {
        end(&entry);
    } else {
        enqueue(clients, &entry);
    }
}

void outbox_publish_effect(struct clients *clients, struct outgoing outgoing,
                           const struct side_effect *effect)
{
    enum { FRAMING_SIZE = 64 };
    size_t size = effect->first.size + effect->second.size + FRAMING_SIZE;
    struct buf effects = arena_buf(&clients->arena, size);
    struct buf results = arena_buf(&clients->arena, size + FRAMING_SIZE);

    effects_add(&effects, effect);
    program_add_result(&results, &(struct program_result){.effects = buf_bytes(&effects)});
    outgoing.results = buf_bytes(&results);
    outbox_publish(clients, &outgoing);
}

bool outbox_is_empty(const struct clients *clients)
{
    return list_empty(&clients->outbox->queue);
}

bool outbox_is_full(const struct clients *clients)
{
    return clients->outbox->unawaited_size > UNAWAITED_TOTAL_MAX;
}

struct outbox *outbox_new(struct clients *clients)
{
    struct outbox *outbox = mem_alloc_zero(1, sizeof(*outbox));

    list_init(&outbox->queue);
    outbox->timer = (struct timer){.fire = on_turn, .context = clients};
    return outbox;
}

void outbox_free(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->outbox->queue) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (entry->outgoing.call != NULL) {
            call_free(entry->outgoing.call);
        }
        buf_release(&entry->counted);
        refbuf_release(entry->share);
        mem_free(entry);
    }
    mem_free(clients->outbox);
}
