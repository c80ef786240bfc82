#!/bin/sh
# DuckDB no longer opens a database if only the first 4 KiB of a checkpoint's metadata block have reached the disk.
# The script builds that file from copies before and after a checkpoint. Run it with duckdb in PATH.
# With CONTROL=1, the whole block of 256 KiB reaches the disk, and the test passes.
# Exit code: 1 if the failure shows, 0 if it does not, 2 if the set-up fails.
set -u
fail() {
    echo "The set-up failed."
    exit 2
}
dir=$(mktemp -d) || fail
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' HUP INT TERM
cd "$dir" || fail

duckdb --version || fail
duckdb a.db 'CREATE TABLE t (i INT); INSERT INTO t VALUES (1); CHECKPOINT' >/dev/null || fail
cp a.db torn.db || fail
duckdb a.db 'INSERT INTO t VALUES (2); CHECKPOINT' >/dev/null || fail

# The file has three headers of 4 KiB, which a checkpoint writes last. The first block follows them.
pages=1
[ -z "${CONTROL:-}" ] || pages=64
dd if=a.db of=torn.db bs=4096 skip=3 seek=3 count=$pages conv=notrunc status=none || fail

echo "expected: the database opens, with the row of its last complete checkpoint: 1"
happened=$(duckdb -csv -noheader torn.db 'SELECT i FROM t' 2>&1)
echo "happened: $happened" | head -n 1
case $happened in
    1) exit 0 ;;
    *'Corrupt database file'*) exit 1 ;;
    *) fail ;;
esac
