"""Routine administration and its ordinary mistakes, as scenarios for `StockCluster.run_scenario`.

`prepare_routine` comes first. Each task then starts with a healthy cluster in which node1 is the owner and node2 the
standby, so any order is valid. Besides the cluster's invariants, the tasks assert that every package operation
succeeds, that no gate refuses a start on the owner, and that systemd starts no service on the standby.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from msgspec.structs import replace

from tests.support.cluster.containers import Container
from tests.support.cluster.stock.cluster import INSTALL_SCRIPT, TIMEOUT_S, StockCluster, run_parallel, wait_for
from tests.support.cluster.stock.observer import list_processes
from tests.support.cluster.stock.scenarios import add_groups, clear_failures, read_property, reboot_both
from tests.support.cluster.stock.services import StockService
from tests.support.guides import read_procedure

# The packages whose scripts stop or start each service, as patterns for dpkg-query(1).
PACKAGES = {
    "apache": "apache2 apache2-bin",
    "mariadb": "mariadb-server mariadb-server-core",
    "postgresql": "postgresql-common postgresql-[0-9][0-9]",
}
SYSTEM_PACKAGES = "libc6 libssl3* systemd"
PG_CTLCLUSTER = "pg_ctlcluster $(ls /etc/postgresql) main"
SANDBOXES = ("PrivateTmp=yes", "ProtectSystem=full", "ProtectSystem=strict", "DynamicUser=yes", "PrivateMounts=yes")
# Makes the restart of hbcored outlast the detection of the stopped services, however fast the machine is.
SLOW_RESTART_FILE = "/run/systemd/system/hbcored.service.d/slow.conf"
SLOW_RESTART_SCRIPT = f"""
mkdir -p $(dirname {SLOW_RESTART_FILE})
printf '%s\\n' [Service] ExecStop= 'ExecStop=/bin/sleep 12' >{SLOW_RESTART_FILE}
grep ^ExecStop= /usr/lib/systemd/system/hbcored.service >>{SLOW_RESTART_FILE}
systemctl daemon-reload
"""
DEADLOCK_S = 55  # a deadlock lasts until a timeout of the cluster or of systemd, of which the shortest is 60 s
# PostgreSQL panics once it cannot create a WAL segment.
SWITCH_WAL = "runuser -u postgres -- psql -c 'SELECT txid_current()' -c 'SELECT pg_switch_wal()'"
FULL_DISK_ALARM = "alarm-data-disk-full"
OTHER_UID = 4242
UNIT_STARTING = "7d4958e842da4a758f6c1cdc7b36dcc5"  # SD_MESSAGE_UNIT_STARTING in sd-messages.h


def prepare_routine(c: StockCluster) -> None:
    """Add the groups. That of Apache is exclusive too, so that it has a gate."""
    add_groups(c, "--exclusive true")


# -- Services ----------------------------------------------------------------------------------------------------------


def reload_on_owner(c: StockCluster) -> None:
    """Reload each service that supports it, and rotate the logs. Nothing may restart."""
    with _expect_no_restart(c):
        for service in c.services:
            if read_property(c.node1, service, "CanReload") == "yes":
                for command in _list_commands(service, "reload"):
                    c.run(c.node1, command)
        c.run(c.node1, "logrotate --force /etc/logrotate.conf")


def control_on_owner(action: str, c: StockCluster) -> None:
    """Restart or stop each service by hand, in every way. It must serve again on the same node."""

    def control(service: StockService) -> None:
        for command in _list_commands(service, action):
            c.run(c.node1, command, code=None)  # the cluster's recovery may replace the job
            c.assert_served(service, c.node1)
            wait_for(partial(_is_started, c, service), f"{service.name} to start")
            c.hbctl(f"group cleanup {service.name} --yes")

    with _expect_no_job(c, c.node1, "assert"):
        run_parallel(control, c.services)


def start_on_standby(c: StockCluster) -> None:
    """Start and restart each service on the standby, in every way, and rotate the logs there."""
    with _expect_no_job(c, c.node2, "done"), _expect_no_restart(c):
        refusals = _count_start_jobs(c, c.node2, "assert")
        for service in c.services:
            c.run(c.node2, f"systemctl start {service.unit}", code=1)
            for command in (*_list_commands(service, "start"), *_list_commands(service, "restart")):
                c.run(c.node2, command, code=None)  # a wrapper succeeds without its instances
                assert service.process not in list_processes(c.node2), command
        assert _count_start_jobs(c, c.node2, "assert") > refusals
        c.run(c.node2, "logrotate --force /etc/logrotate.conf")


def restart_with_hbcored(c: StockCluster) -> None:
    """Restart the services and hbcored in one command, as needrestart does."""
    c.run(c.node1, SLOW_RESTART_SCRIPT)
    with _expect_no_job(c, c.node1, "assert"):
        c.run(c.node1, f"timeout {DEADLOCK_S} systemctl restart {_format_units(c)} hbcored || [ $? != 124 ]")
        run_parallel(lambda service: c.assert_served(service, c.node1), c.services)
    c.run(c.node1, f"rm {SLOW_RESTART_FILE}; systemctl daemon-reload")
    _wait_recovered(c)


# -- Packages ----------------------------------------------------------------------------------------------------------


def upgrade_standby(c: StockCluster) -> None:
    """Run unattended-upgrades and needrestart on the standby, without telling the cluster."""
    with _expect_no_job(c, c.node2, "done"), _expect_no_restart(c):
        _run_unattended_upgrades(c, c.node2)
        c.wait_healthy()
    c.observer.forget_duplicates()  # the packages' scripts run the servers' programs, as in `mariadbd --bootstrap`
    _move_all(c)


def upgrade_owner_in_maintenance(c: StockCluster) -> None:
    """Run unattended-upgrades and needrestart on the owner. The services must then run their new programs."""
    c.hbctl("maintenance on --node node1 --yes")
    with _expect_no_job(c, c.node1, "assert"):
        starts = _count_start_jobs(c, c.node1, "done")
        _run_unattended_upgrades(c, c.node1)
        assert _count_start_jobs(c, c.node1, "done") > starts
    c.hbctl(f"maintenance off --node node1 --yes --timeout {TIMEOUT_S:.0f}")
    for service in c.services:
        c.assert_served(service, c.node1)
        program = c.node1.run(f"readlink /proc/{read_property(c.node1, service, 'MainPID')}/exe")
        assert "(deleted)" not in program, program


def reinstall_on_owner(c: StockCluster) -> None:
    """Reinstall the services without maintenance. The cluster may restart or move them meanwhile."""
    _reinstall(c, c.node1, _format_packages(c))
    c.observer.forget_duplicates()  # see `upgrade_standby`
    _wait_recovered(c)


def replace_libraries_on_owner(c: StockCluster) -> None:
    """Reinstall libc, OpenSSL and systemd without maintenance, and let needrestart restart what uses them."""
    old_pids = _read_main_pids(c)
    with _expect_no_refusal_without_failure(c):
        _reinstall(c, c.node1, SYSTEM_PACKAGES)
        c.run(c.node1, "needrestart -r a")
        _wait_recovered(c)
    assert not old_pids & _read_main_pids(c)


def reinstall_hbtui(c: StockCluster) -> None:
    """Reinstall hbtui on the owner. The services must keep running, and keep their permits."""
    with _expect_no_restart(c):
        c.run(c.node1, INSTALL_SCRIPT)
        c.wait_healthy()
    with _expect_no_job(c, c.node1, "assert"):
        c.run(c.node1, f"systemctl restart {_format_units(c)}", code=None)
        _wait_recovered(c)


def reinstall_standby(c: StockCluster) -> None:
    """Purge hbtui and reboot, which must start no database. Then enable the services, and add the node again."""
    with _expect_no_job(c, c.node2, "done"):
        c.run(c.node2, "dpkg --purge hbtui; rm -r /etc/ha.d")
        c.node2.shut_down()
        c.node2.boot()
    c.run(c.node2, "rm -f /etc/systemd/system/*.d/zz-assert-mounts.conf; systemctl daemon-reload")  # as on a new system
    c.run(c.node2, f"systemctl enable --now {_format_units(c)}; {INSTALL_SCRIPT}")
    c.hbctl("node add node2 --yes")
    c.wait_healthy()
    c.observer.forget_duplicates()  # they ran on their local disks
    start_on_standby(c)
    _move_all(c)


def upgrade_postgresql(c: StockCluster) -> None:
    """Do a major upgrade as the guide says, and another in plain maintenance, as the refusal of the edit advises.

    Debian has one major version, so the first upgrade renames the instance, and the second restores its name.
    """
    for service in (service for service in c.services if service.name == "postgresql"):
        version = service.unit.removeprefix("postgresql@").removesuffix("-main")
        new = replace(service, unit=f"postgresql@{version}-new")
        with _expect_no_start(c, service):
            _upgrade_as_documented(c, service, version)
            c.assert_served(service, c.node1)
        assert _list_untested(c, service) == []
        for node in c.nodes:
            c.run(node, f"pg_dropcluster {version} main")
        with _expect_no_start(c, new):
            _upgrade_in_maintenance(c, new, service, version)
            _wait_recovered(c)
        for node in c.nodes:
            c.run(node, f"systemctl unmask {new.unit}; pg_dropcluster {version} new")


def _upgrade_as_documented(c: StockCluster, service: StockService, version: str) -> None:
    __, upgrade, switch = read_procedure("maintenance.md", "A major upgrade of PostgreSQL")
    actual = {
        "@15-main": f"@{version}-main",
        "@17-main": f"@{version}-new",
        "-v 17": f"-v {version} --rename new",
        " 15 main": f" {version} main",
        "-c 17": f"-c {version}/new",
        " db": f" {service.name}",
    }
    # In one pass, because the installed version may be the example's new one.
    script = re.sub("|".join(actual), lambda example: actual[example[0]], upgrade + switch)
    for command in script.splitlines():
        if command.startswith("hbctl group test"):
            assert _list_untested(c, service) == [c.node2.name]
        c.run(c.node1, f"{command} --yes" if command.startswith("hbctl") else command)


def _upgrade_in_maintenance(c: StockCluster, old: StockService, new: StockService, version: str) -> None:
    edit = f"group edit {old.name} --set systemd:{old.unit} systemd:{new.unit} --yes"
    c.hbctl(f"maintenance on --group {old.name} --yes")
    c.run(c.node1, f"pg_upgradecluster -v {version} --rename main --method upgrade --no-start {version} new")
    c.run(c.node1, f"tar -C /etc/postgresql -c {version} | ssh node2 tar -C /etc/postgresql -x")
    assert "systemctl mask" in c.hbctl(edit, code=1)
    for node in c.nodes:
        c.run(node, f"systemctl mask {old.unit}")
    c.run(c.node1, f"hbctl maintenance off --group {old.name} --yes --timeout 20", code=1)  # the group cannot start
    c.hbctl(edit)


# -- Disks -------------------------------------------------------------------------------------------------------------


def mount_on_standby(c: StockCluster) -> None:
    """Try to mount, check and format each shared disk on the standby."""
    for service in c.disks:
        find_claim = f"find /proc/[0-9]*/fd -lname $(readlink {service.device})"
        wait_for(partial(c.node2.run, find_claim, check=False), f"the claim of {service.device}")
        c.run(c.node2, f"mount {service.device} /mnt", code=32)
        c.run(c.node2, f"mount -o ro {service.device} /mnt", code=32)
        c.run(c.node2, f"fsck.ext4 -y {service.device}", code=8)
        c.run(c.node2, f"mkfs.ext4 {service.device}", code=1)
    _move_all(c)


def move_busy_disks(c: StockCluster) -> None:
    """Move the databases while a shell and a backup are using their disks."""
    for service in c.disks:
        launch = f"systemd-run --collect --service-type=exec --working-directory={service.data_dir}"
        c.run(c.node1, f"{launch} sh -c 'trap \"\" TERM; sleep infinity'")  # an interactive shell ignores SIGTERM
        c.run(c.node1, f"{launch} sh -c 'tar -c . | sleep infinity'")
    _move_all(c)


def move_beside_sandboxes(c: StockCluster) -> None:
    """Move the databases away and back, beside units that have their own mount namespaces.

    Those on node1 start while the disks are mounted, and those on node2 before.
    """
    units = [f"sandbox{number}" for number in range(len(SANDBOXES))]
    for node in c.nodes:
        for unit, setting in zip(units, SANDBOXES, strict=True):
            c.run(node, f"systemd-run --unit {unit} --service-type=exec -p {setting} sleep infinity")
            c.run(node, f"[ ! /proc/$(systemctl show -P MainPID {unit})/ns/mnt -ef /proc/1/ns/mnt ]")
    _move_all(c)
    run_parallel(c.move_home, c.services)
    for node in c.nodes:
        c.run(node, f"for unit in {' '.join(units)}; do systemctl is-active $unit; systemctl stop $unit; done")


def move_beside_container(c: StockCluster) -> None:
    """Move a database whose disk stays mounted in a private mount namespace. The stop must fail, and fence node1."""
    for service in list(c.disks)[:1]:
        c.run(c.node1, "systemd-run --service-type=forking unshare --mount setsid --fork sleep infinity")
        c.hbctl(f"group move {service.name} node2 --yes --no-wait")
        c.clients[service].wait_for_writes(c.node2.name, 3 * TIMEOUT_S)
        assert {name for name, _ in c.rack.resets} == {c.node1.name}
        c.rack.switch.power_on(c.node1).result()
        _wait_recovered(c)
        c.rack.resets.clear()


def fill_disks(c: StockCluster) -> None:
    """Fill each disk until its database cannot start on any node, and follow the advice of `hbctl health`."""
    for service in c.disks:
        _fill_disk(c, service)


def _fill_disk(c: StockCluster, service: StockService) -> None:
    backup = f"{service.data_dir}/backup"
    if service.name == "postgresql":
        c.run(c.node1, SWITCH_WAL)  # the first connection to a database writes a cache file, which needs space
    c.run(c.node1, f"cat /dev/zero >{backup}", code=1)
    wait_for(partial(_read_full_disk_alarm, c.node1), "the alarm of the running group")
    if service.name == "postgresql":
        c.run(c.node1, f"while {SWITCH_WAL}; do :; done")
    else:
        c.run(c.node1, f"systemctl kill --signal KILL {service.unit}")

    def has_failed_everywhere() -> bool:
        return not c.disks[service].mounted_on() and all(map(_read_full_disk_alarm, c.nodes))

    wait_for(has_failed_everywhere, f"{service.name} to fail on both nodes")
    assert service.data_dir in _read_full_disk_alarm(c.node2)
    advice = c.run(c.node2, "hbctl health", code=2)
    commands = re.findall(r"`hbctl (.*?)`", advice)
    assert commands, advice
    for command in commands:
        c.hbctl(f"{command} --yes")
    wait_for(partial(_is_started, c, service), f"the disk of {service.name} to be mounted")
    (owner,) = (node for node in c.nodes if node.name in c.disks[service].mounted_on())
    c.run(owner, f"rm {backup}")
    c.hbctl(f"resource enable {service.unit} --yes")


# -- Nodes -------------------------------------------------------------------------------------------------------------


def reboot_each(c: StockCluster) -> None:
    """Reboot the standby, and then the owner. The services' commands must work afterward as before."""
    with _expect_no_job(c, c.node2, "done"), _expect_no_restart(c):
        c.node2.shut_down()
        c.node2.boot()
        c.wait_healthy()
    c.node1.shut_down()
    run_parallel(lambda service: c.assert_served(service, c.node2), c.services)
    c.node1.boot()
    c.wait_healthy()
    run_parallel(c.move_home, c.services)
    reload_on_owner(c)


def rebuild_lost_standby(c: StockCluster) -> None:
    """Rebuild a standby that has lost power as the guide says, but with another user ID for PostgreSQL.

    The node is not confirmed as off. `node add` must refuse the wrong ID, and the node must be untested afterwards.
    """
    uid = c.node2.run("id -u postgres").strip()
    change_uid = "usermod -u {1} postgres; find /etc /var /run -xdev -uid {0} -exec chown -h {1} {{}} +"
    add, test = read_procedure("operation.md", "Rebuild a node")[0].splitlines()
    with _expect_no_restart(c):
        c.node2.power_off()
        c.node2.erase_cluster_files()
        c.node2.boot()
        c.run(c.node2, f"systemctl stop {_format_units(c)} 'postgresql@*'; {change_uid.format(uid, OTHER_UID)}")
        c.run(c.node1, f"{add} --yes", code=1)
        c.run(c.node2, change_uid.format(OTHER_UID, uid))
        assert "hbctl group test" in c.run(c.node1, f"{add} --yes").splitlines()[-1]
        c.wait_healthy()
    c.observer.forget_duplicates()  # they ran on their local disks
    for service in c.services:
        assert _list_untested(c, service) == [c.node2.name]
        command = f"{test.replace(' db', f' {service.name}')} --yes"
        if service.name == "postgresql":
            c.run(c.node2, change_uid.format(uid, OTHER_UID))
            c.run(c.node1, command, code=1)
            assert _list_untested(c, service) == [c.node2.name]
            c.run(c.node2, change_uid.format(OTHER_UID, uid))
            _wait_recovered(c)
        c.run(c.node1, command)
        assert _list_untested(c, service) == []


def replace_fence_device(c: StockCluster) -> None:
    """Change a setting of the owner's fence device, as for a new password, and test it."""
    with _expect_no_restart(c):
        c.hbctl("fence add node1 fence_lab port=node1 timeout=50 --replace --yes")
        c.hbctl("fence test")


# The upgrades come first, because a reinstallation would install some of the pending security updates.
TASKS: dict[str, Callable[[StockCluster], None]] = {
    "upgrade-standby": upgrade_standby,
    "upgrade-owner": upgrade_owner_in_maintenance,
    "reinstall-services": reinstall_on_owner,
    "libraries": replace_libraries_on_owner,
    "needrestart": restart_with_hbcored,
    "reinstall-hbtui": reinstall_hbtui,
    "reload": reload_on_owner,
    "restart": partial(control_on_owner, "restart"),
    "stop": partial(control_on_owner, "stop"),
    "standby-start": start_on_standby,
    "standby-mount": mount_on_standby,
    "busy-disk": move_busy_disks,
    "sandboxes": move_beside_sandboxes,
    "full-disk": fill_disks,
    "fence-device": replace_fence_device,
    "container": move_beside_container,
    "reboot-each": reboot_each,
    "reboot-both": reboot_both,
    "reinstall-node": reinstall_standby,
    "rebuild-node": rebuild_lost_standby,
    "major-upgrade": upgrade_postgresql,
}


def _run_unattended_upgrades(c: StockCluster, node: Container) -> None:
    """Install the pending security updates, and assert that the services and system libraries were among them.

    Debian does not always have an update for each, so dpkg is told that the installed versions are older.
    """
    patterns = f"{_format_packages(c)} {SYSTEM_PACKAGES}"
    status_file = node.path("/var/lib/dpkg/status")
    status = status_file.read_text()
    for version in set(_query_packages(node, patterns, "Version")):
        # This includes the other packages of the same source, and their dependencies on each other.
        status = re.sub(rf"(Version: |\([<=>]+ ){re.escape(version)}(?=[)\n])", r"\g<0>~", status)
    status_file.write_text(status)
    assert all(version.endswith("~") for version in _query_packages(node, patterns, "Version"))
    _prune_package_lists(node)
    node.path("/etc/apt/apt.conf.d/keep").write_text('Unattended-Upgrade::Keep-Debs-After-Install "true";\n')
    c.run(node, "unattended-upgrade --verbose --no-minimal-upgrade-steps")
    assert not any(version.endswith("~") for version in _query_packages(node, patterns, "Version"))
    assert not c.run(node, "dpkg --audit")
    c.run(node, "needrestart -r a")


def _prune_package_lists(node: Container) -> None:
    """Let apt know only the packages that are downloaded.

    Otherwise unattended-upgrades would try to fetch recommended ones, and spend half a minute on the whole archive.
    """
    downloaded = {path.name.partition("_")[0] for path in node.path("/var/cache/apt/archives").glob("*.deb")}
    first_lines = {f"Package: {name}" for name in downloaded}
    for path in node.path("/var/lib/apt/lists").glob("*_Packages"):
        stanzas = path.read_text().split("\n\n")
        path.write_text("".join(f"{stanza}\n\n" for stanza in stanzas if stanza.partition("\n")[0] in first_lines))


def _reinstall(c: StockCluster, node: Container, patterns: str) -> None:
    packages = " ".join(_query_packages(node, patterns, "Package"))
    c.run(node, f"apt-get install -q -y --reinstall --no-install-recommends {packages}")


def _query_packages(node: Container, patterns: str, field: str) -> list[str]:
    """Return a field of each installed package that matches one of the space-separated patterns."""
    output = node.run(f"dpkg-query --show --showformat='${{db:Status-Status}} ${{{field}}}\\n' {patterns}")
    return re.findall(r"^installed (\S+)$", output, re.MULTILINE)


def _format_packages(c: StockCluster) -> str:
    return " ".join(PACKAGES[service.name] for service in c.services)


def _format_units(c: StockCluster) -> str:
    return " ".join(service.unit for service in c.services)


def _list_commands(service: StockService, action: str) -> list[str]:
    """Return the commands with which an administrator would apply `action` to the service."""
    commands = [f"systemctl {action} {service.unit}"]
    if service.name == "postgresql":
        commands += [f"{PG_CTLCLUSTER} {action}", f"systemctl {action} {service.wrapper}"]
    return commands


def _move_all(c: StockCluster) -> None:
    run_parallel(lambda service: c.move(service, c.node2), c.services)


def _is_started(c: StockCluster, service: StockService) -> bool:
    groups = c.node1.status().get("groups", [])
    return any(group["title"] == service.name and group["state"] == "started" for group in groups)


def _list_untested(c: StockCluster, service: StockService) -> list[str]:
    (group,) = (group for group in c.node1.status()["groups"] if group["title"] == service.name)
    assert len(group["last_served"]) == len(c.nodes)
    return [record["node"] for record in group["last_served"] if record["at"] is None]


def _wait_recovered(c: StockCluster) -> None:
    """Wait until all services have started on some node, and clear the failures that the task has caused."""
    for service in c.services:
        c.wait_served(service)
        wait_for(partial(_is_started, c, service), f"{service.name} to start")
    clear_failures(c)


def _read_full_disk_alarm(node: Container) -> str:
    """Return the text of the alarm that this node itself has raised, or ""."""
    alarms = (alarm for alarm in node.status()["alarms"] if alarm["node"] == node.name)
    return next((alarm["text"] for alarm in alarms if alarm["code"] == FULL_DISK_ALARM), "")


def _read_main_pids(c: StockCluster) -> set[str]:
    return {read_property(c.node1, service, "MainPID") for service in c.services}


def _count_start_jobs(c: StockCluster, node: Container, result: str) -> int:
    """Count the services' start jobs that have ended with "done", or with "assert" because a gate was closed."""
    return sum(_count_starts_of(service, node, result) for service in c.services)


def _count_starts_of(service: StockService, node: Container, result: str) -> int:
    return len(_read_journal(node, f"UNIT={service.unit}.service JOB_TYPE=start JOB_RESULT={result}"))


def _count_failures(service: StockService, node: Container) -> int:
    return sum(f"resource-failed: {service.name}:" in line for line in _read_journal(node, "--unit=hbcored"))


def _read_journal(node: Container, selection: str) -> list[str]:
    return node.run(f"journalctl --sync && journalctl --quiet --merge --output=cat {selection}").splitlines()


@contextmanager
def _expect_no_refusal_without_failure(c: StockCluster) -> Iterator[None]:
    """Assert that a gate on the owner refuses only a service that the cluster has found failed meanwhile.

    The recovery begins with a stop, which revokes the permit. If hbcored is reloading just then, systemd can reach the
    second half of an administrator's restart before that stop replaces it.
    """
    refusals = {service.name: _count_starts_of(service, c.node1, "assert") for service in c.services}
    failures = {service.name: _count_failures(service, c.node1) for service in c.services}
    yield
    for service in c.services:
        if _count_failures(service, c.node1) == failures[service.name]:
            assert _count_starts_of(service, c.node1, "assert") == refusals[service.name], service.name


@contextmanager
def _expect_no_job(c: StockCluster, node: Container, result: str) -> Iterator[None]:
    before = _count_start_jobs(c, node, result)
    yield
    assert _count_start_jobs(c, node, result) == before, f"a start on {node.name} has ended with '{result}'"


@contextmanager
def _expect_no_start(c: StockCluster, service: StockService) -> Iterator[None]:
    """Assert that systemd does not even try to run the service's unit, on any node."""
    query = f"journalctl --sync && journalctl --quiet --merge UNIT={service.unit}.service MESSAGE_ID={UNIT_STARTING}"
    before = [node.run(query) for node in c.nodes]
    assert any(before)
    yield
    assert [node.run(query) for node in c.nodes] == before, f"{service.unit} was started"


@contextmanager
def _expect_no_restart(c: StockCluster) -> Iterator[None]:
    before = _read_main_pids(c)
    yield
    assert _read_main_pids(c) == before, "a service of the owner was restarted"
