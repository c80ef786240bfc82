"""A store whose nodes share one log, so that clients see nothing wrong. Its flaws show only in the nodes' statuses."""

import json
import sqlite3
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

NAME, ADDRESS, SHARED, DATA, FLAW = sys.argv[1:]
BEGAN = time.monotonic()

marker = Path(DATA, "has-run")
HAS_RESTARTED = marker.exists()
marker.touch()

log = sqlite3.connect(Path(SHARED, "log.db"), isolation_level=None)
log.execute("PRAGMA synchronous = OFF")
log.execute("CREATE TABLE IF NOT EXISTS entries (key TEXT, value INTEGER)")


def status() -> dict[str, object]:
    reply: dict[str, object] = {"role": "leader" if NAME == "n1" else "follower", "term": 1}
    if HAS_RESTARTED and time.monotonic() < BEGAN + 0.5:
        return reply

    (applied,) = log.execute("SELECT count(*) FROM entries").fetchone()
    uncommitted = 100 if FLAW == "dropped-tail" and NAME == "n3" and applied < 20 else 0
    is_corrupt = FLAW == "wrong-restart" and HAS_RESTARTED
    return reply | {"last": applied + uncommitted, "applied": applied, "digest": f"{applied}-{is_corrupt}"}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/status":
            self.reply(status())
            return
        row = log.execute("SELECT value FROM entries WHERE key = ? ORDER BY rowid DESC", [self.path]).fetchall()
        self.reply({"value": row[0][0] if row else None})

    def do_PUT(self) -> None:
        value = int(self.rfile.read(int(self.headers["Content-Length"])))
        log.execute("INSERT INTO entries VALUES (?, ?)", [self.path, value])
        self.reply({})

    def reply(self, body: dict[str, object]) -> None:
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


class Server(HTTPServer):
    request_queue_size = 64


host, port = ADDRESS.rsplit(":", 1)
Server((host, int(port)), Handler).serve_forever()
