#include "redis/command/admin/output_limits.h"

#include "config/redis_settings.h"

#include <string.h>

enum class { NORMAL, REPLICA, PUBSUB, CLASSES };

struct limits {
    int64_t hard, soft, soft_s;
    bool given;
};

/* Return a limit as Redis reports it, where 0 means unlimited. */
static unsigned long long redis_limit(uint64_t bytes)
{
    return bytes >= OPTIONS_OUTPUT_MAX ? 0 : bytes;
}

const char *output_limits_text(const struct options *options, struct arena *arena)
{
    unsigned long long soft = redis_limit(options->pubsub_output_soft_bytes);

    return arena_printf(arena, "normal %llu 0 0 slave 0 0 0 pubsub %llu %llu %u",
                        redis_limit(options->client_output_max_bytes),
                        redis_limit(options->pubsub_output_max_bytes), soft,
                        soft == 0 ? 0 : options->pubsub_output_soft_ms / 1000);
}

/* Split `text` at spaces. Return the number of words, or `max` + 1 if there are too many. */
static uint32_t split(struct bytes text, struct bytes *out, uint32_t max)
{
    uint32_t count = 0;

    for (size_t at = 0; at < text.size; at++) {
        size_t begin = at;
        while (at < text.size && text.data[at] != ' ') {
            at++;
        }
        if (at > begin && count == max) {
            return max + 1;
        }
        if (at > begin) {
            out[count++] = (struct bytes){text.data + begin, at - begin};
        }
    }
    return count;
}

static enum class class_of(struct bytes name) {
    return bytes_match_option(name, "normal")                                         ? NORMAL
           : bytes_match_option(name, "pubsub")                                       ? PUBSUB
           : bytes_match_option(name, "replica") || bytes_match_option(name, "slave") ? REPLICA
                                                                                      : CLASSES;
}

struct target {
    struct options *options;
    struct arena *arena;
    struct output_limits_keys *named;
};

/* Set one option. Return an error text, or NULL on success. */
static const char *set_option(const struct target *target, const char *key, int64_t number,
                              bool is_bytes)
{
    struct arena *arena = target->arena;
    int64_t value = is_bytes && number == 0 ? (int64_t)OPTIONS_OUTPUT_MAX : number;
    const char *error = NULL;
    struct buf message;

    buf_init(&message, 4096);
    target->named->keys[target->named->count++] = key;
    if (options_set(target->options, key, arena_printf(arena, "%lld", (long long)value),
                    &message) != OK) {
        error = arena_printf(arena, "%.*s", (int)message.size, (const char *)message.data);
    }
    buf_release(&message);
    return error;
}

static const char *set_pubsub(const struct target *target, const struct limits *given)
{
    const char *error = set_option(target, "pubsub-output-max-bytes", given->hard, true);

    if (error == NULL) {
        error = set_option(target, "pubsub-output-soft-bytes", given->soft, true);
    }
    return error != NULL ? error
                         : set_option(target, "pubsub-output-soft-ms", given->soft_s * 1000, false);
}

const char *output_limits_set(struct options *options, struct bytes text, struct arena *arena,
                              struct output_limits_keys *named)
{
    const struct target target = {options, arena, named};
    struct bytes words[4 * CLASSES];
    struct limits limits[CLASSES] = {{0}};
    uint32_t count = split(text, words, ARRAY_COUNT(words));
    const char *error = NULL;

    if (count % 4 != 0) {
        return "Wrong number of arguments in buffer limit configuration.";
    }
    for (uint32_t i = 0; i < count; i += 4) {
        enum class class = class_of(words[i]);
        struct limits one = {.given = true};
        if (class == CLASSES) {
            return "Invalid client class specified in buffer limit configuration.";
        }
        if (!redis_settings_parse_size(words[i + 1], &one.hard) ||
            !redis_settings_parse_size(words[i + 2], &one.soft) ||
            !bytes_to_i64(words[i + 3], &one.soft_s) || one.soft_s < 0) {
            return "Error in hard, soft or soft_seconds setting in buffer limit configuration.";
        }
        one.soft_s = MIN(one.soft_s, (int64_t)3600);
        limits[class] = one;
    }
    if (limits[NORMAL].soft > 0) {
        return "normal clients have no soft limit; use 0 0";
    }
    if (limits[NORMAL].given) {
        error = set_option(&target, "client-output-max-bytes", limits[NORMAL].hard, true);
    }
    return error == NULL && limits[PUBSUB].given ? set_pubsub(&target, &limits[PUBSUB]) : error;
}
