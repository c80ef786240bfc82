"""The write-ahead log, in four formats."""

import mmap
import os
import struct
import time
import zlib

from files import Corruption, read_file, sync_directory, write_at
from switches import Bug, Layout

MAGIC = b"crashlog"
# The magic, and the number of the log.
LOG_HEADER = struct.Struct("<8sQ")
# The checksum and the length of the payload.
RECORD_HEADER = struct.Struct("<II")
LARGEST_PAYLOAD = 1 << 24
PAGE = 4096


class Log:
    """A header, and then records. The log ends at the first invalid record."""

    # Offset of the first record.
    START = LOG_HEADER.size

    def __init__(self, number: int, bug: Bug) -> None:
        self.name = f"{number}.log"
        self.header = LOG_HEADER.pack(MAGIC, number)
        self.bug = bug
        self.descriptor = -1
        # Offset of the next record. It stays 0 for a file without a header.
        self.end = 0
        self.records = 0

    def create(self, recycled: str | None) -> None:
        """Creates a durable, empty log. It takes over the file with the name `recycled`, if there is such a name."""
        if recycled:
            os.rename(recycled, self.name)
        self.descriptor = os.open(self.name, os.O_RDWR | os.O_CREAT, 0o644)
        self.end = self.START
        self.format()

        os.fsync(self.descriptor)
        if self.bug is not Bug.DIRECTORY_NOT_SYNCED:
            sync_directory()

    def format(self) -> None:
        write_at(self.descriptor, self.header, 0)

    def append(self, payload: bytes) -> None:
        record = RECORD_HEADER.pack(zlib.crc32(payload), len(payload)) + payload
        self.write(record, self.end)
        self.end += len(record)
        self.records += 1

    def write(self, data: bytes, offset: int) -> None:
        write_at(self.descriptor, data, offset)

    def commit(self) -> None:
        """Makes the appended records durable."""
        self.sync()

    def sync(self) -> None:
        try:
            os.fdatasync(self.descriptor)
        except OSError:
            if self.bug is not Bug.FAILED_SYNC_RETRIED:
                raise
            # Linux has marked the pages as clean, so the second call succeeds without writing them.
            time.sleep(0.01)
            os.fdatasync(self.descriptor)

    def close(self) -> None:
        os.close(self.descriptor)

    def read(self) -> list[bytes]:
        """Returns the payloads of the valid records."""
        data = read_file(self.name)
        if data.startswith(self.header):
            return self.parse(data)

        # A crash has interrupted `create`, so the log never had a record.
        if self.bug is Bug.LOG_WITHOUT_HEADER:
            raise Corruption(f"{self.name} has no header")
        return []

    def parse(self, data: bytes) -> list[bytes]:
        payloads = []
        self.end = self.START
        while (payload := self.payload_at(data, self.end)) is not None:
            payloads.append(payload)
            self.end += RECORD_HEADER.size + len(payload)
        self.records = len(payloads)
        return payloads

    def payload_at(self, data: bytes, offset: int) -> bytes | None:
        start = offset + RECORD_HEADER.size
        if start > len(data):
            return None
        checksum, length = RECORD_HEADER.unpack_from(data, offset)

        # The checksum of no bytes is 0, so zeros look like a valid record.
        if length == 0 and self.bug is not Bug.TAIL_OF_ZEROS:
            return None

        if length > LARGEST_PAYLOAD:
            if self.bug is Bug.TAIL_OF_GARBAGE:
                raise Corruption(f"{self.name} has a record of an impossible length")
            return None

        payload = data[start : start + length]
        if len(payload) < length or zlib.crc32(payload) != checksum:
            if self.bug is Bug.TORN_TAIL_REFUSED:
                raise Corruption(f"{self.name} has a damaged record")
            return None
        return payload

    def repair(self) -> None:
        """Opens a log that `read` has read, cuts off its invalid tail, and makes the rest durable."""
        data = read_file(self.name)
        if self.bug is Bug.APPEND_BEHIND_TORN_TAIL:
            self.end = max(self.end, len(data.rstrip(b"\0")))

        self.descriptor = os.open(self.name, os.O_RDWR)
        os.ftruncate(self.descriptor, self.end)
        # After a failed fsync, records may exist only in clean pages of the cache. A write makes those pages dirty again.
        write_at(self.descriptor, data[: self.end], 0)
        os.fsync(self.descriptor)


class CountedLog(Log):
    """A log in reserved space. Its first page says where the committed records end, and all of them must be valid."""

    START = PAGE
    RESERVED_BYTES = 8 * PAGE
    COMMITTED_END = struct.Struct("<Q")

    def format(self) -> None:
        os.posix_fallocate(self.descriptor, 0, self.RESERVED_BYTES)
        write_at(self.descriptor, self.header + self.COMMITTED_END.pack(self.end), 0)

    def commit(self) -> None:
        # The kernel writes dirty pages in any order, so the records must be durable before the header counts them.
        if self.bug not in (Bug.HEADER_SHARES_SYNC, Bug.HEADER_SHARES_MSYNC):
            self.sync()
        self.write(self.COMMITTED_END.pack(self.end), LOG_HEADER.size)
        self.sync()

    def parse(self, data: bytes) -> list[bytes]:
        stored = data[LOG_HEADER.size : LOG_HEADER.size + self.COMMITTED_END.size]
        committed_end = int.from_bytes(stored, "little")

        payloads = super().parse(data[:committed_end])
        if self.end < committed_end:
            raise Corruption(f"{self.name} has a damaged record before its committed end")
        return payloads


class MappedLog(CountedLog):
    """A counted log that is written through a memory map."""

    def format(self) -> None:
        super().format()
        self.map = mmap.mmap(self.descriptor, 0)

    def write(self, data: bytes, offset: int) -> None:
        end = offset + len(data)
        if end > len(self.map):
            self.map.close()
            os.posix_fallocate(self.descriptor, 0, end + self.RESERVED_BYTES)
            self.map = mmap.mmap(self.descriptor, 0)
        self.map[offset:end] = data

    def sync(self) -> None:
        if self.bug is not Bug.MAP_WITHOUT_MSYNC:
            self.map.flush()

    def close(self) -> None:
        # A log that was opened for its repair has no map.
        if hasattr(self, "map"):
            self.map.close()
        super().close()


class PointerLog(Log):
    """A log whose records point into a second file, which has the payloads."""

    # The offset, the length and the checksum of a payload.
    POINTER = struct.Struct("<QII")

    def __init__(self, number: int, bug: Bug) -> None:
        super().__init__(number, bug)
        self.values_name = f"{number}.values"
        self.values_descriptor = -1
        self.values_end = 0

    def create(self, recycled: str | None) -> None:
        self.values_descriptor = os.open(self.values_name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        super().create(recycled)

    def append(self, payload: bytes) -> None:
        write_at(self.values_descriptor, payload, self.values_end)
        # The kernel may write the pointer back at any time, so the value must be durable before the pointer exists.
        if self.bug is not Bug.POINTER_OVERTAKES_VALUE:
            os.fdatasync(self.values_descriptor)

        super().append(self.POINTER.pack(self.values_end, len(payload), zlib.crc32(payload)))
        self.values_end += len(payload)

    def commit(self) -> None:
        if self.bug is Bug.POINTER_OVERTAKES_VALUE:
            os.fdatasync(self.values_descriptor)
        super().commit()

    def close(self) -> None:
        # A log that was opened for its repair has not opened its values.
        if self.values_descriptor >= 0:
            os.close(self.values_descriptor)
        super().close()

    def parse(self, data: bytes) -> list[bytes]:
        pointers = super().parse(data)
        values = read_file(self.values_name) if pointers else b""

        payloads = []
        for pointer in pointers:
            offset, length, checksum = self.POINTER.unpack(pointer)
            payload = values[offset : offset + length]
            if zlib.crc32(payload) != checksum:
                raise Corruption(f"{self.name} points at a damaged value in {self.values_name}")
            payloads.append(payload)
        return payloads


def log_class(layout: Layout) -> type[Log]:
    special: dict[Layout, type[Log]] = {
        Layout.COUNTED: CountedLog,
        Layout.MAPPED: MappedLog,
        Layout.VALUE_LOG: PointerLog,
    }
    return special.get(layout, Log)
