/* quorum/txn/resolve.c - turns an intent into a version, or removes it (rule 14). */
#include "quorum/txn/resolve.h"

#include "base/mutant.h"
#include "quorum/record/intent.h"
#include "quorum/record/rank.h"
#include "quorum/txn/op.h"

/* The replicas have received a value with its intent. A smaller one than this is sent again anyway,
 * which saves a replica without the intent a round trip. */
enum { SHORTENED_SIZE_MIN = 32 };

/* Return the higher of the intent and our highest version. The intent's value alone could bring the
 * key back on replicas that have collected a later tombstone. No value at all would make replicas
 * that lack the higher version serve the value from before the transaction. */
static struct version committed_version(const struct object *object, const struct version *held,
                                        const struct intent *intent)
{
    const struct version *top = object_top(object);
    struct version version = {
        .kind = intent->live ? VERSION_VALUE : VERSION_TOMBSTONE,
        .type = intent->type,
        .expiry_ms = intent->expiry_ms,
        .payload = intent->value,
    };
    /* The copy of a sibling would be another sibling. */
    bool outranked = top != NULL && rank_compare(rank_of(top), rank_of(held)) > 0 &&
                     (top->kind == VERSION_TOMBSTONE || (top->flags & VERSION_CAUSAL) == 0) &&
                     !MUTANT(txn_resolve_dominated);

    if (outranked) {
        version = (struct version){.kind = top->kind,
                                   .type = top->type,
                                   .expiry_ms = top->expiry_ms,
                                   .payload = top->payload};
    }
    rank_assign(&version, rank_of(outranked ? top : held));
    return version;
}

static struct dot replaced_dot(const struct intent *intent, size_t index)
{
    const uint8_t *at = intent->replaced.data + index * sizeof(struct dot);

    ASSERT(index < intent->replaced.size / sizeof(struct dot));
    return (struct dot){be64_at(at), be64_at(at + 8)};
}

struct message *txn_resolve(struct txn_op *op, const struct object *object, struct dot dot,
                            bool commit)
{
    const struct version *held = object_find(object, dot);
    struct version version = {.kind = VERSION_TOMBSTONE};
    struct intent intent;

    if (held == NULL || !intent_decode(held, &intent)) {
        return NULL;
    }
    uint32_t count = 1 + (commit ? (uint32_t)(intent.replaced.size / sizeof(struct dot)) : 0);
    struct dot *replaced = ARENA_ARRAY(&op->arena, struct dot, count);
    replaced[0] = dot;
    for (uint32_t i = 1; i < count; i++) {
        replaced[i] = replaced_dot(&intent, i - 1);
    }
    bool is_shortened = false;
    if (commit) {
        version = committed_version(object, held, &intent);
        is_shortened =
            version.payload.size >= SHORTENED_SIZE_MIN && version.payload.data == intent.value.data;
        version.payload = arena_copy_bytes(&op->arena, version.payload);
    } else {
        /* Every write needs a version. A tombstone at the lowest rank hides nothing. */
        rank_assign(&version, RANK_BOTTOM);
    }
    struct message *write = txn_op_issue(op, object, version, replaced, count);
    op->short_form = is_shortened ? round_short_form(&op->round, write) : NULL;
    return write;
}

void txn_resolve_in_place(struct object *object, struct dot dot, bool commit, struct arena *arena)
{
    const struct version *held = object_find(object, dot);
    struct intent intent;
    bool is_valid = held != NULL && intent_decode(held, &intent);

    ASSERT(is_valid);
    struct version version = committed_version(object, held, &intent);
    object_remove(object, dot);
    if (!commit) {
        return;
    }
    for (size_t i = 0; i < intent.replaced.size / sizeof(struct dot); i++) {
        object_remove(object, replaced_dot(&intent, i));
    }
    version.dot = dot;
    version.payload_size = version.payload.size;
    (void)object_insert(object, &(struct dotset){0}, &version, arena);
}
