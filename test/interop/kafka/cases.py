"""What the Python programs of this folder share: a JSON line for each case, and patience."""

import json
import sys
import time

TIME = 1_700_000_000_000
# Seconds: for what never comes, not for what is slow.
PATIENCE = 60


def tell(prefix, name, work):
    line = {"case": name}
    try:
        line["result"] = work()
    except Exception as error:  # the test shows it
        line["failure"] = f"{type(error).__name__}: {error}"
    print(json.dumps(line, ensure_ascii=False, default=str).replace(prefix, ""), flush=True)


def until(attempt, seconds=PATIENCE):
    """Calls it until it returns something true, and returns that."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        found = attempt()
        if found:
            return found
    raise TimeoutError("waited in vain")


def arguments():
    return sys.argv[1], sys.argv[2]
