#include "redis/command/data/channel_list.h"

#include "base/glob.h"
#include "base/hash.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/invocation.h"
#include "redis/session/member_pages.h"
#include "redis/types/effects.h"

enum { NAME_OVERHEAD = 48 };

struct filter {
    enum channel_kind kind;
    bool has_pattern;
    struct bytes pattern;
};

/* The state of a command. */
struct listing {
    struct member_pages pages;
    struct map seen;  /* The hashes of the names. */
    struct buf names; /* Bulk strings. */
    bool is_too_costly;
};

/* Append the names of this node's matching topics after the first `*skipped`, up to about
 * `size_max` bytes. Set `*skipped` for the next page, or to 0. Return false if the pattern costs
 * too much. */
static bool list_topics(const struct clients *clients, const struct filter *filter, size_t size_max,
                        uint64_t *skipped, struct buf *out)
{
    uint64_t budget = GLOB_STEPS, index = 0;

    LIST_FOR (item, &clients->pubsub->kinds[filter->kind]) {
        const struct topic *topic = CONTAINER_OF(item, struct topic, link);
        struct bytes name = {topic->name, topic->size};
        if (out->size >= size_max) {
            *skipped = index;
            return true;
        }
        enum glob_result match = index++ < *skipped    ? GLOB_MISMATCH
                                 : filter->has_pattern ? glob_match(filter->pattern, name, &budget)
                                                       : GLOB_MATCH;
        if (match == GLOB_OVER_BUDGET) {
            return false;
        }
        if (match == GLOB_MATCH) {
            buf_put_sized(out, name);
        }
    }
    *skipped = 0;
    return true;
}

bool channel_list_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct reader in = reader_of(request);
    uint64_t skipped = reader_varint(&in);
    uint8_t kind = reader_u8(&in);
    struct filter filter = {.kind = kind, .has_pattern = reader_u8(&in) != 0};
    struct buf names;

    filter.pattern = reader_bytes(&in, reader_left(&in));
    if (in.failed || kind >= CHANNEL_KINDS_COUNT) {
        return false;
    }
    buf_init(&names, CLIENTS_BUF_SIZE_MAX);
    bool is_listed = list_topics(clients, &filter, MEMBER_PAGE_SIZE, &skipped, &names);
    buf_put_varint(out, skipped);
    buf_put_u8(out, !is_listed);
    buf_put_bytes(out, buf_bytes(&names));
    buf_release(&names);
    return true;
}

/* ---- The command ---- */

static void release_listing(struct call *call)
{
    struct listing *listing = call->state;

    buf_release(&listing->pages.request);
    map_release(&listing->seen);
    buf_release(&listing->names);
}

/* Add the new names of a page to which the user may subscribe; PUBSUB NUMPAT shows no names, and
 * takes all. Return false if there is no memory for them. The session must be open. */
static bool add_names(struct call *call, struct reader *in)
{
    struct listing *listing = call->state;

    while (!in->failed && reader_left(in) > 0) {
        struct bytes name = reader_sized(in);
        uint64_t hash = hash_seeded(name, call->clients->seed) | 1;
        if (in->failed || map_get(&listing->seen, hash) != NULL ||
            (call->command->variant != CHANNEL_PATTERN &&
             !session_may_list(call->session, name, true /* is_channel */))) {
            continue;
        }
        if (!call_keep_bytes(call, name.size + NAME_OVERHEAD)) {
            return false;
        }
        (void)map_set(&listing->seen, hash, listing);
        reply_bulk(&(struct reply){.buf = &listing->names, .resp = call->resp}, name);
    }
    return true;
}

static bool on_page(struct call *call, struct reader *page)
{
    struct listing *listing = call->state;

    listing->is_too_costly = reader_u8(page) != 0;
    return !listing->is_too_costly && call->session != NULL && add_names(call, page);
}

static void finish(struct call *call)
{
    const struct listing *listing = call->state;
    struct reply reply = call_reply(call);

    if (listing->pages.is_busy) {
        reply_error(&reply, "BUSY too many operations in flight");
    } else if (listing->is_too_costly) {
        reply_error(&reply, ERROR_PATTERN_COST);
    } else if (!call_reply_if_refused(call, &reply)) {
        if (call->command->variant == CHANNEL_PATTERN) {
            reply_integer(&reply, (int64_t)listing->seen.count);
        } else {
            reply_array(&reply, listing->seen.count);
            buf_put_bytes(reply.buf, buf_bytes(&listing->names));
        }
    }
    call_finish(call);
}

static struct listing *listing_new(struct call *call, const struct filter *filter)
{
    struct listing *listing = mem_alloc_zero(1, sizeof(*listing));
    struct member_pages *pages = &listing->pages;

    map_init(&listing->seen);
    buf_init(&listing->names, CLIENTS_BUF_SIZE_MAX);
    pages->topic = SERVER_TOPIC_CHANNELS;
    pages->on_page = on_page;
    pages->on_end = finish;
    buf_init(&pages->request, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(&pages->request, (uint8_t)filter->kind);
    buf_put_u8(&pages->request, filter->has_pattern);
    buf_put_bytes(&pages->request, filter->pattern);
    return call_set_state(call, listing, release_listing);
}

enum run run_pubsub_channels(struct invocation *in)
{
    const struct filter filter = {in->command->variant, in->argc == 3, invocation_arg(in, 2)};
    uint64_t skipped = 0;
    struct buf own;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    buf_init(&own, CLIENTS_BUF_SIZE_MAX);
    if (filter.pattern.size > KEY_USER_MAX ||
        !list_topics(in->clients, &filter, SIZE_MAX, &skipped, &own)) {
        buf_release(&own);
        reply_error(&in->reply, ERROR_PATTERN_COST);
        return RUN_REPLIED;
    }
    struct listing *listing = listing_new(in->call, &filter);
    struct reader names = reader_of(buf_bytes(&own));
    if (add_names(in->call, &names) && in->session->listener_mode != LISTENER_CLUSTER) {
        memset(listing->pages.is_wanted, true, sizeof(listing->pages.is_wanted));
    }
    buf_release(&own);
    member_pages_start(in->call);
    return RUN_STARTED;
}
