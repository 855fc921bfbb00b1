/* node/identity/durability_check.c - can this node prove that it remembers all that it
 * acknowledged?
 *
 * Every commit carries the record "commit": its number and a hash over all commits so far; behind
 * them a sum over all that is stored, which quorum/scrub/startup_check.c looks after. The shell
 * writes number and hash, with who we are, into the file `anchor` once the commit is durable. At a
 * start the two are compared:
 *
 *     store          anchor        verdict
 *     nothing        nothing       new: a member that lost everything learns it from its peers
 *     nothing        of a cluster  amnesiac: the store was lost
 *     of a cluster   nothing       amnesiac: the anchor was lost; older versions kept none: proven
 *     behind         ahead         amnesiac: the end of the log was lost
 *     same number    other hash    amnesiac: this is not the store that the anchor was written for
 *     same           same          proven
 *     ahead          behind        proven: all that was synced is there. Of what came later a
 *                                  part may be missing, see quorum/scrub/startup_check.c
 *     other names or ids           refused: one of the two is of another node
 *
 * The anchor reaches the disk itself up to commit-marker-sync-ms later than the store. After kill
 * -9 the page cache has it exactly; after the machine has failed the last moments are vouched for
 * only by what peers remember (node/identity/peer_record.c), and so is an older copy of both. */
#include "node/env/state.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/membership.h"
#include "quorum/recovery.h"

#include <stdio.h>
#include <string.h>

enum {
    ACTOR_MEMBER_BITS = 20,
    COMMIT_RECORD_SIZE = 24,
    COMMIT_RECORD_SHORT = 16, /* Without the content, where it is not known. */
};

static bool same_id(const uint8_t a[16], const uint8_t b[16])
{
    return memcmp(a, b, 16) == 0;
}

/* -- The verdict. */

enum memory_verdict memory_judge(const struct commit_marker *store,
                                 const struct commit_marker *commit_marker, char *words,
                                 size_t size)
{
    bool no_store = store->name[0] == '\0';

    words[0] = '\0';
    if (MUTANT(commit_marker_ignored) ||
        (no_store && (commit_marker == NULL || !commit_marker->bootstrapped))) {
        return no_store ? MEMORY_NEW : MEMORY_PROVEN;
    }
    if (commit_marker == NULL) {
        if (!store->bootstrapped || store->commit == 0) {
            return MEMORY_PROVEN; /* Nothing was promised; or written before there were anchors. */
        }
        (void)snprintf(words, size, "the file anchor is missing or damaged");
        return MEMORY_AMNESIAC;
    }
    if (no_store) {
        (void)snprintf(words, size, "the store is empty, %llu commits are missing",
                       (unsigned long long)commit_marker->commit);
        return commit_marker->recovered ? MEMORY_ACCEPTED : MEMORY_AMNESIAC;
    }
    bool both = store->bootstrapped && commit_marker->bootstrapped;
    if (strcmp(store->name, commit_marker->name) != 0 ||
        (both && (!same_id(store->node_id, commit_marker->node_id) ||
                  !same_id(store->cluster_id, commit_marker->cluster_id)))) {
        (void)snprintf(words, size,
                       "its store belongs to node '%s' and its file anchor to node '%s' of another "
                       "formation",
                       store->name, commit_marker->name);
        return MEMORY_REFUSED;
    }
    if (commit_marker->recovered) {
        return MEMORY_ACCEPTED;
    }
    if (store->commit < commit_marker->commit) {
        (void)snprintf(words, size,
                       "the store ends at commit %llu, the last %llu synced ones are missing",
                       (unsigned long long)store->commit,
                       (unsigned long long)(commit_marker->commit - store->commit));
        return MEMORY_AMNESIAC;
    }
    if ((commit_marker->bootstrapped && !store->bootstrapped) ||
        store->epoch < commit_marker->epoch || store->boot < commit_marker->boot ||
        (store->commit == commit_marker->commit && store->hash != commit_marker->hash)) {
        (void)snprintf(words, size,
                       "the store is not the one that the file anchor was written for");
        return MEMORY_AMNESIAC;
    }
    return MEMORY_PROVEN;
}

/* -- Commits. */

void memory_on_put(struct node *node, int family, struct bytes key, const struct bytes *value)
{
    struct memory *memory = &node->memory;
    uint64_t kind = (uint64_t)family + 1;

    if (family == STORAGE_BLOB) {
        return; /* Pieces of large values are no part of commits. */
    }
    memory->hash = hash_seeded(key, memory->hash ^ kind << 56);
    memory->hash = value != NULL ? hash_seeded(*value, memory->hash) : ~memory->hash;
    memory->batch_counts |= !memory->noting;
}

void memory_on_turn(struct node *node, uint64_t sequence)
{
    struct memory *memory = &node->memory;
    uint8_t record[COMMIT_RECORD_SIZE];
    struct bytes value = {record, COMMIT_RECORD_SHORT};
    uint64_t hash = memory->hash, content;

    memory->counted = memory->batch_counts ? sequence : memory->counted;
    memory->batch_counts = false;
    memory->commit_marker.commit = sequence;
    memory->commit_marker.hash = hash;
    be64_set(record, sequence);
    be64_set(record + 8, hash);
    if (quorum_checksum(node->quorum, &content)) {
        be64_set(record + 16, content);
        value.size = sizeof(record);
    }
    node_put(node, STORAGE_META, BYTES_LITERAL("commit"), &value);
    memory->hash = hash;
    memory->batch_counts = false;
    struct effect *effect = effect_add(node, EFFECT_DISK_COMMIT);
    effect->disk_commit.sequence = sequence;
    effect->disk_commit.commit_marker =
        arena_copy(&node->step, &memory->commit_marker, sizeof(memory->commit_marker));
}

uint64_t memory_durable(const struct node *node)
{
    return MIN(node->memory.counted, node->memory.durable);
}

/* -- The start. */

void memory_on_start(struct node *node, const struct event_start *event)
{
    struct memory *memory = &node->memory;

    memory->has_found = event->commit_marker != NULL;
    if (memory->has_found) {
        memory->found = *event->commit_marker;
    }
    memory->last_commit =
        event->last_commit != NULL ? *event->last_commit : (struct last_commit){0};
    memory->store = (struct commit_marker){0};
    memory->commit_marker = (struct commit_marker){0};
    (void)snprintf(memory->commit_marker.name, sizeof(memory->commit_marker.name), "%s",
                   node->options.node_name);
    if (event->boot_id != NULL) {
        memcpy(memory->commit_marker.boot_id, event->boot_id,
               sizeof(memory->commit_marker.boot_id));
    }
    memory->run_id = prng_next(&node->prng) | 1; /* 0 says: unknown. */
}

bool memory_is_whole(const struct node *node)
{
    const struct memory *memory = &node->memory;
    const struct last_commit *last = &memory->last_commit;
    bool same = last->commit == memory->store.commit && last->hash == memory->store.hash;

    return last->commit != 0 && (same || MUTANT(shared_marker_ignored));
}

enum err memory_load(struct node *node, struct bytes value)
{
    if (value.size != COMMIT_RECORD_SIZE && value.size != COMMIT_RECORD_SHORT) {
        return ERR_MALFORMED;
    }
    if (value.size == COMMIT_RECORD_SIZE) {
        quorum_recover_checksum(node->quorum, be64_at(value.data + 16));
    }
    node->memory.store.commit = be64_at(value.data);
    node->memory.store.hash = be64_at(value.data + 8);
    return OK;
}

/* Where the words end: what the operator has to do. */
static const char *memory_advice(const struct node *node)
{
    uint8_t n, r, w;

    quorum_effective(node->quorum, &n, &r, &w);
    return n > 1 ? "It serves nothing until it has caught up from its peers; nothing needs to be "
                   "done"
                 : "It knows of no other copy and serves nothing: put the lost files back; or, if "
                   "others have joined it, start it with `ringfort join` and the address of one of "
                   "them; or see `ringfort help recover`";
}

void memory_forget(struct node *node, uint32_t epoch, const char *words)
{
    struct memory *memory = &node->memory;
    uint8_t n, r, w;

    quorum_effective(node->quorum, &n, &r, &w);
    memory->rebuilding = true;
    memory->lost = n == 1;
    node_log(node, LOG_ERROR,
             "amnesiac: %s. This node cannot prove that it remembers every write "
             "it acknowledged. %s (store epoch %u)",
             words, memory_advice(node), epoch);
    if (words != memory->words) {
        (void)snprintf(memory->words, sizeof(memory->words), "%s", words);
    }
    node->view_dirty = true;
    if (memory->lost) {
        return; /* Changes nothing on the disk: what is there may be all there is. */
    }
    if (!MUTANT(data_loss_serves)) {
        quorum_on_data_loss(node->quorum, node->now, epoch);
    }
    memory->commit_marker.epoch = epoch;
}

/* Join the verdict with what else is known, once everything is loaded. Return false: refused. */
bool memory_identify(struct node *node)
{
    struct memory *memory = &node->memory;
    struct commit_marker *store = &memory->store;
    const struct commit_marker *found = memory->has_found ? &memory->found : NULL;

    if (node->known) {
        memcpy(store->node_id, node->id, NODE_ID_SIZE);
        (void)snprintf(store->name, sizeof(store->name), "%s", node->options.node_name);
    }
    store->bootstrapped = node->phase >= PHASE_STORED;
    memcpy(store->cluster_id, node->cluster_id, sizeof(store->cluster_id));
    store->boot = node->boot;
    store->epoch = quorum_store_epoch(node->quorum, node->self);
    memory->verdict = memory_judge(store, found, memory->words, sizeof(memory->words));
    if (found != NULL && strcmp(found->name, node->options.node_name) != 0) {
        node_fatal(node,
                   "the data directory %s belongs to node '%s', this is '%s': give each node "
                   "its own data-dir, or the name it had",
                   node->options.data_dir, found->name, node->options.node_name);
        return false;
    }
    if (memory->verdict == MEMORY_REFUSED) {
        node_fatal(node,
                   "the data directory %s is of two nodes: %s; put back what belongs "
                   "together, or delete %s/store, and this node fills it again from its peers",
                   node->options.data_dir, memory->words, node->options.data_dir);
        return false;
    }
    /* A store from before the cluster gave this member its id back has another one. */
    if (found != NULL && (!node->known || (found->bootstrapped && !store->bootstrapped))) {
        memcpy(node->id, found->node_id, NODE_ID_SIZE);
        node->known = true;
    }
    if (found != NULL) {
        node->boot = MAX(node->boot, found->boot);
    }
    if (found != NULL && store->commit > found->commit && !memory_is_whole(node)) {
        quorum_recover_unsynced(node->quorum);
    }
    memory->recovered = store->commit;
    memory->hash = store->hash;
    quorum_recover_sequence(node->quorum, MAX(store->commit, found != NULL ? found->commit : 0));
    memory->durable = quorum_sequence(node->quorum) - 1;
    memory->counted = store->commit;
    return true;
}

void memory_settle(struct node *node)
{
    struct memory *memory = &node->memory;
    uint32_t epoch = quorum_store_epoch(node->quorum, node->self);

    memcpy(memory->commit_marker.node_id, node->id, NODE_ID_SIZE);
    memory->commit_marker.boot = node->boot;
    memory_formed(node);
    if (memory->has_found) {
        epoch = MAX(epoch, memory->found.epoch);
    }
    memory->commit_marker.epoch = epoch;
    if (memory->verdict == MEMORY_AMNESIAC) {
        memory_forget(node, epoch + 1, memory->words);
        return;
    }
    if (memory->verdict == MEMORY_ACCEPTED) {
        quorum_accept_loss(node->quorum, node->now);
        quorum_on_store_epoch(node->quorum, node->now, node->self, epoch + 1);
        memory->commit_marker.epoch = epoch + 1;
        node_log(node, LOG_WARNING,
                 "recover: what this directory holds is taken as the truth, as "
                 "an operator has accepted (store epoch %u)",
                 epoch + 1);
        return;
    }
    memory->rebuilding = quorum_has_lost_data(node->quorum);
    if (memory->rebuilding) {
        (void)snprintf(memory->words, sizeof(memory->words),
                       "it began to catch up before its last "
                       "stop");
        node_log(node, LOG_WARNING, "amnesiac still: %s. %s", memory->words, memory_advice(node));
    }
}

void memory_formed(struct node *node)
{
    struct memory *memory = &node->memory;
    bool formed = node->phase >= PHASE_STORED || node->form_sequence != 0;
    /* An empty store beside the anchor of a member is still a member's. */
    const uint8_t *id = !formed && memory->has_found ? memory->found.cluster_id : node->cluster_id;

    memory->commit_marker.bootstrapped =
        formed || (memory->has_found && memory->found.bootstrapped);
    memcpy(memory->commit_marker.cluster_id, id, sizeof(memory->commit_marker.cluster_id));
}

void memory_on_durable(struct node *node, uint64_t sequence)
{
    node->memory.durable = MAX(node->memory.durable, sequence);
}

/* Who has forgotten joins so many others that every quorum of the past met one of them, as
 * transfer_sources_needed says; who has forgotten as well is none of them. */
static bool is_stuck(const struct node *node)
{
    unsigned rebuilding = 0;
    uint8_t n, r, w;

    quorum_effective(node->quorum, &n, &r, &w);
    for (uint16_t i = 0; i < node->members_count; i++) {
        rebuilding += i == node->self || (node->members[i].live && node->members[i].rebuilding);
    }
    return rebuilding > 1 && rebuilding >= MIN(r, w);
}

void memory_step(struct node *node)
{
    struct memory *memory = &node->memory;
    bool stuck = memory->rebuilding && !memory->lost && is_stuck(node);

    node->view_dirty = node->view_dirty || stuck != memory->stuck;
    if (stuck && !memory->stuck) {
        node_log(node, LOG_ERROR,
                 "too many members are amnesiac at once to fill each other: put back what they "
                 "have lost, or see `ringfort help recover`");
    }
    memory->stuck = stuck;
    if (memory->rebuilding && !memory->lost && !quorum_has_lost_data(node->quorum)) {
        memory->rebuilding = false;
        node->view_dirty = true;
        node_log(node, LOG_INFO, "healed: all partitions have caught up, this node serves again");
    }
}
