"""A small log-structured merge tree in the current directory.

A commit goes to the log and to the memtable. A flush turns the memtable into a table, and a compaction merges all tables.
Either takes effect when a new manifest is durable. After any OSError the caller must exit, and the next start recovers.
"""

import json
import os
import zlib

import manifest
from files import Corruption, numbers_of, read_checked, read_file, sync_directory, with_checksum, write_file
from logs import Log, log_class
from manifest import Manifest
from switches import Bug, Layout

# These limits are tiny, so that every rare step occurs within seconds.
RECORDS_PER_LOG = 40
LOGS_PER_TABLE = 2
TABLES_PER_COMPACTION = 4

PID_FILE = "store.pid"

# A padded number, a list of numbers, or None for a deleted key.
Value = str | list[int] | None
Entries = dict[str, Value]


class Store:
    def __init__(self, bug: Bug, layout: Layout) -> None:
        """Opens the store in the current directory. Creates the store, or recovers it from a crash."""
        self.bug = bug
        self.layout = layout
        self.memtable: Entries = {}
        self.needs_commit = False
        self.needs_flush = False
        # Name of an obsolete log that the next log overwrites.
        self.spare_log: str | None = None

        # Like most stores, this store has a log for its operator, which nothing syncs or reads.
        self.messages = os.open("messages.txt", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self.write_pid_file()

        self.manifest = self.open_manifest()
        self.tables = self.read_tables()
        self.remove_leftovers()

        self.sequence = self.manifest.sequence
        self.log = self.recover_logs()
        if layout is Layout.FLUSH_AT_START and self.memtable:
            self.flush(removes_logs_first=bug is Bug.CRASH_IN_RECOVERY)

    def get(self, key: str) -> Value:
        for entries in [self.memtable, *reversed(self.tables.values())]:
            if key in entries:
                return entries[key]
        return None

    def write(self, changes: Entries) -> None:
        """Applies the changes atomically. They are durable after the next `commit`."""
        if self.bug is Bug.TRANSACTION_NOT_ATOMIC:
            for key, value in changes.items():
                self.append({key: value})
        else:
            self.append(changes)
        self.memtable.update(changes)

        only_deletes = all(value is None for value in changes.values())
        if not (only_deletes and self.bug is Bug.DELETE_NOT_SYNCED):
            self.needs_commit = True

        if self.log.records >= RECORDS_PER_LOG:
            self.start_next_log()

    def commit(self) -> None:
        if self.needs_commit:
            self.log.commit()
            self.needs_commit = False

    def maintain(self) -> None:
        """Does the flush and the compaction that are due. All writes must be committed."""
        if self.needs_flush:
            self.flush()
            if len(self.tables) >= TABLES_PER_COMPACTION:
                self.compact()

    def say(self, message: str) -> None:
        os.write(self.messages, f"{message}\n".encode())

    def write_pid_file(self) -> None:
        if os.path.exists(PID_FILE):
            content = read_file(PID_FILE)
            if content.isdigit() or self.bug is Bug.EMPTY_PID_FILE:
                self.say(f"process {int(content)} did not shut down")
        write_file(PID_FILE, b"%d" % os.getpid(), os.O_CREAT | os.O_TRUNC, sync=False)

    def open_manifest(self) -> Manifest:
        if not os.path.exists(manifest.NAME):
            if numbers_of(".log"):
                raise Corruption(f"there are logs, but no {manifest.NAME}")
            Manifest(tables=[], first_log=1, sequence=0).create(self.bug)

        # A killed process may have left a manifest whose name is not durable, and the recovery is about to rely on it.
        sync_directory()
        return Manifest.read()

    def read_tables(self) -> dict[int, Entries]:
        if self.bug is not Bug.DELETES_COME_BACK:
            return {number: read_table(number) for number in self.manifest.tables}

        # Every complete table counts, also an input of a compaction that a crash has kept from being removed.
        tables = {}
        for number in numbers_of(".table"):
            try:
                tables[number] = read_table(number)
            except Corruption:
                self.say(f"table {number} is incomplete")
        return tables

    def remove_leftovers(self) -> None:
        if os.path.exists(manifest.TEMPORARY_NAME):
            os.unlink(manifest.TEMPORARY_NAME)
        if self.bug is not Bug.LEFTOVER_TABLE:
            self.remove_obsolete_tables()
        self.remove_logs_before(self.manifest.first_log)

    def recover_logs(self) -> Log:
        """Replays the logs into the memtable, and returns the log for new records."""
        numbers = [number for number in numbers_of(".log") if number >= self.manifest.first_log]
        self.log_number = max(numbers, default=self.manifest.first_log - 1)
        logs = [log_class(self.layout)(number, self.bug) for number in numbers]
        if self.bug is Bug.TENTH_LOG:
            logs.sort(key=lambda log: log.name)

        for log in logs:
            for payload in log.read():
                self.replay(payload)
        if self.bug is Bug.SEQUENCE_NUMBERS_REPEAT:
            self.sequence = self.manifest.sequence
        self.say(f"replayed {len(logs)} logs")

        # Only the last log can have records that are not durable, and clients are about to read those records.
        if logs and logs[-1].end > 0 and self.bug is not Bug.KILL_THEN_POWER_LOSS:
            logs[-1].repair()
            if self.layout is Layout.RESUMED:
                return logs[-1]
            logs[-1].close()
        return self.create_log()

    def replay(self, payload: bytes) -> None:
        if self.layout is Layout.COMPRESSED:
            payload = zlib.decompress(payload)
        sequence, changes = json.loads(payload)

        # A record with an old number is already in a table, or is left from an earlier use of a recycled log.
        if sequence > self.sequence or self.bug is Bug.STALE_RECORDS:
            self.memtable.update(changes)
            self.sequence = max(self.sequence, sequence)

    def append(self, changes: Entries) -> None:
        self.sequence += 1
        payload = json.dumps([self.sequence, changes]).encode()
        if self.layout is Layout.COMPRESSED:
            payload = zlib.compress(payload)
        self.log.append(payload)

    def start_next_log(self) -> None:
        # The caller's `commit` will reach only the new log.
        if self.bug not in (Bug.LAST_RECORD_NOT_SYNCED, Bug.LAST_COMPRESSED_RECORD_NOT_SYNCED):
            self.log.commit()
        self.log.close()

        self.log = self.create_log()
        self.needs_flush = self.log_number - self.manifest.first_log >= LOGS_PER_TABLE

    def create_log(self) -> Log:
        self.log_number += 1
        log = log_class(self.layout)(self.log_number, self.bug)
        log.create(self.spare_log)
        self.spare_log = None
        return log

    def flush(self, *, removes_logs_first: bool = False) -> None:
        if removes_logs_first:
            self.remove_logs_before(self.log_number)

        number = self.write_table(self.memtable)
        self.tables[number] = self.memtable
        self.memtable = {}
        self.needs_flush = False

        if self.bug is Bug.LOG_REMOVED_EARLY:
            self.remove_logs_before(self.log_number)
        self.install(Manifest(list(self.tables), self.log_number, self.sequence))
        self.say(f"flushed the memtable to table {number}")

    def compact(self) -> None:
        merged: Entries = {}
        for entries in self.tables.values():
            merged.update(entries)

        # No older table remains, so the deleted keys need no entries.
        live: Entries = {key: value for key, value in merged.items() if value is not None}
        number = self.write_table(live)
        self.tables = {number: live}

        self.install(Manifest([number], self.manifest.first_log, self.manifest.sequence))
        self.say(f"compacted all tables into table {number}")

    def write_table(self, entries: Entries) -> int:
        number = max(self.tables, default=0) + 1
        content = with_checksum(json.dumps(entries, sort_keys=True).encode())
        write_file(f"{number}.table", content, os.O_CREAT | os.O_EXCL, sync=self.bug is not Bug.TABLE_NOT_SYNCED)
        # The table's name must be durable before a manifest lists the table.
        sync_directory()
        return number

    def install(self, new: Manifest) -> None:
        """Makes a new manifest durable, and then removes the files that it has made obsolete."""
        new.replace(self.bug)
        self.manifest = new
        if self.bug is not Bug.REMOVAL_OVERTAKES_RENAME:
            sync_directory()

        self.remove_logs_before(new.first_log)
        self.remove_obsolete_tables()
        if self.bug is Bug.REMOVAL_OVERTAKES_RENAME:
            sync_directory()

    def remove_logs_before(self, first_kept: int) -> None:
        for extension in (".log", ".values"):
            for number in numbers_of(extension):
                name = f"{number}{extension}"
                if number >= first_kept or name == self.spare_log:
                    continue
                if self.layout is Layout.RECYCLED and self.spare_log is None:
                    self.spare_log = name
                else:
                    os.unlink(name)

    def remove_obsolete_tables(self) -> None:
        for number in reversed(numbers_of(".table")):
            if number not in self.tables:
                os.unlink(f"{number}.table")


def read_table(number: int) -> Entries:
    entries: Entries = json.loads(read_checked(f"{number}.table"))
    return entries
