"""The daemon's loop: events in, effects out.

Owns the engine's instance and everything that carries its effects out. Invariant: pulse's messages are all read before
a timer may judge; effects are carried out in order. Must not know the table.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore import __version__
from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.lookup import AgentPaths
from hbcore.agents.respawn import RespawnSupervisor
from hbcore.agents.runner import ResourceRunner
from hbcore.agents.script import build_environment
from hbcore.alerts.dispatcher import AlertDispatcher
from hbcore.api.schema import ClusterEvent, ClusterStatus
from hbcore.api.server.server import ApiServer
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.daemon.api.backend import Backend
from hbcore.daemon.api.config_worker import CHANGE_S, CHANGED, ConfigFiles
from hbcore.daemon.api.peer_clients import OtherNodes
from hbcore.daemon.api.status import Extra, alarm_flags, namesakes, snapshot
from hbcore.daemon.drivers.fencing import Power
from hbcore.daemon.drivers.lvs import Directors
from hbcore.daemon.drivers.network import Network
from hbcore.daemon.drivers.scsi_fencing import DiskLock
from hbcore.daemon.event_log import Journal
from hbcore.daemon.executor import Hands
from hbcore.daemon.hot_restart import HandOver
from hbcore.daemon.monitors import installation
from hbcore.daemon.monitors.interfaces import Lookout
from hbcore.daemon.monitors.link_diagnosis import LinkCauses
from hbcore.daemon.monitors.link_state import Ways, unrelated_links
from hbcore.daemon.monitors.network_mounts import Shares
from hbcore.daemon.state_writer import Disk
from hbcore.daemon.tasks import Jobs
from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.engine.engine import Engine
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.history.recorder import EngineRecorder
from hbcore.history.store import HistoryStore
from hbcore.host import clock
from hbcore.host.process import async_writer, realtime, threads
from hbcore.host.process.run import capture_output
from hbcore.host.process.spawn import spawn
from hbcore.host.storage import free_space, node_state
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.ipc import protocol
from hbcore.messages.coded_text import coded
from hbcore.model import events
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent
from hbcore.model.events import GroupsAbandoned, Tick
from hbcore.model.heartbeat import AlarmFlag

EVENTS, ALERTS = "events.json", "alerts.json"  # from a daemon to the next one, in the runtime folder
FACTS_S = 5.0
PUBLISH_S = 1.0
ALARMS_S = 5.0  # how often the alarms are evaluated for the heartbeats while there are none and nothing changes
OTHERS_S = 0.5  # after the cluster began to communicate: first things first
TURN_S = 0.1  # for a thread that writes, where this process is to become pulse
THREADS = 2  # for what may wait for a disk, or takes a while
BURST_S = 0.1  # changes closer together than this are published once


class Manager:
    """One daemon. `status`: exit status once it ended."""

    def __init__(
        self, sock: socket.socket, hello: protocol.PulseHello, arguments: dict[str, str], restart: list[str]
    ) -> None:
        self._pipe = protocol.IpcChannel(sock)
        self._hello = hello
        folder = Path(arguments["state"])
        self._runtime = Path(arguments["runtime"])
        self._restart = restart
        self._loop = asyncio.get_running_loop()
        self._loop.set_default_executor(threads.start_pool(THREADS, "daemon"))
        self._jobs = Jobs()
        self._disk = Disk(folder, hello.incarnation, self._log)
        self._extra = Extra(key_bits=hello.keys.weakest_bits, incarnation=hello.incarnation)
        config = hello.config
        self._chronicle = HistoryStore(hello.node, folder, self._runtime)
        self._journal = Journal(hello.node, config.logfile, self._on_event)
        self._extra.failures, self._extra.seen = self._journal.failures, self._journal.seen
        self._journal.take_over(self._runtime / EVENTS)
        stored, kept = node_state.load(folder, clock.unix_ns() // SECOND)
        self._extra.lost = node_state.get_quarantined() + ([kept] if kept else [])
        now = clock.now_ns()
        self._engine = Engine(
            config,
            hello.node,
            stored,
            now,
            pulse_started_ns=hello.started_ns,
            peer_heard_ns=hello.silent_since_ns,
            ping_sent_ns=hello.ping_answered_ns,
            resumed=hello.resumed,
            version=__version__,
            votes=hello.votes,
            peer_liveness=hello.peer_silence,
            incarnation=hello.incarnation,
            last_heartbeat_ns=hello.last_heartbeat_ns,
        )
        self._recorder = EngineRecorder(self._engine, folder, now, self._log)
        self._network = Network(self._engine, self._pipe.send, self._sighted, self._log)
        addresses, arp = self._network.addresses, self._network.arp
        self._shares = Shares(self._engine.state.groups.values)
        self._link_causes = LinkCauses(config.links, addresses)
        self._ways = [(peer, Ways(peer)) for peer in self._engine.state.peers.values()]
        self._realtime = ""
        self._called = os.uname().nodename
        self._lookout = Lookout(
            config, Path(hello.config_dir), self._engine, addresses, arp, step=self._step,
            send=self._pipe.send, note=self._journal.write, locked=lambda: bool(self._disk_lock.trouble),
        )  # fmt: skip
        logs = {"logfile": config.logfile, "debugfile": config.debugfile, "logfacility": config.logfacility}
        places = AgentPaths(Path(hello.config_dir))
        surroundings = build_environment(hello.node, Path(hello.config_dir), logs)
        self._directors = Directors(
            config, Path(hello.config_dir), self._runtime / "directors", surroundings, self._log
        )
        self._runner = ResourceRunner(
            node=hello.node, paths=places, output_dir=self._output(),
            addresses=addresses, now_ns=clock.now_ns, format_message=coded, logs=logs, run_query=capture_output,
            run_director=self._directors.ask, find_full_disks=free_space.find_full_filesystems,
        )  # fmt: skip
        self._power = Power(config.fencing, self._step, self._jobs.spawn)
        self._extra.power = self._power.answers
        self._disk_lock = DiskLock(
            config.fencing, hello.node, self._runtime / "disk-keys", self._disk_lock_changed,
            lambda disk: self._log("locked-out", {"disk": disk, "node": hello.node}, "error"),
        )  # fmt: skip
        self._hands = Hands(
            runner=self._runner, addresses=addresses, gates=self._network.gates, shares=self._shares, arp=arp,
            power=self._power, disk=self._disk, step=self._step, spawn=self._jobs.spawn, own=lambda: self._lookout.own,
            tell=self._pipe.send, note=self._journal.write, leave=self._go,
        )  # fmt: skip
        self._children = RespawnSupervisor(config.respawn, self._runtime / "children", surroundings, self._log)
        catalogue = AgentCatalog(places, UNIT_SUFFIXES, surroundings, self._runner.scratch_dir)
        self._others = OtherNodes(
            hello.node,
            config,
            hello.keys,
            self._runtime,
            heard=self._on_remote_event,
            met=self._node_reachable,
            told=self._log,
        )
        self._config_files = ConfigFiles(Path(hello.config_dir), self._runtime, hello.node, f"{config.digest():08x}")
        backend = Backend(
            self._engine, self._journal, self._status, self._judge, self._runner.outputs, catalogue, self._others,
            self._config_files, self._directors, self._chronicle,
        )  # fmt: skip
        self._alerts = AlertDispatcher(
            config.alerts, self._runtime / ALERTS, get_status=self._status, get_generation=lambda: self._engine.generation,
            is_standby=self._engine.state.is_standby, log_event=self._journal.write,
        )  # fmt: skip
        self._server = ApiServer(backend, self._runtime / "hbcore.sock")
        self._hand_over = HandOver(self._engine, self._disk, self._journal.write)
        self._timer: asyncio.TimerHandle | None = None
        self._published = (-1, 0)
        self._alarms_evaluated = (-1, 0.0)  # the engine's generation, and the loop's time
        self._quit: int | None = None  # the exit status, once all is stopped and pulse was told to quit

    # -- life ----------------------------------------------------------------------------------------------------------

    async def run(self) -> int:
        if orphans := self._runner.kill_orphans():
            self._journal.write(
                LogEvent("scripts-ended", (("count", str(orphans)),), "warning", "failure", self._hello.node)
            )
        await self._network.lift_stale()
        await self._disk_lock.begin()
        released = [GroupsAbandoned(tuple(self._hello.released_epochs.items()))] if self._hello.released_epochs else []
        await self._lookout.refresh(*released, events.AlarmsChanged(int(AlarmFlag.UNVERIFIED)))
        await self._server.start()
        self._loop.add_reader(self._pipe.fileno(), self._readable)
        self._pipe.send(protocol.DaemonReady(protocol.VERSION))
        self._journal.write(LogEvent("daemon-resumed" if self._hello.resumed else "daemon-started",
                                 (("version", __version__),), kind="node", about=self._hello.node))  # fmt: skip
        for kept in self._extra.lost:
            self._journal.write(LogEvent(kept.code, kept.args, "warning", "failure", self._hello.node))
        self._readable()
        for job in (
            self._lookout.watch(),
            self._lookout.look_again(),
            self._remember(),
            self._housekeeping(),
            self._explain_links(),
            self._network.clients.watch(),
            self._disk.watch(),
            self._config_files.watch(self._log),
            self._look_ahead(),
            self._shares.watch(),
            self._power.watch(),
            self._disk_lock.watch(),
            self._directors.run(),
            self._alerts.run(),
        ):
            self._jobs.spawn(job)
        try:
            return await self._jobs.ended
        finally:
            await self._server.close()
            self._loop.remove_reader(self._pipe.fileno())
            if self._timer is not None:
                self._timer.cancel()
            await self._jobs.cancel()
            self._network.close()
            self._disk.close()
            self._recorder.close()

    async def _remember(self) -> None:
        """What happened before the machine was started, as far as it was written down."""
        self._journal.remember(await self._chronicle.load_recent_events())

    async def _housekeeping(self) -> None:
        """Once a second a status with its age; every few seconds another look at the host."""
        looked = self._loop.time()
        children = False
        while True:
            await sleep_until_tick(PUBLISH_S)
            self._engine.state.extend_steady_state(clock.now_ns())
            for peer, ways in self._ways:
                for note in ways.look(unrelated_links(self._engine.state, peer, self._extra.own), clock.now_ns()):
                    self._journal.write(note)
            self._extra.shares = self._shares.hang
            self._runner.trim_output_files()
            self._report_alarms()
            self._publish(force=True)
            self._chronicle.sample_status(self._engine.generation, self._status)
            if not children and self._communicating() and not self._engine.state.membership.leaving:
                children = True
                self._jobs.spawn(self._children.run())
                self._jobs.spawn(self._others.run(0.0 if self._hello.resumed else OTHERS_S))
            if self._loop.time() - looked >= FACTS_S:
                looked = self._loop.time()
                await self._lookout.refresh()
                self._journal.count_repeats()

    def _report_alarms(self) -> None:
        """Update the summary of this node's alarms that its heartbeats carry."""
        (generation, at), now, reported = self._alarms_evaluated, self._loop.time(), self._engine.state.alarm_flags
        if reported or generation != self._engine.generation or now - at >= ALARMS_S:
            self._alarms_evaluated = self._engine.generation, now
            self._refresh_extra()
            if (flags := int(alarm_flags(self._engine.state, self._extra, clock.now_ns()))) != reported:
                self._step(events.AlarmsChanged(flags))

    def _disk_lock_changed(self) -> None:
        """A database may start here now, or no more."""
        self._jobs.spawn(self._lookout.refresh())

    async def _explain_links(self) -> None:
        """In a job of its own, since the packet filter may take seconds to answer."""
        while True:
            self._engine.state.extend_steady_state(clock.now_ns())
            self._extra.causes = await self._link_causes.look(self._engine.state, self._extra)
            await sleep_until_tick(PUBLISH_S)

    async def _look_ahead(self) -> None:
        """Whether there could be a next daemon, should this one die."""
        await asyncio.sleep(installation.FIRST_S)
        while True:
            self._extra.last_life = await installation.fault()
            await asyncio.sleep(installation.EVERY_S)

    def _communicating(self) -> bool:
        """As heartbeat had it: the other was heard, or initdead has passed."""
        return any(peer.state(clock.now_ns()) is not PeerState.NEVER_SEEN for peer in self._engine.state.peers.values())

    def _log(self, code: str, args: Mapping[str, str], severity: str) -> None:
        self._journal.write(LogEvent(code, tuple(args.items()), severity, "other", self._hello.node))

    # -- the engine ----------------------------------------------------------------------------------------------------

    def _readable(self) -> None:
        """Pulse said something, or is gone."""
        if told := self._from_pulse():
            self._judge(*told)
        self._end_at_rest()
        if self._pipe.closed and not self._jobs.ended.done():
            if self._quit is None:
                self._become_pulse()
            else:  # it left because this daemon said so
                self._jobs.end(self._quit)

    def _from_pulse(self) -> list[events.Event]:
        """All that pulse said and nobody read yet, in order: what the engine has to know."""
        told: list[events.Event] = []
        for message in self._pipe.drain():
            match message:
                case protocol.LinkStatistics(datagrams, troubles, own, realtime, refused, namesake, beside, beats_from):
                    self._extra.counters, self._extra.troubles, self._extra.own = datagrams, troubles, own
                    self._extra.refused = refused
                    self._note_late(realtime)
                    self._note_namesakes(namesake, beside)
                    self._others.beat_from(beats_from)
                    if any(code == "link-foreign-cluster" for code, _ in refused.values()):
                        told.append(events.NodeListMismatch(clock.now_ns()))
                case protocol.ClientFlows(flows):
                    self._network.clients.heard(flows)
                case protocol.KeysReloaded(keys):
                    self._hello = replace(self._hello, keys=keys)
                    self._extra.key_bits = keys.weakest_bits
                    self._others.use(keys)
                case protocol.PulseLogEvent(code, args, severity, kind):
                    self._journal.write(LogEvent(code, args, severity, kind, self._hello.node))
                case protocol.SignalReceived("leave"):
                    told.append(events.ShutdownRequested())
                case protocol.HandoverRequest():
                    self._hand_over.wanted = message
                case events.GuardStatus(trouble):
                    self._network.gates.told(trouble)
                    told.append(message)
                case (
                    events.HeartbeatReceived()
                    | events.PingReplied()
                    | events.ElectionWon()
                    | events.LeaseExpired()
                    | events.ProcessStalled()
                    | events.GroupsAbandoned()
                    | events.ReceiveQueueDrained()
                    | events.DuplicateNodeName()
                    | events.WatchdogStatus()
                    | events.SteadyStateBegan()
                    | events.SteadyStateEnded()
                ):
                    told.append(message)
                case _:
                    pass
        return told

    def _node_reachable(self, node: str) -> None:
        """Another node can be asked: about its files, where it runs by others than this one."""
        if self._engine.state.config_sync.mismatch or self._config_files.versioned:
            self._jobs.spawn(self._config_files.catch_up(node, self._log))

    def _on_remote_event(self, event: ClusterEvent) -> None:
        """An event of another node. Where its files were changed, hbctl may have died before it came to this one."""
        self._journal.hear(event)
        if event.code == CHANGED:
            self._loop.call_later(CHANGE_S, self._node_reachable, event.node)

    def _note_late(self, realtime: str) -> None:
        """Write down once what the system refused to pulse, whose heartbeats may be late for it."""
        if realtime and realtime != self._realtime:
            self._log(realtime, {}, "info")
        self._realtime = realtime

    def _note_namesakes(self, namesake: tuple[bytes, ...], beside: tuple[bytes, ...]) -> None:
        """Write it down once when another machine begins to send heartbeats in a node's name."""
        told = {node for _, node, _ in namesakes(self._engine.state, self._extra)}
        self._extra.namesake, self._extra.beside = namesake, beside
        for code, node, macs in namesakes(self._engine.state, self._extra):
            if node not in told:
                self._journal.write(LogEvent(code, (("node", node), ("macs", macs)), "error", "failure", node))

    def _become_pulse(self) -> None:
        """Pulse is dead: this process turns into the next one, which starts a daemon that adopts what runs. One that
        refused to take part only ends: the next one has to listen for its name again."""
        self._journal.write(LogEvent("pulse-died", (), "error", "failure", self._hello.node))
        if self._engine.state.membership.refused:
            self._jobs.end(1)
            return
        os.environ["HBCORE_RESUME"] = str(protocol.write_hello_memfd(self._hello))
        realtime.enable_scheduling()  # nobody beats until the next one does
        closed = self._disk.close(TURN_S) and self._chronicle.close(TURN_S) and async_writer.flush_all(TURN_S)
        if closed and self._recorder.is_idle():
            os.execv(self._restart[0], self._restart)
        spawn(self._restart, os.environ)  # exec waits for a thread that a disk holds
        async_writer.exit_now(0)

    def _step(self, *facts: events.Event) -> None:
        """Facts for the engine, after all that pulse said before: a heartbeat that nobody read is no silence."""
        self._judge(*self._from_pulse(), *facts)
        self._end_at_rest()

    def _judge(self, *facts: events.Event) -> None:
        """A broken invariant of ours ends this daemon: the next one asks everything anew."""
        try:
            self._carry_out(self._recorder.step(clock.now_ns(), *facts))
        except Exception as error:
            self._jobs.fail(error)
            raise

    def _sighted(self, seen: list[events.AddressObserved]) -> None:
        if news := [one for one in seen if self._engine.is_relevant(one)]:
            self._step(*news)

    def _tick(self) -> None:
        self._timer = None
        self._step(Tick())

    def _carry_out(self, effects: list[Effect]) -> None:
        dispatch_effects(effects, self._hands)
        if self._timer is not None:
            self._timer.cancel()
        delay = max(0, self._engine.next_deadline() - clock.now_ns()) / SECOND
        self._timer = self._loop.call_later(delay, self._tick)
        if self._lookout.outdated():
            self._jobs.spawn(self._lookout.refresh())
        self._publish()

    def _go(self, clean: bool) -> None:
        self._quit = 0 if clean else 1
        self._jobs.spawn(self._leave(clean))

    async def _leave(self, clean: bool) -> None:
        """All is released: the programs beside it go last, as they came last."""
        await self._children.stop()
        await self._directors.stop()
        if clean:
            self._disk_lock.leave()
        self._journal.leave_to_next(self._runtime / EVENTS)
        self._pipe.send(protocol.DaemonExiting(clean))
        await asyncio.sleep(0.2)
        self._jobs.end(0 if clean else 1)

    def _end_at_rest(self) -> None:
        """A new pulse with a daemon of its own waits: whatever starts or stops here is brought to its end first."""
        if self._hands.acting:
            return
        due = self._hand_over.due(clock.now_ns())
        if self._hand_over.ready_digest != self._engine.state.config_sync.pending_digest:
            self._judge(events.ConfigPending(self._hand_over.ready_digest))
        if due is not None:
            self._jobs.spawn(self._rest(*due))

    async def _rest(self, wanted: protocol.HandoverRequest, refused: LogEvent | None) -> None:
        agreed = await self._hand_over.agreed(wanted, lambda: self._hands.acting, refused)
        if agreed is None:
            return
        if agreed:
            self._journal.leave_to_next(self._runtime / EVENTS)
        self._pipe.send(protocol.HandoverReply(not agreed, wanted.successor_pid))
        if agreed:
            self._jobs.end(0)

    # -- around it -----------------------------------------------------------------------------------------------------

    def _on_event(self, event: ClusterEvent) -> None:
        self._chronicle.record_event(event)
        if hasattr(self, "_server"):
            self._server.publish_event(event)
            self._alerts.record_event(event)

    def _refresh_extra(self) -> None:
        self._extra.awaited = self._lookout.awaited
        self._extra.disk_flag, self._extra.disk_error = self._disk.fault()
        self._extra.disk_probed, self._extra.fencing_probed = self._disk.probed, self._power.verified
        self._extra.directors = self._directors.latest()
        self._extra.unreachable = self._others.unreachable
        self._extra.disk_lock = self._disk_lock.trouble
        self._extra.renamed = now if (now := os.uname().nodename) != self._called else ""
        self._engine.state.extend_steady_state(clock.now_ns())

    def _status(self) -> ClusterStatus:
        self._refresh_extra()
        return snapshot(self._engine, self._extra, clock.now_ns())

    def _publish(self, *, force: bool = False) -> None:
        generation, at = self._published
        now = clock.now_ns()
        if force or (generation != self._engine.generation and now - at >= BURST_S * SECOND):
            self._published = (self._engine.generation, now)
            if self._server.has_subscribers:
                self._server.publish_status(self._status())

    def _output(self) -> Path:
        path = self._runtime / "output"
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        return path
