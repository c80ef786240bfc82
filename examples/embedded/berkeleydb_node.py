"""Berkeley DB's transactional B-tree as a node of Ordeal: berkeleydb_node.py DIRECTORY"""

import sys

from bsddb3 import db  # type: ignore
from helper_verbs import greet, serve

SUBSYSTEMS = db.DB_INIT_TXN | db.DB_INIT_LOG | db.DB_INIT_LOCK | db.DB_INIT_MPOOL


class Transaction:
    def __init__(self, only_reads: bool) -> None:
        self.handle = environment.txn_begin()
        self.is_open = True

    def get(self, key: str) -> bytes | None:
        return items.get(key.encode(), txn=self.handle)

    def put(self, key: str, stored: bytes) -> None:
        items.put(key.encode(), stored, txn=self.handle)

    def delete(self, key: str) -> None:
        if self.get(key) is not None:
            items.delete(key.encode(), txn=self.handle)

    def commit(self) -> None:
        # A commit frees the handle even if it fails.
        self.is_open = False
        self.handle.commit()

    def close(self) -> None:
        if self.is_open:
            self.handle.abort()


settings = greet("checkpoint")
environment = db.DBEnv()
# Small logs make a start fast, and bring a new log often.
environment.set_lg_max(256 << 10)
environment.open(sys.argv[1], db.DB_CREATE | db.DB_RECOVER | db.DB_THREAD | SUBSYSTEMS)

items = db.DB(environment)
items.set_pagesize(int(settings["page_size"]))
items.set_flags(db.DB_CHKSUM)
items.open("store.db", db.DB_BTREE, db.DB_CREATE | db.DB_AUTO_COMMIT | db.DB_THREAD)
serve(Transaction, {"checkpoint": environment.txn_checkpoint}, threads=1)
