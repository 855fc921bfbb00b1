#include "redis/command/declared_keys.h"

#include "base/hash.h"
#include "redis/acl/acl.h"
#include "redis/types/program.h"

enum {
    ARENA_BLOCK_SIZE = 256,
    KEY_WORK = 16,
    KEYS_PER_CHECK = 64, /* Of the slice, if the keys are not matched against the user's rules. */
    DISTINCT_KEY_SIZE = 300, /* The least that the scheduler claims for each distinct key. */
    BITS_PER_KEY = 32,
    BITS_MAX = 1 << 28,
};

struct unread_list {
    struct key_list list;
    uint32_t first; /* The index of its gap among the keys. */
};

struct unread_keys {
    struct buf lists; /* An array of struct unread_list. Reading advances the current one. */
    size_t lists_done;
    uint32_t keys_done, arguments_done; /* Of the current list. */
    /* A request may repeat a key any number of times. The bits that the hashes of the keys have set
     * are a lower bound of the distinct keys, and a close one. NULL if no limit is near. */
    uint8_t *bits;
    uint64_t bits_count, distinct_count;
};

void declared_keys_init(struct declared_keys *declared, const struct acl_user *user)
{
    *declared =
        (struct declared_keys){.checks_keys = !user->unrestricted && acl_has_read_only_keys(user)};
    arena_init(&declared->arena, ARENA_BLOCK_SIZE);
    buf_init(&declared->keys, CLIENTS_BUF_SIZE_MAX);
}

static void free_unread(struct declared_keys *declared)
{
    if (declared->unread != NULL) {
        buf_release(&declared->unread->lists);
        mem_free(declared->unread->bits);
        mem_free(declared->unread);
        declared->unread = NULL;
    }
}

void declared_keys_release(struct declared_keys *declared)
{
    arena_release(&declared->arena);
    buf_release(&declared->keys);
    free_unread(declared);
}

static struct bytes encode(struct declared_keys *declared, const struct acl_user *user,
                           uint8_t database, struct bytes name)
{
    if (declared->checks_keys && (user == NULL || !acl_may_write_key(user, name))) {
        declared->checks_keys = false;
        declared->has_read_only_key = true;
    }
    return key_encode(&declared->arena, database, name);
}

void declared_keys_add(struct declared_keys *declared, const struct acl_user *user,
                       uint8_t database, struct bytes name)
{
    struct bytes key = encode(declared, user, database, name);

    buf_put(&declared->keys, &key, sizeof(key));
    declared->names_size += name.size;
}

void declared_keys_add_list(struct declared_keys *declared, const struct key_list *list,
                            uint64_t names_size)
{
    const struct unread_list unread = {*list, declared_keys_count(declared)};

    ASSERT(list->keys.count > 0);
    if (declared->unread == NULL) {
        declared->unread = mem_alloc_zero(1, sizeof(*declared->unread));
        buf_init(&declared->unread->lists, CLIENTS_BUF_SIZE_MAX);
    }
    buf_put(&declared->unread->lists, &unread, sizeof(unread));
    (void)buf_reserve(&declared->keys, list->keys.count * sizeof(struct bytes));
    declared->names_size += names_size;
}

/* Return the next key of the current list, and advance the list. */
static struct bytes read_key(struct declared_keys *declared, const struct key_source *source,
                             struct key_list *list)
{
    struct unread_keys *unread = declared->unread;
    struct reader in = reader_of(source->program);
    struct program_watch watch = {.database = list->database};

    (void)reader_bytes(&in, list->offset);
    if (list->is_watches) {
        (void)program_next_watch(&in, &watch);
    } else {
        uint32_t index = command_key_index(&list->keys, unread->keys_done);
        if (unread->arguments_done == 0) { /* The database and the number of arguments. */
            (void)reader_u8(&in);
            (void)reader_varint(&in);
        }
        for (; unread->arguments_done <= index; unread->arguments_done++) {
            watch.key = program_read_argument(&in, source->program.data, source->splices,
                                              &list->splices_count);
        }
    }
    ASSERT(!in.failed);
    list->offset = (size_t)(in.at - source->program.data);
    return encode(declared, source->user, watch.database, watch.key);
}

static void count_distinct(struct unread_keys *unread, struct bytes key, uint64_t seed)
{
    uint64_t bit = hash_seeded(key, seed) % unread->bits_count;

    if ((unread->bits[bit / 8] >> bit % 8 & 1) == 0) {
        unread->bits[bit / 8] |= (uint8_t)(1U << bit % 8);
        unread->distinct_count++;
    }
}

enum outcome declared_keys_read(struct declared_keys *declared, const struct key_source *source)
{
    struct unread_keys *unread = declared->unread;
    struct clients *clients = source->clients;
    uint64_t keys_max = clients->options->txn_keys_max;
    uint64_t fitting_count = budget_claim_max(clients->io.budget) / DISTINCT_KEY_SIZE;
    uint64_t distinct_max = MIN(keys_max, fitting_count);

    if (unread == NULL) {
        return OUTCOME_DONE;
    }
    if (unread->bits == NULL && declared_keys_count(declared) > distinct_max) {
        unread->bits_count = MIN((distinct_max + 1) * BITS_PER_KEY, (uint64_t)BITS_MAX);
        unread->bits = mem_alloc_zero(unread->bits_count / 8, 1);
    }
    while (unread->lists_done < unread->lists.size / sizeof(struct unread_list)) {
        struct unread_list *current =
            (struct unread_list *)(void *)unread->lists.data + unread->lists_done;
        struct bytes key = read_key(declared, source, &current->list);
        ((struct bytes *)(void *)declared->keys.data)[current->first + unread->keys_done++] = key;
        if (unread->bits != NULL) {
            count_distinct(unread, key, clients->seed);
        }
        if (unread->distinct_count > distinct_max) {
            return keys_max <= fitting_count ? OUTCOME_KEYS_LIMIT : OUTCOME_MEMORY_LIMIT;
        }
        if (unread->keys_done == current->list.keys.count) {
            unread->lists_done++;
            unread->keys_done = unread->arguments_done = 0;
        }
        clients_charge(clients, KEY_WORK, key.size);
        if ((declared->checks_keys || unread->keys_done % KEYS_PER_CHECK == 1) &&
            clients_event_is_long(clients)) {
            return OUTCOME_POSTPONED;
        }
    }
    free_unread(declared);
    return OUTCOME_DONE;
}
