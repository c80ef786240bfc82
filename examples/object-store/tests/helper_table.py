"""A table of numbers in MinIO, written by the library that $LIBRARY names, and the check of its rows."""

import importlib
import os
import sys
from collections import Counter
from pathlib import Path

import pyarrow  # type: ignore

BUCKET = "example"
TABLE = f"s3://{BUCKET}/table"
OPTIONS = {
    "aws_endpoint": os.environ["AWS_ENDPOINT_URL"],
    "aws_region": os.environ["AWS_REGION"],
    "aws_access_key_id": os.environ["AWS_ACCESS_KEY_ID"],
    "aws_secret_access_key": os.environ["AWS_SECRET_ACCESS_KEY"],
    "allow_http": "true",
}
# All calls share a working directory, which no fault touches.
ACKNOWLEDGED = Path("acknowledged")

library = importlib.import_module(os.environ["LIBRARY"])
is_lance = library.__name__ == "lance"


def append(number: int) -> None:
    """Appends a row, and notes it once the library has acknowledged that."""
    row = pyarrow.table({"number": [number]})
    if is_lance:
        library.write_dataset(row, TABLE, mode="append", storage_options=OPTIONS)
    else:
        library.write_deltalake(TABLE, row, mode="append", storage_options=OPTIONS)

    with ACKNOWLEDGED.open("a") as notes:
        notes.write(f"{number}\n")


def read() -> list[int]:
    if is_lance:
        return library.dataset(TABLE, storage_options=OPTIONS).to_table()["number"].to_pylist()

    # After to_pyarrow_table(), a thread of pyarrow sometimes aborts the process as it exits.
    query = library.QueryBuilder().register("numbers", library.DeltaTable(TABLE, storage_options=OPTIONS))
    return pyarrow.table(query.execute("select number from numbers").read_all())["number"].to_pylist()


def check() -> None:
    """Exits with 1 if a row is there twice, or if an acknowledged one is missing."""
    acknowledged = {int(line) for line in ACKNOWLEDGED.read_text().split()}
    rows = Counter(read())

    if twice := [number for number, count in rows.items() if count > 1]:
        sys.exit(f"a row that was appended once is in the table twice: {twice[0]}")
    if lost := acknowledged - rows.keys():
        sys.exit(f"an acknowledged row is missing: {min(lost)}")
