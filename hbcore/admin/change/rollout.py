"""What a change of the files asks of the nodes of the running cluster.

Owns how each node is reached and waited for. A node that is down takes the files on its return (config_files.catch_up).
Must not know what the change is, nor in which order it is made (changeset.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import TypeVar

from hbcore.admin import local_daemon
from hbcore.api.client.public import RELOAD_TIMEOUT_S, ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.schema import (
    Action,
    ClusterStatus,
    ConfigVersionInfo,
    GroupStatus,
    LvsDirector,
    NodeChange,
    NodeInventory,
    ValidateConfigResult,
)
from hbcore.cli.operate import restart
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.messages.coded_text import join_sentences
from hbcore.tunnel.protocol import node_socket_path

SETTLED_S = 300.0  # a database may take minutes to stop
REACH_S = 10.0  # for a channel that begins anew just now
STEP_S = 0.1
IDLE_S = 60.0  # limit for a change to take effect, unless a resource is starting
FAILED_S = 3.0  # time for another node to take over a group whose start has failed
AT_REST = ("stopped", "failed")  # what did not start was stopped again
AGAIN = ("no-daemon", "no-daemon-there", "channel-unheard", "channel-unreachable", "lost", "timeout", "bad-answer")

T = TypeVar("T")
Texts = Mapping[str, bytes | None]


class Gone(ControlError):
    """The node went down meanwhile."""

    def __init__(self, node: str) -> None:
        super().__init__("node-went", node=node)


class Cluster:
    """The nodes around the daemon that runs by `folder`. `nodes`: all of the list that is in use. `down`: names of
    those that take the change later; `ended`: that left, or were proved to be off. `groups`: what the daemon knows, by
    name. `running`: the groups in which a resource of that name runs.
    """

    def __init__(self, runtime: Path, status: ClusterStatus) -> None:
        self.me = status.node
        self.definition = next(node.definition for node in status.nodes if node.name == status.node)
        self.down = [node.name for node in status.nodes if node.state == "offline" or node.heard == "never"]
        self.others = [node.name for node in status.nodes if node.name not in (self.me, *self.down)]
        self.nodes = [node.name for node in status.nodes]
        self.ended = _ended_nodes(status)
        self.quorum_forced = status.quorum.forced
        self.groups = {group.name: group for group in status.groups}
        self.running: dict[str, set[str]] = {}
        for group in status.groups:
            for one in group.resources:
                if one.state != "stopped":
                    self.running.setdefault(one.name, set()).add(group.name)
        self._runtime = runtime

    @classmethod
    def around(cls, folder: Path) -> Cluster | None:
        """None where no daemon runs here, or not by this folder."""
        runtime = Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"))
        if folder.resolve() != Path(os.environ.get("HBCORE_CONFIG", "/etc/ha.d")).resolve():
            return None
        try:
            return cls(runtime, local_daemon.status())
        except ControlError as error:
            if error.code == "no-daemon":
                return None
            raise

    def require_quorum(self) -> None:
        """Raise ControlError if the absent nodes could accept a conflicting change at the same time.

        With three or more nodes, a majority must take part in the change. With two, the peer must take part, have left
        cleanly, or be fenced or confirmed off. Nodes that were lost since this object was created do not count.
        Forced quorum suffices in either case.
        """
        present, ended, forced = {self.me, *self.others}, self.ended, self.quorum_forced
        with contextlib.suppress(ControlError):  # the daemon is reloading
            status = local_daemon.status()
            present -= {node.name for node in status.nodes if node.state == "offline"}
            ended, forced = _ended_nodes(status), status.quorum.forced
        if forced or 2 * len(present) > len(self.nodes):
            return
        absent = [node for node in self.nodes if node not in present]
        if len(self.nodes) > 2:
            raise ControlError("change-no-quorum", nodes=", ".join(absent))
        if absent[0] not in ended:
            raise ControlError("change-peer-unknown", node=absent[0])

    def inherit(self, group: str, former: str, reason: str) -> None:
        """Before the files have `group`: what operators said of the group of that name is forgotten; what they said of
        `former`, which gets this name, goes on. `former` "": it is new.
        """
        action = Action(verb="group-inherit", group=group, resource=former, reason=reason)
        outcome = local_daemon.ask(lambda client: client.execute_action(action))
        if (refused := outcome.plan.refused) is not None:
            if refused.code not in ("nothing-to-inherit", "group-is-there", "unknown-verb"):
                raise ControlError(refused.code, refused.coded)
            return
        settled = local_daemon.ask(lambda client: client.wait_settled(outcome.ticket, REACH_S), seconds=2 * REACH_S)
        if not settled.ok:
            raise ControlError(settled.said[0].code, settled.said[0].coded)

    def await_started(self, name: str) -> None:
        """Wait until a newly loaded group has started on any node. Raise ControlError if it does not."""
        begun = unfailed = time.monotonic()
        while (group := self._group(name)) is not None and group.wanted == "started" and group.state != "started":
            now = time.monotonic()
            unfailed = unfailed if group.state == "failed" else now
            if now - unfailed > FAILED_S or now - begun > (SETTLED_S if group.state == "starting" else IDLE_S):
                raise ControlError("group-not-started", group=name, state=group.state, why=_explain(group))
            time.sleep(STEP_S)
        if group is None:
            raise ControlError("group-not-started", group=name, state="unknown", why="")

    def await_directors(self, file: str) -> None:
        """Wait until the load balancers that use `file` have applied it on every node. Raise ControlError otherwise.

        A reload does not cover this, because load balancers poll their file.
        """
        end = time.monotonic() + IDLE_S
        for node in (self.me, *self.others):
            with contextlib.suppress(Gone):
                while late := [one for one in self._directors(node) if Path(one.file).name == file and not one.current]:
                    if time.monotonic() > end:
                        why = join_sentences(trouble.coded for trouble in late[0].troubles)
                        raise ControlError("director-not-loaded", node=node, why=why)
                    time.sleep(STEP_S)

    def _directors(self, node: str) -> list[LvsDirector]:
        if node == self.me:
            found = local_daemon.ask(ApiClient.get_directors, seconds=REACH_S)
        else:
            found = self._ask(node, ApiClient.get_directors)
        return [one for one in found if one.node == node]

    def stop(self, groups: Iterable[str], reason: str) -> list[str]:
        """Stop the groups, and return those that the operator had not stopped before.

        Raises ControlError if one does not stop. The groups are then enabled again, since the change is abandoned.
        """
        running: list[str] = []
        try:
            for name in groups:
                group = self._group(name)
                if group is not None and group.wanted == "started":
                    self._act("group-stop", name, reason)
                    running.append(name)
                self._await_stopped(name)
        except (ControlError, KeyboardInterrupt):
            self.start(running, reason)
            raise
        return running

    def is_partly_running_here(self, name: str) -> bool:
        """True if the group is not started, but some of its resources run on this node. Waits briefly for its probe."""
        end = time.monotonic() + REACH_S
        while (group := self._group(name)) is not None and group.state != "started":
            states = {resource.state for resource in group.resources if resource.node == self.me}
            if "unknown" not in states or time.monotonic() > end:
                return "started" in states
            time.sleep(STEP_S)
        return False

    def _await_stopped(self, name: str) -> None:
        end = time.monotonic() + SETTLED_S
        while (group := self._group(name)) is not None and group.state not in AT_REST:
            if group.state in ("blocked", "unknown") or time.monotonic() > end:
                raise ControlError("group-not-stopped", group=name, state=group.state, why=_explain(group))
            time.sleep(STEP_S)

    def start(self, groups: Iterable[str], reason: str) -> None:
        """Enable the groups that `stop` stopped for an abandoned change. Raises ControlError if some stay stopped."""
        left = []
        for name in groups:
            try:
                self._act("group-start", name, reason)
            except ControlError:  # for example, quorum was lost meanwhile
                left.append(name)
        if left:
            raise ControlError("groups-left-stopped", groups=", ".join(left))

    def _group(self, name: str) -> GroupStatus | None:
        """None for one that the daemon does not know: its files were not loaded yet."""
        return next((group for group in local_daemon.status().groups if group.name == name), None)

    def _act(self, verb: str, group: str, reason: str) -> None:
        action = Action(verb=verb, group=group, reason=reason)
        refused = local_daemon.ask(lambda client: client.execute_action(action)).plan.refused
        if refused is not None:
            raise ControlError(refused.code, refused.coded)

    def examine(self, files: Texts, nodes: NodeEdit | None = None) -> dict[str, ValidateConfigResult]:
        """By node. Raises ControlError: a node that is up cannot be asked, or lets itself only be looked at."""
        found = {}
        for node in list(self.others):
            with contextlib.suppress(Gone):
                found[node] = self._ask(node, lambda client: client.validate_config(files, told(nodes)))
        return found

    def survey(self) -> list[NodeInventory]:
        """Of the other nodes that answer at once."""

        async def of(node: str) -> list[NodeInventory]:
            with contextlib.suppress(ControlError):
                async with connect(
                    ConnectionTarget(socket=node_socket_path(self._runtime, node)), tool="hbctl"
                ) as client:
                    return await client.get_inventory(local_only=True)
            return []

        async def every() -> list[list[NodeInventory]]:
            return await asyncio.gather(*map(of, self.others))

        return [one for there in asyncio.run(every()) for one in there]

    def newest(self, node: str) -> ConfigVersionInfo:
        """The version of its files, without them. Raises ControlError."""
        return self._ask(node, lambda client: client.list_config_versions())[0]

    def take(self, node: str, version: ConfigVersionInfo, onto: str) -> None:
        """Raises ControlError where the node refuses it; Gone."""
        refused = self._ask(node, lambda client: client.install_config(version, onto)).refused
        if refused is not None:
            raise ControlError(refused.code, refused.coded)

    def load(self, definitions: Mapping[str, str], *, together: bool = False) -> None:
        """Each node by the new files, this one last. `definitions`: by node, as Examined has it. `together`: they wait
        for each other.

        Raises ControlError where a node does not get there.
        """
        if together:
            self._load_together(definitions)
            return
        for node in (*self.others, self.me):
            if self._runs_by(node) == definitions[node]:
                continue
            with contextlib.suppress(Gone):
                if node == self.me:
                    restart.again(self._runtime)
                else:
                    self._ask(node, lambda client: client.reload_config())
                self._await_loaded(node, definitions[node])

    def _load_together(self, definitions: Mapping[str, str]) -> None:
        for node in self.others:
            self._ask(node, lambda client: client.reload_config())
        restart.again(self._runtime)
        for node in self.others:
            self._await_loaded(node, definitions[node])

    def _await_loaded(self, node: str, definition: str) -> None:
        end = time.monotonic() + RELOAD_TIMEOUT_S
        while self._runs_by(node) != definition:
            self._unless_gone(node)
            if time.monotonic() > end:
                raise ControlError("load-late", node=node, seconds=f"{RELOAD_TIMEOUT_S:g}")
            time.sleep(STEP_S)

    def _unless_gone(self, node: str) -> None:
        """Raises Gone for another node that went down: it takes the change later, as those that were down before."""
        if node in self.others:
            with contextlib.suppress(ControlError):  # this daemon loads its files just now
                if any(one.name == node and one.state == "offline" for one in local_daemon.status().nodes):
                    self.others.remove(node)
                    self.down.append(node)
        if node in self.down:
            raise Gone(node)

    def _runs_by(self, name: str) -> str:
        """By which files, "" where that cannot be said now."""
        try:
            return next(node.definition for node in local_daemon.status().nodes if node.name == name)
        except ControlError:
            return ""

    def _ask(self, node: str, question: Callable[[ApiClient], Awaitable[T]]) -> T:
        """Asked again for REACH_S where the way broke: a daemon that loads its files is away for a moment. So each
        question has to be one that does no more the second time. Raises ControlError, Gone.
        """

        async def asked() -> T:
            async with connect(ConnectionTarget(socket=node_socket_path(self._runtime, node)), tool="hbctl") as client:
                if client.hello.role != "admin":
                    raise ControlError("change-looks-only", node=node)
                return await question(client)

        end = time.monotonic() + REACH_S
        while True:
            try:
                return asyncio.run(asked())
            except ControlError as error:
                if error.code not in AGAIN:
                    raise
                self._unless_gone(node)
                if time.monotonic() > end:
                    raise
            time.sleep(STEP_S)


def _explain(group: GroupStatus) -> str:
    return join_sentences(
        one.coded for one in [*group.why, *(why for resource in group.resources for why in resource.why)]
    )


def _ended_nodes(status: ClusterStatus) -> list[str]:
    """Return the nodes that have left cleanly, or are fenced or confirmed off."""
    return [node.name for node in status.nodes if any(one.code in ("node-stopped", "declared-off") for one in node.why)]


def told(nodes: NodeEdit | None) -> NodeChange | None:
    """As the API has it."""
    if nodes is None:
        return None
    return NodeChange(add=nodes.add, drop=nodes.remove, ucast=list(nodes.ucast), gone=list(nodes.old_addresses))
