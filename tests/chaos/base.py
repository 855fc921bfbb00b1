"""Re-exports the helpers shared with the end-to-end tests: assertions, polling and RESP parsing."""

import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.normpath(os.path.join(HERE, "..", ".."))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))

# pylint: disable=unused-import,wrong-import-position
from cluster import (LOG_ALARMS, Error, Failed, Reader, check, count, encode, fields,  # noqa: E402,F401
                     read_text, shown, tail, wait_until)
