/* quorum/coordinator/operation.c - what each kind of operation does with the merged responses. */
#include "quorum/coordinator/operation.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/edit.h"
#include "quorum/coordinator/quorum_database.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/record/page.h"
#include "quorum/record/sibling.h"
#include "quorum/round/messages.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

static struct version put_new_version(struct coordinator *coordinator,
                                      const struct request *request, uint64_t after);
static bool put_may_replace(const struct request *request, const struct object *local,
                            struct dot dot);

/* -- GET: builds the result of a read from the merged responses. */

/* The `decide` step of GET, which always continues as a read. */
static enum decision get_decide(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found)
{
    (void)coordinator, (void)found;
    ASSERT(!request_writes(request));
    return DECISION_READ;
}

/* Return true if every replica is known to have applied every version of the object. */
static bool is_fully_replicated(const struct coordinator *coordinator,
                                const struct request *request, const struct object *object)
{
    const struct vnode *partition = &coordinator->vnodes->partitions[request->partition];

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!vnode_is_replicated(partition, object->versions[i].dot, request->round.replicas_count,
                                 request->round.self)) {
            return false;
        }
    }
    return true;
}

/* Return true if the object is empty, or the result of a single SET or DEL. */
static bool is_plain(const struct object *object)
{
    const struct version *only = object->versions;

    return object->versions_count == 0 ||
           (object->versions_count == 1 && only->kind <= VERSION_VALUE && only->revision == 0 &&
            (only->flags & VERSION_CAUSAL) == 0);
}

/* Return the size of the values that a read leaves out of its result, or 0 if it returns them.
 * Siblings have been loaded in any case, but the results of many reads can wait at the same time.
 */
static uint32_t omitted_size(const struct request *request, const struct object *object,
                             const struct version *winner)
{
    uint64_t size = 0;

    if (request->op.omitted_size_min == 0 || winner == NULL || winner->type != VALUE_STRING) {
        return 0;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE &&
            (request->op.kind == OP_CAUSAL_GET || dot_equal(version->dot, winner->dot))) {
            size += version_payload_size(version);
        }
    }
    /* A short string may be a number, to which counters are added. */
    bool may_omit =
        size >= STORE_LARGE_SIZE || (object->versions_count == 1 && version_is_separate(winner));
    return may_omit && size >= request->op.omitted_size_min
               ? (uint32_t)MIN(size, (uint64_t)OBJECT_SIZE_MAX)
               : 0;
}

void get_fill_result(struct coordinator *coordinator, struct request *request,
                     const struct merged *merged)
{
    struct op_result *result = &request->result;
    const struct version *winner =
        object_shown(&merged->object, request->wall_ms, &coordinator->env->step);

    ASSERT(request->state == REQUEST_DECIDING);
    if (winner != NULL && page_head_has_ended(winner->type, winner->payload, request->wall_ms)) {
        winner = NULL;
    }
    result->found = winner != NULL;
    result->omitted_size = 0;
    result->plain = is_plain(&merged->object);
    result->valueless = winner != NULL && winner->kind > VERSION_VALUE;
    result->settled =
        request->op.one_round && is_fully_replicated(coordinator, request, &merged->object);
    if (request->op.wants_state) {
        result->state = winner != NULL ? key_state_of(&merged->object)
                                       : (struct key_state){.kind = KEY_STATE_ABSENT};
    }
    if (winner == NULL) {
        for (uint32_t i = 0; i < merged->object.versions_count; i++) {
            result->timestamp = MAX(result->timestamp, merged->object.versions[i].timestamp);
        }
        return;
    }
    result->expiry_ms = object_expiry(&merged->object, winner);
    result->timestamp = winner->timestamp;
    result->dot = winner->dot;
    result->type = winner->type;
    result->has_siblings =
        !result->plain && object_has_siblings(&merged->object, winner, request->wall_ms);
    if (request->op.wants_access) {
        const struct vnode_layer *layer = coordinator->rounds->layer;
        result->access =
            layer->access_of(layer->access, request->op.key, object_written_ms(&merged->object));
    }
    if (winner->type == VALUE_HASH && page_head_ttls(winner->type, winner->payload).count > 0) {
        result->wall_ms = wall_clock_reported_ms(coordinator->env); /* The caller hides fields. */
    }
    result->omitted_size = omitted_size(request, &merged->object, winner);
    if (result->omitted_size > 0) {
        result->value = (struct bytes){NULL, 0};
        result->siblings_count = 0;
    } else if (request->op.kind == OP_GET || request->op.want_old) {
        struct version shown = *winner;
        if (winner->kind != VERSION_CONVERGENT) { /* Add the counters. */
            (void)object_visible_value(&merged->object, request->wall_ms, &request->arena, &shown);
        }
        result->value = arena_copy_bytes(&request->arena, shown.payload);
    }
}

/* -- SET and DEL: creates a version and applies it to the local replica.
 *
 * Other kinds of write reuse these steps. Everything returned lives in the request's arena. */

/* The `decide` step of SET, which always writes. */
static enum decision put_decide_set(struct coordinator *coordinator, struct request *request,
                                    const struct query_result *found)
{
    put_report_previous(coordinator, request, found);
    return DECISION_WRITE;
}

/* The `decide` step of DEL. Nothing is written if W replicas agree that the key has no value.
 * An expired value is still deleted, because a replica with a slower clock could return it. */
static enum decision put_decide_delete(struct coordinator *coordinator, struct request *request,
                                       const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    bool has_value = store_is_unreadable(coordinator->store, request->op.key);

    ASSERT(request->op.kind == OP_DEL);
    put_report_previous(coordinator, request, found);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        has_value = has_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
    bool agreed = found->merged.same && request_has_w_responders(request);
    bool is_needless =
        agreed && !has_value && !settling_needs_tombstone(coordinator->vnodes, request->partition);
    return is_needless ? DECISION_REPLY : DECISION_WRITE;
}

void put_report_previous(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found)
{
    ASSERT(request_writes(request));
    if (request_reads_key(request)) {
        get_fill_result(coordinator, request, &found->merged);
        /* A DEL of a quarantined record counts as a deletion. */
        request->result.found =
            request->result.found || store_is_unreadable(coordinator->store, request->op.key);
    }
}

struct new_version put_build(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;
    uint64_t newest = merged->timestamp_max;
    struct new_version write;

    for (uint32_t i = 0; i < local->versions_count; i++) {
        newest = MAX(newest, local->versions[i].timestamp);
    }
    write.replaced = put_replaced_dots(request, found, &write.replaced_count);
    write.version = put_new_version(coordinator, request, newest);
    if (request->op.keep_expiry) {
        const struct version *winner =
            object_shown(&merged->object, request->wall_ms, &coordinator->env->step);
        write.version.expiry_ms = winner != NULL ? object_expiry(&merged->object, winner) : 0;
    }
    return write;
}

struct dot *put_replaced_dots(struct request *request, const struct query_result *found,
                              uint32_t *count)
{
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;
    struct dot *dots =
        ARENA_ARRAY(&request->arena, struct dot, local->versions_count + merged->held_count + 1);

    *count = 0;
    for (uint32_t i = 0; i < local->versions_count; i++) {
        if (put_may_replace(request, local, local->versions[i].dot)) {
            dots[(*count)++] = local->versions[i].dot;
        }
    }
    for (uint32_t i = 0; i < merged->held_count; i++) {
        struct dot dot = merged->held[i];
        if (object_find(local, dot) == NULL && put_may_replace(request, local, dot)) {
            dots[(*count)++] = dot;
        }
    }
    return dots;
}

/* Return false for a version that a write must not list as replaced: a tombstone implied by a range
 * tombstone, or a version that is newer than the operation's own timestamp. */
static bool put_may_replace(const struct request *request, const struct object *local,
                            struct dot dot)
{
    const struct version *version = round_find_version(&request->round, local, dot);

    return version == NULL || (version->flags & VERSION_IMPLIED) == 0;
}

/* Return the operation's value, or a tombstone, with a new dot. The timestamp is above `after`,
 * unless the operation has its own. */
static struct version put_new_version(struct coordinator *coordinator,
                                      const struct request *request, uint64_t after)
{
    const struct op *op = &request->op;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct version version = {
        .dot = vnode_next_dot(partition, coordinator->env->options.actor),
        .timestamp = hlc_next(coordinator->env, after),
        .kind = VERSION_TOMBSTONE,
    };

    if (op->kind == OP_SET || op->kind == OP_CAUSAL_SET) {
        version.kind = VERSION_VALUE;
        version.expiry_ms = op->expiry_ms;
        version.payload = op->value;
        version.payload_size = op->value.size;
    }
    if (op->kind == OP_SET) {
        version.flags = env_separate_flag(coordinator->env, op->key, op->value.size);
    }
    return version;
}

void put_apply(struct coordinator *coordinator, struct request *request,
               const struct operation *operation, const struct query_result *found)
{
    struct object updated = object_clone(found->local.object, &coordinator->env->step);

    ASSERT(request->state == REQUEST_DECIDING);
    ASSERT(request_writes(request));
    if (store_is_unreadable(coordinator->store, request->op.key)) {
        store_discard(coordinator->store, request->op.key);
    }
    struct new_version write = operation->build(coordinator, request, found);
    request->result.dot = write.version.dot;
    request->result.timestamp = write.version.timestamp;
    request->write.message = round_issue(&request->round, &updated, &write.version, write.replaced,
                                         write.replaced_count);
    if (request->round.query.want_digest) {
        request->write.message->write.previous =
            round_describe(&request->round, found->local.object);
    }
    if (operation->amend != NULL) {
        operation->amend(coordinator, request, found, &updated);
    }
    store_save(coordinator->store, request->op.key, &updated, found->local.object);
    vnode_log(coordinator->vnodes, request->partition, write.version.dot, request->op.key,
              write.replaced, write.replaced_count);
}

/* -- FLUSHDB and FLUSHALL: writes the range tombstone of one partition.
 *
 * The range tombstone is the value of a reserved key. It holds the dot set of the writes that it
 * deletes (vnode/range_tombstone.h). */

/* Return true if W replicas have no key in the database, and have applied the same writes. */
static bool is_empty_everywhere(const struct coordinator *coordinator,
                                const struct request *request)
{
    const struct dotset *applied = &coordinator->vnodes->partitions[request->partition].vector;
    bool empty = !locks_have(coordinator->locks, request->op.key, LOCKS_ALL) &&
                 store_has_nothing_to_flush(coordinator->store, request->op.key) &&
                 request_has_w_responders(request);

    for (unsigned i = 0; i < request->round.replicas_count && empty; i++) {
        const struct response *response = &request->round.responses.slots[i];
        empty = !response->answered || (response->empty && response->vector != NULL &&
                                        dotset_equal(response->vector, applied));
    }
    return empty;
}

/* The `decide` step. Nothing is written if W replicas agree that there is nothing to delete. */
static enum decision flush_decide(struct coordinator *coordinator, struct request *request,
                                  const struct query_result *found)
{
    ASSERT(key_is_range_tombstone(request->op.key));
    put_report_previous(coordinator, request, found);
    if (!is_empty_everywhere(coordinator, request) ||
        settling_needs_tombstone(coordinator->vnodes, request->partition)) {
        return DECISION_WRITE;
    }
    /* The deletes that emptied the partition must be durable before the reply. */
    replicate_reply_when_durable(coordinator, request, group_commit_newest(coordinator->commit));
    return DECISION_HANDLED;
}

/* Return the encoded union of the replicas' dot sets and of the earlier range tombstones. */
static struct bytes deleted_dots(struct coordinator *coordinator, struct request *request,
                                 const struct object *merged)
{
    struct dotset deleted;
    struct range_tombstone earlier;

    dotset_init(&deleted);
    dotset_copy(&deleted, &coordinator->vnodes->partitions[request->partition].vector);
    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        const struct response *response = &request->round.responses.slots[i];
        if (response->answered && response->vector != NULL) {
            dotset_join(&deleted, response->vector);
        }
    }
    for (uint32_t i = 0; i < merged->versions_count; i++) {
        if (range_tombstone_decode(&merged->versions[i], 0, &earlier)) {
            dotset_join(&deleted, &earlier.gone);
            dotset_release(&earlier.gone);
        }
    }
    /* A transaction that still holds its locks may have been acknowledged, although no dot set has
     * its writes yet. A dot that no replica ever applies stands for them. An undo would otherwise
     * rely on one copy that has all the other dots (keyspace/undo/flush_reader.h). */
    if ((request->round.responses.is_contested ||
         locks_contest(coordinator->locks, request->op.key, merged)) &&
        !MUTANT(flush_ignores_locks)) {
        (void)dotset_add(&deleted, (struct dot){ACTOR_OF_NO_MEMBER, DOT_COUNTER_ISSUED_MAX});
    }
    /* The value is the label, or after an earlier query a payload, which ends with the label. */
    const struct bytes value = request->op.value;
    uint64_t label = value.size >= 8 ? be64_at(value.data + value.size - 8) : 0;
    struct bytes encoded = range_tombstone_encode(&deleted, label, &request->arena);
    dotset_release(&deleted);
    return encoded;
}

/* The `build` step: a range tombstone that covers every write known to a queried replica. */
static struct new_version flush_build(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found)
{
    struct new_version write = put_build(coordinator, request, found);

    ASSERT(key_is_range_tombstone(request->op.key));
    write.version.kind = VERSION_RANGE_TOMBSTONE;
    write.version.flags = VERSION_CAUSAL; /* Only a flush that includes its dots replaces it. */
    write.version.payload = deleted_dots(coordinator, request, &found->merged.object);
    write.version.payload_size = write.version.payload.size;
    return write;
}

/* -- The steps of a forwarded SET, DEL or flush: rule 25 of model/txn_model.py. */

void put_describe(struct coordinator *coordinator, struct request *request,
                  const struct query_result *found)
{
    const struct new_version write = operation_of(request)->build(coordinator, request, found);
    struct seen_dot *context = ARENA_ARRAY(&request->arena, struct seen_dot, write.replaced_count);
    struct op_result *result = &request->result;

    for (uint32_t i = 0; i < write.replaced_count; i++) {
        context[i] = (struct seen_dot){.dot = write.replaced[i]};
    }
    result->needs_write = true;
    result->timestamp = write.version.timestamp;
    result->context = context;
    result->context_count = write.replaced_count;
    if (key_is_range_tombstone(request->op.key)) {
        result->value = write.version.payload;
    }
}

bool put_is_outranked(const struct request *request, const struct object *local)
{
    const struct op *op = &request->op;
    struct version version = {.kind = VERSION_VALUE};

    for (uint32_t i = 0; i < op->context_count; i++) {
        if (object_find(local, op->context[i].dot) != NULL) {
            return false; /* The write must still name it. */
        }
    }
    rank_assign(&version, op->rank);
    return object_outranks(local, &version);
}

/* The `build` step of OP_STEP_WRITE: a copy of the version that the client's node has ranked. */
static struct new_version copy_build(struct coordinator *coordinator, struct request *request,
                                     const struct query_result *found)
{
    const struct op *op = &request->op;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, op->context_count + 1);
    struct new_version write = {.version =
                                    put_new_version(coordinator, request, op->rank.timestamp),
                                .replaced = dots,
                                .replaced_count = op->context_count};

    (void)found;
    for (uint32_t i = 0; i < op->context_count; i++) {
        dots[i] = op->context[i].dot;
    }
    rank_assign(&write.version, op->rank);
    if (key_is_range_tombstone(op->key)) {
        write.version.kind = VERSION_RANGE_TOMBSTONE;
        write.version.flags |= VERSION_CAUSAL;
        write.version.payload = op->value;
        write.version.payload_size = op->value.size;
    }
    return write;
}

/* -- RF.GET, RF.SET and RF.DEL: siblings and causal contexts.
 *
 * Dynamo, section 4.4: a read returns all concurrent versions with a context, and a write replaces
 * exactly the versions in its context. A causal write therefore reads nothing. record/sibling.h has
 * the rule for plain values. */

static void sort_newest_first(struct version *versions, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        struct version version = versions[i];
        uint32_t at = i;
        while (at > 0 && version_compare_rank(&versions[at - 1], &version) < 0) {
            versions[at] = versions[at - 1];
            at--;
        }
        versions[at] = version;
    }
}

/* The `decide` step of RF.GET: put the live siblings, newest first, and the context in the result.

 * The context includes tombstones and expired versions, so that the next write replaces them. */
static enum decision causal_decide_get(struct coordinator *coordinator, struct request *request,
                                       const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    struct version *siblings = ARENA_ARRAY(&request->arena, struct version, object->versions_count);
    struct seen_dot *context =
        ARENA_ARRAY(&request->arena, struct seen_dot, object->versions_count);
    uint32_t live = 0, context_count = 0;
    struct version shown;
    bool has_value = object_visible_value(object, request->wall_ms, &request->arena, &shown);
    bool has_floor = env_uses_floors(coordinator->env, object);

    ASSERT(request->op.kind == OP_CAUSAL_GET);
    if (omitted_size(request, object,
                     object_shown(object, request->wall_ms, &coordinator->env->step)) > 0) {
        return DECISION_READ;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool winner = has_value && dot_equal(version->dot, shown.dot);
        if (version->kind != VERSION_TTL_MARK) {
            context[context_count++] = (struct seen_dot){version->dot, version->timestamp};
        }
        if (has_floor) {
            request->result.floor = rank_max(request->result.floor, version_floor(version));
        }
        if (winner ||
            (version->kind <= VERSION_VALUE && !version_is_gone(version, request->wall_ms))) {
            siblings[live] = winner ? shown : *version; /* Counters are added to the winner. */
            siblings[live].kind = VERSION_VALUE;
            siblings[live].payload = arena_copy_bytes(&request->arena, siblings[live].payload);
            live++;
        }
    }
    sort_newest_first(siblings, live);
    request->result.siblings = siblings;
    request->result.siblings_count = live;
    request->result.context = context;
    request->result.context_count = context_count;
    return DECISION_READ;
}

bool causal_has_seen(const struct op *op, const struct version *version)
{
    for (uint32_t i = 0; i < op->context_count; i++) {
        if (dot_equal(op->context[i].dot, version->dot)) {
            return true;
        }
    }
    return version->kind == VERSION_VALUE && !version_is_sibling(version) &&
           rank_compare(version_first_rank(version), op->floor) <= 0;
}

bool causal_exceeds_sibling_limit(const struct coordinator *coordinator,
                                  const struct request *request, const struct object *local)
{
    static_assert(RESTORED_SIZE_MAX + QUORUM_REPLICAS_MAX * (SIBLINGS_SIZE_MAX + VALUE_RECORD_MAX) <
                      OBJECT_SIZE_MAX,
                  "the merge of all copies of a record fits in a frame");
    const struct options *config = coordinator->env->config;
    uint64_t count_max = config->siblings_max;
    uint64_t size_max = MIN(config->max_value_bytes, (uint64_t)SIBLINGS_SIZE_MAX);
    uint32_t remaining = 0, replaced = 0;
    uint64_t size = request->op.value.size;

    if (request->op.kind != OP_CAUSAL_SET) {
        return false; /* A delete adds only a tombstone, and is always allowed. */
    }
    for (uint32_t i = 0; i < local->versions_count; i++) {
        const struct version *version = &local->versions[i];
        if (version_deletes(version) || version->kind == VERSION_TTL_MARK) {
            continue;
        }
        if (causal_has_seen(&request->op, version)) {
            replaced++;
        } else {
            remaining++;
            size += version->payload.size;
        }
    }
    /* Each replica applies the limits to its own copy, so concurrent writes can exceed them. */
    if (request->op.restores) {
        count_max *= REPLICA_SET_MAX + 1;
        size_max = RESTORED_SIZE_MAX;
    }
    /* A context may cover only some of the siblings, so a write that leaves fewer must pass. */
    bool is_merge = replaced > 1;
    return (remaining >= count_max && !is_merge) || (remaining > 0 && size > size_max);
}

/* The `build` step of RF.SET and RF.DEL: a version that replaces the dots in the context. */
static struct new_version causal_build(struct coordinator *coordinator, struct request *request,
                                       const struct query_result *found)
{
    const struct op *op = &request->op;
    const struct object *local = found->local.object;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, op->context_count + 1);
    struct new_version write = {.replaced = dots};
    struct rank floor = MUTANT(context_ignored) ? (struct rank){0} : op->floor;
    uint64_t newest = floor.timestamp;

    ASSERT(request_is_causal(request));
    request->result.removed = 0;
    for (uint32_t i = 0; i < op->context_count && !MUTANT(context_ignored); i++) {
        const struct version *version =
            round_find_version(&request->round, local, op->context[i].dot);
        if (version != NULL) { /* A context from before feature level 4 has no floor. */
            floor = rank_max(floor, version_floor(version));
        }
        if (put_may_replace(request, local, op->context[i].dot)) {
            dots[write.replaced_count++] = op->context[i].dot;
        }
        newest = MAX(newest, op->context[i].timestamp);
    }
    for (uint32_t i = 0; i < local->versions_count; i++) {
        const struct version *version = &local->versions[i];
        if (causal_has_seen(op, version) && !version_is_gone(version, request->wall_ms)) {
            request->result.removed++;
            newest = MAX(newest, version->timestamp);
        }
    }
    write.version = put_new_version(coordinator, request, newest);
    write.version.flags |= VERSION_CAUSAL;
    if (env_uses_floors(coordinator->env, local) || op->floor.timestamp != 0) {
        version_set_floor(&write.version, floor);
        request->result.floor = floor;
    }
    return write;
}

/* The `amend` step of RF.SET and RF.DEL: list the remaining siblings, so that a replica can detect
 * that it has lost one (query.c). */
static void causal_amend(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found, struct object *updated)
{
    struct message_write *write = &request->write.message->write;
    struct dot *siblings = ARENA_ARRAY(&request->arena, struct dot, updated->versions_count);
    bool no_ttl = true;

    (void)found;
    ASSERT((write->versions[0].flags & VERSION_CAUSAL) != 0);
    for (uint32_t i = 0; i < updated->versions_count && !MUTANT(siblings_not_listed); i++) {
        const struct version *version = &updated->versions[i];
        if (version->kind == VERSION_VALUE && !dot_equal(version->dot, write->versions[0].dot)) {
            siblings[write->beside_count++] = version->dot;
            no_ttl = no_ttl && version->expiry_ms == 0;
        }
    }
    write->beside = siblings;
    write->beside_lasting = write->beside_count > 0 && no_ttl;
    write->has_unapplied =
        object_has_unapplied(updated, &coordinator->vnodes->partitions[request->partition].vector);
}

/* -- RF.EXPLAIN: reports what each replica holds of a key. */

/* The query has listed no dots, so a response has all versions of its replica. */
static struct replica_view describe_replica(const struct coordinator *coordinator,
                                            struct request *request, const struct object *local,
                                            unsigned replica)
{
    const struct response *response = &request->round.responses.slots[replica];
    bool self = replica == request->round.self;
    uint32_t count = self ? local->versions_count : response->versions_count;
    struct version *versions = ARENA_ARRAY(&request->arena, struct version, count + 1);

    for (uint32_t i = 0; i < count; i++) {
        versions[i] = self ? local->versions[i] : response->versions[i];
        versions[i].payload = (struct bytes){NULL, 0};
        versions[i].payload_absent = true;
    }
    return (struct replica_view){
        .member = request->round.replicas[replica],
        .live = member_is_live(coordinator->env, request->round.replicas[replica]),
        .answered = self || response->answered,
        .unreadable = mask_has(request->round.failed, replica),
        .versions = versions,
        .versions_count = count,
    };
}

/* The `decide` step: put each replica's versions, without values, in the result. Nothing is merged
 * or repaired. */
static enum decision explain_decide(struct coordinator *coordinator, struct request *request,
                                    const struct query_result *found)
{
    struct replica_view *views =
        ARENA_ARRAY(&request->arena, struct replica_view, request->round.replicas_count);

    ASSERT(request_queries_all(request));
    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        views[i] = describe_replica(coordinator, request, found->local.object, i);
    }
    request->result.replicas = views;
    request->result.replicas_count = request->round.replicas_count;
    return DECISION_REPLY;
}

/* -- The last step of orphan resolution (vnode/orphan_set.h).
 *
 * An orphan is a dot that a record holds but that is in no replica's dot set, so anti-entropy does
 * not spread it. The operation queries all replicas, and repairs them until they agree. */

/* Return true if every replica has reported its dot set, and none of the sets contains `dot`. */
static bool is_orphan(const struct coordinator *coordinator, const struct request *request,
                      struct dot dot)
{
    bool known = dotset_has(&coordinator->vnodes->partitions[request->partition].vector, dot);

    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        const struct dotset *dots = request->round.responses.slots[i].vector;
        known = known || (i != request->round.self && (dots == NULL || dotset_has(dots, dot)));
    }
    return !known;
}

/* Return true if `dot` was an orphan, and is now in the local dot set. */
static bool resolve_dot(struct coordinator *coordinator, const struct request *request,
                        struct dot dot)
{
    if (!is_orphan(coordinator, request, dot) ||
        !vnode_add_dot(coordinator->vnodes, request->partition, dot, request->op.key, NULL, 0)) {
        return false;
    }
    coordinator->env->stats.orphan_writes_resolved++;
    return true;
}

static void resolve_record(struct coordinator *coordinator, struct request *request,
                           const struct object *local, bool with_residual)
{
    struct env *env = coordinator->env;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object updated = object_clone(local, &env->step);
    bool moving = env->replicas[request->partition].old != 0 ||
                  env->replica_sets[request->partition].leaving_count > 0;
    bool changed = false;

    ASSERT(request->round.self != ROUND_NOT_REPLICA);
    orphan_set_prune(coordinator->orphans, request->op.key, local);
    if (moving || MUTANT(orphans_not_recorded)) {
        return; /* A former replica may still hand off the dot. */
    }
    for (uint32_t i = 0; i < updated.versions_count; i++) {
        bool implied = (updated.versions[i].flags & VERSION_IMPLIED) != 0;
        changed =
            (!implied && resolve_dot(coordinator, request, updated.versions[i].dot)) || changed;
    }
    if (with_residual) {
        for (uint32_t i = 0; i < updated.residual_count; i++) {
            changed = resolve_dot(coordinator, request, updated.residual[i]) || changed;
        }
    }
    if (changed) {
        vnode_recheck_tombstones(partition);
        vnode_prune_residual(partition, &updated);
        store_save(coordinator->store, request->op.key, &updated, local);
    }
}

/* The `decide` step. If all replicas agree, the key's orphans are added to the local dot set and
 * log. The request then continues as a counter compaction if one is due, or else as a read. */
static enum decision orphan_decide(struct coordinator *coordinator, struct request *request,
                                   const struct query_result *found)
{
    ASSERT(request_queries_all(request));
    /* Read repair removes no range tombstone, so the replicas may never agree on that key. Once its
     * dot is known, it is replicated and collected as usual. */
    if (found->merged.same || key_is_range_tombstone(request->op.key)) {
        resolve_record(coordinator, request, found->local.object, found->merged.same);
    }
    bool compacts = counter_compact_prepare(coordinator, request, &found->merged);
    return compacts ? DECISION_WRITE_ADMITTED : DECISION_READ;
}

/* -- The table. */

const struct operation *operation_of(const struct request *request)
{
    static const struct operation GET = {.decide = get_decide};
    static const struct operation SET = {.decide = put_decide_set, .build = put_build};
    static const struct operation DEL = {.decide = put_decide_delete, .build = put_build};
    static const struct operation FLUSH = {.decide = flush_decide, .build = flush_build};
    static const struct operation COPY = {.decide = get_decide, .build = copy_build};
    static const struct operation CAUSAL_GET = {.decide = causal_decide_get};
    static const struct operation CAUSAL_WRITE = {
        .decide = put_decide_set, .build = causal_build, .amend = causal_amend};
    static const struct operation EXPLAIN = {.decide = explain_decide, .unmerged = true};
    static const struct operation RESOLVE_ORPHANS = {.decide = orphan_decide};
    static const struct operation *const OPERATIONS[] = {
        [OP_GET] = &GET,
        [OP_SET] = &SET,
        [OP_DEL] = &DEL,
        [OP_CAUSAL_GET] = &CAUSAL_GET,
        [OP_CAUSAL_SET] = &CAUSAL_WRITE,
        [OP_CAUSAL_DEL] = &CAUSAL_WRITE,
        [OP_EXPIRE] = &OPERATION_TTL_UPDATE,
        [OP_INCREMENT] = &OPERATION_INCREMENT,
        [OP_DELETE_EXPIRED] = &OPERATION_DELETE_EXPIRED,
        [OP_EXPLAIN] = &EXPLAIN,
        [OP_EDIT] = &OPERATION_EDIT,
        [OP_RESOLVE_ORPHANS] = &RESOLVE_ORPHANS,
    };
    enum op_kind kind = request->op.kind;

    ASSERT((size_t)kind < sizeof(OPERATIONS) / sizeof(OPERATIONS[0]));
    if (request->op.step == OP_STEP_WRITE) {
        return &COPY; /* It decides only if it has become a read. */
    }
    if (request->op.announces) {
        return &OPERATION_ANNOUNCE;
    }
    if (request->op.compacts || request->op.evicts) {
        return request->op.evicts ? &OPERATION_EVICT : &OPERATION_COMPACT;
    }
    /* FLUSHDB is a SET of the reserved key that holds a partition's range tombstone. */
    return op_is_write(kind) && key_is_range_tombstone(request->op.key) ? &FLUSH : OPERATIONS[kind];
}
