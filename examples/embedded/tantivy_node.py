"""tantivy as a node of Ordeal, with one document for each key: tantivy_node.py DIRECTORY"""

import sys

import tantivy  # type: ignore
from helper_verbs import greet, serve


class Transaction:
    """Keeps its changes until the commit, because a search sees only what is committed."""

    def __init__(self, only_reads: bool) -> None:
        self.changes: dict[str, bytes | None] = {}

    def get(self, key: str) -> bytes | None:
        if key in self.changes:
            return self.changes[key]

        searcher = index.searcher()
        hits = searcher.search(tantivy.Query.term_query(schema, "key", key)).hits
        if len(hits) > 1:
            raise RuntimeError(f"a key has several documents: {key}")
        return searcher.doc(hits[0][1]).get_first("value") if hits else None

    def put(self, key: str, stored: bytes) -> None:
        self.changes[key] = stored

    def delete(self, key: str) -> None:
        self.changes[key] = None

    def commit(self) -> None:
        for key, stored in self.changes.items():
            writer.delete_documents_by_term("key", key)
            if stored is not None:
                document = tantivy.Document(key=key)
                document.add_bytes("value", stored)
                writer.add_document(document)
        writer.commit()
        index.reload()

    def close(self) -> None:
        self.changes.clear()


greet()
fields = tantivy.SchemaBuilder()
fields.add_text_field("key", tokenizer_name="raw")
fields.add_bytes_field("value", stored=True)
schema = fields.build()

index = tantivy.Index(schema, sys.argv[1])
index.config_reader("manual")
writer = index.writer(num_threads=1)
serve(Transaction, threads=1)
