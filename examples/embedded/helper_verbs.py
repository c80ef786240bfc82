"""Ordeal's verbs on any store that has transactions over keys and bytes. A node calls greet(), opens it, and serve()."""

import hashlib
import json
import sys
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any, Protocol

THREADS = 4
TORN = -999999999999
VERBS = ["read", "write", "cas", "delete", "txn", "transfer"]


class Conflict(Exception):
    """The store has refused a transaction, so none of its writes may ever appear."""


class Transaction(Protocol):
    def get(self, key: str) -> bytes | None: ...
    def put(self, key: str, stored: bytes) -> None: ...
    def delete(self, key: str) -> None: ...
    def commit(self) -> None: ...
    def close(self) -> None:
        """Rolls back unless it has committed."""


def encode(value: Any, size: int = 0) -> bytes:
    """The filler follows from the first line, so a reader can check every byte."""
    line = json.dumps([value, size]).encode() + b"\n"
    return line + hashlib.shake_128(line).digest(size)


def decode(stored: bytes | None) -> Any:
    if stored is None:
        return None
    try:
        value, size = json.loads(stored.partition(b"\n")[0])
        return value if stored == encode(value, size) else TORN
    except (ValueError, TypeError):
        return TORN


def act(transaction: Transaction, request: dict[str, Any]) -> dict[str, Any]:
    verb = request["f"]
    key = request.get("key", "")
    size = request["value_size"]

    if verb == "read":
        return {"value": decode(transaction.get(key))}
    if verb == "write":
        transaction.put(key, encode(request["value"], size))
    elif verb == "delete":
        transaction.delete(key)
    elif verb == "cas":
        current = decode(transaction.get(key))
        if current != request["old"]:
            return {"type": "mismatch", "current": current}
        transaction.put(key, encode(request["new"], size))
    elif verb == "transfer":
        for account, sign in (request["from"], -1), (request["to"], 1):
            balance = decode(transaction.get(account)) or 0
            transaction.put(account, encode(balance + sign * request["amount"]))
    else:
        for step in request["txn"]:
            kind, key, value = step
            if kind == "r":
                step[2] = decode(transaction.get(key))
            elif kind == "w":
                transaction.put(key, encode(value, size))
            else:
                transaction.put(key, encode((decode(transaction.get(key)) or []) + [value]))
        return {"txn": request["txn"]}
    return {}


def answer(begin: Callable[[bool], Transaction], request: dict[str, Any]) -> dict[str, Any]:
    only_reads = request["f"] == "read" or {step[0] for step in request.get("txn", [])} == {"r"}

    outcome = "fail"
    try:
        with closing(begin(only_reads)) as transaction:
            result = act(transaction, request)
            if not only_reads:
                # A commit that reports an error may have happened all the same.
                outcome = "info"
                transaction.commit()
        return {"type": "ok", **result}
    except Conflict as conflict:
        return {"type": "fail", "error": str(conflict)}
    except Exception as error:
        sys.stderr.write(f"ERROR: {error}\n")
        return {"type": outcome, "error": str(error)}


def maintain(task: Callable[[], object]) -> dict[str, Any]:
    try:
        task()
        return {"type": "ok"}
    except Exception as error:
        sys.stderr.write(f"ERROR: {error}\n")
        return {"type": "info", "error": str(error)}


def greet(*maintenance: str) -> dict[str, Any]:
    """Answers the handshake with the names of the maintenance tasks, and returns [client.settings]."""
    greeting = json.loads(input())
    print(json.dumps({"protocol": 1, "verbs": VERBS, "pads_values": True, "maintenance": maintenance}), flush=True)
    return greeting["settings"]


def serve(
    begin: Callable[[bool], Transaction],
    tasks: Mapping[str, Callable[[], object]] | None = None,
    threads: int = THREADS,
) -> None:
    """Answers requests on several threads. `begin` is told whether the transaction only reads."""
    printing = threading.Lock()

    def reply(request: dict[str, Any]) -> None:
        result = maintain(tasks[request["task"]]) if tasks and request["f"] == "maintain" else answer(begin, request)
        with printing:
            print(json.dumps({"id": request["id"], **result}), flush=True)

    with ThreadPoolExecutor(threads) as pool:
        for line in sys.stdin:
            pool.submit(reply, json.loads(line))
