"""An outbox: a write and its event are one transaction, and a relay delivers every event at least once."""

from client import run, unique


def place_order(client, orders, outbox, number, item):
    client.transaction(("HSET", orders, number, item), ("XADD", outbox, "*", "order", number))


def relay(client, outbox, deliver):
    """Deliver the events that are in the outbox. An event is removed only after its delivery."""
    read = ("XREADGROUP", "GROUP", "relays", "relay-1", "COUNT", 4, "STREAMS", outbox)
    while True:
        # ">" makes new events pending. "0" returns the pending events, including those that were
        # taken before a crash or by a request whose reply was lost.
        client.call(*read, ">")
        [[_, events]] = client.call(*read, "0")
        if not events:
            return
        for event_id, (_, number) in events:
            deliver(number)
            client.transaction(("XACK", outbox, "relays", event_id), ("XDEL", outbox, event_id))


def main(client):
    orders, outbox, delivered = unique("orders"), unique("outbox"), []
    client.once("XGROUP", "CREATE", outbox, "relays", 0, "MKSTREAM")
    for number in range(8):
        place_order(client, orders, outbox, number, "book")
    relay(client, outbox, delivered.append)
    return {
        "orders": sorted(client.call("HKEYS", orders)),
        "events delivered": delivered,
        "events left": client.call("XLEN", outbox),
    }


if __name__ == "__main__":
    run(main)
