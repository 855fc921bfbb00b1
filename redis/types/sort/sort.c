#include "redis/types/sort/sort.h"

#include "quorum/record/key.h"
#include "redis/acl/acl.h"
#include "redis/types/merge_sort.h"
#include "redis/types/selection.h"
#include "redis/types/set/set.h"
#include "redis/types/string_value.h"
#include "redis/types/zset/zset.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>

enum { PREFETCH_BATCH = 256 }; /* The elements whose keys are loaded in one round trip. */

/* A pattern of BY or GET: `#`, `prefix*suffix`, or `prefix*suffix->field`. */
struct pattern {
    bool is_element; /* The pattern is `#`. */
    bool has_star;   /* Without a star, a pattern names no key. */
    struct bytes prefix, suffix;
    struct bytes field; /* Empty if the pattern names a string. */
};

struct sort {
    struct data_call *call;
    bool descending, alpha;
    bool keep_order;   /* A pattern of BY has no star. */
    struct pattern by; /* Used if it has a star. */
    struct pattern *gets;
    uint32_t gets_count;
    int64_t offset, limit;
    const struct bytes *destination; /* NULL without STORE. */
};

struct item {
    struct bytes element; /* First, for selection.h. */
    bool has_weight;
    struct bytes weight; /* For ALPHA. */
    double score;        /* Otherwise. */
};

struct items {
    struct item *at;
    size_t count;
};

/* ---- Options ---- */

/* Redis searches patterns and collates weights only up to their first NUL byte. */
static struct bytes until_nul(struct bytes text)
{
    const uint8_t *nul = text.size == 0 ? NULL : memchr(text.data, '\0', text.size);

    return (struct bytes){text.data, nul == NULL ? text.size : (size_t)(nul - text.data)};
}

static struct pattern parse_pattern(struct bytes text)
{
    struct bytes searched = until_nul(text);
    struct pattern pattern = {.is_element = bytes_equal(searched, BYTES_LITERAL("#"))};
    const uint8_t *star = searched.size == 0 ? NULL : memchr(text.data, '*', searched.size);

    if (star == NULL) {
        return pattern;
    }
    pattern.has_star = true;
    pattern.prefix = (struct bytes){text.data, (size_t)(star - text.data)};
    pattern.suffix = (struct bytes){star + 1, text.size - pattern.prefix.size - 1};
    for (size_t i = pattern.prefix.size + 1; i + 2 < searched.size; i++) {
        if (text.data[i] == '-' && text.data[i + 1] == '>') {
            pattern.suffix.size = i - pattern.prefix.size - 1;
            pattern.field = (struct bytes){text.data + i + 2, text.size - i - 2};
            break;
        }
    }
    return pattern;
}

/* Check that `option` may name keys that the request does not declare. Return false after replying
 * with an error. */
static bool may_use_pattern(struct data_call *call, const char *option)
{
    const struct data_context *context = call->context;

    if (context->cluster_mode) {
        reply_error_printf(call->reply, "ERR %s option of SORT denied in Cluster mode.", option);
        return false;
    }
    if (!context->restricted) {
        return true;
    }
    const struct acl_user *user = acl_find(context->host.acl, context->user);
    if (user == NULL || !acl_may_read_all_keys(user, call->command, call->argv, call->argc)) {
        reply_error_printf(call->reply,
                           "ERR %s option of SORT denied due to insufficient ACL permissions.",
                           option);
        return false;
    }
    return true;
}

/* Return false after replying with an error. */
static bool parse_options(struct sort *sort)
{
    struct data_call *call = sort->call;
    bool may_store = call->command->traits.access.writes, ok = true;

    sort->gets = ARENA_ARRAY(data_arena(call), struct pattern, call->argc / 2);
    for (uint32_t i = 2; ok && i < call->argc; i++) {
        struct bytes word = call->argv[i];
        uint32_t left = call->argc - i - 1;
        if (bytes_match_option(word, "ASC") || bytes_match_option(word, "DESC")) {
            sort->descending = bytes_match_option(word, "DESC");
        } else if (bytes_match_option(word, "ALPHA")) {
            sort->alpha = true;
        } else if (bytes_match_option(word, "LIMIT") && left >= 2) {
            ok = data_parse_i64(call->reply, call->argv[i + 1], &sort->offset) &&
                 data_parse_i64(call->reply, call->argv[i + 2], &sort->limit);
            i += 2;
        } else if (bytes_match_option(word, "STORE") && left >= 1 && may_store) {
            sort->destination = &call->argv[++i];
        } else if (bytes_match_option(word, "BY") && left >= 1) {
            sort->by = parse_pattern(call->argv[++i]);
            sort->keep_order |= !sort->by.has_star;
            ok = !sort->by.has_star || may_use_pattern(call, "BY");
        } else if (bytes_match_option(word, "GET") && left >= 1) {
            sort->gets[sort->gets_count++] = parse_pattern(call->argv[++i]);
            ok = may_use_pattern(call, "GET");
        } else {
            reply_error(call->reply, ERROR_SYNTAX);
            ok = false;
        }
        data_charge(call, 1);
    }
    return ok;
}

/* Apply LIMIT to `total` elements. Return how many remain, and set `*first`. */
static size_t limit_range(const struct sort *sort, uint64_t total, uint64_t *first)
{
    *first = sort->offset < 0 ? 0 : MIN((uint64_t)sort->offset, total);
    return sort->limit < 0 ? total - *first : MIN((uint64_t)sort->limit, total - *first);
}

/* ---- Patterns ---- */

/* Set `*name` to the key that a pattern names. Return false if there cannot be such a key. */
static bool substitute(struct data_call *call, const struct pattern *pattern, struct bytes element,
                       struct bytes *name)
{
    size_t size = pattern->prefix.size + element.size + pattern->suffix.size;

    if (!pattern->has_star || size > KEY_USER_MAX) {
        return false;
    }
    uint8_t *data = arena_alloc(data_arena(call), size);
    memcpy(data, pattern->prefix.data, pattern->prefix.size);
    if (element.size > 0) {
        memcpy(data + pattern->prefix.size, element.data, element.size);
    }
    memcpy(data + size - pattern->suffix.size, pattern->suffix.data, pattern->suffix.size);
    *name = (struct bytes){data, size};
    return true;
}

/* Set `*value` to what a pattern names for item `index`. Return false if that is missing or has the
 * wrong type. The first item of each batch starts to load the keys of the whole batch. */
static bool look_up(struct data_call *call, const struct pattern *pattern, struct items items,
                    size_t index, struct bytes *value)
{
    struct bytes name;

    if (pattern->has_star && index % PREFETCH_BATCH == 0) {
        for (size_t i = index; i < MIN(items.count, index + PREFETCH_BATCH); i++) {
            if (substitute(call, pattern, items.at[i].element, &name)) {
                data_prefetch(call, name);
            }
        }
    }
    data_charge(call, 1);
    if (pattern->is_element) {
        *value = items.at[index].element;
        return true;
    }
    if (!substitute(call, pattern, items.at[index].element, &name)) {
        return false;
    }
    bool in_hash = pattern->field.size > 0;
    struct data_key key = data_get(call, name, DATA_LOOKUP);
    if (!key.found ||
        (in_hash ? key.value.type != VALUE_HASH : !value_type_is_string(key.value.type))) {
        return false;
    }
    if (in_hash) {
        return member_get(call, collection_open_found(call, &key), pattern->field, value);
    }
    const struct string_value string = string_value_of(call, &key);
    *value = string_value_bytes(&string, string.size);
    return true;
}

/* ---- Sorting ---- */

/* Parse a weight up to its first NUL byte, with the syntax of strtod(3). An empty one is 0. */
static bool parse_score(struct data_call *call, struct bytes text, double *score)
{
    char *copy = arena_alloc_zero(data_temporary_arena(call), text.size + 1), *end;

    if (text.size > 0) {
        memcpy(copy, text.data, text.size);
    }
    errno = 0;
    *score = strtod(copy, &end);
    return *end == '\0' && errno != ERANGE && !isnan(*score);
}

/* Set the weight of each item. Return false if one is not a number although it must be. */
static bool weigh(const struct sort *sort, struct items items)
{
    const struct pattern by = sort->by.has_star ? sort->by : (struct pattern){.is_element = true};
    bool ok = true;

    for (size_t i = 0; i < items.count; i++) {
        struct item *item = &items.at[i];
        item->has_weight = look_up(sort->call, &by, items, i, &item->weight);
        data_charge_bytes(sort->call, item->has_weight ? item->weight.size : 0);
        if (item->has_weight && !sort->alpha) {
            ok &= parse_score(sort->call, item->weight, &item->score);
        } else if (sort->destination == NULL) {
            item->weight = until_nul(item->weight);
        }
    }
    return ok;
}

static int compare_scores(struct data_call *call, const void *left, const void *right)
{
    const struct item *a = left, *b = right;

    return a->score == b->score ? data_compare(call, a->element, b->element)
                                : (a->score > b->score) - (a->score < b->score);
}

static int compare_scores_descending(struct data_call *call, const void *left, const void *right)
{
    return compare_scores(call, right, left);
}

static int compare_weights(struct data_call *call, const void *left, const void *right)
{
    const struct item *a = left, *b = right;

    return a->has_weight == b->has_weight ? data_compare(call, a->weight, b->weight)
                                          : a->has_weight - b->has_weight;
}

static int compare_weights_descending(struct data_call *call, const void *left, const void *right)
{
    return compare_weights(call, right, left);
}

/* Indexed by the options ALPHA and DESC. */
static int (*const COMPARE[2][2])(struct data_call *, const void *, const void *) = {
    {compare_scores, compare_scores_descending},
    {compare_weights, compare_weights_descending},
};

/* ---- Input and output ---- */

static uint64_t count_elements(struct collection *source, enum value_type type)
{
    return type == VALUE_ZSET ? zset_count(source) : collection_count(source);
}

/* The elements of a list, a set or a sorted set. */
struct source_iterator {
    enum value_type type;
    uint64_t left;
    union {
        struct collection_iterator list;
        struct member_iterator set;
        struct zset_iterator zset;
    };
};

/* Iterate over `count` elements from position `first` on. With `backward`, the positions of a list
 * or a sorted set count from its end. */
static struct source_iterator iterate(struct data_call *call, struct collection *source,
                                      uint64_t first, uint64_t count, bool backward)
{
    struct source_iterator iterator = {.type = collection_key(source)->value.type, .left = count};
    uint64_t rank = backward ? count_elements(source, iterator.type) - first - count : first;
    struct element skipped;

    if (iterator.type == VALUE_SET) {
        iterator.set = member_iterate(call, source, &SET_MEMBERS);
        for (uint64_t i = 0; i < first && member_next(&iterator.set, &skipped); i++) {
            collection_release_pages(call);
        }
    } else if (iterator.type == VALUE_ZSET) {
        iterator.zset = zset_iterate(source, (struct zset_range){rank, count}, backward);
    } else {
        iterator.list = collection_iterate(source, rank, count, backward);
    }
    return iterator;
}

/* Set `*item` to the next element, without a weight. Return false at the end. */
static bool next_item(struct source_iterator *iterator, struct item *item)
{
    struct element element = {0};
    struct zset_entry entry = {0};
    bool found;

    if (iterator->left == 0) {
        return false;
    }
    iterator->left--;
    if (iterator->type == VALUE_SET) {
        found = member_next(&iterator->set, &element);
        *item = (struct item){.element = element.key};
    } else if (iterator->type == VALUE_ZSET) {
        found = zset_next(&iterator->zset, &entry);
        *item = (struct item){.element = entry.member};
    } else {
        found = collection_next(&iterator->list, &element);
        *item = (struct item){.element = element.value};
    }
    return found;
}

static struct items read_items(struct data_call *call, struct source_iterator elements)
{
    struct items items = {data_alloc_array(call, elements.left, sizeof(struct item)), 0};

    for (struct item item; next_item(&elements, &item);) {
        items.at[items.count++] = item;
    }
    return items;
}

/* Set `*items` to all elements in their order. Return the result of weigh. */
static bool sort_all(const struct sort *sort, struct source_iterator elements, struct items *items)
{
    *items = read_items(sort->call, elements);
    if (!weigh(sort, *items)) {
        return false;
    }
    merge_sort(sort->call, items->at, items->count, sizeof(struct item),
               COMPARE[sort->alpha][sort->descending]);
    return true;
}

/* Do the same as sort_all for elements that are their own weights, but keep only the first
 * `count`. */
static bool sort_first(const struct sort *sort, struct source_iterator elements, uint64_t count,
                       struct items *items)
{
    struct selection selection = {.call = sort->call,
                                  .item_size = sizeof(struct item),
                                  .compare = COMPARE[sort->alpha][sort->descending],
                                  .count_max = count};

    for (struct item item; next_item(&elements, &item);) {
        if (!weigh(sort, (struct items){selection_add(&selection, &item), 1})) {
            return false;
        }
        collection_release_pages(sort->call);
    }
    selection_sort(&selection);
    *items = (struct items){selection.items, selection.count};
    return true;
}

/* Set `*items` to the sorted and limited elements of an existing key. Return false after replying
 * with an error. */
static bool select_items(struct sort *sort, const struct data_key *key, struct items *items)
{
    struct data_call *call = sort->call;
    enum value_type type = key->value.type;

    if (type != VALUE_LIST && type != VALUE_SET && type != VALUE_ZSET) {
        reply_error(call->reply, ERROR_WRONG_TYPE);
        return false;
    }
    if (sort->keep_order && type == VALUE_SET && (sort->destination != NULL || call->from_script)) {
        /* A set has no order to keep, and Redis makes stored results deterministic. */
        sort->keep_order = sort->by.has_star = false;
        sort->alpha = true;
    }
    struct collection *source = collection_open_found(call, key);
    uint64_t total = count_elements(source, type), first;
    size_t count = limit_range(sort, total, &first);
    if (sort->keep_order) {
        *items = read_items(call, iterate(call, source, first, count, sort->descending));
        return true;
    }
    struct source_iterator elements = iterate(call, source, 0, total, false /* backward */);
    struct items all;
    bool needs_all = sort->by.has_star || first + count == total;
    if (!(needs_all ? sort_all(sort, elements, &all)
                    : sort_first(sort, elements, first + count, &all))) {
        reply_error(call->reply, "ERR One or more scores can't be converted into double");
        return false;
    }
    *items = (struct items){all.at + first, count};
    return true;
}

void apply_sort(struct data_call *call)
{
    struct sort sort = {.call = call, .limit = -1};
    struct items items = {0};

    if (!parse_options(&sort)) {
        return;
    }
    struct data_key key = data_get(call, call->argv[1], DATA_LOOKUP | DATA_METADATA);
    if (key.found && !select_items(&sort, &key, &items)) {
        return;
    }
    if (sort.gets_count == 0) {
        sort.gets[sort.gets_count++] = (struct pattern){.is_element = true};
    }
    struct collection *list =
        sort.destination == NULL ? NULL : collection_create(call, *sort.destination, VALUE_LIST);
    if (list == NULL) {
        reply_array(call->reply, items.count * sort.gets_count);
    }
    for (size_t i = 0; i < items.count; i++) {
        for (uint32_t k = 0; k < sort.gets_count; k++) {
            struct bytes value = {0};
            bool found = look_up(call, &sort.gets[k], items, i, &value);
            if (list != NULL) {
                collection_insert_at(list, collection_count(list), value);
            } else if (found) {
                reply_bulk(call->reply, value);
            } else {
                reply_null(call->reply);
            }
        }
    }
    if (list != NULL) {
        collection_save(list, NOTIFY_LIST, "sortstore");
        reply_integer(call->reply, (int64_t)collection_count(list));
    }
}
