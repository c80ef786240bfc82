"""A bucket in memory, with one flaw: server.py HOST PORT FLAW. It checks no signature."""

import hashlib
import sys
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

HOST, PORT, FLAW = sys.argv[1:]

objects: dict[str, bytes] = {}
uploads: dict[str, list[bytes]] = {}
lock = threading.Lock()


def etag(content: bytes) -> str:
    return f'"{hashlib.sha256(content).hexdigest()}"'


def xml(name: str, inner: str) -> bytes:
    return f'<{name} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{inner}</{name}>'.encode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def reply(self, status: int, body: bytes = b"", tag: str = '""') -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", tag)
        self.end_headers()
        self.wfile.write(body)

    def parse(self) -> tuple[str, dict[str, str], bytes]:
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        return unquote(url.path).split("/", 2)[2], dict(parse_qsl(url.query, keep_blank_values=True)), body

    def is_allowed(self, key: str) -> bool:
        if FLAW == "ignores-conditions":
            return True
        if "If-None-Match" in self.headers:
            return key not in objects
        if FLAW == "refuses-if-match":
            return "If-Match" not in self.headers
        return "If-Match" not in self.headers or key in objects and self.headers["If-Match"] == etag(objects[key])

    def store(self, key: str, content: bytes, result: bytes) -> None:
        with lock:
            is_allowed = self.is_allowed(key)
            if FLAW == "races":
                lock.release()
                time.sleep(0.02)
                lock.acquire()
            if FLAW == "mixes" and len(objects.get(key, b"")) > 1024 < len(content):
                content = content[:512] + objects[key][512:1024] + content[1024:]
            if is_allowed:
                objects[key] = content

        if is_allowed:
            self.reply(200, result, etag(content))
        else:
            self.reply(412, xml("Error", "<Code>PreconditionFailed</Code>"))

    def list(self, query: dict[str, str]) -> None:
        after = query.get("continuation-token", "")
        with lock:
            names = sorted(name for name in objects if name.startswith(query["prefix"]) and name > after)

        page = names[: int(query["max-keys"])]
        token = f"<NextContinuationToken>{page[-1]}</NextContinuationToken>" if page != names else ""
        shown = page[:-1] if token and FLAW == "skips-between-pages" else page
        contents = "".join(f"<Contents><Key>{name}</Key></Contents>" for name in shown)
        self.reply(200, xml("ListBucketResult", contents + token))

    def do_HEAD(self) -> None:
        self.reply(200)

    def do_GET(self) -> None:
        key, query, _ = self.parse()
        if "list-type" in query:
            self.list(query)
        elif (content := objects.get(key)) is None:
            self.reply(404, xml("Error", "<Code>NoSuchKey</Code>"))
        else:
            self.reply(200, content, etag(content))

    def do_PUT(self) -> None:
        key, query, body = self.parse()
        if len(body) < int(self.headers["Content-Length"]):
            self.close_connection = True
        elif "uploadId" in query:
            uploads[query["uploadId"]].append(body)
            self.reply(200, tag=etag(body))
        else:
            self.store(key, body, b"")

    def do_POST(self) -> None:
        key, query, _ = self.parse()
        if FLAW == "fails-uploads":
            self.reply(500)
        elif "uploads" in query:
            name = uuid.uuid4().hex
            uploads[name] = []
            self.reply(200, xml("InitiateMultipartUploadResult", f"<UploadId>{name}</UploadId>"))
        else:
            self.store(key, b"".join(uploads.pop(query["uploadId"])), xml("CompleteMultipartUploadResult", ""))

    def do_DELETE(self) -> None:
        key, _, _ = self.parse()
        with lock:
            objects.pop(key, None)
        self.reply(204)


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer((HOST, int(PORT)), Handler).serve_forever()
