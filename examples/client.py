"""A client for Ordeal: reads requests as JSON lines on standard input, and answers on standard output."""
import hashlib
import json
import re
import sys
import urllib.error
import urllib.request


def ask(url, body=None, method="GET"):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"content-type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=timeout) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def text(value: "int | None", size: int) -> "str | None":
    """Pads a number with bytes that follow from it."""
    filler = hashlib.shake_128(str(value).encode()).hexdigest(size // 2)
    return None if value is None else f"{value}_{size}_{filler}"


def number(stored: str) -> int:
    """Returns the number of a stored value, or the one that stands for damage."""
    head = re.match(r"(-?\d+)_(\d{1,7})_", stored)
    return int(head[1]) if head and stored == text(int(head[1]), int(head[2])) else -999999999999


def act(request):
    url = f"http://{address}/v1/kv/{request['key']}"
    size = greeting.get("value_size", 0)
    if request["f"] == "read":
        status, body = ask(url)
        found = body.get("value")
        return {"type": "ok", "value": None if found is None else number(found)} if status == 200 else None
    if request["f"] == "write":
        status, _ = ask(url, {"value": text(request["value"], size)}, "PUT")
    elif request["f"] == "delete":
        status, _ = ask(url, method="DELETE")
    else:
        status, _ = ask(url + "/cas", {"expected": text(request["old"], size), "new": text(request["new"], size)}, "POST")
        if status == 409:
            return {"type": "mismatch"}
    return {"type": "ok"} if status == 200 else None


greeting = json.loads(sys.stdin.readline())
address, timeout = greeting["address"], greeting["timeout_ms"] / 1000
print(json.dumps({"protocol": 1, "verbs": ["read", "write", "cas", "delete"], "pads_values": True}), flush=True)
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = act(request)
    except ConnectionRefusedError:
        answer = {"type": "fail", "error": "connection refused"}
    except Exception as error:  # The database may have done it.
        answer = {"type": "info", "error": str(error)}
    answer = answer or {"type": "info", "error": "unexpected status"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
