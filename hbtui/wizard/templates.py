"""The templates for a new group, and the resources that they consist of."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from hbtui.wizard.resources import (
    BALANCER_AGENT,
    DEFAULT_CHECK_PATH,
    DEVICE_KEY,
    DISK_AGENT,
    DRBD_AGENT,
    SERVICE_KEY,
    ResourceKind,
    WizardResource,
)

DEFAULT_MOUNT_POINT = "/srv/data"  # mounting on /srv itself would hide its contents
PATRONI_URL = "http://127.0.0.1:8008"  # the default address of its REST API
# For nodes without systemd. The agent's default log is in /var/log/mysql, which MariaDB's package does not create.
DATABASE_AGENT = f"ocf:heartbeat:mysql::datadir={DEFAULT_MOUNT_POINT}/mysql::log=/var/lib/mysql.log"

# The kind, agent and initial values of each part.
PARTS: dict[str, tuple[ResourceKind, str, Mapping[str, str]]] = {
    "address": ("address", "", {}),
    "drbd": ("drbd", DRBD_AGENT, {}),
    "disk": ("disk", DISK_AGENT, {"arg.directory": DEFAULT_MOUNT_POINT, "arg.fstype": "ext4"}),
    "database": ("service", "", {}),
    "web": ("service", "", {"check.kind": "http", "check.http": DEFAULT_CHECK_PATH}),
    "service": ("service", "", {}),
    "balancer": ("balancer", BALANCER_AGENT, {"arg.file": "ldirectord.cf"}),
    # As in docs/recipes/nfs.md.
    "nfs-volume": ("agent", "ocf:heartbeat:LVM-activate", {"arg.vgname": "nfs", "arg.vg_access_mode": "system_id"}),
    "nfs-disk": ("disk", DISK_AGENT, {DEVICE_KEY: "/dev/nfs/data", "arg.directory": "/srv/nfs", "arg.fstype": "ext4"}),
    "nfsdcld": ("service", "", {SERVICE_KEY: "systemd:nfsdcld"}),
    "nfs-server": ("service", "", {SERVICE_KEY: "systemd:nfs-server"}),
    "nfs-mountd": ("service", "", {SERVICE_KEY: "systemd:nfs-mountd"}),
    # As in docs/recipes/container.md. The port depends on the image, so the wizard asks for it.
    "container": ("service", "", {SERVICE_KEY: "systemd:container", "check.kind": "tcp"}),
}


class GroupTemplate(Struct, frozen=True):
    """A starting point for a new group.

    Attributes:
        name: The default name of the group, which also identifies the template.
        title: Its title, untranslated.
        description: What it consists of, untranslated.
        parts: Its resources, as keys of `PARTS`.
        requires: The backend capability without which it is not offered; see `StatusSource.supports`.
        options: The initial values of the group's fields.
        demo_blocker: The code of the message that says why it cannot work in the demo, if so.
        recipe: The page in docs/recipes that prepares the nodes for it, if installing a package is not enough.
    """

    name: str
    title: str
    description: str
    parts: tuple[str, ...]
    requires: str = ""
    options: Mapping[str, str] = {}
    demo_blocker: str = ""
    recipe: str = ""

    @property
    def check_count(self) -> int:
        """The number of group checks in `options`."""
        return sum(key.endswith(".kind") for key in self.options)


CUSTOM = GroupTemplate("app", "Custom", "Virtual IP and any service or agent", ("address", "service"))
TEMPLATES = (
    GroupTemplate("web", "Web site", "Virtual IP, web server", ("address", "web")),
    GroupTemplate(
        "site",
        "Web site with database",
        "Virtual IP, shared disk, database, web server",
        ("address", "disk", "database", "web"),
    ),
    GroupTemplate("db", "Database", "Virtual IP, shared disk, MariaDB or PostgreSQL", ("address", "disk", "database")),
    GroupTemplate(
        "drbd",
        "Database on DRBD",
        "Virtual IP, existing DRBD volume, database",
        ("address", "drbd", "disk", "database"),
        "drbd promote",
        demo_blocker="tui-demo-no-drbd",
        recipe="drbd.md",
    ),
    GroupTemplate(
        "proxy",
        "HAProxy or nginx",
        "Virtual IP for a proxy that runs on all nodes",
        ("address",),
        "checks",
        # A check of a port would fail for a proxy that listens only on the virtual IP, or on another port.
        {"check0.kind": "run", "check0.run": "pgrep -x 'haproxy|nginx'"},
    ),
    GroupTemplate(
        "pg",
        "Patroni",
        "Virtual IP that follows the PostgreSQL leader",
        ("address",),
        "checks",
        {
            "check0.kind": "patroni",
            "check0.patroni": PATRONI_URL,
            "check0.user": "patroni",
            "check0.password_file": "/etc/patroni/api-password",
            "all-fail": "stop",
        },
        demo_blocker="tui-demo-no-patroni",
        recipe="patroni.md",
    ),
    GroupTemplate("vip", "Virtual IP", "Only an address", ("address",)),
    GroupTemplate(
        "lb",
        "Load balancer",
        "Virtual IP, real servers (LVS)",
        ("address", "balancer"),
        "directors",
        demo_blocker="tui-demo-no-balancer",
        recipe="load-balancer.md",
    ),
    GroupTemplate(
        "k8s",
        "Kubernetes API",
        "Virtual IP that follows a ready API server",
        ("address",),
        "checks",
        {
            "check0.kind": "http",
            "check0.http": "https://127.0.0.1:6443/readyz",
            "check0.interval": "1",
            "failback": "manual",  # each move resets the connections of all kubelets
        },
        demo_blocker="tui-demo-no-kubernetes",
        recipe="kubernetes-api.md",
    ),
    GroupTemplate(
        "dns",
        "DNS server",
        "Virtual IP for DNS that runs on all nodes",
        ("address",),
        "checks",
        # The server answers for localhost by itself, so a failure of its upstream moves nothing.
        {"check0.kind": "run", "check0.run": "dig +short @127.0.0.1 localhost", "check0.interval": "1"},
        demo_blocker="tui-demo-no-dns",
        recipe="dns.md",
    ),
    GroupTemplate(
        "nfs",
        "NFS server",
        "Logical volume, NFS server, virtual IP",
        # The address comes last, so that no client reaches a server without its export.
        ("nfs-volume", "nfs-disk", "nfsdcld", "nfs-server", "nfs-mountd", "address"),
        "checks",
        demo_blocker="tui-demo-no-nfs",
        recipe="nfs.md",
    ),
    GroupTemplate(
        "container",
        "Container with data",
        "Virtual IP, shared disk, a container's unit",
        ("address", "disk", "container"),
        "checks",
        demo_blocker="tui-demo-no-podman",
        recipe="container.md",
    ),
    CUSTOM,
    GroupTemplate(
        "clone", "Clone", "A service on every node, or with a primary", ("service",), "group promote", {"clone": "yes"}
    ),
    GroupTemplate("fence", "Fence device", "Powers off a failed node", ("service",), "fence-agents"),
)


def find_demo_blockers(options: Mapping[str, str]) -> dict[str, str]:
    """Return why a group's health check cannot pass in the demo, as a message code by the key of its field.

    That is known only for a check that is unchanged from a template with a `demo_blocker`.
    """
    blockers = {}
    for template in TEMPLATES:
        for key in ("check0.http", "check0.run"):
            has_same_check = key in template.options and options.get(key) == template.options[key]
            if has_same_check and template.demo_blocker:
                blockers[key] = template.demo_blocker
    return blockers


def build_part(part: str) -> WizardResource:
    """Return a new resource with the initial values of a key of `PARTS`."""
    kind, agent, values = PARTS[part]
    return WizardResource(kind, agent, dict(values))
