/* quorum/list.c - pages of keys from R owners.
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
#include "quorum/choose.h"
#include "quorum/clear.h"
#include "quorum/count.h"
#include "quorum/counter.h"

#include "ring/slot.h"

#include <stdlib.h>

enum {
    LIST_VERIFY_MAX = 32,
    LIST_RESULT_BYTES = 4 * 1024 * 1024, /* No page is added to a result of this size. */
    LIST_AGAIN_MS = 10,                  /* Until those who refused are asked again. */
};

struct listed_page {
    bool answered;
    uint64_t position_end; /* Everything before it is listed. */
    const struct message_listed *listed;
    uint32_t count;
    struct bytes last; /* If not empty, the page ends with this key, inside its first position. */
};

struct list_candidate {
    struct bytes user;
    uint64_t position;
    unsigned live, knowing; /* Owners that hold it alive; of these, not newcomers. */
    bool gone;              /* One lists it as deleted. */
    bool accepted;
};

struct listing {
    uint64_t id, token;
    struct list_query query;
    struct arena arena, page_arena;
    uint64_t start_ns, deadline_ns;
    uint64_t enough_ns; /* See list_query. */
    uint64_t position;  /* Everything before it is in `keys`. */
    struct bytes *keys;
    uint32_t keys_count, keys_capacity;
    size_t keys_bytes;
    struct bytes last; /* The lowest `last` of the replicas' pages. */
    /* The page that is being put together. */
    uint64_t page; /* Rises, so that late answers are known. */
    uint64_t position_end;
    uint16_t targets[QUORUM_OWNERS_MAX];
    unsigned targets_count;
    uint32_t newcomers; /* Bit i: target i. */
    struct listed_page pages[QUORUM_OWNERS_MAX];
    uint64_t again_ns; /* Not 0: nobody is asked until then. */
    /* Who has not answered by then, long after another one has, is passed over, once: others are
     * asked in its place. */
    uint64_t patience_ns; /* 0: nobody has answered yet. */
    uint16_t silent;      /* QUORUM_MEMBER_NONE: nobody yet. */
    /* The partition that was refused last: it is asked about alone, and not of these. */
    uint32_t refused;
    uint16_t refusers[QUORUM_OWNERS_MAX];
    unsigned refusers_count;
    bool unreadable; /* One of them cannot read it. */
    struct list_candidate *candidates;
    uint32_t candidates_count, verifying, verify_next;
};

static void list_step(struct quorum *quorum, struct listing *list);

static const uint64_t LIST_TOKEN = 1ULL << 63; /* Operations started here; see request_finish. */

static uint64_t page_request(const struct listing *list)
{
    return list->id << 24 | (list->page & 0xffffff);
}

static void list_free(struct quorum *quorum, struct listing *list)
{
    (void)map_remove(&quorum->lists, list->id);
    arena_release(&list->arena);
    arena_release(&list->page_arena);
    mem_free(list->keys);
    mem_free(list);
}

void lists_release(struct quorum *quorum)
{
    MAP_FOR (i, &quorum->lists) {
        uint64_t id = quorum->lists.slots[i].key;
        if (id >> 40 != 0) { /* A scan, see scan_new. */
            mem_free(quorum->lists.slots[i].value);
            continue;
        }
        struct listing *list = quorum->lists.slots[i].value;
        arena_release(&list->arena);
        arena_release(&list->page_arena);
        mem_free(list->keys);
        mem_free(list);
    }
    map_release(&quorum->lists);
}

static void list_done(struct quorum *quorum, struct listing *list, enum outcome outcome,
                      unsigned needed, unsigned got)
{
    struct list_result result = {
        .outcome = outcome,
        .needed = (uint8_t)needed,
        .got = (uint8_t)got,
        .slot = (uint16_t)MIN(list->position >> 32, (uint64_t)SLOTS_COUNT - 1),
        .waited_ms = (uint32_t)((quorum->now.ns - list->start_ns) / 1000000),
        .keys = list->keys,
        .keys_count = list->keys_count,
        .position_next = list->position,
        .after = list->last,
    };

    quorum->options.io.listed(quorum->options.io.context, list->token, &result);
    list_free(quorum, list);
}

static struct listing *list_new(struct quorum *quorum, uint32_t timeout_ms, uint64_t token)
{
    struct listing *list = mem_alloc_zero(1, sizeof(*list));

    list->id = ++quorum->request_next & 0xffffffffffU;
    list->token = token;
    list->refused = UINT32_MAX;
    list->silent = QUORUM_MEMBER_NONE;
    arena_init(&list->arena, 4096);
    arena_init(&list->page_arena, 4096);
    list->start_ns = quorum->now.ns;
    list->deadline_ns = quorum->now.ns + (uint64_t)timeout_ms * 1000000;
    (void)map_set(&quorum->lists, list->id, list);
    return list;
}

/* -- Choosing owners. */

static unsigned r_of(const struct owner_set *set, unsigned r)
{
    return r == 0 ? set->r : MIN(r, (unsigned)set->count);
}

static bool has_refused(const struct listing *list, uint16_t partition, uint16_t member)
{
    if (list->silent == member) {
        return true;
    }
    for (unsigned i = 0; i < list->refusers_count && list->refused == partition; i++) {
        if (list->refusers[i] == member) {
            return true;
        }
    }
    return false;
}

/* Choose R live owners of a partition that have not refused; while it moves R of both sets, with as
 * many as can be that are in both. Return how many are lacking. */
static unsigned choose_targets(struct quorum *quorum, struct listing *list, uint16_t partition)
{
    const struct holders *holders = &quorum->holders[partition];
    const struct owners *owners = &quorum->owners[partition];
    unsigned r_new = r_of(&owners->new, list->query.r), r_old = r_of(&owners->old, list->query.r);
    uint32_t able = 0, old = holders->old, new = holders->new;

    for (unsigned i = 0; i < holders->count; i++) {
        bool can =
            owner_ready(quorum, partition, i) && !has_refused(list, partition, holders->members[i]);
        able |= (uint32_t)can << i;
    }
    list->newcomers = 0;
    if (old == 0) {
        list->targets_count = owners_choose(quorum, partition, able, r_new, list->targets);
        return r_new - list->targets_count;
    }
    unsigned both =
        owners_choose(quorum, partition, able & old & new, MAX(r_old, r_new), list->targets);
    unsigned lacks_old = r_old - MIN(r_old, both), lacks_new = r_new - MIN(r_new, both);
    unsigned more =
        owners_choose(quorum, partition, able & old & ~new, lacks_old, list->targets + both);
    unsigned newcomers =
        owners_choose(quorum, partition, able & new & ~old, lacks_new, list->targets + both + more);
    list->targets_count = both + more + newcomers;
    list->newcomers = ((1U << newcomers) - 1) << (both + more);
    return lacks_old - more + lacks_new - newcomers;
}

/* The targets make a read quorum of this partition as well, and the same ones are newcomers. */
static bool all_own(const struct quorum *quorum, const struct listing *list, uint16_t partition)
{
    const struct holders *holders = &quorum->holders[partition];
    const struct owners *owners = &quorum->owners[partition];
    unsigned old = 0, new = 0;

    for (unsigned i = 0; i < list->targets_count; i++) {
        int owner = owner_index(quorum, partition, list->targets[i]);
        if (owner < 0 || !owner_ready(quorum, partition, (unsigned)owner) ||
            owner_is_newcomer(quorum, partition, (unsigned)owner) != (list->newcomers >> i & 1)) {
            return false;
        }
        old += holders->old >> owner & 1;
        new += holders->new >> owner & 1;
    }
    return old >= r_of(&owners->old, list->query.r) && new >= r_of(&owners->new, list->query.r);
}

/* -- The coordinator's side. */

static void ask_targets(struct quorum *quorum, struct listing *list)
{
    struct message ask = {
        .type = MESSAGE_LIST,
        .partition = list_newest(quorum, list->position, list->position_end),
        .request = page_request(list),
        .database = list->query.database,
        .position = list->position,
        .position_end = list->position_end,
        .key = list->position == list->query.position ? list->query.after : (struct bytes){0},
        .count_max = list->query.count_max - MIN(list->keys_count, list->query.count_max - 1),
    };

    for (unsigned i = 0; i < list->targets_count; i++) {
        if (list->targets[i] == quorum->options.self) {
            list_scan(quorum, QUORUM_MEMBER_NONE, &ask);
        } else {
            send_message(quorum, list->targets[i], &ask);
        }
    }
}

/* Too few owners list the partition at present: ask all again later, if any has only refused. */
static void list_wait(struct quorum *quorum, struct listing *list, unsigned needed)
{
    if (list->refusers_count == 0 || list->unreadable) {
        list_done(quorum, list, list->unreadable ? OUTCOME_UNREADABLE : OUTCOME_NO_QUORUM, needed,
                  list->targets_count);
        return;
    }
    list->refusers_count = 0;
    list->targets_count = needed; /* What is told when the time is up. */
    list->again_ns = quorum->now.ns + (uint64_t)LIST_AGAIN_MS * 1000000;
}

/* Begin the next page, or end the list: also when it has taken long, as among many keys that have
 * been deleted. Who asked goes on from where it ends. */
static void list_step(struct quorum *quorum, struct listing *list)
{
    uint32_t partitions = quorum->options.partitions_count;
    bool late = list->position > list->query.position && quorum->now.ns > list->enough_ns;

    if (late || list->position >= list->query.position_end ||
        list->keys_count >= list->query.count_max || list->keys_bytes >= LIST_RESULT_BYTES) {
        list_done(quorum, list, OUTCOME_DONE, 0, 0);
        return;
    }
    uint32_t partition = slot_partition((uint16_t)(list->position >> 32), partitions);
    list->page++; /* What still comes for the one before is late. */
    list->again_ns = 0;
    list->patience_ns = 0;
    unsigned lacking = choose_targets(quorum, list, (uint16_t)partition);
    if (lacking > 0 && list->silent != QUORUM_MEMBER_NONE) {
        list->silent = QUORUM_MEMBER_NONE; /* There is nobody better. */
        lacking = choose_targets(quorum, list, (uint16_t)partition);
    }
    if (lacking > 0) {
        list_wait(quorum, list, list->targets_count + lacking);
        return;
    }
    uint32_t end = partition + 1;
    while (end < partitions && partition != list->refused && end != list->refused &&
           all_own(quorum, list, (uint16_t)end)) {
        end++;
    }
    uint64_t slot_end = (uint64_t)end * (SLOTS_COUNT / partitions);
    list->position_end = MIN(slot_end << 32, list->query.position_end);
    arena_reset(&list->page_arena);
    list->candidates_count = list->verifying = list->verify_next = 0;
    for (unsigned i = 0; i < QUORUM_OWNERS_MAX; i++) {
        list->pages[i] = (struct listed_page){0};
    }
    ask_targets(quorum, list);
}

void quorum_list(struct quorum *quorum, struct now now, const struct list_query *query,
                 uint64_t token)
{
    quorum->now = now;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    struct listing *list = list_new(quorum, query->timeout_ms, token);
    list->query = *query;
    list->query.after = arena_copy_bytes(&list->arena, query->after);
    list->query.count_max = MAX(query->count_max, 1U);
    list->position = query->position;
    list->enough_ns = now.ns + (query->enough_ms != 0 ? query->enough_ms * 1000000ULL
                                                      : query->timeout_ms * 500000ULL);
    list_step(quorum, list);
    quorum->depth--;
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

static void page_end(struct quorum *quorum, struct listing *list)
{
    for (uint32_t i = 0; i < list->candidates_count; i++) {
        if (list->candidates[i].accepted) {
            keys_add(list, list->candidates[i].user);
        }
    }
    if (list->last.size > 0) {
        list_done(quorum, list, OUTCOME_DONE, 0, 0);
        return;
    }
    list->position = list->position_end;
    list_step(quorum, list);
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

/* Read with a quorum the keys on which the owners differ, a bounded number at a time. */
static void page_verify(struct quorum *quorum, struct listing *list)
{
    uint64_t id = list->id, page = list->page;

    if (list->verify_next > 0 && quorum->now.ns > list->enough_ns) {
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
            quorum->now.ns < list->deadline_ns ? (list->deadline_ns - quorum->now.ns) / 1000000 : 0;
        struct op op = {
            .kind = OP_GET,
            .key = key_encode(&quorum->step, list->query.database, candidate->user),
            .r = list->query.r,
            .timeout_ms = (uint32_t)MAX(left_ms, 1U),
        };
        list->verifying++;
        quorum_start(quorum, quorum->now, &op, LIST_TOKEN | id << 23 | (index & 0x7fffff));
        list = map_get(&quorum->lists, id);
        if (list == NULL || list->page != page) {
            return;
        }
    }
    if (--list->verifying == 0 && list->verify_next >= list->candidates_count) {
        page_end(quorum, list);
    }
}

bool list_on_op(struct quorum *quorum, uint64_t token, const struct op_result *result)
{
    struct listing *list = map_get(&quorum->lists, (token & ~LIST_TOKEN) >> 23);
    uint32_t index = token & 0x7fffff;

    if (list == NULL) {
        return false;
    }
    if (index >= list->candidates_count || list->verifying == 0) {
        return true;
    }
    if (result->outcome != OUTCOME_DONE) {
        list_done(quorum, list, result->outcome, result->needed, result->got);
        return true;
    }
    list->candidates[index].accepted = result->found;
    if (--list->verifying == 0) {
        page_verify(quorum, list);
    }
    return true;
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
static void page_merge(struct quorum *quorum, struct listing *list)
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
        list_done(quorum, list, OUTCOME_DONE, 0, 0);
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
    page_verify(quorum, list);
}

/* An owner does not list the page: begin it again with others. */
static void page_refused(struct quorum *quorum, struct listing *list, uint16_t from,
                         const struct message *listed)
{
    uint32_t partitions = quorum->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(list->position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((list->position_end - 1) >> 32), partitions);
    bool inside = listed->partition >= first && listed->partition <= last;
    uint32_t refused = inside ? listed->partition : first;

    if (inside && listed->epoch > quorum->partitions[refused].epoch) {
        fence_behind(quorum, from, (uint16_t)refused, listed->epoch);
    }
    if (list->refused != refused) {
        list->refused = refused;
        list->refusers_count = 0;
        list->unreadable = false;
    }
    if (list->refusers_count < ARRAY_COUNT(list->refusers)) {
        list->refusers[list->refusers_count++] = from;
    }
    list->unreadable = list->unreadable || listed->reason == REFUSE_UNREADABLE;
    list_step(quorum, list);
}

void list_on_page(struct quorum *quorum, uint16_t from, const struct message *listed)
{
    struct listing *list = map_get(&quorum->lists, listed->request >> 24);
    unsigned answered = 0;

    if (list == NULL || page_request(list) != listed->request) {
        return;
    }
    if (listed->reason != 0) {
        page_refused(quorum, list, from, listed);
        return;
    }
    for (unsigned i = 0; i < list->targets_count; i++) {
        struct listed_page *page = &list->pages[i];
        if (list->targets[i] == from && !page->answered) {
            struct message *copy = message_copy(listed, &list->page_arena);
            *page = (struct listed_page){true, listed->position_end, copy->listed,
                                         copy->listed_count, copy->key};
        }
        answered += page->answered;
    }
    if (answered < list->targets_count && list->silent == QUORUM_MEMBER_NONE) {
        uint64_t left_ns = list->deadline_ns - MIN(quorum->now.ns, list->deadline_ns);
        list->patience_ns = quorum->now.ns + left_ns / 2;
    }
    if (answered == list->targets_count && list->candidates_count == 0 && list->verifying == 0) {
        page_merge(quorum, list);
    }
}

void list_on_message(struct quorum *quorum, uint16_t from, const struct message *message)
{
    if (message->type == MESSAGE_LIST) {
        list_on_ask(quorum, from, message);
    } else if (message->type == MESSAGE_LISTED) {
        list_on_page(quorum, from, message);
    } else {
        count_on_message(quorum, from, message);
    }
}

/* -- Time and members. */

/* Another member that has not answered the page; QUORUM_MEMBER_NONE: there is none. */
static uint16_t late_target(const struct quorum *quorum, const struct listing *list)
{
    for (unsigned i = 0; i < list->targets_count && list->again_ns == 0; i++) {
        if (!list->pages[i].answered && list->targets[i] != quorum->options.self) {
            return list->targets[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* It may have fallen silent, which is known only after peer-alive-ms. False: nobody can take its
 * place, and it is waited for. */
static bool pass_over(struct quorum *quorum, struct listing *list)
{
    uint32_t partitions = quorum->options.partitions_count;
    struct listing before = *list;

    list->silent = late_target(quorum, list);
    if (choose_targets(quorum, list,
                       slot_partition((uint16_t)(list->position >> 32), partitions)) == 0) {
        return true;
    }
    *list = before;
    list->patience_ns = 0;
    return false;
}

static bool is_impatient(const struct quorum *quorum, const struct listing *list)
{
    return list->patience_ns != 0 && late_target(quorum, list) != QUORUM_MEMBER_NONE;
}

uint64_t list_deadline_ns(const struct quorum *quorum)
{
    uint64_t deadline = UINT64_MAX;

    if (quorum->lists.count == 0) {
        return deadline; /* Asked for after every step. */
    }
    MAP_FOR (i, &quorum->lists) {
        if (quorum->lists.slots[i].key >> 40 == 0) {
            const struct listing *list = quorum->lists.slots[i].value;
            deadline = MIN(deadline, list->deadline_ns);
            deadline = list->again_ns != 0 ? MIN(deadline, list->again_ns) : deadline;
            deadline = is_impatient(quorum, list) ? MIN(deadline, list->patience_ns) : deadline;
        }
    }
    return deadline;
}

/* `member` has gone before it answered, or (MEMBER_NONE) it is time to ask again or to end. */
static bool list_is_due(const struct quorum *quorum, const struct listing *list, uint16_t member)
{
    if (list->deadline_ns <= quorum->now.ns) {
        return true;
    }
    if (list->again_ns != 0) {
        return list->again_ns <= quorum->now.ns;
    }
    if (is_impatient(quorum, list) && list->patience_ns <= quorum->now.ns) {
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
static void lists_go_on(struct quorum *quorum, uint16_t member)
{
    for (;;) {
        struct listing *found = NULL;
        MAP_FOR (i, &quorum->lists) {
            if (quorum->lists.slots[i].key >> 40 != 0) {
                continue;
            }
            struct listing *list = quorum->lists.slots[i].value;
            if (list_is_due(quorum, list, member) && (found == NULL || list->id < found->id)) {
                found = list;
            }
        }
        if (found == NULL) {
            return;
        }
        if (found->deadline_ns <= quorum->now.ns && found->position > found->query.position) {
            list_done(quorum, found, OUTCOME_DONE, 0, 0); /* What is listed is listed. */
        } else if (found->deadline_ns <= quorum->now.ns) {
            list_done(quorum, found, OUTCOME_NO_QUORUM, MAX(found->targets_count, 1U), 0);
        } else if (!is_impatient(quorum, found) || found->patience_ns > quorum->now.ns ||
                   pass_over(quorum, found)) {
            list_step(quorum, found);
        }
    }
}

void list_drain(struct quorum *quorum)
{
    MAP_FOR (i, &quorum->lists) {
        if (quorum->lists.slots[i].key >> 40 == 0) {
            struct listing *list = quorum->lists.slots[i].value;
            list->deadline_ns = MIN(list->deadline_ns, quorum->drain_ns);
            list->enough_ns = MIN(list->enough_ns, list->deadline_ns);
        }
    }
}

void list_on_timer(struct quorum *quorum)
{
    lists_go_on(quorum, QUORUM_MEMBER_NONE);
}

void list_on_sleep(struct quorum *quorum, uint64_t slept_ns)
{
    MAP_FOR (i, &quorum->lists) {
        if (quorum->lists.slots[i].key >> 40 == 0) {
            struct listing *list = quorum->lists.slots[i].value;
            list->deadline_ns += slept_ns;
            list->enough_ns += slept_ns;
        }
    }
}

void list_on_member(struct quorum *quorum, uint16_t member, bool live)
{
    if (!live) {
        lists_go_on(quorum, member);
    }
}
