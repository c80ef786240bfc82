"""Ordeal's client for CouchDB. A register is one document, and a set has one document for each element."""

import base64
import json
import sys
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from typing import Any

Json = dict[str, Any]
Elements = list[int]

HEADERS = {
    "Authorization": "Basic " + base64.b64encode(b"admin:ordeal").decode(),
    "Content-Type": "application/json",
}
DATABASE = "/ordeal"


class RequestError(Exception):
    """CouchDB has answered with an error."""


class Client:
    """Talks to one node. Each public method is a verb, and returns the value of its answer."""

    def __init__(self, handshake: Json) -> None:
        self.connection = HTTPConnection(handshake["address"], timeout=handshake["timeout_ms"] / 1000)
        self.hosts = [address.split(":")[0] for address in handshake["nodes"].values()]

        # A placeholder arrives as a string, and Python takes the string "false" as true.
        self.write_options = "?batch=ok" if handshake["settings"]["batch"] == "true" else ""

    def setup(self) -> None:
        for host in self.hosts:
            self._request("PUT", f"/_node/_local/_nodes/couchdb@{host}", {}, accept=HTTPStatus.CONFLICT)

        # A database gets its replicas on the nodes that are connected when it is created.
        if len(self._request("GET", "/_membership")["all_nodes"]) < len(self.hosts):
            raise RequestError("the nodes are not connected yet")
        for path in ["/_users", DATABASE]:
            self._request("PUT", path, accept=HTTPStatus.PRECONDITION_FAILED)

    def read(self, key: str) -> int | None:
        return self._document(key).get("value")

    def write(self, key: str, value: int) -> None:
        self._store(key, self._document(key) | {"value": value})

    def delete(self, key: str) -> None:
        if document := self._document(key):
            self._store(key, document | {"_deleted": True})

    def add(self, key: str, value: int) -> None:
        # If all elements shared a document, a conflict would discard those of the losing revision.
        self._store(f"{key}:{value}", {})

    def list(self, key: str) -> Elements:
        found = self._request("POST", f"{DATABASE}/_all_docs", {"start_key": f"{key}:", "end_key": f"{key};"})
        return [int(row["id"].removeprefix(f"{key}:")) for row in found["rows"]]

    def _document(self, name: str) -> Json:
        """Returns the winning revision of a document, or an empty dictionary if there is none."""
        reply = self._request("GET", f"{DATABASE}/{name}", accept=HTTPStatus.NOT_FOUND)
        if "error" not in reply:
            return reply

        # A node that does not find the database answers with the same status.
        if reply["reason"] not in ("missing", "deleted"):
            raise RequestError(reply["reason"])
        return {}

    def _store(self, name: str, document: Json) -> None:
        self._request("PUT", f"{DATABASE}/{name}{self.write_options}", document)

    def _request(self, method: str, path: str, body: Json | None = None, accept: HTTPStatus | None = None) -> Json:
        self.connection.request(method, path, None if body is None else json.dumps(body).encode(), HEADERS)
        response = self.connection.getresponse()
        reply: Json = json.load(response)

        if response.status >= HTTPStatus.BAD_REQUEST and response.status != accept:
            raise RequestError(f"status {response.status}: {reply.get('reason')}")
        return reply


def main() -> None:
    client = Client(json.loads(input()))
    print(json.dumps({"protocol": 1, "verbs": ["setup", "read", "write", "delete", "add", "list"]}), flush=True)

    for line in sys.stdin:
        request = json.loads(line)
        answer = {"id": request.pop("id"), "type": "ok"}
        try:
            answer["value"] = getattr(client, request.pop("f"))(**request)
        except (RequestError, HTTPException, OSError, ValueError) as error:
            # No error proves that a write is lost for good: even after status 409, one replica may have stored it.
            answer |= {"type": "info", "error": str(error)}
            client.connection.close()
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
