/* redis/types/rebuild.c - turns a value of an RDB file into the commands that write it in parts. */
#include "redis/types/rebuild.h"

#include <inttypes.h>

void rebuild_add(struct rebuild *rebuild, const struct rebuild_item *item)
{
    rebuild->add(rebuild->context, item);
    rebuild->on_progress(rebuild->context,
                         (size_t)(rebuild->input->reader.at - rebuild->record->body.data));
}

void rebuild_add_command(struct rebuild *rebuild, const struct bytes *argv, size_t argc)
{
    rebuild_add(rebuild, &(struct rebuild_item){.argv = argv, .argc = argc});
}

enum rdb_result rebuild_elements(struct rebuild *rebuild, const char *command,
                                 bool (*add)(void *context, const struct rdb_element *element))
{
    const struct bytes prefix[] = {bytes_of(command), rebuild->record->key};

    rebuild->set_prefix(rebuild->context, prefix, ARRAY_COUNT(prefix));
    return rdb_object_read(rebuild->input, rebuild->record->type_byte,
                           &(struct rdb_sink){.element = add}, rebuild);
}

struct bytes rebuild_number(struct rebuild *rebuild, int64_t number)
{
    return bytes_of(arena_printf(rebuild->arena, "%" PRId64, number));
}
