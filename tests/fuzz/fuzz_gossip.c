/* tests/fuzz/fuzz_gossip.c - sends arbitrary datagrams to a gossiping node.
 *
 * The first byte selects the mode. 0: a raw datagram; 1: a datagram to which a valid checksum is
 * added; 2: a member's messages in valid envelopes, each with a length byte, a kind byte, a subject
 * byte and rumors. Time advances between messages. Properties:
 * - a datagram with a wrong checksum changes nothing and gets no response;
 * - the node always considers itself alive, and its incarnation never decreases;
 * - every datagram sent is well-formed and at most 1,400 bytes, and every probe ends. */
#include "gossip/gossip.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/default_options.h"

#include <string.h>

enum {
    MODE_RAW,
    MODE_SEALED,
    MODE_MEMBER,
    MODES_COUNT,
    MEMBERS = 5,
    LIFE = 77,
    STEP_MS = 100,
    TIMERS_MAX = 50, /* Per time step. */
};

enum mark { MARK_REFUSED, MARK_ANSWERED, MARK_ACCUSED, MARK_REFUTED };
const char *const FUZZ_MARKS[] = {"refused", "answered", "accused", "refuted", NULL};

struct fuzz_gossip {
    struct roster roster;
    struct datagram_key key;
    struct gossip *gossip;
    struct timers *timers;
    uint64_t now_ns, sequence, incarnation, sent;
};

static void on_send(void *context, uint16_t member, const char *address, struct bytes datagram)
{
    struct fuzz_gossip *it = context;
    struct datagram out;

    MAYBE(address != NULL);
    ASSERT(member > 0);
    ASSERT(member < MEMBERS);
    ASSERT(datagram.size <= DATAGRAM_SIZE_MAX);
    ASSERT(datagram_get(datagram, &it->key, &out) == OK);
    it->sent++;
}

static void begin(struct fuzz_gossip *it)
{
    *it = (struct fuzz_gossip){
        .key = {.cluster_id = "cluster of fuzz"},
        .now_ns = 1000000000,
        .incarnation = rumor_incarnation(0, 1),
    };
    struct gossip_options options = {.key = it->key,
                                     .roster = &it->roster,
                                     .incarnation = it->incarnation,
                                     .run_id = LIFE,
                                     .seed = 1,
                                     .probe_ms = default_options()->gossip_probe_ms,
                                     .io = {.context = it, .send = on_send}};
    roster_init(&it->roster, MEMBERS);
    for (uint16_t i = 0; i < MEMBERS; i++) {
        uint8_t id[ROSTER_ID_SIZE] = {(uint8_t)(i + 1)};
        bool added = roster_add(&it->roster, i, id);
        ASSERT(added);
    }
    options.timers = it->timers = timers_new((struct timers_options){0});
    it->gossip = gossip_new(&options, it->now_ns);
    for (uint16_t i = 1; i < MEMBERS; i++) {
        gossip_add(it->gossip, it->now_ns, i);
    }
}

static void deliver(struct fuzz_gossip *it, struct bytes datagram)
{
    uint8_t *exact = fuzz_exact(datagram);
    unsigned timers = 0;

    gossip_on_datagram(it->gossip, it->now_ns, "10.0.0.9:1", (struct bytes){exact, datagram.size});
    mem_free(exact);
    const struct table_record *own = gossip_record(it->gossip, 0);
    ASSERT(own->rumor.state == RUMOR_ALIVE);
    ASSERT(own->rumor.incarnation >= it->incarnation);
    if (own->rumor.incarnation > it->incarnation) {
        fuzz_mark(MARK_REFUTED);
    }
    it->incarnation = own->rumor.incarnation;
    it->now_ns += STEP_MS * 1000000ULL;
    while (timers_deadline_ns(it->timers) <= it->now_ns) {
        ASSERT(++timers < TIMERS_MAX);
        timers_run(it->timers, (struct now){.ns = it->now_ns});
    }
}

/* Send the rumors in a valid datagram from a member that occasionally restarts. */
static void member_says(struct fuzz_gossip *it, uint8_t kind, uint8_t about, struct bytes rumors)
{
    struct buf out;
    uint16_t from = 1 + kind / 16 % (MEMBERS - 1);
    const struct datagram datagram = {
        .from = roster_id(&it->roster, from),
        .about = roster_id(&it->roster, about % MEMBERS),
        .incarnation = rumor_incarnation(0, 1 + about / 64),
        .run_id = 1 + about / 64,
        .to_run_id = LIFE,
        .sequence = ++it->sequence,
        .kind = (enum datagram_kind)(kind % 16),
        .number = about / MEMBERS % 8,
    };

    buf_init(&out, DATAGRAM_SIZE_MAX);
    datagram_begin(&out, &it->key, &datagram);
    buf_put_bytes(&out, rumors);
    datagram_seal(&out, &it->key);
    deliver(it, buf_bytes(&out));
    buf_release(&out);
}

static void sealed(struct fuzz_gossip *it, struct bytes text)
{
    struct buf out;

    buf_init(&out, DATAGRAM_SIZE_MAX);
    buf_put(&out, text.data, MIN(text.size, (size_t)DATAGRAM_SIZE_MAX - DATAGRAM_MAC_SIZE));
    datagram_seal(&out, &it->key);
    deliver(it, buf_bytes(&out));
    buf_release(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    unsigned mode = fuzz_mode(&input, MODES_COUNT);
    struct reader in = reader_of(input);
    struct gossip_stats stats;
    struct fuzz_gossip it;

    begin(&it);
    if (mode == MODE_RAW) {
        gossip_on_datagram(it.gossip, it.now_ns, "10.0.0.9:1", input);
        gossip_stats(it.gossip, &stats);
        ASSERT(stats.refused == 1);
        ASSERT(it.sent == 0);
        fuzz_mark(MARK_REFUSED);
    } else if (mode == MODE_SEALED) {
        sealed(&it, input);
    }
    while (mode == MODE_MEMBER && reader_left(&in) >= 3) {
        size_t length = reader_u8(&in);
        uint8_t kind = reader_u8(&in);
        uint8_t about = reader_u8(&in);
        member_says(&it, kind, about, reader_bytes(&in, MIN(length, reader_left(&in))));
    }
    for (uint16_t i = 1; i < MEMBERS; i++) {
        if (gossip_record(it.gossip, i)->rumor.state != RUMOR_ALIVE) {
            fuzz_mark(MARK_ACCUSED);
        }
    }
    if (it.sent > 0) {
        fuzz_mark(MARK_ANSWERED);
    }
    gossip_free(it.gossip);
    timers_free(it.timers);
    roster_release(&it.roster);
    return 0;
}
