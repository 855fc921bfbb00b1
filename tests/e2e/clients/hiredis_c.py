"""Runs a hiredis client with long pipelines, binary keys and values, and large values."""

from chaos.support.cluster import Cluster
from chaos.support.processes import run
from tests.support.cases import arguments, main, run_steps


def writes_through_one_node_are_read_through_another(cluster, client):
    for writer, reader in ((0, 1), (1, 2), (2, 2)):
        ports = [str(cluster[writer].port), str(cluster[reader].port)]
        print(run([client, *ports], seconds=120), end="", flush=True)


def body():
    given = arguments("client")
    with Cluster(given.ringfort, options={"request-timeout-ms": 10000}) as cluster:
        run_steps([writes_through_one_node_are_read_through_another], cluster, given.client)


if __name__ == "__main__":
    main(body)
