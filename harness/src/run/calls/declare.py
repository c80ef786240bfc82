"""Declares the assertions in the Python sources below the given directories."""

import ast
import importlib
import json
import os
import sys
from pathlib import Path

# The SDK's functions that demand to be reached, with their type and the position of their message.
FUNCTIONS = {"always": ("always", 1), "sometimes": ("sometimes", 1), "reachable": ("reachability", 0)}


def declare(path: Path) -> None:
    """Does for one file what the scanner of newer SDKs does."""
    source = path.read_bytes()
    if b"antithesis" not in source:
        return

    nodes = list(ast.walk(ast.parse(source)))
    aliases = {node.asname: node.name for node in nodes if isinstance(node, ast.alias)}
    for call in (node for node in nodes if isinstance(node, ast.Call)):
        name = getattr(call.func, "attr", getattr(call.func, "id", ""))
        kind, position = FUNCTIONS.get(aliases.get(name, name), (None, 0))
        messages = call.args[position:] + [word.value for word in call.keywords if word.arg == "message"]
        if kind and messages and isinstance(messages[0], ast.Constant) and isinstance(messages[0].value, str):
            location = {"file": str(path), "begin_line": call.lineno}
            record = {"assert_type": kind, "message": messages[0].value, "location": location}
            with Path(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl").open("a") as output:
                output.write(json.dumps({"antithesis_assert": {**record, "hit": False, "must_hit": True}}) + "\n")


def declare_all(root: str) -> None:
    for path in Path(root).rglob("*"):
        if path.suffix in (".py", "") and "site-packages" not in path.parts and path.is_file():
            try:
                declare(path)
            except (OSError, SyntaxError, ValueError):
                continue  # It is no Python that a command could run.


for directory in sys.argv[1:]:
    try:
        catalog = importlib.import_module("antithesis.catalog")
        catalog.register(catalog.scan_tree(directory))
    except (ImportError, AttributeError):
        declare_all(directory)
