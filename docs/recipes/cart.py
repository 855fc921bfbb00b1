"""A shopping cart in a `quorum` database: concurrent updates become siblings, and the reader merges them."""

import json
from typing import Any

from client import Client, run, unique

DATABASE = 15  # The cluster must have been created with `db.15.consistency = quorum`.
TTL_S = 30 * 24 * 3600  # A cart that nobody saves for this long disappears.


def as_map(reply: list[Any]) -> dict[str, Any]:
    return dict(zip(reply[::2], reply[1::2]))


class Cart:
    """An observed-remove set. Each addition has a unique tag, and a removal names the tags that it has seen."""

    def __init__(self, client: Client, key: str) -> None:
        self.client, self.key = client, key
        self.added: dict[str, str] = {}
        self.removed: set[str] = set()
        while self.read() > 0:
            self.save()  # This replaces the siblings that were read, so the next read returns the others.

    def read(self) -> int:
        """Merge the stored siblings into this cart. Return how many did not fit in the reply."""
        reply = as_map(self.client.call("RF.GET", self.key))
        self.context = reply["context"]
        self.siblings_count = len(reply["siblings"])
        for sibling in reply["siblings"]:
            state = json.loads(as_map(sibling)["value"])
            self.added.update(state["added"])
            self.removed.update(state["removed"])
        return reply.get("more", 0)

    def items(self) -> list[str]:
        return sorted({item for tag, item in self.added.items() if tag not in self.removed})

    def add(self, item: str) -> None:
        self.added[unique("tag")] = item

    def remove(self, item: str) -> None:
        self.removed |= {tag for tag, other in self.added.items() if other == item}

    def save(self) -> None:
        """Replace what this device has read or saved. A retry can add an equal sibling, which a merge absorbs."""
        added = {tag: item for tag, item in self.added.items() if tag not in self.removed}
        value = json.dumps({"added": added, "removed": sorted(self.removed)})
        self.context = self.client.call(
            "RF.SET", self.key, value, "CONTEXT", self.context, "EX", TTL_S, "RETURNCONTEXT"
        )

    def check_out(self) -> list[str]:
        """Remove and return the items that this device has seen. What another one adds meanwhile stays."""
        bought = self.items()
        self.removed.update(self.added)
        self.save()
        return bought


def main(client: Client) -> dict[str, Any]:
    key = unique("cart")
    cart = Cart(client, key)
    for item in "milk", "tea":  # The second save needs no read.
        cart.add(item)
        cart.save()

    phone, laptop = Cart(client, key), Cart(client, key)  # Neither device sees the other's update.
    phone.add("eggs")
    phone.remove("milk")
    phone.save()
    laptop.add("bread")
    laptop.save()

    till = Cart(client, key)
    bought = till.check_out()
    laptop.add("jam")  # The laptop still has milk, tea and bread, and saves them again.
    laptop.save()
    return {"siblings": till.siblings_count, "bought": bought, "left": Cart(client, key).items()}


if __name__ == "__main__":
    run(main, DATABASE)
