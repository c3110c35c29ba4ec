"""Feed odd input to one of hbtui's interfaces on a lab node. Usage: fuzzer TARGET COUNT.

Prints the numbers of accepted and refused inputs. An unexpected exception ends it, and names the input. It must not run
as root, because the inputs include paths.
"""

from __future__ import annotations

import base64
import contextlib
import importlib
import io
import json
import os
import random
import re
import shutil
import socket
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import msgspec
from msgspec import inspect

from hbcore.admin import dispatch
from hbcore.api.errors import ControlError
from hbcore.api.methods import METHODS
from hbcore.api.requests import base, registry
from hbcore.cli import hbctl, tree
from hbcore.model.commands import CommandVerb
from tests.support.paths import ROOT

VIP = "192.168.100.100"
CONFIG = Path("conf")
ODD_WORDS: tuple[str, ...] = (
    *("", "-1", "0", "1e308", "nan", "inf", "9" * 30, "9" * 5000, "65536", "99999999999999d", "0000-01-01"),
    *("::", "..", "a" * 300, "{0}", "%s", "!!int x", "&a", "null", "[" * 600, "fe80::1%eth0", "http://[", "1.2.3.4/33"),
    *" =/'\"\\{}#*~(\n\t\x1b\x85\xb2\u0663\u2028",
)
VALID_WORDS: dict[str, list[str]] = {  # by a part of the parameter's name
    "node": ["node1", "node2"],
    "group": [VIP, "web"],
    "resource": ["db", "db::a=b"],
    "verb": ["acknowledge", "if-off", *CommandVerb],
    "": ["node2", "web", "1", "5m", "eth0", "deadtime", "monitor_interval=5", "10.0.0.1:80", "/bin/true", "conf"],
}
FILES = {
    "ha.cf": "mcast eth0 225.100.0.1 694 1 0\nnode node1 node2\nping 192.168.100.254\nkeepalive 1\n",
    "authkeys": f"auth 1\n1 sha256 {'5d9a8133' * 8}\n",
    "haresources": f"node1 {VIP}/24/eth0 db::x\n",
    "hbcore.yaml": f"""schema: 1
checks:
  a: {{http: "http://127.0.0.1:80/health", fall: 3}}
groups:
  {VIP}:
    name: web
    exclusive: false
    checks: [a]
    resources:
      db: {{monitor_interval: 30, secrets: {{PASSWORD: secrets/db}}}}
""",
    "secrets/db": "CANARY\n",
    "resource.d/db": '#!/bin/sh\ncase "$2" in status) exit 3 ;; esac\n',
}
# These use SSH, or run for a long time by design.
SKIPPED_COMMANDS = ("stdio", "cluster setup", "drbd fence-peer")
SKIPPED_METHODS = ("await-change",)
SKIPPED_OPTIONS = ("host", "sudo", "socket", "config", "follow", "listen", "watch")

rng = random.Random(1)


def mutate(text: str) -> str:
    token = rng.choice(list(re.finditer(rng.choice((r"\w+|[{}]", r"\S+")), text)))
    odd = rng.choice(ODD_WORDS)
    return text[: token.start()] + rng.choice((odd, token[0] + odd, token[0] * 2)) + text[token.end() :]


def choose_word(name: str) -> str:
    valid = next(words for part, words in VALID_WORDS.items() if part in name)
    return rng.choice(valid if rng.random() < 0.7 else ODD_WORDS)


def generate(kind: inspect.Type, name: str = "") -> Any:
    """Return a JSON value that has the shape of `kind`, for the field `name`."""
    match kind:
        case inspect.Metadata():
            return generate(kind.type, name)
        case inspect.StructType():
            fields = [field for field in kind.fields if field.required or rng.random() < 0.4]
            tag = {kind.tag_field: kind.tag} if kind.tag_field else {}
            return {field.encode_name: generate(field.type, field.name) for field in fields} | tag
        case inspect.UnionType():
            return generate(rng.choice(kind.types), name)
        case inspect.LiteralType():
            return rng.choice(kind.values)
        case inspect.CollectionType():
            return [generate(kind.item_type, name) for _ in range(rng.randrange(3))]
        case inspect.DictType():
            return {choose_word(name): generate(kind.value_type)}
    values: dict[type, tuple[object, ...]] = {
        inspect.BytesType: (base64.b64encode(choose_word(name).encode()).decode(),),
        inspect.IntType: (0, 1, 10, -1, 2**31, 2**63 - 1, 10**30),
        inspect.FloatType: (0, 1.5, -1, 1e18, 1e308, -1e308),
        inspect.BoolType: (False, True),
        inspect.NoneType: (None,),
    }
    return rng.choice(values.get(type(kind), (choose_word(name),)))


@contextlib.contextmanager
def naming_input(value: object) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        error.add_note(f"input: {value!r}")
        raise


def run_hbctl(*argv: str) -> bool:
    output = io.StringIO()
    with naming_input(argv), contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        exit_code = hbctl.main(argv)
        assert "CANARY" not in output.getvalue()
    return exit_code == 0


def fuzz_config() -> bool:
    name = rng.choice([name for name in FILES if "/" not in name])
    (CONFIG / name).write_text(text := mutate(FILES[name]))
    with naming_input(text):
        run_hbctl("config", "check", "conf", "--node", "node1")
        return run_hbctl("config", "export", "pacemaker", "--config", "conf", "--output", "conf/out")


def fuzz_importer() -> bool:
    sample = rng.choice(sorted(ROOT.glob("tests/data/keepalived/*.conf")))
    (CONFIG / "input").write_text(text := mutate(sample.read_text()))
    with naming_input(text):
        return run_hbctl(
            "config", "import", "keepalived", "node1=conf/input", "--peer", "node2", "--output", "conf/out"
        )


def fuzz_cli() -> bool:
    command = rng.choice([name for name in tree.COMMANDS if name not in SKIPPED_COMMANDS])
    module, _, function = tree.COMMANDS[command].partition(":")
    argv = command.split()
    for param in getattr(importlib.import_module(f"hbcore.cli.{module}"), function).params:
        is_needed = param.required or param.name in ("dry_run", "local")
        if param.name in SKIPPED_OPTIONS or not (is_needed or rng.random() < 0.3):
            continue
        if isinstance(param, click.Option):
            argv.append(param.opts[0])
        if isinstance(param, click.Argument) or not param.is_flag:
            argv.append(choose_word(param.name or ""))
    return run_hbctl(*argv)


def fuzz_requests() -> bool:
    kinds = [kind for name, kind in registry.load_request_types().items() if "probe" not in name]
    data = msgspec.json.encode(generate(inspect.type_info(rng.choice(kinds))))
    context = dispatch.build_context(None, local_only=True)
    with naming_input(data):
        try:
            request: Any = registry.decode_request(data, base.AdminRequest)
            if isinstance(request, base.QueryRequest):
                dispatch.run_query(request, context)
            else:
                dispatch.preview_change(request, context)
        except ControlError:
            return False
        finally:
            assert {name: (CONFIG / name).read_text() for name in FILES} == FILES
    return True


def fuzz_api() -> bool:
    readable = [name for name, spec in METHODS.items() if spec.min_role == "viewer" and name not in SKIPPED_METHODS]
    method = rng.choice(readable + ["plan"] * 8)
    params = json.dumps(generate(inspect.type_info(METHODS[method].params)))
    if rng.random() < 0.25:
        params = mutate(params)
    with naming_input((method, params)), socket.socket(socket.AF_UNIX) as sock, sock.makefile("rb") as stream:
        sock.connect("/run/hbcore/hbcore.sock")
        sock.sendall(f'{{"id":1,"method":"{method}","params":{params}}}\n'.encode())
        response = next(message for message in map(json.loads, stream) if {"result", "error"} & message.keys())
        assert response.get("error", {}).get("data") != "control-internal"
    return "result" in response


def main(target: str, count: int) -> None:
    assert os.geteuid() != 0
    os.chdir(directory := tempfile.mkdtemp())
    os.environ.update(HOME=directory, EDITOR="true", HBCORE_CONFIG=str(CONFIG.absolute()))
    accepted = 0
    for _ in range(count):
        for name, text in FILES.items():
            (CONFIG / name).parent.mkdir(exist_ok=True)
            (CONFIG / name).write_text(text)
            (CONFIG / name).chmod(0o700 if text.startswith("#!") else 0o600)
        accepted += globals()[f"fuzz_{target}"]()
        shutil.rmtree(CONFIG)
    print(accepted, count - accepted)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
