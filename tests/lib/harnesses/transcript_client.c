/* tests/lib/harnesses/transcript_client.c - transcript clients: one connection per listener of each
 * node. */
#include "tests/lib/harnesses/transcript_world.h"

static const char *client_name(struct world *world, unsigned index, unsigned listener_mode)
{
    return arena_printf(&world->step, "%s%s", world->nodes[index].name,
                        listener_mode == LISTENER_CLUSTER ? ":cluster" : "");
}

/* Return the listener that client `id` is connected to. */
static unsigned listener_of(const struct world *world, unsigned index, uint64_t id)
{
    return world->nodes[index].clients[LISTENER_CLUSTER].id == id ? LISTENER_CLUSTER
                                                                  : LISTENER_STANDALONE;
}

void world_client_bytes(struct world *world, unsigned index, uint64_t id, struct bytes bytes)
{
    unsigned listener_mode = listener_of(world, index, id);
    struct world_client *client = &world->nodes[index].clients[listener_mode];
    struct resp_value reply;

    if (world_load_bytes(world, id, bytes)) {
        return;
    }
    enum err err = resp_client_feed(&client->parser, bytes);
    while (err == OK && resp_client_next(&client->parser, &world->step, &reply) == OK) {
        client->waiting -= client->waiting > 0;
        print_reply(world, client_name(world, index, listener_mode), &reply);
    }
    ASSERT(err == OK);
}

void world_client_closed(struct world *world, unsigned index, uint64_t id)
{
    unsigned listener_mode = listener_of(world, index, id);
    struct world_client *client = &world->nodes[index].clients[listener_mode];

    if (client->open && client->waiting > 0) {
        print_line(world, "%s > (closed)", client_name(world, index, listener_mode));
    }
    client->open = false;
    client->waiting = 0;
    resp_client_clear(&client->parser);
}

static void ask_for_linearizable(struct world *world, unsigned index, uint64_t id)
{
    const struct bytes silent =
        BYTES_LITERAL("CLIENT REPLY SKIP\r\nRF.CONSISTENCY SET linearizable\r\n");
    struct event event = {.type = EVENT_CLIENT_BYTES, .client_bytes = {.id = id, .bytes = silent}};

    world_deliver(world, index, &event);
}

void world_command(struct world *world, unsigned index, enum listener_mode listener_mode,
                   const struct bytes *args, size_t count)
{
    struct world_node *node = &world->nodes[index];
    struct world_client *client = &node->clients[listener_mode];
    struct buf bytes, text;

    buf_init(&bytes, SIZE_MAX);
    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        struct bytes word = strip_padding(args[i]);
        bool token = word.size >= 48 && memchr(word.data, '(', word.size) == NULL; /* Not Lua. */
        buf_printf(&text, " %.*s", token ? 9 : (int)word.size,
                   token ? "<context>" : (const char *)word.data);
    }
    /* Encode first, because printing resets the arena of `args`. */
    resp_client_command(&bytes, args, count);
    print_line(world, "%s <%.*s", client_name(world, index, listener_mode), (int)text.size,
               (char *)text.data);
    if (node->core == NULL) {
        print_line(world, "%s > (refused)", client_name(world, index, listener_mode));
    } else {
        if (!client->open) {
            client->open = true;
            client->id = ++world->client_last;
            struct event open = {.type = EVENT_CLIENT_OPEN,
                                 .client_open = {.id = client->id,
                                                 .listener_mode = listener_mode,
                                                 .address = "10.0.1.1:50000"}};
            world_deliver(world, index, &open);
            if (world->linearizable_clients) {
                ask_for_linearizable(world, index, client->id);
            }
        }
        client->waiting++;
        struct event event = {.type = EVENT_CLIENT_BYTES,
                              .client_bytes = {.id = client->id, .bytes = buf_bytes(&bytes)}};
        world_deliver(world, index, &event);
    }
    buf_release(&bytes);
    buf_release(&text);
}
