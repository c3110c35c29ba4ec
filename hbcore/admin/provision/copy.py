"""Select what `hbctl config copy` and ha_propagate send from one node to the others."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.admin.change import shared_secrets
from hbcore.api.errors import ControlError
from hbcore.api.requests.config_files import HostFiles, InstallFiles
from hbcore.config.load import parse_draft
from hbcore.messages.coded_text import coded
from hbcore.tunnel import credentials


def check_source(source: HostFiles) -> None:
    """Raise ControlError if the configuration must not spread to other nodes: it has errors, or is a witness's."""
    if source.node in parse_draft(source.files).witnesses:
        raise ControlError("change-on-witness", node=source.node)
    if source.errors:
        first = source.errors[0]
        error = coded("setup-on-node", node=f"{source.config_dir}/{first.location}", text=first.coded)
        raise ControlError("propagate-local-invalid", error=error)


def list_peers(source: HostFiles) -> list[str]:
    """Return the other nodes in ha.cf. Raises ControlError if there are none."""
    if not (peers := parse_draft(source.files).peers_of(source.node)):
        raise ControlError("propagate-no-peers", node=source.node)
    return list(peers)


def build_request(source: HostFiles, names: Sequence[str], host: str) -> InstallFiles:
    """Return the request that installs the files in `names` on the node `host`, with its credential and secrets."""
    files = {name: source.files[name] for name in names if name in source.files}
    secrets = [name for name in shared_secrets.list_needed(files, host.lower()) if name in source.files]
    credential = credentials.derive_files(source.files, host)
    return InstallFiles(files={**{name: source.files[name] for name in secrets}, **credential, **files})
