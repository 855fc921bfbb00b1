/* quorum/multikey/scan.c - pages of keys from R owners.
 *
 * A page covers a run of partitions whose chosen owners are the same. Each of R owners lists what
 * it holds; a key that all of them hold alive is listed, one that only some hold is read with a
 * quorum first, so that neither a missed write hides a key nor a missed delete shows one.
 *
 * While a partition moves R of the old and R of the new owners list, as for reads. The old ones
 * hold every key; a newcomer may lack most, so what it does not list says nothing.
 *
 * An owner refuses while it counts in no quorum, or when it knows other owners of the range than
 * we do. Then others are asked, and where they do not suffice all of them again a little later: a
 * list does not fail because partitions move. */
#include "quorum/multikey/scan.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/multikey/listing.h"
#include "quorum/multikey/scan_replica.h"
#include "quorum/multikey/scan_targets.h"
#include "quorum/vnode/layer.h"
#include "ring/slot.h"

#include <stdlib.h>

enum {
    LIST_VERIFY_MAX = 32,
    LIST_RESULT_BYTES = 4 * 1024 * 1024, /* No page is added to a result of this size. */
    LIST_AGAIN_MS = 10,                  /* Until those who refused are asked again. */
};

static void page_verify(struct key_scans *scans, struct listing *list);

void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct coordinator *coordinator)
{
    *scans = (struct key_scans){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .coordinator = coordinator,
    };
    map_init(&scans->all);
}

static uint64_t page_request(const struct listing *list)
{
    return list->id << 24 | (list->page & 0xffffff);
}

static void list_free(struct key_scans *scans, struct listing *list)
{
    (void)map_remove(&scans->all, list->id);
    arena_release(&list->arena);
    arena_release(&list->page_arena);
    mem_free(list->keys);
    mem_free(list);
}

void key_scans_release(struct key_scans *scans)
{
    MAP_FOR (i, &scans->all) {
        uint64_t id = scans->all.slots[i].key;
        if (id >> 40 != 0) { /* A scan, see scan_new. */
            mem_free(scans->all.slots[i].value);
            continue;
        }
        struct listing *list = scans->all.slots[i].value;
        arena_release(&list->arena);
        arena_release(&list->page_arena);
        mem_free(list->keys);
        mem_free(list);
    }
    map_release(&scans->all);
}

static void list_done(struct key_scans *scans, struct listing *list, enum outcome outcome,
                      unsigned needed, unsigned got)
{
    struct env *env = scans->env;
    struct list_result result = {
        .outcome = outcome,
        .needed = (uint8_t)needed,
        .got = (uint8_t)got,
        .slot = (uint16_t)MIN(list->position >> 32, (uint64_t)SLOTS_COUNT - 1),
        .waited_ms = (uint32_t)((env->now.ns - list->start_ns) / 1000000),
        .keys = list->keys,
        .keys_count = list->keys_count,
        .position_next = list->position,
        .after = list->last,
    };

    env->options.io.listed(env->options.io.context, list->token, &result);
    list_free(scans, list);
}

static struct listing *list_new(struct key_scans *scans, uint32_t timeout_ms, uint64_t token)
{
    struct env *env = scans->env;
    struct listing *list = mem_alloc_zero(1, sizeof(*list));

    list->id = env_next_id(env) & 0xffffffffffU;
    list->token = token;
    list->refused = UINT32_MAX;
    list->silent = QUORUM_MEMBER_NONE;
    arena_init(&list->arena, 4096);
    arena_init(&list->page_arena, 4096);
    list->start_ns = env->now.ns;
    list->deadline_ns = env->now.ns + (uint64_t)timeout_ms * 1000000;
    (void)map_set(&scans->all, list->id, list);
    return list;
}

/* -- The coordinator's side. */

static void ask_targets(struct key_scans *scans, struct listing *list)
{
    struct message ask = {
        .type = MESSAGE_SCAN,
        .partition = key_scan_newest_partition(scans, list->position, list->position_end),
        .request = page_request(list),
        .scan.database = list->query.database,
        .scan.position = list->position,
        .scan.position_end = list->position_end,
        .scan.after =
            list->position == list->query.position ? list->query.after : (struct bytes){0},
        .scan.count_max = list->query.count_max - MIN(list->keys_count, list->query.count_max - 1),
    };

    for (unsigned i = 0; i < list->targets_count; i++) {
        if (list->targets[i] == scans->env->options.self) {
            key_scan_read_page(scans, QUORUM_MEMBER_NONE, &ask);
        } else {
            send_message(scans->env, list->targets[i], &ask);
        }
    }
}

/* Too few owners list the partition at present: ask all again later, if any has only refused. */
static void list_wait(struct key_scans *scans, struct listing *list, unsigned needed)
{
    if (list->refusers_count == 0 || list->unreadable) {
        list_done(scans, list, list->unreadable ? OUTCOME_UNREADABLE : OUTCOME_NO_QUORUM, needed,
                  list->targets_count);
        return;
    }
    list->refusers_count = 0;
    list->targets_count = needed; /* What is told when the time is up. */
    list->again_ns = scans->env->now.ns + (uint64_t)LIST_AGAIN_MS * 1000000;
}

/* Begin the next page, or end the list: also when it has taken long, as among many keys that have
 * been deleted. Who asked goes on from where it ends. */
static void list_step(struct key_scans *scans, struct listing *list)
{
    uint32_t partitions = scans->env->options.partitions_count;
    bool late = list->position > list->query.position && scans->env->now.ns > list->enough_ns;

    if (late || list->position >= list->query.position_end ||
        list->keys_count >= list->query.count_max || list->keys_bytes >= LIST_RESULT_BYTES) {
        list_done(scans, list, OUTCOME_DONE, 0, 0);
        return;
    }
    uint32_t partition = slot_partition((uint16_t)(list->position >> 32), partitions);
    list->page++; /* What still comes for the one before is late. */
    list->again_ns = 0;
    list->patience_ns = 0;
    unsigned lacking = key_scan_choose_targets(scans, list, (uint16_t)partition);
    if (lacking > 0 && list->silent != QUORUM_MEMBER_NONE) {
        list->silent = QUORUM_MEMBER_NONE; /* There is nobody better. */
        lacking = key_scan_choose_targets(scans, list, (uint16_t)partition);
    }
    if (lacking > 0) {
        list_wait(scans, list, list->targets_count + lacking);
        return;
    }
    uint32_t end = partition + 1;
    while (end < partitions && partition != list->refused && end != list->refused &&
           key_scan_targets_cover(scans, list, (uint16_t)end)) {
        end++;
    }
    uint64_t slot_end = (uint64_t)end * (SLOTS_COUNT / partitions);
    list->position_end = MIN(slot_end << 32, list->query.position_end);
    arena_reset(&list->page_arena);
    list->candidates_count = list->verifying = list->verify_next = 0;
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        list->pages[i] = (struct listed_page){0};
    }
    ask_targets(scans, list);
}

void key_scan_start(struct key_scans *scans, const struct list_query *query, uint64_t token)
{
    struct listing *list = list_new(scans, query->timeout_ms, token);
    list->query = *query;
    list->query.after = arena_copy_bytes(&list->arena, query->after);
    list->query.count_max = MAX(query->count_max, 1U);
    list->position = query->position;
    list->enough_ns = scans->env->now.ns + (query->enough_ms != 0 ? query->enough_ms * 1000000ULL
                                                                  : query->timeout_ms * 500000ULL);
    list_step(scans, list);
}

static void keys_add(struct listing *list, struct bytes user)
{
    if (list->keys_count == list->keys_capacity) {
        list->keys_capacity = MAX(64U, list->keys_capacity * 2);
        list->keys = mem_resize(list->keys, list->keys_capacity * sizeof(list->keys[0]));
    }
    list->keys[list->keys_count++] = arena_copy_bytes(&list->arena, user);
    list->keys_bytes += user.size;
}

static void page_end(struct key_scans *scans, struct listing *list)
{
    for (uint32_t i = 0; i < list->candidates_count; i++) {
        if (list->candidates[i].accepted) {
            keys_add(list, list->candidates[i].user);
        }
    }
    if (list->last.size > 0) {
        list_done(scans, list, OUTCOME_DONE, 0, 0);
        return;
    }
    list->position = list->position_end;
    list_step(scans, list);
}

/* It takes long: the page ends before the first key that has not been read. Keys of one position
 * stay together. */
static void page_cut(struct listing *list)
{
    uint32_t next = list->verify_next;

    if (next == list->candidates_count || list->candidates[next].position == list->position) {
        return;
    }
    list->position_end = list->candidates[next].position;
    while (next > 0 && list->candidates[next - 1].position == list->position_end) {
        next--;
    }
    list->candidates_count = list->verify_next = next;
}

static void list_on_op(void *context, uint64_t token, const struct op_result *result)
{
    struct key_scans *scans = context;
    struct listing *list = map_get(&scans->all, token >> 23);
    uint32_t index = token & 0x7fffff;

    if (list == NULL) {
        return;
    }
    if (index >= list->candidates_count || list->verifying == 0) {
        return;
    }
    if (result->outcome != OUTCOME_DONE) {
        list_done(scans, list, result->outcome, result->needed, result->got);
        return;
    }
    list->candidates[index].accepted = result->found;
    if (--list->verifying == 0) {
        page_verify(scans, list);
    }
}

/* Read with a quorum the keys on which the owners differ, a bounded number at a time. */
static void page_verify(struct key_scans *scans, struct listing *list)
{
    struct env *env = scans->env;
    uint64_t id = list->id, page = list->page;

    if (list->verify_next > 0 && env->now.ns > list->enough_ns) {
        page_cut(list);
    }
    list->verifying++; /* Held, so that answers that come at once do not end the page. */
    while (list->verify_next < list->candidates_count && list->verifying <= LIST_VERIFY_MAX) {
        uint32_t index = list->verify_next++;
        struct list_candidate *candidate = &list->candidates[index];
        if (candidate->live == 0 || candidate->accepted) {
            continue;
        }
        uint64_t left_ms =
            env->now.ns < list->deadline_ns ? (list->deadline_ns - env->now.ns) / 1000000 : 0;
        struct op op = {
            .kind = OP_GET,
            .key = key_encode(&env->step, list->query.database, candidate->user),
            .r = list->query.r,
            .timeout_ms = (uint32_t)MAX(left_ms, 1U),
        };
        list->verifying++;
        coordinator_start(scans->coordinator, &op,
                          (struct op_waiter){list_on_op, scans, id << 23 | (index & 0x7fffff)});
        list = map_get(&scans->all, id);
        if (list == NULL || list->page != page) {
            return;
        }
    }
    if (--list->verifying == 0 && list->verify_next >= list->candidates_count) {
        page_end(scans, list);
    }
}

static int candidate_compare(const void *a, const void *b)
{
    const struct list_candidate *x = a, *y = b;

    if (x->position != y->position) {
        return x->position < y->position ? -1 : 1;
    }
    return bytes_compare(x->user, y->user);
}

/* Whether every replica's page reaches this key. */
static bool page_covers(struct listing *list, const struct message_listed *item)
{
    if (list->last.size == 0) {
        return item->position < list->position_end && item->position >= list->position;
    }
    return item->position == list->position &&
           bytes_compare(key_encode(&list->page_arena, list->query.database, item->user),
                         list->last) <= 0;
}

/* All owners have listed: merge up to where the shortest answer reaches. */
static void page_merge(struct key_scans *scans, struct listing *list)
{
    uint32_t total = 0, kept = 0;

    for (unsigned i = 0; i < list->targets_count; i++) {
        total += list->pages[i].count;
        list->position_end = MIN(list->position_end, list->pages[i].position_end);
        struct bytes last = list->pages[i].last;
        if (last.size > 0 && (list->last.size == 0 || bytes_compare(last, list->last) < 0)) {
            list->last = last;
        }
    }
    if (list->last.size > 0 && list->position > list->query.position) {
        list->last = (struct bytes){0}; /* The next query begins with the crowded position. */
        list_done(scans, list, OUTCOME_DONE, 0, 0);
        return;
    }
    list->candidates = ARENA_ARRAY(&list->page_arena, struct list_candidate, total);
    total = 0;
    for (unsigned i = 0; i < list->targets_count; i++) {
        for (uint32_t j = 0; j < list->pages[i].count; j++) {
            const struct message_listed *item = &list->pages[i].listed[j];
            if (page_covers(list, item)) {
                list->candidates[total++] = (struct list_candidate){
                    .user = item->user,
                    .position = item->position,
                    .live = item->live,
                    .knowing = item->live && (list->newcomers >> i & 1) == 0,
                    .gone = !item->live,
                };
            }
        }
    }
    qsort(list->candidates, total, sizeof(list->candidates[0]), candidate_compare);
    for (uint32_t i = 0; i < total; i++) {
        struct list_candidate *last = kept > 0 ? &list->candidates[kept - 1] : NULL;
        if (last != NULL && bytes_equal(last->user, list->candidates[i].user)) {
            last->live += list->candidates[i].live;
            last->knowing += list->candidates[i].knowing;
            last->gone = last->gone || list->candidates[i].gone;
        } else {
            list->candidates[kept++] = list->candidates[i];
        }
    }
    list->candidates_count = kept;
    unsigned knowing = list->targets_count - (unsigned)__builtin_popcount(list->newcomers);
    for (uint32_t i = 0; i < kept; i++) {
        struct list_candidate *candidate = &list->candidates[i];
        candidate->accepted = candidate->knowing >= knowing && !candidate->gone;
    }
    page_verify(scans, list);
}

/* An owner does not list the page: begin it again with others. */
static void page_refused(struct key_scans *scans, struct listing *list, uint16_t from,
                         const struct message *listed)
{
    struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(list->position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((list->position_end - 1) >> 32), partitions);
    bool inside = listed->partition >= first && listed->partition <= last;
    uint32_t refused = inside ? listed->partition : first;

    if (inside && listed->epoch > env->replicas[refused].epoch) {
        report_newer_epoch(env, from, (uint16_t)refused, listed->epoch);
    }
    if (list->refused != refused) {
        list->refused = refused;
        list->refusers_count = 0;
        list->unreadable = false;
    }
    if (list->refusers_count < ARRAY_COUNT(list->refusers)) {
        list->refusers[list->refusers_count++] = from;
    }
    list->unreadable = list->unreadable || listed->scan_page.reason == REFUSE_UNREADABLE;
    list_step(scans, list);
}

void key_scan_on_page(struct key_scans *scans, uint16_t from, const struct message *listed)
{
    struct listing *list = map_get(&scans->all, listed->request >> 24);
    unsigned answered = 0;

    if (list == NULL || page_request(list) != listed->request) {
        return;
    }
    if (listed->scan_page.reason != 0) {
        page_refused(scans, list, from, listed);
        return;
    }
    for (unsigned i = 0; i < list->targets_count; i++) {
        struct listed_page *page = &list->pages[i];
        if (list->targets[i] == from && !page->answered) {
            struct message *copy = message_copy(listed, &list->page_arena);
            *page =
                (struct listed_page){true, listed->scan_page.position_end, copy->scan_page.listed,
                                     copy->scan_page.listed_count, copy->scan_page.last};
        }
        answered += page->answered;
    }
    if (answered < list->targets_count && list->silent == QUORUM_MEMBER_NONE) {
        uint64_t left_ns = list->deadline_ns - MIN(scans->env->now.ns, list->deadline_ns);
        list->patience_ns = scans->env->now.ns + left_ns / 2;
    }
    if (answered == list->targets_count && list->candidates_count == 0 && list->verifying == 0) {
        page_merge(scans, list);
    }
}

/* -- Time and members. */

/* Another member that has not answered the page; QUORUM_MEMBER_NONE: there is none. */
static uint16_t late_target(const struct key_scans *scans, const struct listing *list)
{
    for (unsigned i = 0; i < list->targets_count && list->again_ns == 0; i++) {
        if (!list->pages[i].answered && list->targets[i] != scans->env->options.self) {
            return list->targets[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* It may have fallen silent, which is known only after peer-alive-ms. False: nobody can take its
 * place, and it is waited for. */
static bool pass_over(struct key_scans *scans, struct listing *list)
{
    uint32_t partitions = scans->env->options.partitions_count;
    struct listing before = *list;

    list->silent = late_target(scans, list);
    if (key_scan_choose_targets(
            scans, list, slot_partition((uint16_t)(list->position >> 32), partitions)) == 0) {
        return true;
    }
    *list = before;
    list->patience_ns = 0;
    return false;
}

static bool is_impatient(const struct key_scans *scans, const struct listing *list)
{
    return list->patience_ns != 0 && late_target(scans, list) != QUORUM_MEMBER_NONE;
}

uint64_t key_scans_deadline_ns(const void *context)
{
    const struct key_scans *scans = context;
    uint64_t deadline = UINT64_MAX;

    if (scans->all.count == 0) {
        return deadline; /* Asked for after every step. */
    }
    MAP_FOR (i, &scans->all) {
        if (scans->all.slots[i].key >> 40 == 0) {
            const struct listing *list = scans->all.slots[i].value;
            deadline = MIN(deadline, list->deadline_ns);
            deadline = list->again_ns != 0 ? MIN(deadline, list->again_ns) : deadline;
            deadline = is_impatient(scans, list) ? MIN(deadline, list->patience_ns) : deadline;
        }
    }
    return deadline;
}

/* `member` has gone before it answered, or (MEMBER_NONE) it is time to ask again or to end. */
static bool list_is_due(const struct key_scans *scans, const struct listing *list, uint16_t member)
{
    const struct env *env = scans->env;

    if (list->deadline_ns <= env->now.ns) {
        return true;
    }
    if (list->again_ns != 0) {
        return list->again_ns <= env->now.ns;
    }
    if (is_impatient(scans, list) && list->patience_ns <= env->now.ns) {
        return true;
    }
    for (unsigned t = 0; t < list->targets_count && member != QUORUM_MEMBER_NONE; t++) {
        if (list->targets[t] == member && !list->pages[t].answered) {
            return true;
        }
    }
    return false;
}

/* End the lists whose time is up, and go on with the others that are due. One at a time: ending one
 * may begin another. Lowest id first, so that the order is the same every time. */
static void lists_go_on(struct key_scans *scans, uint16_t member)
{
    struct env *env = scans->env;

    for (;;) {
        struct listing *found = NULL;
        MAP_FOR (i, &scans->all) {
            if (scans->all.slots[i].key >> 40 != 0) {
                continue;
            }
            struct listing *list = scans->all.slots[i].value;
            if (list_is_due(scans, list, member) && (found == NULL || list->id < found->id)) {
                found = list;
            }
        }
        if (found == NULL) {
            return;
        }
        if (found->deadline_ns <= env->now.ns && found->position > found->query.position) {
            list_done(scans, found, OUTCOME_DONE, 0, 0); /* What is listed is listed. */
        } else if (found->deadline_ns <= env->now.ns) {
            list_done(scans, found, OUTCOME_NO_QUORUM, MAX(found->targets_count, 1U), 0);
        } else if (!is_impatient(scans, found) || found->patience_ns > env->now.ns ||
                   pass_over(scans, found)) {
            list_step(scans, found);
        }
    }
}

void key_scans_drain(struct key_scans *scans)
{
    MAP_FOR (i, &scans->all) {
        if (scans->all.slots[i].key >> 40 == 0) {
            struct listing *list = scans->all.slots[i].value;
            list->deadline_ns = MIN(list->deadline_ns, scans->env->drain_ns);
            list->enough_ns = MIN(list->enough_ns, list->deadline_ns);
        }
    }
}

void key_scans_on_timer(void *context)
{
    struct key_scans *scans = context;

    lists_go_on(scans, QUORUM_MEMBER_NONE);
}

void key_scans_on_resume(struct key_scans *scans, uint64_t slept_ns)
{
    MAP_FOR (i, &scans->all) {
        if (scans->all.slots[i].key >> 40 == 0) {
            struct listing *list = scans->all.slots[i].value;
            list->deadline_ns += slept_ns;
            list->enough_ns += slept_ns;
        }
    }
}

void key_scans_on_member(struct key_scans *scans, uint16_t member, bool live)
{
    if (!live) {
        lists_go_on(scans, member);
    }
}
