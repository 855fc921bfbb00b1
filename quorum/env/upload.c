#include "quorum/env/upload.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"

enum {
    MEMORY_DIVISOR = 16, /* The part of memory-bytes for the uploads of other members. */
    STALL_MS = 50,       /* A busy replica can be so much later than another on any link. */
};

static bool has_lost_connection(const struct env *env, struct member_change change)
{
    const struct member *member = &env->members[change.member];

    return change.reconnected || (!member->live && !member->silent);
}

/* -- The sender. */

uint32_t upload_slow_replicas(const struct env *env, uint16_t partition, uint64_t size)
{
    const struct replica_list *replicas = &env->replicas[partition];
    const struct quorum_io *io = &env->options.io;
    uint32_t slow = 0;

    if (!message_size_is_large(size, env->config->large_value_bytes) || io->link_room == NULL) {
        return 0;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t member = replicas->members[i];
        if (member != env->options.self && member_is_live(env, member) &&
            size > io->link_room(io->context, member)) {
            mask_add(&slow, i);
        }
    }
    return slow;
}

uint32_t upload_congested_replicas(const struct env *env, uint16_t partition, uint64_t size)
{
    const struct replica_list *replicas = &env->replicas[partition];
    const struct quorum_io *io = &env->options.io;
    uint32_t slow = upload_slow_replicas(env, partition, size), congested = 0;

    for (unsigned i = 0; slow >> i != 0; i++) {
        if (mask_has(slow, i) && io->link_room(io->context, replicas->members[i]) == 0) {
            mask_add(&congested, i);
        }
    }
    return congested;
}

static struct upload *upload_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct upload, pending);
}

static uint32_t bit_of(const struct upload *upload, uint16_t member)
{
    for (unsigned i = 0; i < upload->members_count; i++) {
        if (upload->members[i] == member) {
            return mask_of(i);
        }
    }
    return 0;
}

bool upload_is_held(const struct upload *upload, uint16_t member)
{
    return (upload->held & bit_of(upload, member)) != 0;
}

bool upload_is_awaited(const struct upload *upload, uint16_t member)
{
    return (upload->awaited & bit_of(upload, member)) != 0;
}

bool upload_holds_up(const struct upload *upload, struct tally quorum)
{
    return !tally_is_met(quorum, ~upload->awaited);
}

/* The upload stays in the table, to learn of further answers and of lost connections. */
static void call_waiter(struct pending_request *pending)
{
    struct upload *upload = upload_of(pending);

    if (!upload->has_called) {
        upload->has_called = true;
        trace_scope_stage(&pending->trace, NULL);
        callback_run(&upload->waiter, NULL);
    }
}

static void wake_at(struct upload *upload, uint64_t at_ns)
{
    struct env *env = upload->pending.context;

    pending_wake_at(env, &upload->pending, MIN(at_ns, env->drain_ns));
}

/* A replica that the write overtakes needs anti-entropy, which sends the value again. The others
 * are therefore worth a wait, but not one that a slow replica could make long. */
static void check_answers(struct upload *upload)
{
    const struct env *env = upload->pending.context;

    if (upload->awaited == 0) {
        call_waiter(&upload->pending);
    } else if (tally_is_met(upload->need, upload->held)) {
        wake_at(upload, env->now.ns + (env->now.ns - upload->start_ns) / 2 + STALL_MS * NS_PER_MS);
    }
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct upload *upload = upload_of(pending);
    uint32_t bit = bit_of(upload, from) & upload->awaited;

    if (bit == 0) {
        return;
    }
    upload->awaited &= ~bit;
    if (message->type == MESSAGE_ACKS) {
        upload->held |= bit;
    } else {
        upload->refused |= bit;
    }
    check_answers(upload);
}

static uint32_t live_members(const struct env *env, const struct upload *upload)
{
    uint32_t live = 0;

    for (unsigned i = 0; i < upload->members_count; i++) {
        if (member_is_live(env, upload->members[i])) {
            mask_add(&live, i);
        }
    }
    return live;
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct upload *upload = upload_of(pending);
    const struct env *env = pending->context;
    uint32_t bit = bit_of(upload, change.member);

    if (bit != 0 && has_lost_connection(env, change)) {
        upload->awaited &= ~bit;
        upload->held &= ~bit;
        check_answers(upload);
    } else if (bit != 0 && !member_is_live(env, change.member) &&
               !tally_is_met(upload->need, upload->held | live_members(env, upload))) {
        wake_at(upload,
                env->now.ns + 1); /* The write decides how long to wait for suspect replicas. */
    }
}

static void on_transit(struct pending_request *pending, enum transit_cause cause)
{
    struct upload *upload = upload_of(pending);
    struct env *env = pending->context;

    if (upload->has_called) {
        return;
    }
    if (!tally_is_met(upload->need, upload->held)) {
        wake_at(upload, MAX(pending->wake_ns, pending_transit_deadline_ns(env)));
    }
    pending_on_transit(env, upload->parent, cause);
}

static void on_drain(struct pending_request *pending)
{
    wake_at(upload_of(pending), pending->wake_ns);
}

static const struct pending_kind SENT = {
    .responses = PENDING_RESPONSE(MESSAGE_ACKS) | PENDING_RESPONSE(MESSAGE_REFUSE),
    .is_background = true,
    .on_response = on_response,
    .on_wake = call_waiter,
    .on_member = on_member,
    .on_transit = on_transit,
    .on_drain = on_drain,
};

static void send_to_replicas(struct env *env, const struct upload *upload, uint32_t mask,
                             struct message *message)
{
    message->request = upload->pending.id;
    for (unsigned i = 0; i < upload->members_count; i++) {
        if (mask_has(mask, i)) {
            send_message(env, upload->members[i], message);
        }
    }
}

/* Make the masks refer to the current replicas of `partition`. A former one forgets the value. */
static void follow_replicas(struct env *env, struct upload *upload, uint16_t partition)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t *const masks[] = {&upload->sent, &upload->awaited, &upload->held, &upload->refused,
                               &upload->extended};
    uint32_t bits[QUORUM_REPLICAS_MAX], staying = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        bits[i] = bit_of(upload, replicas->members[i]);
        staying |= bits[i];
    }
    send_to_replicas(env, upload, upload->sent & ~staying,
                     &(struct message){.type = MESSAGE_UPLOAD_END});
    for (unsigned k = 0; k < ARRAY_COUNT(masks); k++) {
        uint32_t before = *masks[k];
        *masks[k] = 0;
        for (unsigned i = 0; i < replicas->count; i++) {
            if ((before & bits[i]) != 0) {
                mask_add(masks[k], i);
            }
        }
    }
    upload->members_count = replicas->count;
    memcpy(upload->members, replicas->members, replicas->count * sizeof(uint16_t));
    upload->held |= bit_of(upload, env->options.self);
}

/* Send the value to the members in `mask`, and wait as `options` say. */
static void send_value(struct env *env, struct upload *upload, uint32_t mask,
                       const struct upload_options *options)
{
    upload->sent |= mask;
    upload->awaited |= mask;
    upload->need = options->need;
    upload->start_ns = env->now.ns;
    upload->parent = options->parent;
    upload->waiter = options->waiter;
    upload->has_called = false;
    if (upload->awaited == 0) {
        wake_at(upload, env->now.ns + 1);
        return;
    }
    trace_scope_stage(&upload->pending.trace, "upload");
    wake_at(upload, env->now.ns + options->timeout_ms * NS_PER_MS);
    send_to_replicas(env, upload, mask,
                     &(struct message){.type = MESSAGE_UPLOAD, .upload.value = options->value});
    check_answers(upload);
}

void upload_resume(struct env *env, struct upload *upload, const struct upload_options *options)
{
    ASSERT(upload->has_called);
    follow_replicas(env, upload, options->partition);
    upload->refused = upload->extended = 0;
    send_value(env, upload, live_members(env, upload) & ~(upload->held | upload->awaited), options);
}

void upload_start(struct env *env, struct upload *upload, const struct upload_options *options)
{
    *upload = (struct upload){.has_called = true};
    pending_add(env, &upload->pending, &SENT, env, UINT64_MAX);
    upload_resume(env, upload, options);
    ASSERT(upload->sent != 0);
}

/* For example, n1 has uploaded a value to n2, while the copy for n3 is still in the queue of their
 * link. N and W are now raised to 4. n1 sends the value to n4, and waits for both n3 and n4. */
bool upload_extend(struct env *env, struct upload *upload, const struct upload_options *options,
                   uint64_t size)
{
    ASSERT(upload->has_called);
    follow_replicas(env, upload, options->partition);
    uint32_t lacking = upload_slow_replicas(env, options->partition, size) & ~upload->held;
    uint32_t wanted = lacking & ~(upload->refused | upload->extended);

    if (tally_is_met(options->need, live_members(env, upload) & ~lacking)) {
        wanted &= ~upload->awaited;
    }
    if (wanted == 0) {
        return false;
    }
    upload->extended |= wanted;
    send_value(env, upload, wanted & ~upload->awaited, options);
    return true;
}

void upload_end(struct env *env, struct upload *upload)
{
    if (upload->pending.id != 0) {
        send_to_replicas(env, upload, upload->sent, &(struct message){.type = MESSAGE_UPLOAD_END});
        pending_remove(env, &upload->pending);
    }
}

/* -- The receiver. */

struct received {
    struct pending_request pending; /* It only waits for the end of the connection. */
    struct message_upload_name name;
    size_t size;
    uint8_t value[];
};

static struct received *find(const struct env *env, struct message_upload_name name)
{
    struct received *received = name.id != 0 ? map_get(&env->uploads, name.id) : NULL;

    return received != NULL && received->name.member == name.member ? received : NULL;
}

static void forget(struct pending_request *pending)
{
    struct received *received = CONTAINER_OF(pending, struct received, pending);
    struct env *env = pending->context;

    (void)map_remove(&env->uploads, received->name.id);
    env->uploads_size -= sizeof(*received) + received->size;
    pending_remove(env, pending);
    mem_free(received);
}

static void on_sender(struct pending_request *pending, struct member_change change)
{
    if (change.member == CONTAINER_OF(pending, struct received, pending)->name.member &&
        has_lost_connection(pending->context, change)) {
        forget(pending);
    }
}

static const struct pending_kind RECEIVED = {.on_member = on_sender};

void upload_on_value(struct env *env, uint16_t from, const struct message *message)
{
    const struct bytes value = message->upload.value;

    if (message->request == 0 || map_get(&env->uploads, message->request) != NULL ||
        env->uploads_size > env->config->memory_bytes / MEMORY_DIVISOR) {
        send_refusal(env, from, message, REFUSE_BUSY);
        return;
    }
    struct received *received = mem_alloc(sizeof(*received) + value.size);
    *received = (struct received){.name = {from, message->request}, .size = value.size};
    memcpy(received->value, value.data, value.size);
    pending_add(env, &received->pending, &RECEIVED, env, UINT64_MAX);
    (void)map_set(&env->uploads, message->request, received);
    env->uploads_size += sizeof(*received) + value.size;
    send_message(env, from,
                 &(struct message){.type = MESSAGE_ACKS, .acks = {&message->request, 1}});
}

void upload_on_end(struct env *env, uint16_t from, const struct message *message)
{
    struct received *received = find(env, (struct message_upload_name){from, message->request});

    if (received != NULL) {
        forget(&received->pending);
    }
}

void uploads_release(struct env *env)
{
    struct pending_iterator all = pending_iterate(env, &RECEIVED);

    for (struct pending_request *pending; (pending = pending_next(env, &all)) != NULL;) {
        forget(pending);
    }
    map_release(&env->uploads);
}

/* Return the value of an upload of any member, or no bytes if this node lacks it. */
static struct bytes value_of(const struct env *env, struct message_upload_name name)
{
    if (name.member == env->options.self) {
        struct pending_request *own = name.id != 0 ? pending_find(env, &SENT, name.id) : NULL;
        return own != NULL ? upload_of(own)->kept : (struct bytes){NULL, 0};
    }
    const struct received *received = find(env, name);
    return received != NULL ? (struct bytes){received->value, received->size}
                            : (struct bytes){NULL, 0};
}

/* Each of these functions returns false if an upload is missing or does not fit the message. */

static bool restore_write(struct env *env, struct message_write *write)
{
    const struct bytes value = value_of(env, *write->upload);

    if (value.size == 0) {
        return false;
    }
    struct version *versions =
        arena_copy(&env->step, write->versions, write->versions_count * sizeof(*versions));
    versions[0].payload = value;
    versions[0].payload_size = value.size;
    versions[0].payload_absent = false;
    write->versions = versions;
    write->upload = NULL;
    return true;
}

static bool restore_forward(struct env *env, uint16_t from, struct message_forward *forward)
{
    const struct received *received =
        find(env, (struct message_upload_name){from, forward->upload});

    if (received == NULL) {
        return forward->op.value.size > 0; /* The sender knows that, and has included the value. */
    }
    forward->op.value = (struct bytes){received->value, received->size};
    return true;
}

static bool restore_prepare(struct env *env, uint16_t from, struct message_txn_prepare *prepare)
{
    uint64_t values_size = 0, at = 0;

    for (uint32_t i = 0; i < prepare->omitted_count; i++) {
        const struct message_omitted *omitted = &prepare->omitted[i];
        const struct received *received =
            find(env, (struct message_upload_name){from, omitted->upload});
        if (received == NULL || omitted->offset < at || omitted->offset > prepare->items.size) {
            return false;
        }
        at = omitted->offset;
        values_size += received->size;
    }
    if (values_size > env->uploads_size) {
        return false; /* The message names an upload several times. */
    }
    struct buf items = arena_buf(&env->step, prepare->items.size + values_size);
    at = 0;
    for (uint32_t i = 0; i < prepare->omitted_count; i++) {
        const struct message_omitted *omitted = &prepare->omitted[i];
        const struct received *received = map_get(&env->uploads, omitted->upload);
        buf_put(&items, prepare->items.data + at, omitted->offset - at);
        buf_put(&items, received->value, received->size);
        at = omitted->offset;
    }
    buf_put(&items, prepare->items.data + at, prepare->items.size - at);
    prepare->items = buf_bytes(&items);
    prepare->omitted_count = 0;
    return true;
}

const struct message *upload_restore(struct env *env, uint16_t from, const struct message *message)
{
    struct message *copy;
    bool is_restored;

    if (message->type == MESSAGE_WRITE && message->write.upload != NULL) {
        copy = arena_copy(&env->step, message, sizeof(*message));
        is_restored = restore_write(env, &copy->write);
    } else if (message->type == MESSAGE_FORWARD && message->forward.upload != 0) {
        copy = arena_copy(&env->step, message, sizeof(*message));
        is_restored = restore_forward(env, from, &copy->forward);
    } else if (message->type == MESSAGE_TXN_PREPARE && message->txn_prepare.omitted_count > 0) {
        copy = arena_copy(&env->step, message, sizeof(*message));
        is_restored = restore_prepare(env, from, &copy->txn_prepare);
    } else {
        return message;
    }
    if (!is_restored) {
        send_refusal(env, from, message, REFUSE_VALUE);
        return NULL;
    }
    return copy;
}
