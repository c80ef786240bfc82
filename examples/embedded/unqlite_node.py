"""UnQLite as a node of Ordeal: unqlite_node.py FILE"""

import sys

import unqlite  # type: ignore
from helper_verbs import greet, serve


class Transaction:
    def __init__(self, only_reads: bool) -> None:
        self.has_changes = False

    def get(self, key: str) -> bytes | None:
        return database.fetch(key) if database.exists(key) else None

    def put(self, key: str, stored: bytes) -> None:
        # The first change begins a transaction.
        self.has_changes = True
        database.store(key, stored)

    def delete(self, key: str) -> None:
        if database.exists(key):
            self.has_changes = True
            database.delete(key)

    def commit(self) -> None:
        database.commit()
        self.has_changes = False

    def close(self) -> None:
        if self.has_changes:
            database.rollback()


greet()
database = unqlite.UnQLite(sys.argv[1])
# UnQLite opens its file, and rolls back its journal, only at the first access.
database.exists("any")
serve(Transaction, threads=1)
