"""ZODB's FileStorage as a node of Ordeal: zodb_node.py FILE"""

import sys

import ZODB  # type: ignore
from helper_verbs import greet, serve


class Transaction:
    def __init__(self, only_reads: bool) -> None:
        self.connection = database.open()
        self.items = self.connection.root()

    def get(self, key: str) -> bytes | None:
        return self.items.get(key)

    def put(self, key: str, stored: bytes) -> None:
        self.items[key] = stored

    def delete(self, key: str) -> None:
        self.items.pop(key, None)

    def commit(self) -> None:
        self.connection.transaction_manager.commit()

    def close(self) -> None:
        self.connection.transaction_manager.abort()
        self.connection.close()


greet("pack")
database = ZODB.DB(sys.argv[1])
serve(Transaction, {"pack": database.pack}, threads=1)
