#include "redis/types/set/set.h"

#include <stdlib.h>

enum {
    SMALL_INTEGERS_MAX = 512, /* The default of Redis's set-max-intset-entries. */
    SMALL_MEMBERS_MAX = 128,  /* The default of set-max-listpack-entries in Redis 7.2. */
};

/* ---- Members and their order ---- */

/* Order the names of two members, which are integers in canonical form. */
static int compare_integers(const void *left, const void *right)
{
    int64_t a = 0, b = 0;

    bytes_to_i64(((const struct element *)left)->key, &a);
    bytes_to_i64(((const struct element *)right)->key, &b);
    return (a > b) - (a < b);
}

static bool is_small_integer_set(struct collection *set)
{
    if (collection_count(set) > SMALL_INTEGERS_MAX) {
        return false;
    }
    struct collection_iterator elements = collection_iterate(set, 0, collection_count(set), false);
    for (struct element element; collection_next(&elements, &element);) {
        int64_t number;
        if (!bytes_to_i64(member_name(set, element.key), &number)) {
            return false;
        }
    }
    return true;
}

static bool list_small(struct data_call *call, struct collection *set, struct member_list *list)
{
    bool is_numeric = is_small_integer_set(set);

    if (!member_list_inserted(call, set, is_numeric ? SMALL_INTEGERS_MAX : SMALL_MEMBERS_MAX,
                              list)) {
        return false;
    }
    if (is_numeric) {
        qsort(list->items, list->count, sizeof(*list->items), compare_integers);
    }
    return true;
}

const struct member_type SET_MEMBERS = {
    .type = VALUE_SET,
    .elements_per_member = 1,
    .list_small = list_small,
};

bool set_add(struct data_call *call, struct collection *set, struct bytes member)
{
    data_note_written(call, member, false /* increments */);
    return member_put(call, set, member, (struct bytes){0});
}

/* Return true if the set has the member. */
static bool set_contains(struct data_call *call, struct collection *set, struct bytes member)
{
    return member_get(call, set, member, NULL);
}

static struct collection *open_set(struct data_call *call, unsigned access)
{
    return collection_open(call, call->argv[1], VALUE_SET, access);
}

static void reply_members(struct data_call *call, struct collection *set)
{
    struct member_iterator members = member_iterate(call, set, &SET_MEMBERS);

    reply_set(call->reply, collection_count(set));
    for (struct element member; member_next(&members, &member);) {
        reply_bulk(call->reply, member.key);
    }
}

/* ---- Writes ---- */

/* Apply `change` to each member in the arguments, and reply with the number of changes. */
static void change_members(struct data_call *call,
                           bool (*change)(struct data_call *, struct collection *, struct bytes))
{
    struct collection *set = open_set(call, 0);
    int64_t changed = 0;

    if (set == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        changed += change(call, set, call->argv[i]);
    }
    if (changed > 0) {
        collection_save(set, NOTIFY_SET, call->command->name);
    }
    reply_integer(call->reply, changed);
}

void apply_sadd(struct data_call *call)
{
    change_members(call, set_add);
}

void apply_srem(struct data_call *call)
{
    change_members(call, member_remove);
}

void apply_smove(struct data_call *call)
{
    struct bytes member = call->argv[3];
    struct collection *source = open_set(call, 0);

    if (source == NULL) {
        return;
    }
    if (collection_count(source) == 0) { /* Redis does not check the destination's type then. */
        reply_integer(call->reply, 0);
        return;
    }
    struct collection *destination = collection_open(call, call->argv[2], VALUE_SET, 0);
    if (destination == NULL) {
        return;
    }
    bool found = set_contains(call, source, member);
    if (found && source != destination) {
        member_remove(call, source, member);
        collection_save(source, NOTIFY_SET, "srem");
        if (set_add(call, destination, member)) {
            collection_save(destination, NOTIFY_SET, "sadd");
        }
    }
    reply_integer(call->reply, found);
}

/* Remove a random member of a set that is not empty, and reply with it. */
static void pop_member(struct data_call *call, struct collection *set)
{
    uint64_t rank = member_random_below(call, collection_count(set));

    reply_bulk(call->reply, member_name(set, collection_at(set, rank).key));
    member_remove_range(set, rank, 1);
}

void apply_spop(struct data_call *call)
{
    int64_t count = 1;

    if (call->argc > 3) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (call->argc == 3 && (!bytes_to_i64(call->argv[2], &count) || count < 0)) {
        reply_error(call->reply, "ERR value is out of range, must be positive");
        return;
    }
    struct collection *set = open_set(call, 0);
    if (set == NULL) {
        return;
    }
    uint64_t total = collection_count(set);
    if (call->argc == 2 && total == 0) {
        reply_null(call->reply);
    } else if (call->argc == 2) {
        pop_member(call, set);
    } else if ((uint64_t)count >= total) {
        reply_members(call, set);
        member_remove_range(set, 0, total);
    } else {
        reply_set(call->reply, (size_t)count);
        for (int64_t i = 0; i < count; i++) {
            pop_member(call, set);
        }
    }
    if (collection_count(set) < total) {
        collection_save(set, NOTIFY_SET, "spop");
    }
}

/* ---- Reads ---- */

void apply_scard(struct data_call *call)
{
    struct collection *set = open_set(call, DATA_LOOKUP);

    if (set != NULL) {
        reply_integer(call->reply, (int64_t)collection_count(set));
    }
}

void apply_sismember(struct data_call *call)
{
    struct collection *set = open_set(call, DATA_LOOKUP);

    if (set != NULL) {
        reply_integer(call->reply, set_contains(call, set, call->argv[2]));
    }
}

void apply_smismember(struct data_call *call)
{
    struct collection *set = open_set(call, DATA_LOOKUP);

    if (set == NULL) {
        return;
    }
    reply_array(call->reply, call->argc - 2);
    for (uint32_t i = 2; i < call->argc; i++) {
        collection_release_pages(call);
        reply_integer(call->reply, set_contains(call, set, call->argv[i]));
    }
}

void apply_smembers(struct data_call *call)
{
    struct collection *set = open_set(call, DATA_LOOKUP);

    if (set != NULL) {
        reply_members(call, set);
    }
}

void apply_srandmember(struct data_call *call)
{
    member_random(call, &SET_MEMBERS);
}

void apply_sscan(struct data_call *call)
{
    member_scan(call, &SET_MEMBERS);
}

/* ---- Intersection, union and difference ---- */

struct operands {
    struct collection **sets;
    uint32_t count;
};

/* Open the `count` keys from argument `first` on. Return false after replying with an error. */
static bool open_operands(struct data_call *call, uint32_t first, uint32_t count,
                          struct operands *operands)
{
    *operands = (struct operands){ARENA_ARRAY(data_arena(call), struct collection *, count), count};
    for (uint32_t i = 0; i < count; i++) {
        operands->sets[i] = collection_open(call, call->argv[first + i], VALUE_SET, DATA_LOOKUP);
        if (operands->sets[i] == NULL) {
            return false;
        }
    }
    return true;
}

static void move_smallest_first(struct operands *operands)
{
    for (uint32_t i = 1; i < operands->count; i++) {
        struct collection *set = operands->sets[i];
        if (collection_count(set) < collection_count(operands->sets[0])) {
            operands->sets[i] = operands->sets[0];
            operands->sets[0] = set;
        }
    }
}

/* Return true if a member is in all sets after the first, or in none of them, as `present` says. */
static bool others_agree(struct data_call *call, const struct operands *operands,
                         struct bytes member, bool present)
{
    struct bytes key = member_key(call, member);

    for (uint32_t i = 1; i < operands->count; i++) {
        if (collection_get(operands->sets[i], key, NULL) != present) {
            return false;
        }
    }
    return true;
}

void apply_set_algebra(struct data_call *call)
{
    bool stores = (call->command->variant & SET_STORE) != 0;
    int operation = call->command->variant & ~SET_STORE;
    uint32_t first = stores ? 2 : 1;
    struct operands operands;

    if (!open_operands(call, first, call->argc - first, &operands)) {
        return;
    }
    if (operation == SET_INTERSECTION) {
        move_smallest_first(&operands);
    }
    /* Without STORE, the result is never saved and only removes duplicates and orders the reply. */
    struct collection *result = collection_create(call, call->argv[1], VALUE_SET);
    for (uint32_t i = 0; i < (operation == SET_UNION ? operands.count : 1); i++) {
        struct member_iterator members = member_iterate(call, operands.sets[i], &SET_MEMBERS);
        for (struct element member; member_next(&members, &member);) {
            if (operation == SET_UNION ||
                others_agree(call, &operands, member.key, operation == SET_INTERSECTION)) {
                set_add(call, result, member.key);
            }
            collection_release_pages(call);
        }
    }
    if (stores) {
        collection_save(result, NOTIFY_SET, call->command->name);
        reply_integer(call->reply, (int64_t)collection_count(result));
    } else {
        reply_members(call, result);
    }
}

/* Parse the numbers of SINTERCARD. Return the error text, or NULL. */
static const char *parse_sintercard(const struct data_call *call, int64_t *keys_count,
                                    int64_t *limit)
{
    if (!bytes_to_i64(call->argv[1], keys_count) || *keys_count < 1) {
        return "ERR numkeys should be greater than 0";
    }
    if (*keys_count > call->argc - 2) {
        return "ERR Number of keys can't be greater than number of args";
    }
    for (uint32_t i = 2 + (uint32_t)*keys_count; i < call->argc; i += 2) {
        if (i + 1 == call->argc || !bytes_match_option(call->argv[i], "LIMIT")) {
            return ERROR_SYNTAX;
        }
        if (!bytes_to_i64(call->argv[i + 1], limit) || *limit < 0) {
            return "ERR LIMIT can't be negative";
        }
    }
    return NULL;
}

void apply_sintercard(struct data_call *call)
{
    int64_t keys_count = 0, limit = 0, found = 0;
    const char *error = parse_sintercard(call, &keys_count, &limit);
    struct operands operands;
    struct element member;

    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    if (!open_operands(call, 2 /* first */, (uint32_t)keys_count, &operands)) {
        return;
    }
    move_smallest_first(&operands);
    struct member_iterator members = member_iterate(call, operands.sets[0], &SET_MEMBERS);
    while ((limit == 0 || found < limit) && member_next(&members, &member)) {
        found += others_agree(call, &operands, member.key, true /* present */);
        collection_release_pages(call);
    }
    reply_integer(call->reply, found);
}
