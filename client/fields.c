#include "client/fields.h"

#include "client/redis_client.h"

#include <hiredis/hiredis.h>

/* jansson would refuse a whole reply for one unsigned integer of 2^63 or more. */
json_t *fields_parse(struct bytes text)
{
    return json_loadb((const char *)text.data, text.size, JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL,
                      NULL);
}

json_t *fields_ask_status(struct redis_client *client)
{
    redisReply *reply = redis_client_command(client, "RF.STATUS JSON");
    json_t *status = fields_parse(redis_reply_bytes(reply));

    freeReplyObject(reply);
    return status;
}

const char *fields_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? text : "";
}

int64_t fields_integer(const json_t *object, const char *name, int64_t otherwise)
{
    const json_t *field = json_object_get(object, name);
    double number = json_number_value(field);

    return json_is_number(field) && number > -0x1p63 && number < 0x1p63 ? (int64_t)number
                                                                        : otherwise;
}

bool fields_is_true(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}
