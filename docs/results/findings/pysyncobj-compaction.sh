#!/bin/sh
# PySyncObj loses acknowledged writes if it is killed between a dump and the trimming of its journal. No power loss is needed.
# It needs python3 with the package pysyncobj. With CONTROL=1, the node trims its journal before the kill, and the test passes.
# Exit code: 1 if the failure shows, 0 if it does not, 2 if the set-up fails.
dir=$(mktemp -d) || exit 2
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' HUP INT TERM
cd "$dir" || exit 2

cat >node.py <<'END'
import os, signal, sys, time
from pysyncobj import SyncObj, SyncObjConf, replicated


class Slow:
    """Stands for a large state, whose dump takes some time."""

    def __reduce__(self):
        time.sleep(2)
        return Slow, ()


class Numbers(SyncObj):
    def __init__(self):
        conf = SyncObjConf(journalFile="journal", fullDumpFile="dump", autoTick=False)
        super().__init__("127.0.0.1:14321", [], conf)
        self.numbers = []
        self.slow = Slow()

    @replicated
    def add(self, number):
        self.numbers.append(number)


def write(number):
    errors = []
    node.add(number, callback=lambda _, error: errors.append(error))
    while not errors:
        node.doTick(0.01)
    assert errors == [0]


node = Numbers()
if sys.argv[1] == "write":
    write(1)
    node.forceLogCompaction()
    node.doTick(0.01)
    write(2)
    assert not os.path.exists("dump")
    open("acknowledged", "w").close()

    while not os.path.exists("dump"):
        time.sleep(0.01)
    for _ in range(100 if os.environ.get("CONTROL") else 0):
        node.doTick(0.01)
    os.kill(os.getpid(), signal.SIGKILL)

write(3)
print("Expected: [1, 2, 3], because the writes of 1 and 2 were acknowledged before the kill.")
print(f"Found: {node.numbers}")
sys.exit(0 if node.numbers == [1, 2, 3] else 99)
END

timeout 60 python3 node.py write
[ -e acknowledged ] && timeout 60 python3 node.py read
case $? in 0) exit 0 ;; 99) exit 1 ;; esac
echo "The set-up failed."
exit 2
