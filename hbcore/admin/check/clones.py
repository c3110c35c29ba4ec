"""Check whether a resource suits its place in a Pacemaker cluster: alone, in a clone or in a promotable clone."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.admin.check.promotable import requires_promotion
from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import MissingAgent, ResolvedAgent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import Problem
from hbcore.pacemaker.cib import primitives
from hbcore.pacemaker.cib.primitives import PrimitiveSpec
from hbcore.pacemaker.cib.roles import CloneMode

# The file systems that the Filesystem agent allows in a clone (CLUSTERSAFE in its source).
CLONE_SAFE_FILE_SYSTEMS = (
    "nfs", "nfs4", "efs", "smbfs", "cifs", "none", "gfs2", "glusterfs", "ceph", "ocfs2", "overlay", "overlayfs",
    "tmpfs", "cvfs", "lustre",
)  # fmt: skip
# The parameters of IPaddr2 with which it is meant to be cloned.
CLONED_ADDRESS_PARAMETERS = ("unique_clone_address", "clusterip_hash", "lvs_support")


def check_clone_member(
    name: str, spec: PrimitiveSpec, agent: ResolvedAgent | MissingAgent | None, mode: CloneMode
) -> Sequence[Problem]:
    """Return the problems of running a resource in this mode. `agent` is None if only Pacemaker can resolve it."""
    findings = ProblemReport("")
    path = agent.path if isinstance(agent, ResolvedAgent) and agent.kind is AgentClass.OCF else None
    if mode != "no" and _is_single_instance(spec):
        findings.error(0, "pcmk-clone-single", name=name)
    # An agent that generates its metadata at run time has no actions in its source, and may be promotable.
    lacks_promote = path is not None and metadata.read_advised_timeouts(path) and not metadata.declares_promote(path)
    if mode == "promotable" and (spec.agent[0] not in ("ocf", primitives.TEMPLATE_CLASS) or lacks_promote):
        findings.error(0, "pcmk-clone-no-promote", name=name, agent=spec.agent_name)
    if mode != "promotable" and path is not None and requires_promotion(path):
        findings.warning(0, "pcmk-clone-needed", name=name)
    return findings.finish()


def _is_single_instance(spec: PrimitiveSpec) -> bool:
    """True for an address or a file system that must not be active on two nodes."""
    values = spec.parameters
    if spec.agent == primitives.FILESYSTEM_AGENT:
        return values.get("fstype") not in CLONE_SAFE_FILE_SYSTEMS and "force_clones" not in values
    is_meant = values.get("nic") == "lo" or any(name in values for name in CLONED_ADDRESS_PARAMETERS)
    return bool(primitives.get_ip(spec)) and not is_meant
