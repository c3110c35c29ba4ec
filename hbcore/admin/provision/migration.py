"""Install an imported configuration beside a running keepalived, and start a node that is configured but stopped.

Neither takes an address from keepalived: the installation starts nothing, and a start is refused while another cluster
manager runs. The administrator switches over in the order given in docs/guide/keepalived.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.provision import plan
from hbcore.admin.provision.hosts import Host, adapt_files, check_compatible
from hbcore.admin.provision.plan import ProvisionOutcome, ProvisionPlan, ProvisionStep
from hbcore.admin.provision.preflight import check_hosts
from hbcore.api.doctor import rules
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.host import CollectFacts, StartDaemon
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import FileContents
from hbcore.paths import KEY_FILES

MANAGER_CODES = ("dr-manager-running", "dr-keepalived-master")


def plan_installation(hosts: Sequence[Host], texts: Mapping[str, str]) -> tuple[ProvisionPlan, list[str]]:
    """Plan the installation of imported files and of hbcored's unit. Another configuration is never replaced.

    Returns:
        The plan, and the nodes on which keepalived has virtual IPs now.

    Raises:
        ControlError: The hosts are not the configuration's nodes, or are unsuitable.
    """
    check_compatible(hosts)
    files: FileContents = {name: text.encode() for name, text in texts.items()}
    nodes = parse_draft(files).nodes
    names = [host.node for host in hosts]
    if set(nodes) != set(names):
        raise ControlError("import-other-hosts", nodes=", ".join(nodes), hosts=", ".join(names))
    source = hosts[names.index(nodes[0])]
    # An interrupted installation has already chosen the keys. A host with any other ha.cf is refused below.
    installed = next((host for host in hosts if "ha.cf" in host.files), None)
    if installed is not None:
        files = {**files, **{name: data for name, data in installed.files.items() if name in KEY_FILES}}
    drafts = {host.node: adapt_files(files, source, host) for host in hosts}
    for host in hosts:
        if host.survey.daemon_running or not host.has_only(drafts[host.node]):
            raise ControlError("import-host-configured", node=host.node)
    found = check_hosts(hosts, drafts)
    findings = [
        replace(finding, severity="warning") if finding.code == "dr-keepalived-failback" else finding
        for finding in found
        if finding.args.get("name") != "keepalived" and finding.code != "setup-address-in-use"  # expected here
    ]
    steps: list[ProvisionStep] = []
    if not plan.has_errors(findings):
        steps += (step for host in hosts for step in (*plan.plan_files(host, drafts[host.node]), *plan.plan_unit(host)))
    outcome = ProvisionOutcome(False, [make_message("import-installed", nodes=", ".join(names))], [])
    summary = [plan.describe_key_source(installed)]
    result = ProvisionPlan(
        nodes=names, summary=summary, findings=findings, steps=steps, files={}, verify=lambda *_: outcome
    )
    return result, [finding.node for finding in found if finding.code == "dr-keepalived-master"]


def plan_restart(host: Host) -> ProvisionPlan:
    """Plan `hbctl cluster start` for a configured host, and the installation of its unit if that is missing."""
    if not host.survey.has_systemd and not host.survey.daemon_running:
        raise ControlError("setup-no-systemd")
    facts = host.channel.query(CollectFacts())
    config_errors = {problem.code for problem in facts.problems if problem.severity == "error"}
    findings = [  # only these prevent a start
        finding if finding.code in (*MANAGER_CODES, *config_errors) else replace(finding, severity="warning")
        for finding in rules.diagnose_node(facts)
        if finding.severity != "note"
    ]
    steps: list[ProvisionStep] = []
    if not plan.has_errors(findings) and not host.survey.daemon_running:
        description = make_message("start-step", node=host.node)
        steps += (*plan.plan_unit(host), ProvisionStep(host.node, host.channel, StartDaemon(), "", [description]))

    def verify(on_progress: ProgressCallback, timeout_s: float) -> ProvisionOutcome:
        plan.await_status(host, lambda status: [], timeout_s)
        return ProvisionOutcome(True, [make_message("start-done", node=host.node)], [])

    return ProvisionPlan(nodes=[host.node], findings=findings, steps=steps, files={}, verify=verify)
