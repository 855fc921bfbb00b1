"""Sends the requests of a workload, and checks every reply.

The clients move in waves: all requests are encoded, then every client sends its own, and then all replies are read. The
speed of Python therefore changes only the pauses between the waves, and not how many requests a server finds at once.
"""

import collections
import inspect
import itertools
import random

from chaos.support.checks import Failed, shown
from chaos.support.resp import Connection, Error, encode
from chaos.support.waiting import wait_until
from tests.bench.features import data
from tests.bench.features.operations import CLUSTER, FIRST, HTTP, SECOND, Response, Step

TIMEOUT_S = 180  # It only detects a hang.
REFUSALS = ("TRYAGAIN", "BUSY", "LOADING")  # Nothing was applied, so the client repeats the request.
_serial = itertools.count()


class HttpConnection(Connection):
    """One persistent connection. http.client cannot send and receive separately on many of them at a low cost."""

    def read(self):
        status, headers = int(self.file.readline().split()[1]), {}
        while line := self.file.readline().strip():
            name, _, text = line.partition(b": ")
            headers[name.lower()] = text
        return Response(status, headers.get(b"etag"), self.file.read(int(headers.get(b"content-length", 0))))


def encode_http(method, path, body, headers):
    lines = [b"%s /v1/keys/%s HTTP/1.1" % (method.encode(), path), b"Host: localhost", *headers]
    return b"\r\n".join([*lines, b"Content-Length: %d" % len(body), b"", body])


def is_refusal(reply):
    if isinstance(reply, Response):
        return reply.status == 503
    return isinstance(reply, Error) and reply.word() in REFUSALS


class Target:
    """A running system, as its clients see it."""

    def __init__(self, name, system, node=None):
        self.name, self.system = name, system
        self.is_ringfort = node is not None
        self.ports = {FIRST: system.ports[0], SECOND: system.ports[0]}
        self.loaded = collections.Counter()  # The number of keys, by kind and size.
        self.commands = set()  # The names of those that the workloads have sent.
        if node:
            self.enter_at(node)

    def enter_at(self, node):
        self.ports = {FIRST: node.port, SECOND: node.port, CLUSTER: node.cluster_port, HTTP: node.port + 2000}

    def load(self, kind, size, keys):
        """Create the keys of a data set that do not exist yet."""
        if self.loaded[kind, size] < keys:
            self.perform(data.loading(kind, size, range(self.loaded[kind, size], keys)))
            self.loaded[kind, size] = keys

    def perform(self, steps):
        """Run some steps on a connection of their own."""
        with Clients(self, None, 1) as clients:
            clients.run(lambda _: steps, names=set())


class Client:
    """What an operation gets: its input, and the means to choose keys and elements."""

    def __init__(self, target, given, number, clients_count):
        self.target, self.input, self.number, self.clients_count = target, given, number, clients_count
        self.connections = {}
        self.position = None  # For an operation that continues where the last one has ended.

    def __getattr__(self, name):
        return getattr(self.input, name)

    def connection(self, name):
        if name not in self.connections:
            self.connections[name] = (HttpConnection if name == HTTP else Connection)(
                self.target.ports[name], TIMEOUT_S
            )
        return self.connections[name]

    def choose(self, kind, numbers, count):
        self.target.load(kind, self.input.size, self.input.keys)
        return [data.key_name(kind, self.input.size, number) for number in random.sample(numbers, count)]

    def own_keys(self, kind):
        """Return `count` different keys of a data set, which no other client gets."""
        return self.choose(kind, range(self.number, self.input.keys, self.clients_count), self.input.count)

    def key(self, kind):
        """Return one key of a data set. No other client gets it, unless the set has only one."""
        return self.choose(kind, range(self.number % self.input.keys, self.input.keys, self.clients_count), 1)[0]

    def two_keys(self, kind):
        """Return two different keys, which other clients can get too."""
        return self.choose(kind, range(self.input.keys), 2)

    def own_name(self, purpose):
        """Return a name for a key or a channel, which is the same in each operation of this client."""
        return b"%s:%d" % (purpose.encode(), self.number)

    def members(self):
        """Return `count` different members that a collection has."""
        return [data.member(number) for number in random.sample(range(self.input.size), self.input.count)]

    def new_names(self):
        """Return `count` names that were never used. They sort between the members of a collection."""
        return [b"%012d-%d" % (random.randrange(self.input.size), next(_serial)) for _ in range(self.input.count)]


def as_generator(steps):
    if inspect.isgenerator(steps):
        return steps
    return (step for step in ([steps] if isinstance(steps, Step) else steps))


def encode_step(step):
    return b"".join((encode_http if step.connection == HTTP else encode)(*request) for request in step.requests)


def check_replies(client, step, replies):
    """Fail unless a step got the replies that it expects, after repeating it while it is refused. Return the last one."""

    def repeat():
        client.connection(step.connection).send(encode_step(step))
        again = [client.connection(step.connection).read() for _ in step.expected]
        return not is_refusal(again[-1]) and again

    if replies and step.requests and is_refusal(replies[-1]):
        replies = wait_until(repeat, f"{client.target.name} serves {shown(step.requests)}", TIMEOUT_S)
    for expected, reply in zip(step.expected, replies):
        if not expected == reply:
            raise Failed(
                f"{client.target.name} answers {shown(step.requests)} with {shown(reply)} instead of {shown(expected)}"
            )
    return replies[-1] if replies else None


class Clients:
    """Some clients of one system. A context manager that closes their connections."""

    def __init__(self, target, given, count):
        self.target = target
        self.all = [Client(target, given, number, count) for number in range(count)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for client in self.all:
            for connection in client.connections.values():
                connection.close()

    def warm_up(self, operation):
        """Run one operation, which loads its data sets, and open the same connections for the other clients."""
        self.run(operation, clients=self.all[:1])
        for client, name in itertools.product(self.all[1:], self.all[0].connections):
            client.connection(name)

    def run(self, operation, depth=1, clients=None, names=None):
        """Let each client complete `depth` operations in a pipeline. Return the number of operations."""
        running = [(client, as_generator(operation(client)), None) for client in (clients or self.all) * depth]
        count = len(running)
        while running:
            running = self.wave(running, self.target.commands if names is None else names)
        return count

    def wave(self, running, names):
        """Take one step of each (client, generator, last reply). Return the same for those that have not ended."""
        steps, output = [], collections.defaultdict(list)
        for client, generator, reply in running:
            try:
                step = generator.send(reply)
            except StopIteration:
                continue
            steps.append((client, generator, step))
            output[client.connection(step.connection)].append(encode_step(step))
            names.update(request[0] for request in step.requests if step.connection != HTTP)
        for connection, parts in output.items():
            connection.send(b"".join(parts))
        answers = [[client.connection(step.connection).read() for _ in step.expected] for client, _, step in steps]
        return [
            (client, generator, check_replies(client, step, replies))
            for (client, generator, step), replies in zip(steps, answers)
        ]
