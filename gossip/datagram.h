/* gossip/datagram.h - the UDP wire format of the failure detector.
 *
 *     offset  field                 bytes
 *          0  "RFG2"                    4
 *          4  cluster id               16
 *         20  sender's node id         16
 *         36  sender's incarnation      8
 *         44  sender's run id           8  random, chosen at process start
 *         52  receiver's run id         8  as last seen; 0 if unknown
 *         60  sequence number           8  counts the datagrams of this run
 *         68  kind                      1
 *         69  probe number              4
 *         73  subject's node id        16  the member that is being probed
 *         89  address               1 + n  PING: the sender's; relayed ACK: the subject's
 *             rumors             variable
 *        end  checksum                 16
 *
 * The checksum is SipHash keyed by the cluster id, which only detects corruption. If the cluster
 * has a secret, the caller encrypts and authenticates each datagram; the run ids and the sequence
 * number then defeat replays. The limit of 1,400 bytes avoids IP fragmentation. Pure. */
#pragma once

#include "base/bytes.h"
#include "gossip/rumor.h"

enum {
    DATAGRAM_SIZE_MAX = 1400,
    DATAGRAM_HEADER_SIZE = 90,
    DATAGRAM_MAC_SIZE = 16,
    DATAGRAM_ADDRESS_MAX = 127,
};

enum datagram_kind {
    DATAGRAM_PING = 1,
    DATAGRAM_ACK,      /* `about` is alive. */
    DATAGRAM_PING_REQ, /* SWIM's ping-req: probe `about` for the sender. */
    DATAGRAM_NACK,     /* Lifeguard: the sender probed `about` and got no reply. */
    DATAGRAM_RUMORS,   /* Carries only rumors. */
    DATAGRAM_KINDS,
};

struct datagram {
    const uint8_t *from, *about; /* Node ids. */
    uint64_t incarnation, run_id, to_run_id, sequence;
    enum datagram_kind kind;
    uint32_t number; /* Probe number; 0 if no probe waits for the reply. */
    struct bytes address;
    struct bytes rumors;
};

struct datagram_key {
    uint8_t cluster_id[16];
};

/* Write the header into the empty buffer `out`, ignoring datagram->rumors. The caller appends
 * rumors up to DATAGRAM_SIZE_MAX - DATAGRAM_MAC_SIZE bytes and then calls datagram_seal. */
void datagram_begin(struct buf *out, const struct datagram_key *key,
                    const struct datagram *datagram);
/* Append the checksum, which completes the datagram. */
void datagram_seal(struct buf *out, const struct datagram_key *key);
/* Verify and decode a datagram, except for its rumors. *out points into `in`. Return
 * ERR_CORRUPT for a wrong checksum, or ERR_MALFORMED for invalid input or another cluster's
 * datagram. */
MUST_CHECK enum err datagram_get(struct bytes in, const struct datagram_key *key,
                                 struct datagram *out);
