/* tests/unit/config/test_redis_settings.c - the durability settings describe the node. */
#include "config/redis_settings.h"

#include <string.h>

#include "config/options.h"
#include "tests/lib/unit.h"

TEST(appendfsync_accepts_no_more_durability_than_sync_gives)
{
    static const struct {
        enum sync_mode sync;
        uint32_t interval_ms;
        const char *value;
    } CASES[] = {{SYNC_ALWAYS, 1000, "always"},
                 {SYNC_INTERVAL, 1000, "everysec"},
                 {SYNC_INTERVAL, 1001, "no"},
                 {SYNC_OS, 1000, "no"}};
    const struct redis_setting *setting = redis_setting_find("appendfsync");
    static struct options options;
    struct redis_settings settings;
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        options.sync = CASES[i].sync;
        options.sync_interval_ms = CASES[i].interval_ms;
        redis_settings_init(&settings, &options);
        for (size_t j = 0; j < ARRAY_COUNT(CASES); j++) {
            const char *error =
                redis_settings_set(&settings, setting, bytes_of(CASES[j].value), &arena);
            /* The cases are in order of decreasing durability. */
            ck_assert_int_eq(error == NULL, j >= i || strcmp(CASES[i].value, CASES[j].value) == 0);
            ck_assert(error == NULL || strstr(error, "'sync' option") != NULL);
            ck_assert_str_eq(redis_settings_get(&settings, setting), CASES[i].value);
        }
    }
    arena_release(&arena);
}

UNIT_MAIN(appendfsync_accepts_no_more_durability_than_sync_gives)
