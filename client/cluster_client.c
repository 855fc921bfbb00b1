#include "client/cluster_client.h"

#include "client/clock.h"
#include "client/fields.h"
#include "config/address.h"

#include <hiredis/hiredis.h>
#include <pthread.h>
#include <stdio.h>

enum { THREADS_MAX = 64 };

/* ---- The list ---- */

void cluster_client_release(struct cluster_client *cluster)
{
    for (unsigned i = 0; i < cluster->count; i++) {
        cluster_member_disconnect(&cluster->members[i]);
    }
    mem_free(cluster->members);
    *cluster = (struct cluster_client){.options = cluster->options};
}

struct cluster_member *cluster_client_add(struct cluster_client *cluster, const char *name,
                                          const char *host, int port)
{
    cluster->members =
        mem_resize(cluster->members, (cluster->count + 1) * sizeof(*cluster->members));
    struct cluster_member *member = &cluster->members[cluster->count++];
    *member = (struct cluster_member){.port = port, .problem = "its client address is unknown"};
    snprintf(member->name, sizeof(member->name), "%s", name);
    snprintf(member->host, sizeof(member->host), "%s", host);
    buf_init(&member->unanswered, SIZE_MAX);
    return member;
}

static struct cluster_member *add_address(struct cluster_client *cluster, const char *name,
                                          const char *address)
{
    char host[128] = "";
    uint16_t port = 0;

    (void)!address_parse(address, host, &port); /* RF.STATUS has "-" for an unknown address. */
    return cluster_client_add(cluster, name, host, port);
}

bool cluster_client_add_nodes(struct cluster_client *cluster, const char *nodes,
                              const char *subcommand)
{
    char address[OPTIONS_TEXT_MAX];

    cluster->is_fixed = true;
    for (const char *rest = nodes; address_list_next(&rest, address);) {
        (void)add_address(cluster, "node", address);
        if (*rest == '\0') {
            return true;
        }
    }
    fprintf(stderr, "ringfort %s: --nodes needs HOST:PORT,HOST:PORT..., not '%s'\n", subcommand,
            nodes);
    return false;
}

void cluster_client_add_status(struct cluster_client *cluster, const json_t *status)
{
    const json_t *members = json_object_get(status, "members");

    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *entry = json_array_get(members, i);
        struct cluster_member *member =
            add_address(cluster, fields_text(entry, "name"), fields_text(entry, "client"));
        member->is_self = fields_is_true(entry, "self");
        member->is_router = fields_integer(entry, "weight", 1) == 0;
    }
}

bool cluster_client_add_reply(struct cluster_client *cluster, const redisReply *reply)
{
    enum { NAME, HOST, PORT, IS_SELF, FIELDS_COUNT };

    for (size_t i = 0; reply != NULL && i < reply->elements; i++) {
        redisReply *const *fields = reply->element[i]->element;
        if (reply->element[i]->elements < FIELDS_COUNT || fields[NAME]->str == NULL ||
            fields[HOST]->str == NULL) {
            return false;
        }
        struct cluster_member *member = cluster_client_add(
            cluster, fields[NAME]->str, fields[HOST]->str, (int)fields[PORT]->integer);
        member->is_self = fields[IS_SELF]->integer != 0;
    }
    return reply != NULL && reply->type == REDIS_REPLY_ARRAY;
}

struct cluster_member *cluster_client_find(const struct cluster_client *cluster, const char *name)
{
    for (unsigned i = 0; i < cluster->count; i++) {
        if (strcmp(cluster->members[i].name, name) == 0) {
            return &cluster->members[i];
        }
    }
    return NULL;
}

/* Add or update the members that the one at the index `asked` has listed. */
static void learn(struct cluster_client *cluster, unsigned asked, const struct cluster_client *list)
{
    /* A new connection to a port that members share can reach any of them. If that member is
     * already known under its own port, it must not count twice. */
    for (unsigned i = 0; i < list->count; i++) {
        const struct cluster_member *known = cluster_client_find(cluster, list->members[i].name);
        if (list->members[i].is_self && known != NULL && known != &cluster->members[asked]) {
            cluster_member_exclude(&cluster->members[asked],
                                   "another member answers at this address");
            cluster_member_disconnect(&cluster->members[asked]);
            return;
        }
    }
    for (unsigned i = 0; i < list->count; i++) {
        const struct cluster_member *listed = &list->members[i];
        struct cluster_member *known = cluster_client_find(cluster, listed->name);
        if (listed->is_self) {
            memcpy(cluster->members[asked].name, listed->name, sizeof(listed->name));
        } else if (known == NULL) {
            (void)cluster_client_add(cluster, listed->name, listed->host, listed->port);
        } else if (known->client == NULL && listed->port != 0) {
            memcpy(known->host, listed->host, sizeof(listed->host));
            known->port = listed->port;
        }
    }
}

/* ---- Connections ---- */

void cluster_member_exclude(struct cluster_member *member, const char *problem)
{
    snprintf(member->problem, sizeof(member->problem), "%s", problem);
    member->is_usable = false;
}

void cluster_member_disconnect(struct cluster_member *member)
{
    redis_client_free(member->client);
    member->client = NULL;
    member->is_usable = false;
    buf_release(&member->unanswered);
}

redisReply *cluster_client_check(struct cluster_client *cluster, struct cluster_member *member,
                                 redisReply *reply, int type)
{
    if (reply != NULL && reply->type == type) {
        return reply;
    }
    cluster_member_exclude(member, redis_reply_problem(reply, member->client));
    cluster->is_refused |=
        redis_client_was_refused(member->client) || redis_reply_has_code(reply, "NOPERM NOAUTH");
    if (reply == NULL) {
        cluster_member_disconnect(member);
    }
    freeReplyObject(reply);
    return NULL;
}

void cluster_client_flush(struct cluster_client *cluster)
{
    for (unsigned i = 0; i < cluster->count; i++) {
        if (cluster->members[i].is_usable) {
            (void)!redis_client_flush(cluster->members[i].client);
        }
    }
}

/* The work for one member. Connecting blocks, so each has a thread. */
struct contact {
    struct cluster_member *member;
    const struct redis_client_options *options;
    int timeout_ms;
    redisReply *list;
    pthread_t thread;
    bool has_thread;
};

static void *run_connect(void *context)
{
    struct contact *contact = context;
    struct cluster_member *member = contact->member;

    if (member->client == NULL || member->unanswered.size > 0) {
        cluster_member_disconnect(member);
        member->client = redis_client_connect(member->host, member->port, contact->options);
    }
    member->is_usable = true;
    return NULL;
}

static void *run_probe(void *context)
{
    struct contact *contact = context;
    struct cluster_member *member = contact->member;

    if (member->port != 0) {
        (void)run_connect(contact);
        redis_client_set_timeout(member->client, contact->timeout_ms);
        uint64_t began_ns = clock_now_ns();
        contact->list = redis_client_command(member->client, "RF.SNAPSHOT MEMBERS");
        member->round_trip_us = (clock_now_ns() - began_ns) / 1000;
    }
    return NULL;
}

/* Call `run` for the members from `first` on. Return the contacts by index; the caller frees them.
 */
static struct contact *contact_all(struct cluster_client *cluster, unsigned first,
                                   void *(*run)(void *), int timeout_ms)
{
    struct contact *contacts = mem_alloc_zero(cluster->count + 1, sizeof(*contacts));

    for (unsigned i = first, begun = first; i < cluster->count; i++) {
        for (; begun < MIN(cluster->count, i + THREADS_MAX); begun++) {
            struct contact *next = &contacts[begun];
            *next = (struct contact){&cluster->members[begun], &cluster->options,
                                     .timeout_ms = timeout_ms};
            next->has_thread = pthread_create(&next->thread, NULL, run, next) == 0;
        }
        if (contacts[i].has_thread) {
            (void)pthread_join(contacts[i].thread, NULL);
        } else {
            (void)run(&contacts[i]);
        }
    }
    return contacts;
}

void cluster_client_connect(struct cluster_client *cluster)
{
    mem_free(contact_all(cluster, 0, run_connect, cluster->options.timeout_ms));
}

unsigned cluster_client_probe(struct cluster_client *cluster, unsigned first, int timeout_ms)
{
    struct contact *contacts = contact_all(cluster, first, run_probe, timeout_ms);
    unsigned end = cluster->count;

    for (unsigned i = first; i < end; i++) {
        struct cluster_client list = {0};
        redisReply *reply = contacts[i].list;
        if (cluster->members[i].client != NULL) {
            cluster->is_refused |= /* The server is no node. */
                redis_reply_has_code(reply, "ERR") && !redis_error_is(reply->str, REDIS_ERROR_FULL);
            reply = cluster_client_check(cluster, &cluster->members[i], reply, REDIS_REPLY_ARRAY);
        }
        if (!cluster->is_fixed && cluster_client_add_reply(&list, reply)) {
            learn(cluster, i, &list);
        }
        cluster_client_release(&list);
        freeReplyObject(reply);
    }
    mem_free(contacts);
    return end;
}
