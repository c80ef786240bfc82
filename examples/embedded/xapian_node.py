"""Xapian as a node of Ordeal, with one document for each key: xapian_node.py DIRECTORY"""

import sys

import xapian  # type: ignore
from helper_verbs import greet, serve


class Transaction:
    def __init__(self, only_reads: bool) -> None:
        database.begin_transaction()
        self.is_open = True

    def get(self, key: str) -> bytes | None:
        for posting in database.postlist(key):
            return database.get_document(posting.docid).get_data()
        return None

    def put(self, key: str, stored: bytes) -> None:
        document = xapian.Document()
        document.add_boolean_term(key)
        document.set_data(stored)
        database.replace_document(key, document)

    def delete(self, key: str) -> None:
        database.delete_document(key)

    def commit(self) -> None:
        # A commit ends the transaction even if it fails.
        self.is_open = False
        database.commit_transaction()

    def close(self) -> None:
        if self.is_open:
            database.cancel_transaction()


greet()
database = xapian.WritableDatabase(sys.argv[1])
serve(Transaction, threads=1)
