"""Ladybug as a node of Ordeal, with one node of the graph for each key: ladybug_node.py FILE"""

import sys
from contextlib import suppress
from typing import Any

import ladybug  # type: ignore
from helper_verbs import greet, serve


def run(statement: str, **parameters: str) -> list[Any]:
    return connection.execute(statement, parameters).get_all()


def checkpoint() -> None:
    run("CHECKPOINT")


class Transaction:
    def __init__(self, only_reads: bool) -> None:
        run("BEGIN TRANSACTION READ ONLY" if only_reads else "BEGIN TRANSACTION")

    def get(self, key: str) -> bytes | None:
        rows = run("MATCH (item:Item {name: $name}) RETURN item.content", name=key)
        return bytes.fromhex(rows[0][0]) if rows else None

    def put(self, key: str, stored: bytes) -> None:
        run("MERGE (item:Item {name: $name}) SET item.content = $content", name=key, content=stored.hex())

    def delete(self, key: str) -> None:
        run("MATCH (item:Item {name: $name}) DELETE item", name=key)

    def commit(self) -> None:
        run("COMMIT")

    def close(self) -> None:
        # A commit or an error may have ended the transaction already.
        with suppress(RuntimeError):
            run("ROLLBACK")


settings = greet("checkpoint")
database = ladybug.Database(
    sys.argv[1],
    # By default, Ladybug sizes these for the whole machine.
    buffer_pool_size=128 << 20,
    max_db_size=1 << 30,
    max_num_threads=1,
    throw_on_wal_replay_failure={"refuse": True, "discard": False}[settings["torn_log"]],
)
connection = ladybug.Connection(database)
run("CREATE NODE TABLE IF NOT EXISTS Item (name STRING PRIMARY KEY, content STRING)")
serve(Transaction, {"checkpoint": checkpoint}, threads=1)
