"""File operations that the logs, the tables and the manifest share. All names are relative to the data directory."""

import os
import zlib

CHECKSUM_BYTES = 4


class Corruption(Exception):
    """The files are in a state that the store believes impossible."""


def read_file(name: str) -> bytes:
    with open(name, "rb") as file:
        return file.read()


def write_at(descriptor: int, data: bytes, offset: int) -> None:
    """Writes all of the data, also if the kernel takes only a part at a time."""
    while data:
        written = os.pwrite(descriptor, data, offset)
        data = data[written:]
        offset += written


def write_file(name: str, data: bytes, flags: int, *, sync: bool) -> None:
    descriptor = os.open(name, os.O_WRONLY | flags, 0o644)
    write_at(descriptor, data, 0)
    if sync:
        os.fsync(descriptor)
    os.close(descriptor)


def sync_path(name: str) -> None:
    descriptor = os.open(name, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def sync_directory() -> None:
    sync_path(".")


def numbers_of(extension: str) -> list[int]:
    """Returns the numbers of the files that are named like `7.log`, in ascending order."""
    stems = [name.removesuffix(extension) for name in os.listdir() if name.endswith(extension)]
    return sorted(int(stem) for stem in stems if stem.isdigit())


def with_checksum(content: bytes) -> bytes:
    return content + zlib.crc32(content).to_bytes(CHECKSUM_BYTES, "little")


def read_checked(name: str) -> bytes:
    """Returns the content of a file that ends with its checksum."""
    data = read_file(name)
    content = data[:-CHECKSUM_BYTES]
    if not content or with_checksum(content) != data:
        raise Corruption(f"{name} has a wrong checksum")
    return content
