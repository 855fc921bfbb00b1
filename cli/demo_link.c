#include "cli/demo_link.h"

#include "cli/common/target.h"
#include "node/io/socket.h"
#include "node/io/udp.h"

#include <pthread.h>
#include <string.h>
#include <unistd.h>

enum { WINDOW_SIZE = 4 * 1024 * 1024 /* In flight toward one end. */, REPLY_S = 30 };

/* The sockets at which the nodes of one region reach one node of another. */
struct port {
    struct demo_link *link;
    uv_tcp_t tcp;
    uv_udp_t udp;
    unsigned node;
    unsigned regions; /* One bit for each of the two regions. */
};

/* One of the two sockets of a relayed connection. */
struct end {
    struct tcp_stream stream;
    struct list item;
    struct port *port;
    struct end *other; /* NULL once that end is released. */
    size_t in_flight;  /* The size of the packets for this end. */
};

/* Data in flight toward `end`. An empty packet closes that end. */
struct packet {
    struct list item;
    uint64_t due_ns;
    struct end *end;
    size_t size;
    uint8_t data[];
};

struct demo_link {
    struct demo_layout layout;
    struct loop loop;
    struct port ports[DEMO_REGIONS_MAX][DEMO_REGION_NODES_MAX];
    uv_udp_t control;
    struct list ends, packets; /* All packets have one delay, so the oldest is due first. */
    unsigned cut;              /* One bit for each region that is cut off. */
    char datagram[UDP_SIZE_MAX];
};

/* Return the address 127.0.0.`host`:`port`. */
static struct sockaddr_in loopback(unsigned host, unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr = {htonl(INADDR_LOOPBACK - 1 + host)}};
}

static struct sockaddr_in node_address(const struct port *port)
{
    return loopback(1, port->link->layout.port + DEMO_PEER_PORT + port->node);
}

static bool is_cut(const struct port *port)
{
    return (port->regions & port->link->cut) != 0;
}

/* --- Packets ---------------------------------------------------------------------------------- */

static void packet_send(struct end *to, struct bytes bytes)
{
    struct demo_link *link = to->port->link;
    struct packet *packet = mem_alloc(sizeof(*packet) + bytes.size);

    *packet = (struct packet){.due_ns = uv_hrtime() + link->layout.round_trip_ms * 500000ULL,
                              .end = to,
                              .size = bytes.size};
    memcpy(packet->data, bytes.data, bytes.size);
    to->in_flight += bytes.size;
    list_push_back(&link->packets, &packet->item);
}

static void packet_free(struct packet *packet)
{
    packet->end->in_flight -= packet->size;
    list_remove(&packet->item);
    mem_free(packet);
}

static void on_iteration_end(void *context)
{
    struct demo_link *link = context;
    uint64_t now_ns = uv_hrtime(), next_ns = UINT64_MAX;

    LIST_FOR_SAFE (item, after, &link->packets) {
        struct packet *packet = CONTAINER_OF(item, struct packet, item);
        struct tcp_stream *to = &packet->end->stream;
        if (packet->due_ns > now_ns) {
            next_ns = packet->due_ns;
            break;
        }
        if (packet->size == 0 ||
            tcp_stream_send(to, (struct bytes){packet->data, packet->size}) != OK) {
            tcp_stream_end(to);
        }
        packet_free(packet);
    }
    loop_flush(&link->loop);
    loop_deadline(&link->loop, next_ns);
}

/* --- Connections and datagrams ---------------------------------------------------------------- */

/* Let the other end read only while the window toward this one has room. */
static void on_drained(struct tcp_stream *stream)
{
    struct end *end = CONTAINER_OF(stream, struct end, stream);

    if (end->other != NULL) {
        tcp_stream_read(&end->other->stream,
                        end->in_flight + tcp_stream_pending(stream) < WINDOW_SIZE);
    }
}

static void on_bytes(struct tcp_stream *stream, struct bytes bytes)
{
    struct end *end = CONTAINER_OF(stream, struct end, stream);

    if (end->other != NULL) {
        packet_send(end->other, bytes);
        on_drained(&end->other->stream);
    }
}

static void on_broken(struct tcp_stream *stream, const char *reason)
{
    (void)reason;
    tcp_stream_close(stream);
}

static void on_released(struct tcp_stream *stream)
{
    struct end *end = CONTAINER_OF(stream, struct end, stream);

    LIST_FOR_SAFE (item, after, &end->port->link->packets) {
        struct packet *packet = CONTAINER_OF(item, struct packet, item);
        if (packet->end == end) {
            packet_free(packet);
        }
    }
    if (end->other != NULL) {
        end->other->other = NULL;
        packet_send(end->other, BYTES_LITERAL(""));
    }
    list_remove(&end->item);
    mem_free(end);
}

static struct end *end_new(struct port *port)
{
    static const struct tcp_stream_callbacks CALLBACKS = {on_bytes, on_broken, NULL, on_drained,
                                                          on_released};
    struct end *end = mem_alloc_zero(1, sizeof(*end));

    end->port = port;
    tcp_stream_init(&end->stream, &port->link->loop, &CALLBACKS, UINT32_MAX);
    list_push_back(&port->link->ends, &end->item);
    return end;
}

static void on_connect(uv_connect_t *request, int status)
{
    struct end *end = request->data;

    mem_free(request);
    if (status != 0 || end->other == NULL) {
        tcp_stream_close(&end->stream);
        return;
    }
    tcp_stream_start(&end->stream);
    tcp_stream_start(&end->other->stream);
}

static void on_accept(uv_stream_t *listener, int status)
{
    struct port *port = listener->data;
    struct sockaddr_in to = node_address(port);
    struct end *dialer = end_new(port), *target = end_new(port);
    uv_connect_t *request = mem_alloc(sizeof(*request));

    dialer->other = request->data = target;
    target->other = dialer;
    if (status != 0 || uv_accept(listener, (uv_stream_t *)&dialer->stream.tcp) != 0 ||
        is_cut(port) ||
        uv_tcp_connect(request, &target->stream.tcp, (struct sockaddr *)&to, on_connect) != 0) {
        on_connect(request, UV_ECONNREFUSED);
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *out)
{
    struct demo_link *link = CONTAINER_OF(handle->loop, struct demo_link, loop.uv);

    (void)suggested;
    *out = uv_buf_init(link->datagram, sizeof(link->datagram));
}

/* The datagram leaves through the port at which its receiver reaches its sender, because a node
 * replies to the source address. */
static void on_datagram(uv_udp_t *handle, ssize_t size, const uv_buf_t *buffer,
                        const struct sockaddr *from, unsigned flags)
{
    struct port *port = handle->data;
    struct demo_link *link = port->link;

    if (size <= 0 || flags != 0 || is_cut(port)) {
        return;
    }
    unsigned sender =
        ntohs(((const struct sockaddr_in *)from)->sin_port) - link->layout.port - DEMO_PEER_PORT;
    unsigned region = demo_layout_region(&link->layout, port->node);
    if (sender < link->layout.nodes_count && demo_layout_region(&link->layout, sender) != region) {
        struct sockaddr_in to = node_address(port);
        uv_buf_t out = uv_buf_init(buffer->base, (unsigned)size);
        (void)uv_udp_try_send(&link->ports[region][sender].udp, &out, 1, (struct sockaddr *)&to);
    }
}

/* --- Commands --------------------------------------------------------------------------------- */

/* Execute "cut REGION" or "heal". Append the state of the link after a '+', or an error
 * after a '-'. */
static void execute(struct demo_link *link, const char *command, struct buf *reply)
{
    const struct demo_layout *layout = &link->layout;
    unsigned named = 0;

    for (unsigned i = 0; strncmp(command, "cut ", 4) == 0 && i < layout->regions_count; i++) {
        named |= strcmp(command + 4, demo_region_name(i)) == 0 ? 1U << i : 0;
    }
    if (named == 0 && strcmp(command, "heal") != 0) {
        buf_printf(reply, "-the region must be %s",
                   layout->regions_count == 2 ? "eu or us" : "eu, us or tie");
        return;
    }
    link->cut = named == 0 ? 0 : link->cut | named;
    LIST_FOR (item, &link->ends) {
        struct end *end = CONTAINER_OF(item, struct end, item);
        if (is_cut(end->port)) {
            tcp_stream_close(&end->stream);
        }
    }
    buf_printf(reply, "+%s", link->cut == 0 ? "The regions are connected.\n" : "");
    for (unsigned i = 0; i < layout->regions_count; i++) {
        if ((link->cut & 1U << i) != 0) {
            buf_printf(reply, "Region %s is cut off.\n", demo_region_name(i));
        }
    }
}

static void on_command(uv_udp_t *handle, ssize_t size, const uv_buf_t *buffer,
                       const struct sockaddr *from, unsigned flags)
{
    char command[80];
    struct buf reply;

    if (size <= 0 || flags != 0) {
        return;
    }
    snprintf(command, sizeof(command), "%.*s", (int)size, buffer->base);
    buf_init(&reply, SIZE_MAX);
    execute(handle->data, command, &reply);
    uv_buf_t out = uv_buf_init((char *)reply.data, (unsigned)reply.size);
    (void)uv_udp_try_send(handle, &out, 1, from);
    buf_release(&reply);
}

int demo_link_main(int count, char **arguments)
{
    uint64_t port = DEMO_PORT_DEFAULT;
    struct target target;
    const struct flag flags[] = {{"--port", .integer = &port, .min = 1, .max = UINT16_MAX}, {0}};
    bool cuts = strcmp(arguments[0], "cut") == 0;
    char text[256];

    if (!target_parse(&target, &(struct syntax){"demo", flags, .operands_max = cuts ? 2 : 1},
                      &count, arguments)) {
        return 2;
    }
    if (target.options.cluster_name != NULL) {
        target.port = (int)port;
        struct redis_client *redis = target_connect(&target);
        if (redis == NULL) {
            return 1;
        }
        redis_client_free(redis);
    }
    snprintf(text, sizeof(text), "%s%s%s", arguments[0], cuts ? " " : "",
             !cuts       ? ""
             : count > 1 ? arguments[1]
                         : demo_region_name(1));
    struct sockaddr_in to = loopback(2, (unsigned)port);
    struct timeval timeout = {.tv_sec = REPLY_S};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    bool is_sent =
        connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 && send(fd, text, strlen(text), 0) > 0;
    int size = is_sent ? (int)recv(fd, text, sizeof(text), 0) : -1;
    close(fd);
    if (size <= 0) {
        flags_refuse("demo", "no demo with --regions answers on --port %u", (unsigned)port);
    } else if (text[0] != '+') {
        flags_refuse("demo", "%.*s", size - 1, text + 1);
    } else {
        printf("%.*s", size - 1, text + 1);
    }
    return size > 0 && text[0] == '+' ? 0 : 1;
}

/* --- Starting --------------------------------------------------------------------------------- */

/* Open the sockets of a port or, if `tcp` is NULL, the socket for commands. */
static bool listen_at(struct demo_link *link, struct sockaddr_in at, uv_udp_t *udp, uv_tcp_t *tcp)
{
    char address[64];

    socket_address_text((struct sockaddr *)&at, address);
    uv_udp_init(&link->loop.uv, udp);
    int result = uv_udp_bind(udp, (struct sockaddr *)&at, 0);
    if (result == 0) {
        result = uv_udp_recv_start(udp, on_alloc, tcp != NULL ? on_datagram : on_command);
    }
    if (result == 0 && tcp != NULL) {
        uv_tcp_init(&link->loop.uv, tcp);
        result = socket_listen(&link->loop, tcp, address, on_accept);
    }
    return result == 0 || flags_refuse("demo", "%s cannot be opened: %s; choose another --port",
                                       address, uv_strerror(result));
}

static void *run(void *link)
{
    loop_run(&((struct demo_link *)link)->loop);
    return NULL;
}

bool demo_link_start(const struct demo_layout *layout)
{
    static struct demo_link the_link; /* The thread uses it until the process exits. */
    struct demo_link *link = &the_link;
    pthread_t thread;

    link->layout = *layout;
    list_init(&link->ends);
    list_init(&link->packets);
    loop_init(&link->loop, (struct loop_callbacks){link, .on_iteration_end = on_iteration_end});
    link->control.data = link;
    bool is_open = listen_at(link, loopback(2, layout->port), &link->control, NULL);
    for (unsigned region = 0; region < layout->regions_count; region++) {
        for (unsigned node = 0; is_open && node < layout->nodes_count; node++) {
            struct port *port = &link->ports[region][node];
            unsigned other = demo_layout_region(layout, node);
            *port = (struct port){link, .node = node, .regions = 1U << region | 1U << other};
            port->tcp.data = port->udp.data = port;
            is_open = other == region ||
                      listen_at(link, loopback(2 + region, layout->port + DEMO_PEER_PORT + node),
                                &port->udp, &port->tcp);
        }
    }
    return is_open && (pthread_create(&thread, NULL, run, link) == 0
                           ? pthread_detach(thread) == 0
                           : flags_refuse("demo", "no thread can be started for the link"));
}

void demo_link_print_map(const struct demo_layout *layout, unsigned node, FILE *file)
{
    unsigned region = demo_layout_region(layout, node);
    const char *before = "\npeer-address-map = ";

    for (unsigned i = 0; i < layout->nodes_count; i++) {
        unsigned port = layout->port + DEMO_PEER_PORT + i;
        if (demo_layout_region(layout, i) != region) {
            fprintf(file, "%s127.0.0.1:%u=127.0.0.%u:%u", before, port, 2 + region, port);
            before = ",";
        }
    }
}
