"""The manifest, which says which tables and logs hold the store's data."""

import json
import os

from files import CHECKSUM_BYTES, read_checked, sync_path, with_checksum, write_file
from switches import Bug

NAME = "MANIFEST"
TEMPORARY_NAME = "MANIFEST.tmp"
# The file is one page, with the checksum at its end.
SIZE = 4096


class Manifest:
    def __init__(self, tables: list[int], first_log: int, sequence: int) -> None:
        # Numbers of the tables, the oldest first.
        self.tables = tables
        # Logs with lower numbers are obsolete.
        self.first_log = first_log
        # The tables have all records up to this sequence number.
        self.sequence = sequence

    @staticmethod
    def read() -> "Manifest":
        return Manifest(**json.loads(read_checked(NAME)))

    def encode(self) -> bytes:
        return with_checksum(json.dumps(vars(self)).encode().ljust(SIZE - CHECKSUM_BYTES))

    def create(self, bug: Bug) -> None:
        """Writes the first manifest of a store. The caller syncs the directory."""
        if bug is Bug.CRASH_IN_FIRST_START:
            write_file(NAME, self.encode(), os.O_CREAT, sync=True)
        else:
            self.replace_atomically()

    def replace(self, bug: Bug) -> None:
        """Replaces the manifest in the directory. The caller syncs the directory."""
        if bug is Bug.MANIFEST_TRUNCATED:
            write_file(NAME, self.encode(), os.O_TRUNC, sync=True)
        elif bug is Bug.PAGE_TORN_IN_PLACE:
            write_file(NAME, self.encode(), 0, sync=True)
        elif bug is Bug.MANIFEST_NOT_SYNCED:
            self.replace_atomically(sync=False)
        elif bug is Bug.SYNC_AFTER_RENAME:
            self.replace_atomically(sync=False)
            sync_path(NAME)
        else:
            self.replace_atomically()

    def replace_atomically(self, *, sync: bool = True) -> None:
        write_file(TEMPORARY_NAME, self.encode(), os.O_CREAT | os.O_TRUNC, sync=sync)
        os.rename(TEMPORARY_NAME, NAME)
