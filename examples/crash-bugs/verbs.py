"""Turns the requests of the client protocol into reads and writes of the store."""

from __future__ import annotations

from padding import pad, unpad
from store import Entries, Store

# The import of `typing` would slow every start down, and Ordeal starts the store once for each crash state.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

VERBS = ["read", "write", "cas", "delete", "txn", "transfer"]


class Transaction:
    """The changes of one request, which its own reads see."""

    def __init__(self, store: Store, value_size: int) -> None:
        self.store = store
        self.value_size = value_size
        self.changes: Entries = {}

    def get(self, key: str) -> Any:
        stored = self.changes[key] if key in self.changes else self.store.get(key)
        return unpad(stored) if isinstance(stored, str) else stored

    def put(self, key: str, value: int | list[int] | None) -> None:
        self.changes[key] = pad(value, self.value_size) if isinstance(value, int) else value

    def run(self, request: dict[str, Any]) -> dict[str, Any]:
        """Returns the answer to a request. The caller writes the changes."""
        answer = {"id": request["id"], "type": "ok"}
        verb = request["f"]
        key = request.get("key", "")

        if verb == "read":
            answer["value"] = self.get(key)
        elif verb == "write":
            self.put(key, request["value"])
        elif verb == "delete":
            self.put(key, None)
        elif verb == "cas":
            current = self.get(key)
            if current == request["old"]:
                self.put(key, request["new"])
            else:
                answer.update(type="mismatch", current=current)
        elif verb == "transfer":
            self.put(request["from"], (self.get(request["from"]) or 0) - request["amount"])
            self.put(request["to"], (self.get(request["to"]) or 0) + request["amount"])
        else:
            answer["txn"] = [self.run_step(*step) for step in request["txn"]]
        return answer

    def run_step(self, kind: str, key: str, value: Any) -> list[Any]:
        if kind == "r":
            value = self.get(key)
        elif kind == "w":
            self.put(key, value)
        else:
            self.put(key, [*(self.get(key) or []), value])
        return [kind, key, value]
