#include "cli/demo_link.h"

#include "client/clock.h"
#include "client/target.h"
#include "node/io/socket.h"
#include "node/io/udp.h"

#include <pthread.h>
#include <string.h>
#include <unistd.h>

enum { WINDOW_SIZE = 4 * 1024 * 1024 /* In flight toward one end. */, REPLY_S = 30 };
enum { COMMAND_SIZE_MAX = 256, REPLY_SIZE_MAX = 8192 };

/* In this file, a set of nodes is an unsigned integer with one bit for each node index. */

/* The sockets at which the node with the index `from` reaches the node `to`. */
struct port {
    struct demo_link *link;
    uv_tcp_t tcp;
    uv_udp_t udp;
    unsigned from, to;
    bool is_delayed;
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
    struct port ports[DEMO_RELAYED_NODES_MAX][DEMO_RELAYED_NODES_MAX]; /* By `from` and `to`. */
    uv_udp_t control;
    struct list ends;
    struct list packets[2]; /* By `is_delayed`, so that the oldest of each list is due first. */
    unsigned known;         /* The demo's nodes, and those that have accepted a connection. */
    unsigned cut;           /* The nodes that the cuts in effect have named. */
    unsigned blocked[DEMO_RELAYED_NODES_MAX]; /* For each node, the nodes that it cannot reach. */
    char datagram[UDP_SIZE_MAX];
};

/* --- Addresses and sets of nodes -------------------------------------------------------------- */

/* Return the address 127.0.`network`.`host`:`port`. */
static struct sockaddr_in loopback(unsigned network, unsigned host, unsigned port)
{
    return (struct sockaddr_in){.sin_family = AF_INET,
                                .sin_port = htons((uint16_t)port),
                                .sin_addr = {htonl(127U << 24 | network << 8 | host)}};
}

static struct sockaddr_in control_address(unsigned port)
{
    return loopback(0, 2, port);
}

static struct sockaddr_in relay_address(const struct demo_layout *layout, unsigned from,
                                        unsigned to)
{
    return loopback(2, from + 1, layout->port + DEMO_PEER_PORT + to);
}

static struct sockaddr_in node_address(const struct port *port)
{
    return loopback(0, 1, port->link->layout.port + DEMO_PEER_PORT + port->to);
}

static bool has_node(unsigned nodes, unsigned node)
{
    return (nodes >> node & 1) != 0;
}

static unsigned region_nodes(const struct demo_layout *layout, unsigned region)
{
    return (1U << demo_layout_first(layout, region + 1)) -
           (1U << demo_layout_first(layout, region));
}

static bool crosses_regions(const struct demo_layout *layout, unsigned from, unsigned to)
{
    return from < layout->nodes_count && to < layout->nodes_count &&
           demo_layout_region(layout, from) != demo_layout_region(layout, to);
}

static bool is_relayed(const struct demo_layout *layout, unsigned from, unsigned to)
{
    return from != to && (layout->relays_all || crosses_regions(layout, from, to));
}

static bool is_cut(const struct port *port)
{
    return has_node(port->link->blocked[port->from], port->to);
}

/* Append the value of peer-address-map for a node, which is empty if no link of it is relayed. */
static void put_map(struct buf *out, const struct demo_layout *layout, unsigned from)
{
    const char *before = "";

    for (unsigned to = 0; to < DEMO_RELAYED_NODES_MAX; to++) {
        if (is_relayed(layout, from, to)) {
            struct sockaddr_in at = relay_address(layout, from, to);
            char address[64];
            socket_address_text((struct sockaddr *)&at, address);
            buf_printf(out, "%s127.0.0.1:%u=%s", before, ntohs(at.sin_port), address);
            before = ",";
        }
    }
}

/* --- Packets ---------------------------------------------------------------------------------- */

static void packet_send(struct end *to, struct bytes bytes)
{
    struct demo_link *link = to->port->link;
    struct packet *packet = mem_alloc(sizeof(*packet) + bytes.size);

    *packet = (struct packet){.end = to, .size = bytes.size};
    if (to->port->is_delayed) {
        packet->due_ns = clock_now_ns() + link->layout.round_trip_ms * 500000ULL;
    }
    memcpy(packet->data, bytes.data, bytes.size);
    to->in_flight += bytes.size;
    list_push_back(&link->packets[to->port->is_delayed], &packet->item);
}

static void packet_free(struct packet *packet)
{
    packet->end->in_flight -= packet->size;
    list_remove(&packet->item);
    mem_free(packet);
}

/* Deliver the packets that are due. Return the time at which the next one is, or UINT64_MAX. */
static uint64_t deliver(struct list *packets, uint64_t now_ns)
{
    LIST_FOR_SAFE (item, after, packets) {
        struct packet *packet = CONTAINER_OF(item, struct packet, item);
        struct tcp_stream *to = &packet->end->stream;
        if (packet->due_ns > now_ns) {
            return packet->due_ns;
        }
        if (packet->size == 0 ||
            tcp_stream_send(to, (struct bytes){packet->data, packet->size}) != OK) {
            tcp_stream_end(to);
        }
        packet_free(packet);
    }
    return UINT64_MAX;
}

static void on_iteration_end(void *context)
{
    struct demo_link *link = context;
    uint64_t now_ns = clock_now_ns(), next_ns = UINT64_MAX;

    for (size_t i = 0; i < ARRAY_COUNT(link->packets); i++) {
        uint64_t due_ns = deliver(&link->packets[i], now_ns);
        next_ns = MIN(next_ns, due_ns);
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

    LIST_FOR_SAFE (item, after, &end->port->link->packets[end->port->is_delayed]) {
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
    end->port->link->known |= 1U << end->port->to;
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

    (void)from;
    if (size <= 0 || flags != 0 || is_cut(port)) {
        return;
    }
    struct port *reverse = &port->link->ports[port->to][port->from];
    struct sockaddr_in to = node_address(port);
    uv_buf_t out = uv_buf_init(buffer->base, (unsigned)size);
    (void)uv_udp_try_send(&reverse->udp, &out, 1, (struct sockaddr *)&to);
}

/* --- Commands --------------------------------------------------------------------------------- */

static const char RESTART_ADVICE[] =
    "stop the demo with Ctrl-C, and add --relay to the command that started it, as in "
    "`./dev run --relay` or `ringfort demo --relay`; it keeps its data";

/* Append the names of a set of nodes, as in "n1, n2 and n3". */
static void put_nodes(struct buf *out, unsigned nodes)
{
    for (unsigned node = 0; node < DEMO_RELAYED_NODES_MAX; node++) {
        if (has_node(nodes, node)) {
            int left = __builtin_popcount(nodes >> (node + 1));
            buf_printf(out, "n%u%s", node + 1, left > 1 ? ", " : left == 1 ? " and " : "");
        }
    }
}

/* Return the nodes that the name of a node or region stands for, or 0 if it is unknown. */
static unsigned find_nodes(const struct demo_link *link, const char *name)
{
    const struct demo_layout *layout = &link->layout;

    for (unsigned i = 0; layout->regions_count > 1 && i < layout->regions_count; i++) {
        if (strcmp(name, demo_region_name(i)) == 0) {
            return region_nodes(layout, i);
        }
    }
    if (name[0] == 'n' && name[1] >= '1' && name[1] <= '9' && name[2] == '\0') {
        return link->known & 1U << (name[1] - '1');
    }
    return 0;
}

static void put_choices(struct buf *out, const struct demo_link *link)
{
    static const char *const REGIONS[DEMO_REGIONS_MAX] = {"", ", and the regions eu and us",
                                                          ", and the regions eu, us and tie"};

    buf_printf(out, "the demo has ");
    put_nodes(out, link->known);
    buf_printf(out, "%s", REGIONS[link->layout.regions_count - 1]);
}

/* Return the nodes that the operands of a cut name, or 0 after appending an error to `reply`. */
static unsigned parse_cut(const struct demo_link *link, char *operands, struct buf *reply)
{
    const struct demo_layout *layout = &link->layout;
    unsigned named = 0;

    for (char *name; (name = strtok_r(operands, " ", &operands)) != NULL;) {
        unsigned nodes = find_nodes(link, name);
        if (nodes == 0) {
            buf_printf(reply, "-'%s' is unknown: ", name);
            put_choices(reply, link);
            return 0;
        }
        named |= nodes;
    }
    if (named == 0 && layout->regions_count > 1) {
        return region_nodes(layout, 1);
    }
    if (named == 0 || named == link->known) {
        buf_printf(reply, "-name the nodes to cut off, and leave at least one on the other side: ");
        put_choices(reply, link);
        return 0;
    }
    for (unsigned i = 0; !layout->relays_all && i < layout->regions_count; i++) {
        unsigned region = region_nodes(layout, i);
        if ((named & region) != 0 && (named & region) != region) {
            buf_printf(reply, "-a cut within a region needs --relay: %s", RESTART_ADVICE);
            return 0;
        }
    }
    return named;
}

/* Separate the nodes in `named` from all others, in addition to the earlier cuts. */
static void cut(struct demo_link *link, unsigned named)
{
    link->cut |= named;
    for (unsigned node = 0; node < DEMO_RELAYED_NODES_MAX; node++) {
        link->blocked[node] |= has_node(named, node) ? ~named : named;
    }
    LIST_FOR (item, &link->ends) {
        struct end *end = CONTAINER_OF(item, struct end, item);
        if (is_cut(end->port)) {
            tcp_stream_close(&end->stream);
        }
    }
}

/* Append a line about nodes that reach only each other. */
static void put_side(struct buf *out, const struct demo_layout *layout, unsigned side)
{
    for (unsigned i = 0; layout->regions_count > 1 && i < layout->regions_count; i++) {
        if (side == region_nodes(layout, i)) {
            buf_printf(out, "Region %s is cut off.\n", demo_region_name(i));
            return;
        }
    }
    put_nodes(out, side);
    buf_printf(out, " %s cut off.\n", __builtin_popcount(side) == 1 ? "is" : "are");
}

static void put_cuts(struct buf *out, const struct demo_link *link)
{
    for (unsigned left = link->cut; left != 0;) {
        unsigned side = left & ~link->blocked[__builtin_ctz(left)];
        put_side(out, &link->layout, side);
        left &= ~side;
    }
    for (unsigned node = link->layout.nodes_count; node < DEMO_RELAYED_NODES_MAX; node++) {
        if (has_node(link->cut, node)) {
            buf_printf(out,
                       "The demo did not start n%u. Its gossip probes, and its links to other such "
                       "nodes, bypass the cut unless it runs with\n  --peer-address-map ",
                       node + 1);
            put_map(out, &link->layout, node);
            buf_printf(out, "\n");
        }
    }
}

/* Execute "cut NAME ..." or "heal". Append the state of the links after a '+', or an error after a
 * '-'. */
static void execute(struct demo_link *link, char *command, struct buf *reply)
{
    if (strcmp(command, "heal") == 0) {
        link->cut = 0;
        memset(link->blocked, 0, sizeof(link->blocked));
        buf_printf(reply, "+The %s are connected.\n",
                   link->layout.regions_count > 1 ? "regions" : "nodes");
        return;
    }
    if (strncmp(command, "cut", 3) != 0) {
        buf_printf(reply, "-the command must be cut or heal");
        return;
    }
    unsigned named = parse_cut(link, command + 3, reply);
    if (named != 0) {
        cut(link, named);
        buf_printf(reply, "+");
        put_cuts(reply, link);
    }
}

static void on_command(uv_udp_t *handle, ssize_t size, const uv_buf_t *buffer,
                       const struct sockaddr *from, unsigned flags)
{
    char command[COMMAND_SIZE_MAX];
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

/* Explain why no relay has answered. */
static void report_no_relay(unsigned port)
{
    struct sockaddr_in node = loopback(0, 1, port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (connect(fd, (struct sockaddr *)&node, sizeof(node)) == 0) {
        flags_refuse("demo", "the node on port %u is not n1 of a demo with --relay: %s", port,
                     RESTART_ADVICE);
    } else {
        flags_refuse("demo",
                     "no demo with --relay or --regions answers on --port %u: start one, as with "
                     "`./dev run --relay` or `ringfort demo --relay`, or give the port of its n1",
                     port);
    }
    close(fd);
}

/* Send a command to the relay and print its reply. Return whether the command is in effect. */
static bool send_command(unsigned port, struct bytes command)
{
    struct sockaddr_in to = control_address(port);
    struct timeval timeout = {.tv_sec = REPLY_S};
    char reply[REPLY_SIZE_MAX];
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    bool is_sent = connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 &&
                   send(fd, command.data, command.size, 0) > 0;
    int size = is_sent ? (int)recv(fd, reply, sizeof(reply), 0) : -1;
    close(fd);
    if (size <= 0) {
        report_no_relay(port);
        return false;
    }
    if (reply[0] != '+') {
        return flags_refuse("demo", "%.*s", size - 1, reply + 1);
    }
    printf("%.*s", size - 1, reply + 1);
    return true;
}

int demo_link_main(int count, char **arguments)
{
    uint64_t port = DEMO_PORT_DEFAULT;
    struct target target;
    const struct flag flags[] = {{"--port", .integer = &port, .min = 1, .max = UINT16_MAX}, {0}};
    int names_max = strcmp(arguments[0], "cut") == 0 ? DEMO_RELAYED_NODES_MAX : 0;

    if (!target_parse(&target, &(struct syntax){"demo", flags, .operands_max = 1 + names_max},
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
    char command[COMMAND_SIZE_MAX] = "";
    for (int i = 0; i < count; i++) {
        size_t at = strlen(command); /* A name that is truncated here is unknown in any case. */
        snprintf(command + at, sizeof(command) - at, "%s%.20s", i == 0 ? "" : " ", arguments[i]);
    }
    return send_command((unsigned)port, bytes_of(command)) ? 0 : 1;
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

    if (layout->regions_count == 1 && !layout->relays_all) {
        return true;
    }
    link->layout = *layout;
    link->known = (1U << layout->nodes_count) - 1;
    list_init(&link->ends);
    list_init(&link->packets[false]);
    list_init(&link->packets[true]);
    loop_init(&link->loop, (struct loop_callbacks){link, .on_iteration_end = on_iteration_end});
    link->control.data = link;
    bool is_open = listen_at(link, control_address(layout->port), &link->control, NULL);
    for (unsigned from = 0; from < DEMO_RELAYED_NODES_MAX; from++) {
        for (unsigned to = 0; is_open && to < DEMO_RELAYED_NODES_MAX; to++) {
            struct port *port = &link->ports[from][to];
            *port = (struct port){link, .from = from, .to = to,
                                  .is_delayed = crosses_regions(layout, from, to)};
            port->tcp.data = port->udp.data = port;
            is_open = !is_relayed(layout, from, to) ||
                      listen_at(link, relay_address(layout, from, to), &port->udp, &port->tcp);
        }
    }
    return is_open && (pthread_create(&thread, NULL, run, link) == 0
                           ? pthread_detach(thread) == 0
                           : flags_refuse("demo", "no thread can be started for the link"));
}

void demo_link_print_map(const struct demo_layout *layout, unsigned node, FILE *file)
{
    struct buf map;

    buf_init(&map, SIZE_MAX);
    put_map(&map, layout, node);
    if (map.size > 0) {
        fprintf(file, "\npeer-address-map = %.*s", (int)map.size, (const char *)map.data);
    }
    buf_release(&map);
}
