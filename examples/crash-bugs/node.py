"""The store as a node of Ordeal: python3 node.py DIRECTORY BUG LAYOUT"""

import json
import os
import select
import sys
import time

from files import Corruption
from store import Store
from switches import LAYOUT_OF_BUG, Bug, Layout
from verbs import VERBS, Transaction

# Time for which a group commit waits for further requests.
GROUP_SECONDS = 0.02


class Requests:
    """The lines of the standard input. Python's own buffer would hide lines from `select`."""

    def __init__(self) -> None:
        self.buffer = b""

    def next(self) -> bytes:
        while b"\n" not in self.buffer:
            received = os.read(0, 1 << 16)
            if not received:
                sys.exit(0)
            self.buffer += received
        line, _, self.buffer = self.buffer.partition(b"\n")
        return line

    def arrives_before(self, deadline: float) -> bool:
        seconds = deadline - time.monotonic()
        return seconds > 0 and bool(self.buffer or select.select([0], [], [], seconds)[0])


def send(message: object) -> None:
    print(json.dumps(message), flush=True)


def serve_group(store: Store, requests: Requests) -> None:
    """Serves requests that share one commit. In most layouts, a group is a single request."""
    held_answers = []
    deadline = None

    while True:
        request = json.loads(requests.next())
        transaction = Transaction(store, request.get("value_size", 0))
        answer = transaction.run(request)
        if transaction.changes:
            store.write(transaction.changes)

        # A read may have seen an earlier write of this group, so its answer must wait for the commit too.
        if store.bug is Bug.READ_BEFORE_SYNC and not transaction.changes:
            send(answer)
        else:
            held_answers.append(answer)

        deadline = deadline or time.monotonic() + GROUP_SECONDS
        waits = store.layout is Layout.GROUP_COMMIT and store.needs_commit
        if not (waits and requests.arrives_before(deadline)):
            break

    store.commit()
    for answer in held_answers:
        send(answer)


def parse_switches(bug_name: str, layout_name: str) -> tuple[Bug, Layout]:
    for switches, name in ((Bug, bug_name), (Layout, layout_name)):
        choices = [switch.value for switch in switches]
        if name not in choices:
            print(f"FATAL: {name} is no {switches.__name__.lower()}: choose from {', '.join(choices)}", file=sys.stderr)
            sys.exit(64)

    bug = Bug(bug_name)
    return bug, LAYOUT_OF_BUG.get(bug, Layout(layout_name))


def main() -> None:
    directory, bug_name, layout_name = sys.argv[1:]
    bug, layout = parse_switches(bug_name, layout_name)

    requests = Requests()
    requests.next()
    send({"protocol": 1, "verbs": VERBS, "pads_values": True})

    os.chdir(directory)
    try:
        store = Store(bug, layout)
        while True:
            serve_group(store, requests)
            store.maintain()
    except (OSError, ValueError, Corruption) as error:
        # After a failed write or fsync, only a recovery can tell what the files hold.
        sys.exit(f"FATAL: {type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
