#!/bin/sh
# A replaced PySyncObj leader acknowledges a write that no other node has, while it receives a snapshot. No node crashes.
# It needs python3 with the package pysyncobj. With CONTROL=1, the old leader needs no snapshot, and the test passes.
# Exit code: 1 if the failure shows, 0 if it does not, 2 if the set-up fails.
timeout 60 python3 - <<'END'
import os, sys, time
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from pysyncobj.transport import Transport

inboxes = {name: [] for name in "abc"}
cut_off = set()


class Link(Transport):
    """Delivers messages in their order, one in each tick, unless a node is cut off."""

    def __init__(self, name):
        super().__init__(None, None, None)
        self.name = name

    def send(self, node, message):
        if not cut_off & {self.name, node.id}:
            inboxes[node.id].append((Node(self.name), message))
        return True


class Numbers(SyncObj):
    def __init__(self, name):
        link = Link(name)
        others = [Node(other) for other in inboxes if other != name]
        super().__init__(Node(name), others, SyncObjConf(autoTick=False), nodeClass=Node, transport=link)
        for other in others:
            link._onNodeConnected(other)
        links[name] = link
        self.numbers = []

    @replicated
    def add(self, number):
        self.numbers.append(number)


def run(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for name, node in nodes.items():
            if inboxes[name]:
                links[name]._onMessageReceived(*inboxes[name].pop(0))
            node.doTick(0.001)


def leader():
    return next(name for name, node in nodes.items() if name not in cut_off and node._isLeader())


links = {}
nodes = {name: Numbers(name) for name in inboxes}
run(4)
old = leader()
cut_off.add(old)
replies = []
nodes[old].add(1, callback=lambda _, error: replies.append(error))
run(4)

new = leader()
for number in (2, 3, 4):
    nodes[new].add(number)
run(1)
if not os.environ.get("CONTROL"):
    nodes[new].forceLogCompaction()
run(1)
assert replies == []
cut_off.clear()
run(2)

is_acknowledged = replies == [FAIL_REASON.SUCCESS]
print("Expected: the write of 1 is not acknowledged, or all nodes have it.")
print(f"Found: acknowledged is {is_acknowledged}, and the nodes have {[node.numbers for node in nodes.values()]}.")
sys.exit(99 if is_acknowledged and 1 not in nodes[new].numbers else 0)
END
case $? in 0) exit 0 ;; 99) exit 1 ;; esac
echo "The set-up failed."
exit 2
