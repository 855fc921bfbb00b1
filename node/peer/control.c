/* node/peer/control.c - the checks and schemas of control_table.h. */
#include "node/peer/control.h"

/* The texts of a HELLO are stored, logged and shown to clients without escaping. */
static bool is_name(struct bytes text)
{
    return bytes_is_alphanumeric(text, CONFIGURATION_NAME_CHARACTERS);
}

static bool is_address(struct bytes text)
{
    return bytes_is_alphanumeric(text, CONFIGURATION_ADDRESS_CHARACTERS);
}

#define SCHEMA_FIELD(member, ...) __VA_ARGS__
#define STRUCT SCHEMA_DEFINE
#define FIELDS_OF SCHEMA_DEFINE
#include "node/peer/control_table.h"

const struct schema *control_schema(unsigned type)
{
    switch (type) {
#define CONTROL_OF(number, NAME, name, tag, ...)                                                   \
    case number:                                                                                   \
        return tag##_schema();
#include "node/peer/control_table.h"
    default:
        return NULL;
    }
}

void control_encode(const struct control *control, struct buf *out)
{
    schema_write(control_schema(control->type), (const char *)control + CONTROL_BODY_OFFSET, out);
}

bool control_decode(struct bytes encoded, struct arena *arena, struct control *control)
{
    struct schema_reader reader = {.input = encoded, .arena = arena};

    return schema_read(control_schema(control->type), &reader,
                       (char *)control + CONTROL_BODY_OFFSET);
}

struct control *control_copy(const struct control *control, struct arena *arena)
{
    struct control *copy = arena_copy(arena, control, sizeof(*control));

    schema_copy(control_schema(control->type), (char *)copy + CONTROL_BODY_OFFSET, arena);
    return copy;
}
