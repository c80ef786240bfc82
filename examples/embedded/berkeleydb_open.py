"""Recovers and opens a Berkeley DB database in the working directory, for `ordeal crash`."""

import os

from bsddb3 import db  # type: ignore

SUBSYSTEMS = db.DB_INIT_TXN | db.DB_INIT_LOG | db.DB_INIT_LOCK | db.DB_INIT_MPOOL

environment = db.DBEnv()
environment.set_lg_max(256 << 10)
# The sizes decide where the allocator's structures lie in the region file.
environment.set_lg_bsize(32 << 10)
environment.open(".", db.DB_CREATE | db.DB_RECOVER | SUBSYSTEMS)

items = db.DB(environment)
items.open("store.db", db.DB_BTREE, db.DB_CREATE | db.DB_AUTO_COMMIT)

# Without a close, the next call recovers an environment that was in use.
os._exit(0)
