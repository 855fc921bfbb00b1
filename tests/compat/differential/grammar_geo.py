"""Scenario for geospatial commands, also near the poles and the antimeridian."""

import random

from tests.compat.differential.reference import VALKEY_9

SIZES = [2, 40, 1500]
STEPS = 100
BATCH = 500
LATITUDE_MAX = 85.05112878
UNITS = {"m": 1, "km": 1000, "ft": 0.3048, "mi": 1609.34}
METRES_PER_DEGREE = 111000


def maybe(*words):
    return list(words) if random.random() < 0.4 else []


class Region:
    """Draws positions around one point, and commands for a key whose members lie there."""

    def __init__(self):
        self.longitude = random.choice([random.uniform(-180, 180), 0, 180])
        self.latitude = random.choice([random.uniform(-85, 85), random.uniform(-85, 85), 0, 84, -84])
        self.degrees = random.choice([0.001, 0.1, 5, 180])
        self.size = random.choice(SIZES)

    def point(self):
        latitude = self.latitude + random.uniform(-1, 1) * self.degrees
        if abs(latitude) > LATITUDE_MAX:
            latitude = random.uniform(-LATITUDE_MAX, LATITUDE_MAX)
        return [(self.longitude + random.uniform(-1, 1) * self.degrees + 180) % 360 - 180, latitude]

    def member(self):
        return f"place{random.randrange(self.size + 1)}"

    def lengths(self, count):
        """Return `count` lengths and their unit."""
        unit = random.choice(list(UNITS))
        return [self.degrees * METRES_PER_DEGREE / UNITS[unit] * 2 ** random.uniform(-6, 2) for _ in range(count)] + [
            unit
        ]

    def has_ties(self):
        """Return whether members are likely to be at the same distance. Redis then picks any of the nearest ones."""
        return self.degrees < 0.1

    def search(self):
        first_found = ["ANY"] if self.has_ties() else maybe("ANY")
        order = maybe(random.choice(["ASC", "DESC"])) + maybe("COUNT", random.choice([1, 5, 100]), *first_found)
        details = maybe("WITHDIST") + maybe("WITHHASH") + maybe("WITHCOORD")
        center = random.choice([["FROMMEMBER", self.member()], ["FROMLONLAT", *self.point()]])
        shape = random.choice([["BYRADIUS", *self.lengths(1)], ["BYBOX", *self.lengths(2)]])
        name = "GEORADIUSBYMEMBER" if center[0] == "FROMMEMBER" else "GEORADIUS"
        circle = ["places", *center[1:], *self.lengths(1), *order]
        return random.choice(
            [
                ["GEOSEARCH", "places", *center, *shape, *order, *details],
                ["GEOSEARCHSTORE", "found", "places", *center, *shape, *order, *maybe("STOREDIST")],
                [name + random.choice(["", "_RO"]), *circle, *details],
                [name, *circle, random.choice(["STORE", "STOREDIST"]), "found"],
            ]
        )

    def polygon_search(self):
        count = random.randint(3, 8)
        polygon = ["BYPOLYGON", count, *[angle for _ in range(count) for angle in self.point()]]
        if max(polygon[2::2]) - min(polygon[2::2]) >= 180:  # Valkey misses members of so wide a polygon.
            return self.search()
        order = maybe(random.choice(["ASC", "DESC"])) + (
            [] if self.has_ties() else maybe("COUNT", random.choice([1, 5, 100]))
        )
        return random.choice(
            [
                ["GEOSEARCH", "places", *polygon, *order, *maybe("WITHDIST"), *maybe("WITHCOORD")],
                ["GEOSEARCHSTORE", "found", "places", *polygon, *order, *maybe("STOREDIST")],
            ]
        )

    def other(self):
        return random.choice(
            [
                ["GEOADD", "places", *maybe(random.choice(["NX", "XX"])), *maybe("CH"), *self.point(), self.member()],
                ["GEODIST", "places", self.member(), self.member(), *maybe(random.choice(list(UNITS)))],
                [random.choice(["GEOPOS", "GEOHASH"]), "places", self.member(), self.member()],
                ["ZRANGE", "found", 0, -1, "WITHSCORES"],
            ]
        )


def scenario(pair):
    region = Region()
    for first in range(0, region.size, BATCH):
        numbers = range(first, min(first + BATCH, region.size))
        pair.same("GEOADD", "places", *[word for number in numbers for word in (*region.point(), f"place{number}")])
    kinds = [region.search, region.other] + [region.polygon_search] * (pair.server == VALKEY_9)
    for _ in range(STEPS):
        pair.same(*random.choice(kinds)())
