"""A shopping cart in a `quorum` database: concurrent updates become siblings, and the reader merges them."""

import json

from client import run, unique

DATABASE = 15  # The cluster must have been created with `db.15.consistency = quorum`.


def as_map(reply):
    return dict(zip(reply[::2], reply[1::2]))


class Cart:
    """An observed-remove set. Each addition has a unique tag, and a removal names the tags that it has seen."""

    def __init__(self, client, key):
        self.client, self.key = client, key
        reply = as_map(client.call("RF.GET", key))
        self.context = reply["context"]
        siblings = [json.loads(as_map(sibling)["value"]) for sibling in reply["siblings"]]
        self.siblings_count = len(siblings)
        self.added = {tag: item for sibling in siblings for tag, item in sibling["added"].items()}
        self.removed = {tag for sibling in siblings for tag in sibling["removed"]}

    def items(self):
        return sorted({item for tag, item in self.added.items() if tag not in self.removed})

    def add(self, item):
        self.added[unique("tag")] = item

    def remove(self, item):
        self.removed |= {tag for tag, other in self.added.items() if other == item}

    def save(self):
        """Replace the siblings that were read. A retry can add an equal sibling, which the merge absorbs."""
        value = json.dumps({"added": self.added, "removed": sorted(self.removed)})
        self.client.call("RF.SET", self.key, value, "CONTEXT", self.context)


def main(client):
    key = unique("cart")
    cart = Cart(client, key)
    cart.add("milk")
    cart.add("tea")
    cart.save()

    phone, laptop = Cart(client, key), Cart(client, key)  # Neither device sees the other's update.
    phone.add("eggs")
    phone.remove("milk")
    phone.save()
    laptop.add("bread")
    laptop.save()

    merged = Cart(client, key)
    merged.save()
    return {"siblings": merged.siblings_count, "items": Cart(client, key).items()}


if __name__ == "__main__":
    run(main, DATABASE)
