#include "gossip/datagram.h"

#include "base/hash.h"
#include "base/mutant.h"

#include <string.h>

static const uint8_t MAGIC[4] = {'R', 'F', 'G', '2'};

void datagram_begin(struct buf *out, const struct datagram_key *key,
                    const struct datagram *datagram)
{
    ASSERT(out->size == 0);
    ASSERT(datagram->address.size <= DATAGRAM_ADDRESS_MAX);
    buf_put(out, MAGIC, sizeof(MAGIC));
    buf_put(out, key->cluster_id, sizeof(key->cluster_id));
    buf_put(out, datagram->from, ROSTER_ID_SIZE);
    buf_put_be64(out, datagram->incarnation);
    buf_put_be64(out, datagram->run_id);
    buf_put_be64(out, datagram->to_run_id);
    buf_put_be64(out, datagram->sequence);
    buf_put_u8(out, (uint8_t)datagram->kind);
    buf_put_be32(out, datagram->number);
    buf_put(out, datagram->about, ROSTER_ID_SIZE);
    buf_put_u8(out, (uint8_t)datagram->address.size);
    ASSERT(out->size == DATAGRAM_HEADER_SIZE);
    buf_put_bytes(out, datagram->address);
}

void datagram_seal(struct buf *out, const struct datagram_key *key)
{
    uint8_t checksum[DATAGRAM_MAC_SIZE];

    hash_siphash128(buf_bytes(out), key->cluster_id, checksum);
    buf_put(out, checksum, DATAGRAM_MAC_SIZE);
    ASSERT(out->size <= DATAGRAM_SIZE_MAX);
}

enum err datagram_get(struct bytes in, const struct datagram_key *key, struct datagram *out)
{
    uint8_t checksum[DATAGRAM_MAC_SIZE];

    if (in.size < DATAGRAM_HEADER_SIZE + DATAGRAM_MAC_SIZE || in.size > DATAGRAM_SIZE_MAX ||
        memcmp(in.data, MAGIC, sizeof(MAGIC)) != 0 ||
        (memcmp(in.data + 4, key->cluster_id, 16) != 0 && !MUTANT(gossip_any_cluster))) {
        return ERR_MALFORMED;
    }
    struct bytes text = {in.data, in.size - DATAGRAM_MAC_SIZE};
    hash_siphash128(text, in.data + 4, checksum); /* Keyed by the datagram's cluster id. */
    if (memcmp(checksum, text.data + text.size, sizeof(checksum)) != 0) {
        return ERR_CORRUPT;
    }
    struct reader reader = reader_of(text);
    (void)reader_bytes(&reader, 4 + 16);
    out->from = reader_bytes(&reader, ROSTER_ID_SIZE).data;
    out->incarnation = reader_be64(&reader);
    out->run_id = reader_be64(&reader);
    out->to_run_id = reader_be64(&reader);
    out->sequence = reader_be64(&reader);
    out->kind = (enum datagram_kind)reader_u8(&reader);
    out->number = reader_be32(&reader);
    out->about = reader_bytes(&reader, ROSTER_ID_SIZE).data;
    out->address = reader_bytes(&reader, reader_u8(&reader));
    out->rumors = reader_bytes(&reader, reader_left(&reader));
    bool known = out->kind >= DATAGRAM_PING && out->kind < DATAGRAM_KINDS;
    return reader_done(&reader) && known && out->address.size <= DATAGRAM_ADDRESS_MAX &&
                   out->incarnation <= RUMOR_INCARNATION_MAX && out->run_id != 0
               ? OK
               : ERR_MALFORMED;
}
