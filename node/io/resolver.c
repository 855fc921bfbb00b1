#include "node/io/resolver.h"

#include "config/address.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum {
    NAMES_MAX = 2 * OPTIONS_MEMBERS_MAX, /* A member can have an old and a new address. */
    RETRY_MS = 1000,
    REFRESH_MS = 5000,
};

/* Shared with a lookup's thread, under `lookups_lock`. */
struct lookup {
    char host[128], service[8];
    uv_async_t *answered; /* NULL: abandoned, and the thread frees the lookup. */
    bool is_done;
    struct resolved result;
};

struct name {
    struct list link;
    char address[OPTIONS_TEXT_MAX];
    struct resolved known;
    struct lookup *lookup; /* NULL: none is in flight. */
    uint64_t answered_ms;  /* Time of the last answer in uv_now() time, or 0. */
    unsigned connects;
};

/* The lock is static because a thread can outlive its resolver. */
static pthread_mutex_t lookups_lock = PTHREAD_MUTEX_INITIALIZER;

static void *lookup_run(void *argument)
{
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct lookup *lookup = argument;
    struct resolved *result = &lookup->result;
    struct addrinfo *found = NULL;
    int status = getaddrinfo(lookup->host, lookup->service, &hints, &found);

    if (status == 0) {
        for (const struct addrinfo *it = found;
             it != NULL && result->count < RESOLVER_ADDRESSES_MAX; it = it->ai_next) {
            memcpy(&result->addresses[result->count++], it->ai_addr, it->ai_addrlen);
        }
        freeaddrinfo(found);
    }
    result->failure = status == EAI_AGAIN ? "no name server answers" : "unknown host name";
    pthread_mutex_lock(&lookups_lock);
    lookup->is_done = true;
    if (lookup->answered != NULL) {
        uv_async_send(lookup->answered);
    } else {
        mem_free(lookup);
    }
    pthread_mutex_unlock(&lookups_lock);
    return NULL;
}

static void lookup_start(struct resolver *resolver, struct name *name, const char *host,
                         uint16_t port)
{
    struct lookup *lookup = mem_alloc_zero(1, sizeof(*lookup));
    pthread_t thread;

    snprintf(lookup->host, sizeof(lookup->host), "%s", host);
    snprintf(lookup->service, sizeof(lookup->service), "%u", port);
    lookup->answered = &resolver->answered;
    if (pthread_create(&thread, NULL, lookup_run, lookup) != 0) {
        mem_free(lookup);
        name->known.failure = "no thread can be started for the name lookup";
        return;
    }
    pthread_detach(thread);
    name->lookup = lookup;
}

static void on_answered(uv_async_t *handle)
{
    struct resolver *resolver = handle->data;

    pthread_mutex_lock(&lookups_lock);
    LIST_FOR (item, &resolver->names) {
        struct name *name = CONTAINER_OF(item, struct name, link);
        if (name->lookup == NULL || !name->lookup->is_done) {
            continue;
        }
        if (name->lookup->result.count > 0 || name->known.count == 0) {
            name->known = name->lookup->result;
        }
        name->answered_ms = uv_now(handle->loop);
        mem_free(name->lookup);
        name->lookup = NULL;
    }
    pthread_mutex_unlock(&lookups_lock);
    resolver->on_answer(resolver->context);
}

static void forget_oldest(struct resolver *resolver)
{
    struct name *name = CONTAINER_OF(resolver->names.next, struct name, link);

    pthread_mutex_lock(&lookups_lock);
    if (name->lookup != NULL && !name->lookup->is_done) {
        name->lookup->answered = NULL;
    } else {
        mem_free(name->lookup);
    }
    pthread_mutex_unlock(&lookups_lock);
    list_remove(&name->link);
    resolver->names_count--;
    mem_free(name);
}

static struct name *name_of(struct resolver *resolver, const char *address)
{
    LIST_FOR (item, &resolver->names) {
        struct name *name = CONTAINER_OF(item, struct name, link);
        if (strcmp(name->address, address) == 0) {
            list_remove(item);
            list_push_back(&resolver->names, item);
            return name;
        }
    }
    if (resolver->names_count == NAMES_MAX) {
        forget_oldest(resolver);
    }
    struct name *name = mem_alloc_zero(1, sizeof(*name));
    snprintf(name->address, sizeof(name->address), "%s", address);
    list_push_back(&resolver->names, &name->link);
    resolver->names_count++;
    return name;
}

void resolver_find(struct resolver *resolver, const char *address, enum resolver_use use,
                   struct resolved *out)
{
    char host[128];
    uint16_t port;

    out->count = 0;
    out->failure = "the address is not host:port";
    if (!address_parse(address, host, &port)) {
        return;
    }
    if (uv_ip4_addr(host, port, (struct sockaddr_in *)out->addresses) == 0 ||
        uv_ip6_addr(host, port, (struct sockaddr_in6 *)out->addresses) == 0) {
        out->count = 1;
        return;
    }
    struct name *name = name_of(resolver, address);
    uint64_t age_max_ms = use == RESOLVER_SEND && name->known.count > 0 ? REFRESH_MS : RETRY_MS;
    bool is_old =
        name->answered_ms == 0 || uv_now(resolver->answered.loop) - name->answered_ms >= age_max_ms;
    if (name->lookup == NULL && is_old) {
        lookup_start(resolver, name, host, port);
    }
    out->count = name->known.count;
    out->failure = name->lookup != NULL ? NULL : name->known.failure;
    /* The rotation gets past an address where another program accepts connections. */
    for (unsigned i = 0; i < out->count; i++) {
        out->addresses[i] = name->known.addresses[(name->connects + i) % out->count];
    }
    name->connects += use == RESOLVER_CONNECT && out->count > 0;
}

void resolver_init(struct resolver *resolver, struct loop *loop, void (*on_answer)(void *context),
                   void *context)
{
    *resolver = (struct resolver){.on_answer = on_answer, .context = context};
    list_init(&resolver->names);
    uv_async_init(&loop->uv, &resolver->answered, on_answered);
    resolver->answered.data = resolver;
}

void resolver_close(struct resolver *resolver)
{
    while (resolver->names_count > 0) {
        forget_oldest(resolver);
    }
    uv_close((uv_handle_t *)&resolver->answered, NULL);
}
