"""Records of the transactional workloads (a lock, unique ids and a bank), and their checks.

The checks are pure functions of the records, so alarms.py can run falsified records through them.
"""

ACCOUNTS = 6


class Transactions:
    """What the clients of one run have observed. Clients only append to the lists."""

    def __init__(self, prefix):
        self.lock_key = f"{prefix}lock"
        self.id_key = f"{prefix}id"
        self.accounts = [f"{prefix}account:{number}" for number in range(ACCOUNTS)]
        self.holds = []  # (acquired ns, release sent ns, client). The lock has no TTL.
        self.ids = []  # (id, invoked ns, answered ns)
        self.totals = []  # (sum of all accounts, node name, invoked ns). A missing account counts as 0.

    def keys(self):
        """Return the keys of the three workloads."""
        return [self.lock_key, self.id_key, *self.accounts]


def check_holds(holds, finding):
    """No two clients may hold the lock at the same time."""
    finding.looked += len(holds)
    ordered = sorted(holds)
    for earlier, later in zip(ordered, ordered[1:]):
        if later[0] < earlier[1]:
            finding.object(
                f"client {later[2]} acquired the lock while client {earlier[2]} held it", *earlier[:2], later[0]
            )


def check_ids(ids, finding):
    """Ids must be unique, and must increase in real time."""
    finding.looked += len(ids)
    ordered = sorted(ids)
    latest_invocation = 0
    for index, (number, invoked, answered) in enumerate(ordered):
        if index > 0 and number == ordered[index - 1][0]:
            finding.object(f"INCR returned {number} twice", ordered[index - 1][1], invoked)
        elif answered < latest_invocation:
            finding.object(
                f"INCR returned {number} before a call began that returned a lower id", invoked, latest_invocation
            )
        latest_invocation = max(latest_invocation, invoked)


def check_totals(totals, finding):
    """Transfers keep the sum of all accounts at zero."""
    finding.looked += len(totals)
    for total, node, invoked in totals:
        if total != 0:
            finding.object(f"MGET through {node} returned the total {total}", invoked)


def total_of(balances):
    """Return the sum of an MGET reply."""
    return sum(int(balance or 0) for balance in balances)
