"""The expected contents of database 0: numbered keys whose values follow from their number and version."""

import array
import random
import time

POOL_SIZE = 1 << 26  # Values are slices of random bytes, so they do not compress.
EXPIRING_EVERY = 20  # One key in this many is loaded with a TTL that ends during the run.
DELETED = 0xFFFFFFFF  # The version of a deleted key.
MIXER = 0x9E3779B97F4A7C15


def now_ms():
    return int(time.time() * 1000)


class Dataset:
    """Each key belongs to one client, which alone changes its version. Version 0 is the loaded value."""

    def __init__(self, keys_count, value_size, expiry_span_ms, seed):
        self.keys_count, self.value_size, self.expiry_span_ms = keys_count, value_size, expiry_span_ms
        self.pool = random.Random(seed).randbytes(POOL_SIZE + value_size)
        self.versions = array.array("I", bytes(4 * keys_count))
        self.began_ms = now_ms()

    @staticmethod
    def key(number):
        return b"key:%010d" % number

    def value(self, number, version):
        offset = ((number << 32 | version) * MIXER >> 32) % POOL_SIZE
        return self.pool[offset : offset + self.value_size]

    def expiry_ms(self, number):
        """Return when the key expires, or None. A key that a client has written has no TTL."""
        if number % EXPIRING_EVERY != 0 or self.versions[number] != 0:
            return None
        return self.began_ms + (number * MIXER >> 20) % self.expiry_span_ms

    def allowed(self, number, first_ms, last_ms):
        """Return the replies that a read of the key may give between the two times."""
        version = self.versions[number]
        return allowed(
            None if version == DELETED else self.value(number, version), self.expiry_ms(number), first_ms, last_ms
        )

    def entries(self):
        """Yield what is loaded, as rdb_strings.write takes it."""
        for number in range(self.keys_count):
            yield self.key(number), self.value(number, 0), self.expiry_ms(number)


def allowed(value, expiry_ms, first_ms, last_ms):
    """Return the replies that a read of a value with this expiry may give between the two times."""
    if expiry_ms is None or last_ms + 1 < expiry_ms:
        return (value,)
    return (None,) if expiry_ms + 1 < first_ms else (value, None)
