"""The result of one check of a run."""

SHOWN_MAX = 5


class Finding:
    """The result of one check: its description, the number of items checked, and the violations."""

    def __init__(self, message):
        self.message = message
        self.looked = 0
        self.objections = []

    def object(self, message):
        self.objections.append(message)

    def is_passed(self):
        """A check passes only if it examined at least one item."""
        return self.looked > 0 and not self.objections

    def lines(self):
        verdict = "ok" if self.is_passed() else "FAILED" if self.looked else "FAILED: nothing was checked"
        yield f"{verdict:6} {self.message}: {self.looked} checked, {len(self.objections)} violations"
        for objection in self.objections[:SHOWN_MAX]:
            yield "       " + objection.replace("\n", "\n       ")
