/* redis/rdb/crc64.h - the checksum of RDB files and DUMP payloads.
 *
 * It is CRC-64/Jones: reflected, with polynomial 0x95ac9329ac4bc9b5 and initial value 0, computed
 * one byte at a time (Sarwate, 1988). Pure. */
#pragma once

#include "base/bytes.h"

/* Return the checksum of the data whose checksum is `crc`, followed by `bytes`. The checksum of no
 * data is 0. */
uint64_t crc64_update(uint64_t crc, struct bytes bytes);
/* Return what crc64_update returns for `size` zero bytes, in O(log size) steps. */
uint64_t crc64_append_zeros(uint64_t crc, uint64_t size);
