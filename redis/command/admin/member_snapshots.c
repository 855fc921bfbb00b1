#include "redis/command/admin/member_snapshots.h"

#include "base/time_units.h"
#include "redis/session/call.h"
#include "redis/session/operation.h"
#include "redis/session/session.h"

#include <stdio.h>

enum {
    KEEP_ALIVE_MS = 5000,
    WINDOW_SIZE = 2 << 20,     /* The expected size of the replies that one member may owe. */
    REPLY_SIZE_MIN = 16 << 10, /* What is expected of any reply. */
};

/* A request, and later its reply. */
struct exchange {
    struct list link;
    struct snapshot_request request;
    bool is_keep_alive; /* Nobody receives the reply. */
    size_t expected_size;
    struct arena arena; /* The bytes of the request and the reply. */
    struct bytes reply;
};

struct source {
    struct list requests, sent, replies; /* An exchange passes through these queues. */
    size_t expected_size;                /* The sum over `sent`. */
    bool is_asked;                       /* The member may hold a snapshot. */
    bool is_usable;                      /* The member has answered all requests of this attempt. */
    uint64_t sent_ns;
    uint64_t round_trip_us; /* Valid while only one request is sent at a time. */
};

struct member_snapshots {
    struct member_snapshots_options options;
    struct clients *clients;
    uint64_t client;
    struct source *members; /* The index of a member is its number as a source. */
    unsigned members_count;
    struct snapshot_sources sources;
    struct snapshot_reader reader; /* Zeroed until a snapshot is taken. */
    char problem[256];
};

static struct exchange *first_of(const struct list *list)
{
    return CONTAINER_OF(list->next, struct exchange, link);
}

static void exchange_free(struct exchange *exchange)
{
    list_remove(&exchange->link);
    arena_release(&exchange->arena);
    mem_free(exchange);
}

static void exchanges_free(struct list *list)
{
    while (!list_empty(list)) {
        exchange_free(first_of(list));
    }
}

static size_t expected_size(const struct snapshot_request *request)
{
    struct snapshot_selection selection;

    if (request->action != SNAPSHOT_SCAN ||
        !snapshot_selection_decode(request->options, &selection)) {
        return 0;
    }
    return selection.has_digests ? selection.entries_max * sizeof(uint64_t) : selection.bytes_max;
}

static struct exchange *enqueue(struct source *source, const struct snapshot_request *request)
{
    struct exchange *exchange = mem_alloc_zero(1, sizeof(*exchange));

    arena_init(&exchange->arena, 256);
    exchange->request = *request;
    exchange->request.key = arena_copy_bytes(&exchange->arena, request->key);
    exchange->request.end = arena_copy_bytes(&exchange->arena, request->end);
    exchange->request.options = arena_copy_bytes(&exchange->arena, request->options);
    exchange->expected_size = MAX(expected_size(request), (size_t)REPLY_SIZE_MIN);
    list_push_back(&source->requests, &exchange->link);
    return exchange;
}

static struct cluster_query query_of(const struct member_snapshots *snapshots, unsigned member,
                                     const struct snapshot_request *request)
{
    return (struct cluster_query){CLUSTER_QUERY_MEMBER_SNAPSHOT,
                                  .snapshot = {snapshots->client, request, (uint16_t)member}};
}

struct member_snapshots *member_snapshots_new(const struct member_snapshots_options *options)
{
    struct member_snapshots *snapshots = mem_alloc_zero(1, sizeof(*snapshots));

    snapshots->options = *options;
    snapshots->clients = options->call->clients;
    snapshots->client = options->call->session->id;
    snapshots->members_count = clients_view(snapshots->clients)->members_count;
    snapshots->members = mem_alloc_zero(snapshots->members_count, sizeof(struct source));
    for (unsigned i = 0; i < snapshots->members_count; i++) {
        list_init(&snapshots->members[i].requests);
        list_init(&snapshots->members[i].sent);
        list_init(&snapshots->members[i].replies);
    }
    return snapshots;
}

void member_snapshots_free(struct member_snapshots *snapshots)
{
    const struct clients_io *io = &snapshots->clients->io;
    const struct snapshot_request release = {.action = SNAPSHOT_RELEASE};

    for (unsigned i = 0; i < snapshots->members_count; i++) {
        const struct cluster_query query = query_of(snapshots, i, &release);
        /* Outside an event, the node is being freed. */
        if (snapshots->members[i].is_asked && snapshots->clients->depth > 0) {
            io->query(io->context, &query);
        }
        exchanges_free(&snapshots->members[i].requests);
        exchanges_free(&snapshots->members[i].sent);
        exchanges_free(&snapshots->members[i].replies);
    }
    if (snapshots->reader.sources != NULL) {
        snapshot_reader_release(&snapshots->reader);
    }
    snapshot_sources_release(&snapshots->sources);
    mem_free(snapshots->members);
    mem_free(snapshots);
}

/* ---- The caller's stack ---- */

static void exclude(struct member_snapshots *snapshots, unsigned member, const char *problem)
{
    snapshots->members[member].is_usable = false;
    exchanges_free(&snapshots->members[member].requests);
    snprintf(snapshots->problem, sizeof(snapshots->problem), "%s: %s",
             clients_view(snapshots->clients)->members[member].name, problem);
}

static void send_first(struct member_snapshots *snapshots, unsigned member)
{
    const struct snapshot_member_reply busy = {(uint16_t)member,
                                               {.error = "too many requests are in flight"}};
    struct source *source = &snapshots->members[member];
    struct exchange *exchange = first_of(&source->requests);

    list_remove(&exchange->link);
    list_push_back(&source->sent, &exchange->link);
    source->expected_size += exchange->expected_size;
    source->is_asked = true;
    source->sent_ns = snapshots->clients->now.ns;
    operation_query(snapshots->options.call, query_of(snapshots, member, &exchange->request),
                    snapshots->options.on_result, &busy);
}

void member_snapshots_send(struct member_snapshots *snapshots)
{
    const struct snapshot_request resume = {.action = SNAPSHOT_RESUME};

    for (unsigned i = 0; i < snapshots->members_count; i++) {
        struct source *source = &snapshots->members[i];
        if (source->is_usable && list_empty(&source->requests) &&
            snapshots->reader.sources != NULL &&
            snapshots->clients->now.ns - source->sent_ns > KEEP_ALIVE_MS * NS_PER_MS) {
            enqueue(source, &resume)->is_keep_alive = true;
        }
        while (!list_empty(&source->requests) && source->expected_size < WINDOW_SIZE) {
            send_first(snapshots, i);
        }
    }
}

/* Replies arrive in order. An error can overtake them, but then they are not used. */
void member_snapshots_on_result(struct member_snapshots *snapshots, const void *result)
{
    const struct snapshot_member_reply *answer = result;
    struct source *source = &snapshots->members[answer->member];

    ASSERT(!list_empty(&source->sent));
    struct exchange *exchange = first_of(&source->sent);
    source->expected_size -= exchange->expected_size;
    source->round_trip_us = (snapshots->clients->now.ns - source->sent_ns) / 1000;
    if (answer->reply.error != NULL && source->is_usable) {
        exclude(snapshots, answer->member, answer->reply.error);
    }
    if (exchange->is_keep_alive || !source->is_usable) {
        exchange_free(exchange);
    } else {
        exchange->reply = arena_copy_bytes(&exchange->arena, answer->reply.body);
        list_remove(&exchange->link);
        list_push_back(&source->replies, &exchange->link);
    }
}

/* ---- The fiber ---- */

static void io_send(void *context, unsigned member, const struct snapshot_request *request)
{
    struct source *source = &((struct member_snapshots *)context)->members[member];

    if (source->is_usable) {
        (void)enqueue(source, request);
    }
}

/* The fiber is suspended before every reply, so that its caller can let other work pass. */
static bool io_receive(void *context, unsigned member, struct arena *arena, struct bytes *body)
{
    struct member_snapshots *snapshots = context;
    struct source *source = &snapshots->members[member];

    do {
        if (!source->is_usable ||
            !snapshots->options.suspend(snapshots->options.call, !list_empty(&source->replies))) {
            return false;
        }
    } while (list_empty(&source->replies));
    *body = arena_copy_bytes(arena, first_of(&source->replies)->reply);
    exchange_free(first_of(&source->replies));
    return true;
}

/* Send a request to all usable members, and put their replies into `bodies`. */
static void ask_all(struct member_snapshots *snapshots, enum snapshot_action action,
                    struct arena *arena, struct bytes *bodies)
{
    for (unsigned i = 0; i < snapshots->members_count; i++) {
        io_send(snapshots, i, &(struct snapshot_request){.action = action});
    }
    for (unsigned i = 0; i < snapshots->members_count; i++) {
        if (!io_receive(snapshots, i, arena, &bodies[i])) {
            snapshots->members[i].is_usable = false;
        }
    }
}

struct snapshot_reader *member_snapshots_take(struct member_snapshots *snapshots)
{
    const struct cluster_view *view = clients_view(snapshots->clients);
    unsigned count = snapshots->members_count;
    struct arena arena;

    ASSERT(snapshots->reader.sources == NULL);
    for (unsigned i = 0; i < count; i++) {
        const struct view_member *member = &view->members[i];
        snapshots->members[i].is_usable = member->status != MEMBER_GONE && member->weight > 0;
    }
    arena_init(&arena, 4096);
    struct bytes *descriptions = ARENA_ARRAY(&arena, struct bytes, count);
    ask_all(snapshots, SNAPSHOT_CREATE, &arena, descriptions);
    ask_all(snapshots, SNAPSHOT_RESUME, &arena, ARENA_ARRAY(&arena, struct bytes, count));
    snapshot_sources_release(&snapshots->sources);
    snapshot_sources_init(&snapshots->sources, count);
    for (unsigned i = 0; i < count; i++) {
        const char *problem = snapshots->members[i].is_usable
                                  ? snapshot_sources_add(&snapshots->sources, i, descriptions[i])
                                  : NULL;
        if (problem != NULL) {
            exclude(snapshots, i, problem);
        }
        snapshots->sources.round_trips_us[i] = snapshots->members[i].round_trip_us;
    }
    arena_release(&arena);
    if (!snapshot_sources_are_complete(&snapshots->sources)) {
        return NULL;
    }
    snapshot_reader_init(&snapshots->reader, &snapshots->sources,
                         (struct snapshot_io){snapshots, io_send, io_receive});
    return &snapshots->reader;
}

const char *member_snapshots_problem(const struct member_snapshots *snapshots)
{
    return snapshots->problem;
}
