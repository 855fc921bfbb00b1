"""The servers with which Ringfort is compared."""

import re
import shutil

from chaos.support.checks import Failed
from chaos.support.processes import run

REDIS_7, VALKEY_9, REDIS_8 = "Redis 7.0", "Valkey 9", "Redis 8"  # The sections of accepted.txt.
BANNERS = {
    r"Redis server v=7\.0\.": REDIS_7,
    r"Valkey server v=9\.": VALKEY_9,
    r"Redis server v=8\.([4-9]|\d\d)\.": REDIS_8,
}


def name_of(program):
    """Return which server `program` is, or None. Valkey also installs itself as redis-server."""
    banner = run([program, "--version"])
    return next((name for pattern, name in BANNERS.items() if re.match(pattern, banner)), None)


def find(program=None):
    """Return {name: program} for `program`, or for the known servers on the PATH."""
    programs = [program] if program else filter(shutil.which, ["redis-server", "valkey-server"])
    found = {name_of(one): one for one in programs}
    found.pop(None, None)
    if not found:
        raise Failed(f"{program or 'the PATH'} has none of these servers: {', '.join(BANNERS.values())}")
    return found
