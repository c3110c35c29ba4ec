"""Health across the 799 configurations of Pacemaker's own scheduler tests.

Debian 12 ships them only in the source package. The oracle is the `.summary` file that Pacemaker's developers keep for
each: the status as text, which our code never reads.
"""

from __future__ import annotations

import hashlib
import io
import re
import tarfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from hbcore.pacemaker.snapshot import CRM_MON_ARGV
from tests.support.pacemaker.file_cluster import parse_xml, run_tool, status_from_file

pytestmark = [pytest.mark.needs("crm_mon"), pytest.mark.slow, pytest.mark.timeout(1800)]
SOURCE = "http://deb.debian.org/debian/pool/main/p/pacemaker/pacemaker_2.1.5.orig.tar.gz"
SOURCE_SHA256 = "7654b78f08d4994b9fd31b8592addbd7f4b173e2cbf30336722419f1ce45e185"
PRIMARY_CODES = ("pcmk-demoted", "health-group")  # an operator has demoted it, or an operation is in progress
TOP_LEVEL = re.compile(r"(?:Resource Group|Clone Set|Container bundle(?: set)?): ([^\s:]+)|(\S+)")


def download_cases() -> Iterator[tuple[str, str, str]]:
    """Yield the name, the CIB and the summary of each test."""
    with urllib.request.urlopen(SOURCE, timeout=60) as response:
        packed = response.read()
    assert hashlib.sha256(packed).hexdigest() == SOURCE_SHA256
    files = {}
    with tarfile.open(fileobj=io.BytesIO(packed), mode="r:gz") as archive:
        for member in archive:
            if re.search("/cts/scheduler/(xml|summary)/", member.name) and (file := archive.extractfile(member)):
                files[Path(member.name).name] = file.read().decode()
    for name in (name.removesuffix(".xml") for name in files if name.endswith(".xml")):
        yield name, files[f"{name}.xml"], files[f"{name}.summary"]


def find_faults(summary: str, cib: str) -> Iterator[tuple[str, str]]:
    """Yield each top-level resource that is not as it should be before the transition, with its kind of fault."""
    listing = summary.partition("Full List of Resources:")[2].partition("\n\n")[0]
    containers = set(re.findall(r"\* (\S+-\d+)\t", "".join(re.findall(r"Container bundle.*(?:\n {6}.*)*", listing))))
    for block in listing.split("\n    * ")[1:]:
        match = TOP_LEVEL.match(block)
        assert match is not None
        name, lines = match[1] or match[2], [line for line in block.splitlines() if "disabled" not in line]
        if any("FAILED" in line for line in lines):
            yield name, "failed"
        if any(re.search(r"\):\t Stopped", line) and "ORPHANED" not in line for line in lines):
            yield name, "instance" if block.startswith("Container bundle set") else "stopped"
        if any(set(nodes.split()) - containers for nodes in re.findall(r"Stopped: \[(.*)\]", "\n".join(lines))):
            yield name, "instance"
        definition = cib.partition(f'id="{name}"')[2].partition("</clone>")[0]
        may_promote = "disabled" not in block and not re.search(r'"(promoted|master)-max" value="0"', definition)
        if "Unpromoted" in block and "Promoted" not in block and may_promote:
            yield name, "no primary"


def is_reported(status: ClusterStatus, group: str, fault: str) -> bool:
    """True if health has a problem for this very group, or for a node in the case of a missing instance.

    Merely not being OK would prove little, since most of the clusters have unrelated problems too.
    """
    problems = evaluate_health(status).problems
    states = {problem.state for problem in problems if problem.subject == group}
    if fault == "no primary":
        return "critical" in states or any(
            problem.subject == group and problem.code in PRIMARY_CODES for problem in problems
        )
    unavailable = {node.name for node in status.nodes if node.state != "online"}
    return bool(states) or (fault == "instance" and any(problem.subject in unavailable for problem in problems))


def test_health_reports_every_stopped_failed_or_unpromoted_resource(tmp_path: Path) -> None:
    path, missed, kinds, count = tmp_path / "cib.xml", [], set(), 0
    for name, cib, summary in download_cases():
        path.write_text(cib)
        mon, count = run_tool(path, *CRM_MON_ARGV), count + 1
        status = status_from_file(path, mon)
        for group in status.groups:
            assert len({resource.name for resource in group.resources}) == len(group.resources), name
        listed = sum(resource.node is not None for group in status.groups for resource in group.resources)
        assert listed == len(parse_xml(mon).findall("resources//resource[node]")), name
        for group_name, fault in find_faults(summary, cib):
            kinds.add(fault)
            if not is_reported(status, group_name, fault):
                missed.append((name, group_name, fault))
    assert missed == []
    assert (count, kinds) == (799, {"failed", "stopped", "instance", "no primary"})
