"""A resource as the wizard edits it, and its conversion from and to a spec.

A spec is a resource as written in haresources, such as `Filesystem::/dev/sdb1::/srv/data::ext4`. A spec whose arguments
have not been edited is kept verbatim, and one that fits no specific kind is edited as a whole in a single field.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Literal

from hbcore.api.client.public import find_profile, split_parameters
from hbcore.api.schema.inventory import ResourceConfigInfo
from hbcore.messages.i18n import _

ResourceKind = Literal["address", "drbd", "disk", "agent", "service", "balancer"]

ARGUMENT, POLICY, CHECK = "arg.", "policy.", "check."  # the prefixes of field keys
ADDRESS_KEY, SERVICE_KEY, SERVERS_KEY = f"{ARGUMENT}address", f"{ARGUMENT}service", "servers"
DEVICE_KEY, DRBD_KEY = f"{ARGUMENT}device", f"{ARGUMENT}resource"
DEFAULT_CHECK_PATH = "/"
CHECK_KINDS = ("http", "tcp", "run", "systemd", "link", "patroni")
ADDRESS_AGENTS = ("IPaddr", "IPaddr2", "IPv6addr")
AGENT_CLASSES = ("ocf:", "stonith:")  # those with named parameters and metadata
DISK_AGENT, BALANCER_AGENT, DRBD_AGENT = "Filesystem", "ldirectord", "drbddisk"
DISK_ARGUMENTS = ("device", "directory", "fstype", "options")


@dataclass
class Problems:
    """The nodes' validation errors and warnings, by field key. The key "" holds what concerns no single field."""

    errors: dict[str, str] = field(default_factory=dict)
    warnings: dict[str, str] = field(default_factory=dict)


@dataclass(eq=False)
class WizardResource:
    """One resource of a draft.

    Attributes:
        kind: Decides its fields and its syntax.
        agent: The part of its spec before the arguments, or "" if the spec is a single value.
        values: The values of its fields, by key.
        original: The resource as it is configured, or None if it is new.
        name: The configured resource's name, or "".
        verbatim_spec: The configured resource's spec, or "".
        problems: The result of the nodes' validation, or None if they have not validated the current values.
        proposed_check: Its `profile_check` at the last call of `propose_check`.
    """

    kind: ResourceKind
    agent: str = ""
    values: dict[str, str] = field(default_factory=dict)
    original: WizardResource | None = None
    name: str = ""
    verbatim_spec: str = ""
    problems: Problems | None = None
    proposed_check: dict[str, str] = field(default_factory=dict)

    @property
    def arguments(self) -> dict[str, str]:
        """The arguments that are set, by name."""
        return select_values(self.values, ARGUMENT)

    @property
    def spec(self) -> str:
        arguments = self.arguments
        original = self.original
        if original is not None and (self.agent, arguments) == (original.agent, original.arguments):
            return original.verbatim_spec
        if self.kind == "agent":
            texts = [f"{name}={value}" for name, value in arguments.items()]
        elif self.kind == "disk":
            texts = [arguments.get(name, "") for name in DISK_ARGUMENTS]
            while texts and not texts[-1]:
                texts.pop()
        else:
            texts = list(arguments.values())
        return "::".join([self.agent, *texts] if self.agent else texts)

    @property
    def program(self) -> str:
        """The agent, script or unit that runs it; for a bare address, that address."""
        return self.spec.partition("::")[0]

    @property
    def mounts_device(self) -> bool:
        """True for a file system, in either spelling, unless its device is SERVER:/PATH or //SERVER/PATH."""
        is_filesystem = self.program.rpartition(":")[2] == DISK_AGENT
        return is_filesystem and not re.match(r"//|[^/].*:/", self.arguments.get("device", ""))

    @property
    def profile_check(self) -> dict[str, str]:
        """The values of the health check in its unit's profile, if it has one."""
        profile = find_profile(self.spec) if self.spec.startswith("systemd:") else None
        return build_check_values(profile.check, CHECK) if profile and profile.check else {}

    @property
    def check(self) -> dict[str, str]:
        """The values of its health check that are set."""
        return {CHECK + key: value for key, value in select_values(self.values, CHECK).items()}

    def propose_check(self) -> None:
        """Fill in the health check of its profile after the unit has changed, unless the user has set another one."""
        if self.profile_check != self.proposed_check and self.check == self.proposed_check:
            self.values |= dict.fromkeys(self.check, "") | self.profile_check
        self.proposed_check = self.profile_check

    @property
    def title(self) -> str:
        titles = {"address": _("Virtual IP"), "disk": _("File system"), "balancer": _("Load balancer"), "drbd": "DRBD"}
        return titles.get(self.kind) or self.program.rpartition(":")[2] or _("Service")


def select_values(values: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the values that are not empty and whose keys have this prefix, by the rest of the key."""
    return {key.removeprefix(prefix): value for key, value in values.items() if value and key.startswith(prefix)}


def build_check_values(check: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the field values for a check that is given as in `ResourceConfigInfo.check`."""
    kind = next((kind for kind in CHECK_KINDS if kind in check), "")
    return {f"{prefix}kind": kind} | {prefix + key: value for key, value in check.items()}


def parse_spec(spec: str) -> WizardResource:
    """Return a new resource with the values of a spec."""
    agent, __, rest = spec.partition("::")
    if is_address(spec):
        return WizardResource("address", "", {ADDRESS_KEY: spec})
    if agent in ADDRESS_AGENTS and is_address(rest):
        return WizardResource("address", agent, {ADDRESS_KEY: rest})
    if agent == DRBD_AGENT and "::" not in rest:
        return WizardResource("drbd", agent, {DRBD_KEY: rest})
    if agent == DISK_AGENT and len(texts := rest.split("::")) <= len(DISK_ARGUMENTS):
        values = {ARGUMENT + name: text for name, text in zip(DISK_ARGUMENTS, texts, strict=False)}
        return WizardResource("disk", agent, values)
    head, *assignments = split_parameters(spec)
    values = {ARGUMENT + name: value for name, __, value in (text.partition("=") for text in assignments)}
    if head == agent and agent.startswith(AGENT_CLASSES) and len(values) == len(assignments):
        return WizardResource("agent", agent, values)
    return WizardResource("service", "", {SERVICE_KEY: spec})


def load_resource(spec: str, config: ResourceConfigInfo) -> WizardResource:
    """Return a configured resource, ready for editing."""
    original = parse_spec(spec)
    original.name = config.name
    original.verbatim_spec = spec
    original.values |= {POLICY + key: value for key, value in config.policy.items()}
    original.values |= build_check_values(config.check, CHECK)
    return WizardResource(
        original.kind, original.agent, dict(original.values), original, proposed_check=original.profile_check
    )


def is_address(text: str) -> bool:
    """True if `text` starts with an IP address, as 192.0.2.10/24/eth0 does."""
    try:
        ip_address(text.partition("/")[0])
    except ValueError:
        return False
    return True
