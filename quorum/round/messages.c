#include "quorum/round/messages.h"

#include "quorum/env/env.h"
#include "quorum/replica/digest_write.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"

struct message *round_short_form(const struct round *round, const struct message *write)
{
    struct arena *arena = round->options.arena;
    struct message *copy = arena_copy(arena, write, sizeof(*write));
    struct version *version = arena_copy(arena, write->write.versions, sizeof(*version));

    ASSERT(write->write.versions_count == 1);
    version->payload = (struct bytes){NULL, 0};
    version->payload_absent = true;
    copy->write.versions = version;
    return copy;
}

struct message *round_issue(const struct round *round, struct object *object,
                            const struct version *version, const struct dot *replaced,
                            uint32_t count)
{
    struct env *env = round->rounds->env;
    struct vnode *vnode = &round->rounds->layer->vnodes.partitions[round->options.partition];
    struct message *message = ARENA_ARRAY(round->options.arena, struct message, 1);

    ASSERT(round->self != ROUND_NOT_REPLICA); /* Only a replica issues dots. */
    ASSERT(version->dot.actor == env->options.actor);
    bool is_new = vnode_apply(vnode, object, version, replaced, count, &env->step);
    ASSERT(is_new);
    *message = (struct message){
        .type = MESSAGE_WRITE,
        .partition = round->options.partition,
        .key = round->options.key,
        .write.versions = arena_copy(round->options.arena, version, sizeof(*version)),
        .write.versions_count = 1,
        .write.replaced = replaced,
        .write.replaced_count = count,
    };
    return message;
}

const struct message_previous *round_describe(const struct round *round, const struct object *local)
{
    for (unsigned i = 0; i < round->responses.count; i++) {
        if (round->responses.slots[i].digest == NULL) {
            continue;
        }
        const struct message_previous *previous =
            digest_write_describe(&round->rounds->layer->store, round->options.key, local,
                                  round->responses.slots[i].digest);
        if (previous != NULL) {
            return arena_copy(round->options.arena, previous, sizeof(*previous));
        }
    }
    return NULL;
}

struct message *round_repair_message(const struct round *round, const struct object *object)
{
    struct arena *arena = round->options.arena;
    struct message *message = ARENA_ARRAY(arena, struct message, 1);
    struct version *versions = ARENA_ARRAY(arena, struct version, object->versions_count);

    for (uint32_t i = 0; i < object->versions_count; i++) {
        versions[i] = object->versions[i];
        versions[i].payload = arena_copy_bytes(arena, versions[i].payload);
    }
    *message = (struct message){
        .type = MESSAGE_REPAIR,
        .partition = round->options.partition,
        .key = round->options.key,
        .repair = {.versions = versions, .versions_count = object->versions_count},
    };
    return message;
}
