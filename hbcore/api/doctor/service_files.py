"""Compare the configuration files of known services between the nodes, by their digests.

A finding names a file and the nodes, and never contains a digest or anything from the file.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import PurePosixPath

from hbcore.api.doctor.rules import DoctorFinding, FindingSeverity, make_unchecked
from hbcore.api.requests.service_files import KnownService, ServiceFile
from hbcore.service_profiles import has_role

FilesByPath = Mapping[str, ServiceFile]


def diagnose_files(
    services: Iterable[KnownService], files: Mapping[str, Sequence[ServiceFile]], owners: Mapping[str, str]
) -> Iterator[DoctorFinding]:
    """Yield a finding for each file that differs between the nodes of a service, or that could not be compared.

    Args:
        services: The services to compare.
        files: The digests by node, all with the same key. A node that did not answer is missing.
        owners: The node that runs each group, by the group's display name.
    """
    reported = set()  # several groups may check one service, and several services may share a file
    for service in services:
        nodes = sorted((node for node in service.nodes if node in files), key=lambda n: n != owners.get(service.group))
        by_node = {node: {file.path: file for file in files[node] if file.service == service.name} for node in nodes}
        for finding in _compare_service(service, by_node) if len(nodes) > 1 else ():
            if (key := (finding.node, finding.code, finding.args["path"])) not in reported:
                reported.add(key)
                yield finding


def _compare_service(service: KnownService, by_node: Mapping[str, FilesByPath]) -> Iterator[DoctorFinding]:
    """Compare the files of one service. The first node in `by_node` wins a tie."""
    # The replicas of a database need settings of their own, such as a server ID.
    is_replica = service.is_per_node and has_role(service.name, "database")
    severity: FindingSeverity = "note" if is_replica else "warning"
    args = {"service": service.name, "group": service.group}
    installed = {node: found for node, found in by_node.items() if found}
    for node in by_node if installed else ():
        if node not in installed:
            other, found = next(iter(installed.items()))
            details = {**args, "other": other, "path": min(found)}
            yield DoctorFinding(node, severity, "dr-service-files-missing", "fix-service-files-missing", details)
    for path in sorted({path for found in installed.values() for path in found}):
        digests = {}  # by node; "" if the node is known to lack the file
        for node, found in installed.items():
            if (file := found.get(path)) is not None and not file.digest:
                yield make_unchecked(node, f"service-{file.state}", path=path, **args)
            elif file is not None:
                digests[node] = file.digest
            # A directory that was not listed, or is on a group's disk, has its own entry and its own finding.
            elif not any(str(parent) in found for parent in PurePosixPath(path).parents):
                digests[node] = ""
        yield from _compare_file(digests, severity, {**args, "path": path}, installed)


def _compare_file(
    digests: Mapping[str, str], severity: FindingSeverity, args: Mapping[str, str], files: Mapping[str, FilesByPath]
) -> Iterator[DoctorFinding]:
    """Yield a finding for each node that departs from the most common version of a file."""
    if len(counts := Counter(digests.values())) < 2:
        return
    ((usual, _),) = counts.most_common(1)  # among equals, this is the first
    others = ", ".join(node for node, digest in digests.items() if digest == usual)
    is_linked = any(args["path"] in found and found[args["path"]].state == "on-group-disk" for found in files.values())
    for node, digest in digests.items():
        if digest != usual:
            problem = "elsewhere" if is_linked else "differs" if digest and usual else "extra" if digest else "missing"
            fix = "" if severity == "note" else "fix-service-link" if is_linked else "fix-service-file"
            yield DoctorFinding(node, severity, f"dr-service-file-{problem}", fix, {**args, "other": others})
