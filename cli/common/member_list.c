#include "cli/common/member_list.h"

#include "ring/host.h"

#include <hiredis/hiredis.h>

/* The fields of an entry in the reply to RF.SNAPSHOT MEMBERS. */
enum { NAME, HOST, PORT, IS_SELF, FIELDS_COUNT };

static bool is_valid(const redisReply *reply)
{
    for (size_t i = 0; i < reply->elements; i++) {
        const redisReply *entry = reply->element[i];
        if (entry->elements < FIELDS_COUNT || entry->element[NAME]->str == NULL ||
            entry->element[HOST]->str == NULL) {
            return false;
        }
    }
    return reply->type == REDIS_REPLY_ARRAY;
}

static void add(struct member_list *list, const struct target *target, const char *name,
                const char *host, int port)
{
    list->names[list->count] = name;
    list->targets[list->count] = *target;
    list->targets[list->count].host = host;
    list->targets[list->count++].port = port;
}

/* Add the members of the host whose shared port `target` is, if it is one. */
static void add_host(struct member_list *list, const struct target *target)
{
    const redisReply *reply = list->reply;
    const char *self = NULL;

    for (size_t i = 0; i < reply->elements; i++) {
        redisReply *const *fields = reply->element[i]->element;
        if (fields[IS_SELF]->integer != 0 &&
            fields[PORT]->integer == target->port + 1 + host_member_index(fields[NAME]->str)) {
            self = fields[NAME]->str;
        }
    }
    for (size_t i = 0; self != NULL && i < reply->elements; i++) {
        const char *name = reply->element[i]->element[NAME]->str;
        if (host_is_same(name, self)) {
            add(list, target, name, target->host, target->port + 1 + host_member_index(name));
        }
    }
}

static void add_cluster(struct member_list *list, const struct target *target)
{
    for (size_t i = 0; i < list->reply->elements; i++) {
        redisReply *const *fields = list->reply->element[i]->element;
        add(list, target, fields[NAME]->str, fields[HOST]->str, (int)fields[PORT]->integer);
    }
}

bool member_list_fetch(struct member_list *list, const struct target *target, bool is_cluster)
{
    struct redis_client *redis = target_connect(target);

    if (redis == NULL) {
        return false;
    }
    redisReply *reply = redis_client_command(redis, "RF.SNAPSHOT MEMBERS");
    bool is_listed = reply != NULL && is_valid(reply);
    if (reply == NULL || (is_cluster && !is_listed)) {
        (void)flags_refuse(target->subcommand, "%s:%d: %s", target->host, target->port,
                           reply == NULL                      ? redis_client_error(redis)
                           : reply->type == REDIS_REPLY_ERROR ? reply->str
                                                              : "the list of members is malformed");
        redis_client_free(redis);
        freeReplyObject(reply);
        return false;
    }
    redis_client_free(redis);
    *list = (struct member_list){
        .targets = mem_alloc_zero(reply->elements + 1, sizeof(*list->targets)),
        .names = mem_alloc_zero(reply->elements + 1, sizeof(*list->names)),
        .reply = reply,
    };
    if (is_listed) {
        (is_cluster ? add_cluster : add_host)(list, target);
    }
    if (list->count <= 1) { /* The given address is known to work, and reaches no other member. */
        list->count = 0;
        add(list, target, "", target->host, target->port);
    }
    return true;
}

struct redis_client *member_list_connect(const struct member_list *list, size_t index)
{
    const struct target *target = &list->targets[index];

    if (target->port == 0) {
        (void)flags_refuse(target->subcommand, "the client address of %s is unknown",
                           list->names[index]);
        return NULL;
    }
    return target_connect(target);
}

void member_list_release(struct member_list *list)
{
    mem_free(list->targets);
    mem_free(list->names);
    freeReplyObject(list->reply);
}
