"""SQLite as a node of Ordeal: python3 sqlite.py FILE [--PRAGMA=VALUE]..."""
import hashlib
import json
import sqlite3
import sys
import threading
from contextlib import nullcontext
from typing import Any

THREADS = 4
TORN = -999999999999
VERBS = ["read", "write", "cas", "delete", "scan", "txn", "transfer"]


def filler(text: str, size: int) -> bytes:
    return hashlib.shake_128(f"{text} {size}".encode()).digest(size)


def decode(text: str, size: int, stored: bytes) -> Any:
    return json.loads(text) if stored == filler(text, size) else TORN


def get(db: sqlite3.Connection, key: str) -> Any:
    rows = db.execute("SELECT value, size, filler FROM items WHERE key = ?", [key]).fetchall()
    return decode(*rows[0]) if rows else None


def scan(db: sqlite3.Connection, first: str, end: str) -> list[list[Any]]:
    rows = db.execute("SELECT * FROM items WHERE key >= ? AND key < ? ORDER BY key", [first, end])
    return [[key, decode(*stored)] for key, *stored in rows]


def put(db: sqlite3.Connection, key: str, value: Any, size: int = 0) -> None:
    text = json.dumps(value)
    db.execute("REPLACE INTO items VALUES (?, ?, ?, ?)", [key, text, size, filler(text, size)])


def act(db: sqlite3.Connection, request: dict[str, Any]) -> dict[str, Any]:
    verb = request["f"]
    key = request.get("key", "")
    size = request["value_size"]

    if verb == "read":
        return {"value": get(db, key)}
    if verb == "scan":
        return {"rows": scan(db, request["from"], request["to"])}
    if verb == "write":
        put(db, key, request["value"], size)
    elif verb == "delete":
        db.execute("DELETE FROM items WHERE key = ?", [key])
    elif verb == "cas":
        current = get(db, key)
        if current != request["old"]:
            return {"type": "mismatch", "current": current}
        put(db, key, request["new"], size)
    elif verb == "transfer":
        for account, sign in (request["from"], -1), (request["to"], 1):
            put(db, account, (get(db, account) or 0) + sign * request["amount"])
    else:
        for step in request["txn"]:
            kind, key, value = step
            if kind == "r":
                step[2] = get(db, key)
            elif kind == "scan":
                step[2] = scan(db, key, value)
            elif kind == "w":
                put(db, key, value, size)
            else:
                put(db, key, (get(db, key) or []) + [value])
        return {"txn": request["txn"]}
    return {}


def answer(db: sqlite3.Connection, request: dict[str, Any]) -> dict[str, Any]:
    kinds = {step[0] for step in request.get("txn", [])} or {request["f"]}
    only_reads = kinds <= {"read", "r", "scan"}

    # SQLite polls for its locks, so a connection could starve. Only with a WAL do readers never wait for the writer.
    with nullcontext() if only_reads and has_wal else turn:
        outcome = "fail"
        try:
            with db:
                db.execute("BEGIN" if only_reads else "BEGIN IMMEDIATE")
                result = act(db, request)
                # A commit that reports an error may have happened all the same.
                outcome = "info"
            return {"type": "ok", **result}
        except Exception as error:
            sys.stderr.write(f"ERROR: {error}\n")
            return {"type": outcome, "error": str(error)}


def serve(db: sqlite3.Connection) -> None:
    while line := receive():
        request = json.loads(line)
        send({"id": request["id"], **answer(db, request)})


def receive() -> str:
    with reading:
        return sys.stdin.readline()


def send(message: dict[str, Any]) -> None:
    with printing:
        print(json.dumps(message), flush=True)


def connect() -> sqlite3.Connection:
    db = sqlite3.connect(sys.argv[1], isolation_level=None, check_same_thread=False)
    for flag in sys.argv[2:]:
        name, value = flag.lstrip("-").split("=", 1)
        db.execute(f"PRAGMA {name} = {value}").fetchall()
    db.execute("CREATE TABLE IF NOT EXISTS items (key TEXT PRIMARY KEY, value TEXT, size INTEGER, filler BLOB)")
    return db


# SQLite ignores a value that it does not know, and the test would then be another one.
for pragma, choices in {
    "--journal_mode": ["WAL", "DELETE", "TRUNCATE", "PERSIST", "MEMORY", "OFF"],
    "--synchronous": ["EXTRA", "FULL", "NORMAL", "OFF"],
}.items():
    for given in sys.argv[2:]:
        if given.startswith(pragma) and given.partition("=")[2].upper() not in choices:
            sys.exit(f"FATAL: {given} is unknown: choose from {', '.join(choices)}")

turn = threading.Lock()
reading = threading.Lock()
printing = threading.Lock()
receive()
send({"protocol": 1, "verbs": VERBS, "pads_values": True})

connections = [connect() for _ in range(THREADS)]
has_wal = connections[0].execute("PRAGMA journal_mode").fetchall() == [("wal",)]
for connection in connections:
    threading.Thread(target=serve, args=[connection]).start()
