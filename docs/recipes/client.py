"""The client that all recipes share. It retries a request through the next node until the outcome is known."""

import argparse
import time
import uuid

import redis

RETRY_S = 60  # After this time, the last error is raised and the outcome stays unknown.
PAUSE_S = 0.05


def unique(prefix):
    """Return a name that nobody else uses."""
    return f"{prefix}:{uuid.uuid4().hex}"


def is_temporary(error):
    return isinstance(error, (redis.ConnectionError, redis.TimeoutError, redis.exceptions.TryAgainError)) or str(
        error
    ).startswith(("TRYAGAIN ", "UNCERTAIN ", "BUSY "))


class Client:
    """Connections to one database through several nodes. Threads may share a client."""

    def __init__(self, addresses, database=0):
        self.pools = [
            redis.ConnectionPool.from_url(f"redis://{address}/{database}", socket_timeout=10, decode_responses=True)
            for address in addresses
        ]
        self.current = 0

    def call(self, *command):
        """Run a command that is safe to repeat."""
        return self.retry([command])

    def once(self, *command):
        """Run a command exactly once. Every retry has the same token, and gets the first reply."""
        return self.retry([("RF.WITH", "TOKEN", unique("token"), *command)])

    def transaction(self, *commands):
        """Run the commands atomically and exactly once, and return their replies."""
        return self.retry([("MULTI",), *commands, ("RF.WITH", "TOKEN", unique("token"), "EXEC")])

    def retry(self, commands):
        deadline = time.monotonic() + RETRY_S
        while True:
            index = self.current
            try:
                return self.send(self.pools[index], commands)
            except redis.RedisError as error:
                if not is_temporary(error) or time.monotonic() > deadline:
                    raise
            self.current = (index + 1) % len(self.pools)
            time.sleep(PAUSE_S)

    def send(self, pool, commands):
        """Send the commands to one node, and return the last reply."""
        connection = pool.get_connection("PING")
        try:
            connection.send_packed_command(connection.pack_commands(commands))
            return [connection.read_response() for _ in commands][-1]
        except redis.RedisError:
            connection.disconnect()  # Replies may be left unread.
            raise
        finally:
            pool.release(connection)


def run(main, database=0):
    """Call main(client) for the nodes on the command line, and print what it returns."""
    parser = argparse.ArgumentParser()
    parser.add_argument(
        "nodes", nargs="*", metavar="HOST:PORT", default=["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"]
    )
    for name, value in main(Client(parser.parse_args().nodes, database)).items():
        print(f"{name}: {value}")
