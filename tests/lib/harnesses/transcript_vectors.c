/* tests/lib/harnesses/transcript_vectors.c - prints the version vectors of a transcript's nodes. */
#include "keyspace/modules.h"
#include "node/node.h"
#include "tests/lib/harnesses/transcript_world.h"

void print_vectors(struct world *world)
{
    for (unsigned i = 0; i < world->nodes_count; i++) {
        const struct node *node = world->cluster.hosts[i].core;
        struct buf text;

        if (node == NULL || node_keyspace(node) == NULL) {
            continue;
        }
        buf_init(&text, SIZE_MAX);
        format_vector(world, &text, &node_keyspace(node)->vnode.vnodes.partitions[0].vector);
        print_line(world, "%s has applied%.*s", world->nodes[i].name, (int)text.size,
                   (char *)text.data);
        buf_release(&text);
    }
}
