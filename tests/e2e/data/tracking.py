"""Client-side caching on four nodes: no stale entry stays while a node is killed under writes."""

import random
import select
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

KEYS = [f"item:{number}".encode() for number in range(100)]  # Each node is no replica of some.


class Cache:
    """A cache with the two connections of RESP2, which may go to different nodes."""

    def __init__(self, node, target_node, *options):
        self.entries, self.lock, self.drops_count = {}, threading.Lock(), 0
        self.target, self.data = target_node.connect(600), node.connect(60)
        target_id = self.target.call("CLIENT", "ID")
        self.target.call("SUBSCRIBE", "__redis__:invalidate")
        check_equal(self.data.call("CLIENT", "TRACKING", "ON", "REDIRECT", target_id, *options), "OK", "tracking")
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        try:
            while True:
                _, _, keys = self.target.read()
                with self.lock:
                    self.drops_count += keys is None
                    for key in list(self.entries) if keys is None else keys:
                        self.entries.pop(key, None)
        except OSError:
            pass

    def fill(self, key):
        """An invalidation that arrives ahead of the reply removes the placeholder."""
        with self.lock:
            if key in self.entries:
                return
            self.entries[key] = self
        value = served(self.data, "GET", key)
        with self.lock:
            if key in self.entries:
                self.entries[key] = value

    def is_current(self, values):
        with self.lock:
            return all(values[key] == value for key, value in self.entries.items())

    def fill_all(self):
        for key in KEYS:
            self.fill(key)
        return len(self.entries) == len(KEYS)


def write_each_key(node, number):
    """Plain writes and transactions, of which some end with an unknown outcome when the node is killed."""
    try:
        with node.connect(60) as connection:
            for key in random.sample(KEYS, len(KEYS)):
                connection.call(*random.choice([("SET", key, number), ("APPEND", key, number), ("DEL", key)]))
    except OSError:
        pass


def check_current(cluster, caches):
    connection = cluster[0].connect(60)

    def are_current():
        values = {key: served(connection, "GET", key) for key in KEYS}
        return all(cache.is_current(values) for cache in caches)

    wait_until(are_current, "no cache has a stale entry")


def no_stale_entry_stays(cluster):
    caches = [Cache(cluster[0], cluster[0]), Cache(cluster[1], cluster[0]), Cache(cluster[0], cluster[1], "BCAST")]
    for number, victim in enumerate([None, cluster[2], cluster[3]]):
        writers = [
            threading.Thread(target=write_each_key, args=(node, f"{number}.{node.name}")) for node in cluster[2:]
        ]
        for cache in caches:
            wait_until(cache.fill_all, "the cache holds all keys")
        drops_counts = [cache.drops_count for cache in caches]
        for writer in writers:
            writer.start()
        if victim:
            wait_until(lambda: len(caches[0].entries) < len(KEYS) * 0.9, "the writes have begun")
            victim.kill()
        while any(writer.is_alive() for writer in writers):
            cache = random.choice(caches)
            cache.fill(random.choice(KEYS))
            cache.data.call("PING")  # A hit waits for nothing, and would starve the other threads.
        check_current(cluster, caches)
        if victim:
            wait_until(
                lambda counts=drops_counts: all(cache.drops_count > count for cache, count in zip(caches, counts)),
                "each client is told to drop everything",
            )
            victim.start()
            victim.wait_serving()
            cluster.wait_all_live()
            check_current(cluster, caches)


def the_loss_of_the_target_closes_the_connection(cluster):
    cache = Cache(cluster[0], cluster[3])
    cluster[3].kill()
    wait_until(lambda: select.select([cache.data.socket], [], [], 0)[0], "the connection ends")
    check_equal(cache.data.socket.recv(1), b"", "the end of the connection")
    check(
        isinstance(cluster[0].connect(60).call("CLIENT", "TRACKING", "ON", "REDIRECT", 3 << 43 | 1), Error),
        "a target on a dead node is refused",
    )


def body():
    options = {"request-timeout-ms": 2000, "peer-alive-ms": 20000}
    with Cluster(arguments().ringfort, nodes=4, options=options) as cluster:
        cluster.wait_all_live()
        run_cases([no_stale_entry_stays, the_loss_of_the_target_closes_the_connection], cluster)


if __name__ == "__main__":
    main(body)
