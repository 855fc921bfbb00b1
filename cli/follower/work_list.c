#include "cli/follower/work_list.h"

#include "cli/bulk/loader.h"
#include "keyspace/eviction/marker.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

void work_list_init(struct work_list *work_list, struct loader *loader, const char *name)
{
    work_list->loader = loader;
    snprintf(work_list->key, sizeof(work_list->key), MARKER_WORK_LIST_PREFIX "%s", name);
    snprintf(work_list->temporary_key, sizeof(work_list->temporary_key), "ringfort:temporary:%s",
             name);
}

bool work_list_owns(const struct work_list *work_list, struct bytes key)
{
    return bytes_equal(key, bytes_of(work_list->key)) ||
           bytes_equal(key, bytes_of(work_list->temporary_key));
}

static void change(struct work_list *work_list, const char *command, struct work_list_entry entry)
{
    struct buf member;

    buf_init(&member, SIZE_MAX);
    buf_put_u8(&member, (uint8_t)entry.kind);
    buf_put_bytes(&member, entry.key);
    const struct bytes argv[] = {bytes_of(command), bytes_of(work_list->key), buf_bytes(&member)};
    freeReplyObject(loader_require(work_list->loader, entry.database, argv, ARRAY_COUNT(argv)));
    buf_release(&member);
}

void work_list_add(struct work_list *work_list, struct work_list_entry entry)
{
    change(work_list, "SADD", entry);
}

void work_list_remove(struct work_list *work_list, struct work_list_entry entry)
{
    change(work_list, "SREM", entry);
}

void work_list_read(struct work_list *work_list, unsigned database,
                    void (*visit)(void *context, struct work_list_entry entry), void *context)
{
    const struct bytes argv[] = {BYTES_LITERAL("SMEMBERS"), bytes_of(work_list->key)};
    redisReply *reply = loader_require(work_list->loader, database, argv, ARRAY_COUNT(argv));

    for (size_t i = 0; reply != NULL && i < reply->elements; i++) {
        const uint8_t *member = (const uint8_t *)reply->element[i]->str;
        size_t size = reply->element[i]->len;
        if (size > 0) {
            visit(context, (struct work_list_entry){database, member[0], {member + 1, size - 1}});
        }
    }
    freeReplyObject(reply);
}
