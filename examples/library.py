"""A node that embeds SQLite: reads requests as JSON lines on standard input, and answers on standard output."""
import json
import sqlite3
import sys

sys.stdin.readline()
print(json.dumps({"protocol": 1, "verbs": ["add", "list"], "maintenance": ["vacuum"]}), flush=True)

db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute(f"PRAGMA synchronous = {sys.argv[2]}")
db.execute("CREATE TABLE IF NOT EXISTS items (key, value)")

for line in sys.stdin:
    request = json.loads(line)
    answer = {"id": request["id"], "type": "ok"}
    try:
        if request["f"] == "add":
            db.execute("INSERT INTO items VALUES (:key, :value)", request)
        elif request["f"] == "maintain":
            db.execute("VACUUM")
        else:
            rows = db.execute("SELECT value FROM items WHERE key = :key", request)
            answer["value"] = [row[0] for row in rows]
    except sqlite3.Error as error:  # The write may have happened all the same.
        answer.update(type="info", error=str(error))
    print(json.dumps(answer), flush=True)
