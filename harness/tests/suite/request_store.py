"""A store of objects that are written once, and a front that appends through it.

    request_store.py store ADDRESS          PUT creates an object, and answers 412 if it exists. GET / lists all values
    request_store.py front ADDRESS STORE    POST /VALUE appends the value to the store

The front has the usual flaw: if its retry finds the name taken, it takes its own write for that of another.
"""

import itertools
import sys
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

objects: dict[str, bytes] = {}


def create(name: str, value: str) -> int:
    """Tries until the store has decided."""
    while True:
        store = HTTPConnection(sys.argv[3], timeout=5)
        try:
            store.request("PUT", name, value, {"If-None-Match": "*", "Authorization": "top-secret"})
            if (status := store.getresponse().status) < 500:
                return status
        except (OSError, HTTPException):
            pass
        finally:
            store.close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    numbers = itertools.count()

    def answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        if self.path == "/":
            self.answer(200, b"".join(value + b"\n" for value in list(objects.values())))
        else:
            self.answer(200 if self.path in objects else 404, objects.get(self.path, b""))

    def do_PUT(self) -> None:
        length = int(self.headers["Content-Length"])
        value = self.rfile.read(length)
        if len(value) < length:
            self.close_connection = True
        elif self.path in objects and "If-None-Match" in self.headers:
            self.answer(412)
        else:
            objects[self.path] = value
            self.answer(200)

    def do_POST(self) -> None:
        while create(f"/log/{next(self.numbers)}.json", self.path[1:]) != 200:
            pass
        self.answer(200)


host, port = sys.argv[2].split(":")
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
