#!/usr/bin/env python3
"""LevelDB under `ordeal crash`: `leveldb.py load COUNT` commits batches, and `leveldb.py verify` checks them."""

import os
import sys
from pathlib import Path

import plyvel  # type: ignore

# The smallest buffer that LevelDB accepts, so that a few batches start a new log and write a table.
WRITE_BUFFER = 64 * 1024


def value(order: int) -> bytes:
    return f"order {order};".encode() * 3000


def commit(db: plyvel.DB, order: int) -> None:
    with db.write_batch(sync=True) as batch:
        batch.put(f"order-{order}".encode(), value(order))
        batch.put(b"last", str(order).encode())


def load(count: int) -> None:
    db = plyvel.DB("db", create_if_missing=True, write_buffer_size=WRITE_BUFFER)
    for order in range(1, count + 1):
        commit(db, order)
        print(order, flush=True)
    db.compact_range()
    db.close()


def verify() -> None:
    acknowledged = len(Path(os.environ["ORDEAL_OUTPUT"]).read_text().split())
    db = plyvel.DB("db", create_if_missing=True)
    stored = dict(db)
    last = int(stored.pop(b"last", 0))
    if last < acknowledged:
        sys.exit(f"order {acknowledged} is lost")
    if stored != {f"order-{order}".encode(): value(order) for order in range(1, last + 1)}:
        sys.exit(f"the last order is {last}, but the database has {sorted(stored)}")
    commit(db, last + 1)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["load", count]:
            load(int(count))
        case ["verify"]:
            verify()
        case _:
            sys.exit("usage: leveldb.py load COUNT | verify")
