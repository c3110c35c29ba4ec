"""The JSON Schema of hbcore.yaml is published, and a real validator agrees with the parser about the examples."""

from __future__ import annotations

import json
import subprocess

import pytest
import yaml
from markdown_it import MarkdownIt

from hbcore.config.parsers import hbcore_yaml
from hbcore.model.config import Severity
from tests.support.forking import run_module
from tests.support.paths import ROOT

SCHEMA = ROOT / "docs/reference/hbcore.yaml.schema.json"
VALIDATE = """
import json, sys, jsonschema
schema = json.load(open(sys.argv[1]))
jsonschema.Draft7Validator.check_schema(schema)
print(json.dumps([jsonschema.Draft7Validator(schema).is_valid(document) for document in json.load(sys.stdin)]))
"""
VALID = [
    "guard: off",
    "timing: {keepalive: 200ms, deadtime: 1.5s, initdead: 2 min, grace: 5.5}",
    "groups:",
    "groups: {g: {exclusive: 'no', failover: after 5m, runs_with: a, starts_after: [a, b]}}",
    "groups: {g: {hooks: {active: [a, {run: b, timeout: 2m}]}}}",
    "groups: {g: {resources: {r: {monitor_interval: never, restarts: 0, check: {tcp: 'a:1'}, params: {mode: 0755}}}}}",
    "fencing: {n: [{together: [{agent: fence_apc, port: 1}, {agent: fence_wti}]}, {agent: fence_apc, action: off}]}",
]
INVALID = [
    "profiel: vm",
    "profile: slow",
    "timing: {deadtime: 2x}",
    "timing: {deadtime: 0}",
    "witness: node3",
    "alerts: {to: [nobody]}",
    "checks: {c: {interval: 1}}",
    "checks: {c: {tcp: 'a:1', http: 'http://a/'}}",
    "checks: {c: {tcp: 'a:1', rise: 0}}",
    "fencing: {n: {ip: 10.0.0.1}}",
    "fencing: {n: {agent: ipmi}}",
    "groups: {g: {weight: heavy}}",
    "groups: {g: {name: 1st}}",
    "groups: {g: {failback: later}}",
    "groups: {g: {exclusive: maybe}}",
    "groups: {g: {hooks: {active: {user: root}}}}",
    "groups: {g: {resources: {r: {restarts: 1001}}}}",
    "groups: {g: {resources: {r: {params: {a-b: c}}}}}",
]


def is_accepted_by_parser(text: str) -> bool:
    return all(problem.severity is not Severity.ERROR for problem in hbcore_yaml.parse(text)[1])


def test_published_schema_is_what_hbctl_prints() -> None:
    printed = run_module("hbcore.cli.hbctl", ["config", "schema"]).stdout
    assert printed == SCHEMA.read_text(), f"run: hbctl config schema > {SCHEMA.relative_to(ROOT)}"


@pytest.mark.needs("/usr/bin/jsonschema")
def test_validator_accepts_the_documented_examples_and_rejects_invalid_files() -> None:
    pages = [*ROOT.glob("docs/guide/*.md"), *ROOT.glob("docs/reference/*.md")]
    blocks = [
        token.content for page in pages for token in MarkdownIt().parse(page.read_text()) if token.type == "fence"
    ]
    examples = [block for block in blocks if block.startswith(("# /etc/ha.d/hbcore.yaml", "schema:"))]
    assert len(examples) > 5
    expected = {
        text if "schema:" in text else f"schema: 1\n{text}": text not in INVALID
        for text in (*examples, *VALID, *INVALID)
    } | {"guard: auto": False, "schema: 2": False}
    result = subprocess.run(
        ["/usr/bin/python3", "-c", VALIDATE, str(SCHEMA)],  # Debian's interpreter has the validator
        input=json.dumps([yaml.safe_load(text) for text in expected]),
        capture_output=True,
        text=True,
        check=True,
    )
    assert dict(zip(expected, json.loads(result.stdout), strict=True)) == expected
    assert {text: is_accepted_by_parser(text) for text in expected} == expected
