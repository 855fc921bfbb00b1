#include "tests/sim/check/undo.h"

#include <inttypes.h>
#include <string.h>

#include "base/time_units.h"
#include "keyspace/undo/rules.h"
#include "node/wiring.h"
#include "quorum/record/flush_record.h"
#include "tests/lib/harnesses/flush_sources.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"

enum {
    KEYS_COUNT = 6, /* So few that most are overwritten or deleted between two flushes. */
    ALL_KEYS = (1 << KEYS_COUNT) - 1,
    WRITES_MAX = 150,
    FLUSH_ONE_IN = 10,
    FIRST_DATABASE = 8, /* From here on, few databases have other clients. */
    STARTED_MS = 3000,  /* Until then, the record of a flush can fail without a fault. */
    ABSENT = 0,         /* In place of a value, which is the number of its write. */
};

/* No jump of a clock reaches this time, in Unix ms. */
static const int64_t EXPIRY_MS = 7000000000000;

struct write {
    unsigned database;
    unsigned keys; /* A bit mask. Only a flush has ALL_KEYS, and a refused write has none. */
    int64_t value, expiry_ms;
    bool is_acknowledged;
    uint64_t sent_ns;
    uint64_t from_ns, until_ns; /* The command and its reply, on the node's monotonic clock. */
};

struct sim_undo {
    struct prng prng;
    struct sim_event step;
    struct arena arena;
    struct resp_client parser;
    uint64_t connection; /* 0: none. */
    unsigned node, database;
    int64_t mono_ppm; /* Of that node. */
    struct write writes[WRITES_MAX];
    unsigned writes_count;
    struct write *in_flight; /* NULL for SELECT. */
};

/* What an undo of one flush would restore. */
struct reading {
    struct sim *sim;
    const struct write *flush;
    int64_t values[KEYS_COUNT], expiries_ms[KEYS_COUNT];
    uint32_t lacking;   /* Bit p: the undo reports partition p as missing or unknown, or waits. */
    uint32_t overtaken; /* Bit p: it warns about the keys that were written again. */
};

static struct subject subject_of(const struct sim *sim, unsigned key)
{
    return subject_of_name(sim, (char[]){'u', (char)('0' + key), '\0'});
}

/* -- The check. */

/* Return true if the key may have been in the state that was read when the flush took place, or
 * with `or_earlier`, at any time before. */
static bool is_possible(const struct reading *reading, unsigned key, bool or_earlier)
{
    bool is_replaced = false;

    for (const struct write *write = reading->flush; write > reading->sim->undo->writes;) {
        write--;
        if (write->database != reading->flush->database || (write->keys >> key & 1) == 0) {
            continue;
        }
        if (write->value == reading->values[key] && write->expiry_ms == reading->expiries_ms[key] &&
            !(write->is_acknowledged && is_replaced)) {
            return true;
        }
        is_replaced |= write->is_acknowledged && !or_earlier;
    }
    return !is_replaced && reading->values[key] == ABSENT;
}

static bool is_written_again(const struct reading *reading, unsigned key)
{
    const struct sim_undo *undo = reading->sim->undo;

    for (const struct write *write = reading->flush + 1; write < undo->writes + undo->writes_count;
         write++) {
        if (write->database == reading->flush->database && write->keys != ALL_KEYS &&
            (write->keys >> key & 1) != 0) {
            return true;
        }
    }
    return false;
}

static void check_key(const struct reading *reading, unsigned key)
{
    struct sim *sim = reading->sim;
    struct subject subject = subject_of(sim, key);
    bool is_absent = reading->values[key] == ABSENT;
    bool is_overtaken =
        (reading->overtaken & subject.partitions) != 0 && is_written_again(reading, key);

    if ((is_absent && (reading->lacking & subject.partitions) != 0) ||
        is_possible(reading, key, is_overtaken) ||
        excuses_allow_ever(sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS, subject)) {
        return;
    }
    unsigned number = 1 + (unsigned)(reading->flush - sim->undo->writes);
    if (is_absent) {
        sim_fail(sim, CHECK_UNDO, "the undo of write %u silently omits u%u", number, key);
    } else {
        sim_fail(sim, CHECK_UNDO,
                 "the undo of write %u wrongly gives u%u the value of write %" PRId64, number, key,
                 reading->values[key]);
    }
}

/* A repeated flush has several parts for one partition. As in the subcommand, the first value
 * stays. */
static bool visit(void *context, struct bytes stored, const struct object *object)
{
    struct reading *reading = context;
    const struct version *top = object_top(object);
    struct key_parts parts;
    int64_t value;

    if (top == NULL || version_deletes(top)) {
        return true;
    }
    bool has_name = key_decode(stored, &parts) == OK && parts.user.size == 2;
    unsigned key = has_name ? parts.user.data[1] - (unsigned)'0' : KEYS_COUNT;
    if (key_database(stored) != reading->flush->database || key >= KEYS_COUNT ||
        !bytes_to_i64(top->payload, &value)) {
        sim_fail(reading->sim, CHECK_UNDO, "an undo returns what nobody has written");
    } else if (reading->values[key] == ABSENT) {
        sim_mark(reading->sim, MARK_UNDO_CHECKED);
        reading->values[key] = value;
        reading->expiries_ms[key] = top->expiry_ms;
    }
    return true;
}

/* The label of a flush has the low bits of the time at which its node has begun it. */
static bool belongs_to(const struct kept_flush *kept, const struct write *flush)
{
    uint64_t since_ns = (kept->range.label - flush_record_label(flush->from_ns, 0)) << 2 >> 18;

    return kept->range.database == flush->database && since_ns <= flush->until_ns - flush->from_ns;
}

static const struct listed_flush *find(const struct flush_reader *reader, const struct write *flush)
{
    for (uint32_t i = 0; i < reader->flushes_count; i++) {
        const struct listed_flush *listed = &reader->flushes[i];
        if (belongs_to(&reader->parts[listed->first_part].copies->kept, flush)) {
            return listed;
        }
    }
    return NULL;
}

static void trace_part(struct sim *sim, const struct flush_part *part)
{
    for (const struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        const struct kept_flush *kept = &copy->kept;
        trace_line(&sim->trace, sim->now_ns,
                   "undo: partition %u on n%u: state %u, epoch %" PRIu64 ", %" PRIu64
                   " keys, %" PRIu64 " writes behind, %" PRIu64 " ahead%s",
                   kept->partition, copy->source + 1, kept->state, kept->epoch, kept->keys_count,
                   dotset_missing_count(&kept->range.gone, &kept->vector),
                   dotset_missing_count(&kept->vector, &kept->range.gone),
                   kept->is_overtaken ? ", overtaken" : "");
    }
}

static void read_flush(struct flush_reader *reader, const struct listed_flush *listed,
                       struct reading *reading)
{
    uint32_t with_part = 0;

    for (uint32_t i = listed->first_part; i < listed->first_part + listed->parts_count; i++) {
        uint32_t bit = 1U << flush_reader_partition(reader, i);
        trace_part(reading->sim, &reader->parts[i]);
        with_part |= bit;
        enum flush_read result =
            flush_reader_must_wait(reader, i)
                ? FLUSH_READ_LACKING
                : flush_reader_scan(reader, i, (struct flush_visitor){visit, reading});
        reading->lacking |= result == FLUSH_READ_LACKING ? bit : 0;
        reading->overtaken |= result == FLUSH_READ_OVERTAKEN ? bit : 0;
    }
    reading->lacking |= listed->may_lack_parts ? ~with_part : 0;
}

static void check_flush(struct sim *sim, struct flush_reader *reader, const struct write *flush,
                        bool must_be_complete)
{
    const struct listed_flush *listed = find(reader, flush);
    struct reading reading = {sim, .flush = flush};

    trace_line(&sim->trace, sim->now_ns, "undo of write %td", flush - sim->undo->writes + 1);
    if (listed != NULL) {
        read_flush(reader, listed, &reading);
    } else if (!must_be_complete) {
        return;
    }
    if (must_be_complete) {
        reading.overtaken = 0;
    }
    if (must_be_complete && reading.lacking != 0) {
        sim_fail(sim, CHECK_UNDO, "without faults, an undo lacks the partitions %#x",
                 reading.lacking);
    } else if (must_be_complete) {
        sim_mark(sim, MARK_UNDO_COMPLETE);
    }
    for (unsigned key = 0; key < KEYS_COUNT; key++) {
        check_key(&reading, key);
    }
}

/* Check the flushes from writes[first] on, with the nodes in the bit mask `nodes`. */
static void check_flushes(struct sim *sim, unsigned first, uint32_t nodes, bool must_be_complete)
{
    struct flush_host hosts[SIM_NODES_MAX];
    struct flush_reader reader;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        bool responds = (nodes >> i & 1) != 0 && core != NULL && core->env.state == NODE_SERVING;
        hosts[i] =
            (struct flush_host){responds ? core : NULL, sim->nodes[i].storage, .entries_max = 16};
    }
    flush_sources_open(&reader, hosts, sim->swarm.shape.nodes);
    for (unsigned i = first; i < sim->undo->writes_count && sim->failed == CHECK_NONE; i++) {
        const struct write *write = &sim->undo->writes[i];
        if (write->keys == ALL_KEYS && write->is_acknowledged) {
            check_flush(sim, &reader, write,
                        must_be_complete && write->sent_ns >= STARTED_MS * NS_PER_MS);
        }
    }
    flush_sources_close(&reader);
}

/* Return true if no node has had a reason to miss a flush or to give it up. */
static bool keeps_everything(const struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;

    /* Excuse: The undo of a flush must be complete only in runs without faults, leaves, clock skew
     * or many other flushes, and not in the first STARTED_MS. Otherwise the flush may be unlisted,
     * or the undo may report partitions as missing or overtaken. */
    return !swarm->faults_any && swarm->leavers == 0 &&
           sim->net.flushes_count <= KEPT_PER_PARTITION_MAX &&
           sim->wall_high_ms - sim->wall_low_ms <= (int64_t)sim->options->max_clock_drift_ms;
}

void undo_check(struct sim *sim)
{
    if (sim->undo == NULL || sim->failed != CHECK_NONE) {
        return;
    }
    check_flushes(sim, 0, UINT32_MAX, keeps_everything(sim));
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        check_flushes(sim, 0, ~(1U << i), false /* must_be_complete */);
        check_flushes(sim, 0, 1U << i, false /* must_be_complete */);
    }
}

/* -- The client. */

static void send_line(struct sim *sim, const char *line)
{
    struct sim_undo *undo = sim->undo;

    trace_line(&sim->trace, sim->now_ns, "flusher, write %u at n%u < %s", undo->writes_count,
               undo->node + 1, line);
    net_send(sim, undo->connection, bytes_of(arena_printf(&undo->arena, "%s\r\n", line)));
}

static void send_write(struct sim *sim)
{
    struct sim_undo *undo = sim->undo;
    struct write *write = undo->in_flight = &undo->writes[undo->writes_count++];
    unsigned key = (unsigned)prng_below(&undo->prng, KEYS_COUNT), next = (key + 1) % KEYS_COUNT;
    unsigned number = undo->writes_count;

    undo->mono_ppm = sim->nodes[undo->node].mono_ppm;
    *write = (struct write){undo->database, 1U << key, number, .sent_ns = sim->now_ns,
                            .from_ns = node_mono_ns(sim, &sim->nodes[undo->node])};
    if (prng_chance(&undo->prng, FLUSH_ONE_IN)) {
        write->keys = ALL_KEYS;
        write->value = ABSENT;
        send_line(sim, "FLUSHDB");
    } else if (prng_chance(&undo->prng, 4)) {
        write->value = ABSENT;
        send_line(sim, arena_printf(&undo->arena, "DEL u%u", key));
    } else if (prng_chance(&undo->prng, 4)) {
        write->keys |= 1U << next;
        send_line(sim, arena_printf(&undo->arena, "MSET u%u %u u%u %u", key, number, next, number));
    } else if (prng_chance(&undo->prng, 4)) {
        write->expiry_ms = EXPIRY_MS + number;
        send_line(sim, arena_printf(&undo->arena, "SET u%u %u PXAT %" PRId64, key, number,
                                    write->expiry_ms));
    } else {
        send_line(sim, arena_printf(&undo->arena, "SET u%u %u", key, number));
    }
}

static void disconnect(struct sim *sim)
{
    if (sim->undo->connection != 0) {
        net_close(sim, sim->undo->connection);
        sim->undo->connection = 0;
    }
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_undo *undo = sim->undo;

    (void)event;
    arena_reset(&undo->arena);
    while (undo->database == sim->swarm.database || undo->database == collections_database(sim) ||
           undo->database == sim->swarm.convergent_database) {
        undo->database++;
    }
    if (sim->faults_ended || undo->writes_count == WRITES_MAX ||
        undo->database >= QUORUM_DATABASES) {
        disconnect(sim);
    } else if (undo->connection == 0 || prng_chance(&undo->prng, 8)) {
        disconnect(sim);
        resp_client_clear(&undo->parser);
        undo->node = (unsigned)prng_below(&undo->prng, sim->swarm.shape.nodes);
        undo->connection = net_connect(sim, UNDO_CLIENT, undo->node, LISTENER_STANDALONE);
    } else {
        if (prng_chance(&undo->prng, FLUSH_ONE_IN)) {
            uint32_t nodes =
                prng_chance(&undo->prng, 2) ? UINT32_MAX : (uint32_t)prng_next(&undo->prng);
            unsigned recent_count = MIN(undo->writes_count, 3U * FLUSH_ONE_IN);
            check_flushes(sim, undo->writes_count - recent_count, nodes,
                          false /* must_be_complete */);
        }
        send_write(sim);
    }
}

/* Half of the commands follow at once, so that they meet the messages of the previous one. */
static void end_command(struct sim *sim)
{
    struct sim_undo *undo = sim->undo;
    const struct write *write = undo->in_flight;
    uint64_t pause_ns = around(&undo->prng, 2 * sim->swarm.load_ns / WRITES_MAX);

    if (write != NULL && write->keys == ALL_KEYS && !write->is_acknowledged) {
        undo->database++;
        disconnect(sim);
    }
    undo->in_flight = NULL;
    sim_after(sim, &undo->step, prng_chance(&undo->prng, 2) ? NS_PER_US : pause_ns);
}

static void on_reply(struct sim *sim, const struct resp_value *reply)
{
    struct write *write = sim->undo->in_flight;
    bool has_failed = reply->type == RESP_ERROR;

    trace_line(&sim->trace, sim->now_ns, "flusher > %s", has_failed ? "an error" : "done");
    if (write != NULL) {
        const struct command command = {
            .kind = COMMAND_OTHER, .name = "the client that flushes", .sent_ns = write->sent_ns};
        refusals_check(sim, sim->undo->node, NULL, &command, reply);
    }
    if (write == NULL && has_failed) {
        disconnect(sim);
    } else if (write != NULL && !has_failed) {
        /* The node may have restarted since its reply, so its clock cannot be read again. */
        int64_t took_ns = (int64_t)(sim->now_ns - write->sent_ns);
        write->until_ns =
            write->from_ns + (uint64_t)(took_ns + took_ns * sim->undo->mono_ppm / 1000000);
        write->is_acknowledged = true;
    } else if (write != NULL && reply->text.size >= 8 &&
               memcmp(reply->text.data, "TRYAGAIN", 8) == 0) {
        write->keys = 0;
    }
    end_command(sim);
}

void undo_on_bytes(struct sim *sim, struct bytes bytes)
{
    struct resp_value reply;
    enum err err = resp_client_feed(&sim->undo->parser, bytes);

    if (err == OK) {
        err = resp_client_next(&sim->undo->parser, &sim->undo->arena, &reply);
    }
    if (err == OK) {
        on_reply(sim, &reply);
    } else if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "the client that flushes has received invalid RESP");
    }
}

void undo_on_open(struct sim *sim)
{
    send_line(sim, arena_printf(&sim->undo->arena, "SELECT %u", sim->undo->database));
}

void undo_on_closed(struct sim *sim)
{
    sim->undo->connection = 0;
    end_command(sim);
}

void undo_begin(struct sim *sim)
{
    if (!sim->swarm.has_undo) {
        return;
    }
    struct sim_undo *undo = sim->undo = mem_alloc_zero(1, sizeof(*undo));
    prng_init(&undo->prng, sim->swarm.seed ^ 0x554e444fULL);
    undo->step.run = run_step;
    undo->database = FIRST_DATABASE;
    arena_init(&undo->arena, 1024);
    resp_client_init(&undo->parser, 64 << 20);
    sim_after(sim, &undo->step, 200 * NS_PER_MS);
}

void undo_release(struct sim *sim)
{
    if (sim->undo != NULL) {
        sim_cancel(sim, &sim->undo->step);
        resp_client_release(&sim->undo->parser);
        arena_release(&sim->undo->arena);
        mem_free(sim->undo);
    }
}
