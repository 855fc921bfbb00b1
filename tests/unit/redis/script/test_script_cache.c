#include "redis/script/cache.h"

#include "tests/lib/unit.h"

static const uint8_t ZEROS[SCRIPT_CACHE_SIZE / 2];

static bool put(struct script_cache *cache, const char *name, size_t size)
{
    return script_cache_put(cache, bytes_of(name), &(struct script_copy){.value = {ZEROS, size}});
}

static bool has(struct script_cache *cache, const char *name)
{
    return script_cache_get(cache, bytes_of(name)) != NULL;
}

TEST(a_full_cache_drops_the_least_recently_used_copy)
{
    struct script_cache cache;

    script_cache_init(&cache, 1);
    ck_assert(put(&cache, "a", SCRIPT_CACHE_SIZE / 3) && put(&cache, "b", SCRIPT_CACHE_SIZE / 3));
    ck_assert(has(&cache, "a"));
    ck_assert(put(&cache, "c", SCRIPT_CACHE_SIZE / 3));
    ck_assert(has(&cache, "a") && !has(&cache, "b") && has(&cache, "c"));
    ck_assert_uint_le(cache.size, SCRIPT_CACHE_SIZE);
    script_cache_release(&cache);
}

TEST(a_value_that_is_too_large_leaves_no_outdated_copy)
{
    struct script_cache cache;

    script_cache_init(&cache, 1);
    ck_assert(put(&cache, "a", 1) && put(&cache, "b", 0));
    ck_assert(!put(&cache, "a", sizeof(ZEROS)));
    ck_assert(!has(&cache, "a") && has(&cache, "b"));
    script_cache_release(&cache);
}

UNIT_MAIN(a_full_cache_drops_the_least_recently_used_copy,
          a_value_that_is_too_large_leaves_no_outdated_copy)
