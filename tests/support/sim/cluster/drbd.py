"""DRBD 8.4 with protocol C, as far as it decides which writes survive.

The behavior follows the Linux kernel (`drbd_set_role`, `conn_try_outdate_peer`, `sanitize_state` and
`drbd_sync_handshake`). A replica is either protected (`fencing resource-and-stonith` with hbctl's handler) or has
DRBD's default policy. Disk failures are not simulated.

While a group runs, its service writes once per tick. A set of writes is a bit mask.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef, Resource, StaleData
from hbcore.model.replication import DiskState, ExclusionResult, ReplicaState
from tests.support.sim.rng import RandomStream

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

TICK_NS = 200 * MS
PING_TIMEOUT_NS = 500 * MS  # DRBD's default `ping-timeout`
# How long a broken connection goes unnoticed: the defaults of `timeout` with writes in flight, otherwise of `ping-int`.
MAX_NOTICE_MS = {True: 6_000, False: 10_500}
PROMOTION_ATTEMPTS = 4


def recovery_limit_ns(config: ClusterConfig) -> int:
    """Return how much DRBD may delay a recovery, by noticing a loss, reconnecting and resyncing; 0 without DRBD."""
    return 20 * SECOND if any(group.drbd_resources for group in config.groups) else 0


class HandlerCall(Struct):
    """A running fence-peer handler. `connection` is the replica's latest connection when it was called."""

    token: str
    connection: int
    on_exit: Callable[[], None]


class SimReplica:
    """One node's copy of a DRBD resource.

    Attributes:
        protected: It has the recommended configuration. Set this before the machine boots.
        writes: The writes that are on its disk.
        generations: The history of its data generation identifiers, oldest first.
        connection: The number of its current or last connection.
        peer_disk: Also kept in the metadata while the peer is excluded.
        promoting: A promotion is in progress, which delays other state changes and new connections.
    """

    def __init__(self, volume: SimVolume, machine: SimMachine) -> None:
        self.volume = volume
        self.machine = machine
        self.protected = True
        self.writes = self.connection = 0
        self.generations: tuple[int, ...] = ()
        self.disk, self.peer_disk = DiskState.UP_TO_DATE, DiskState.UNKNOWN
        self.handlers: list[HandlerCall] = []
        self.is_up = self.connected = self.primary = self.peer_primary = self.suspended = False
        self.promoting = self.split_brain = self.crashed_primary = False
        self._notice_ns = 0  # when it will notice that its connection is broken

    @property
    def peer(self) -> SimReplica:
        return next(replica for replica in self.volume.replicas if replica is not self)

    @property
    def state(self) -> ReplicaState:
        """The state that the DRBD tools show."""
        if not self.is_up:
            return ReplicaState(DiskState.DISKLESS, protected=self.protected)
        return ReplicaState(
            self.disk,
            self.peer_disk,
            self.primary,
            self.peer_primary,
            self.connected,
            self.suspended,
            self.split_brain,
            self.protected,
        )

    @property
    def is_io_blocked(self) -> bool:
        """True if I/O is suspended, or waits for a peer whose loss has not been noticed yet."""
        return self.primary and (self.suspended or (self.connected and not self.volume.is_replicating))

    @property
    def awaits_connection(self) -> bool:
        return not (self.connected or self.promoting or self.split_brain)

    @property
    def can_write(self) -> bool:
        return self.primary and not self.machine.paused and not self.is_io_blocked

    # -- Attaching and detaching ---------------------------------------------------------------------------------------

    def up(self) -> None:
        """Attach the disk. Its metadata proves that it is current only if it records that the peer is not."""
        if self.is_up:
            return
        self.is_up = True
        self.peer_disk = DiskState.OUTDATED if self.state.is_peer_excluded else DiskState.UNKNOWN
        if self.disk is DiskState.UP_TO_DATE and self.protected and self.peer_disk is DiskState.UNKNOWN:
            self.disk = DiskState.CONSISTENT

    def down(self) -> None:
        """Take a secondary down in an orderly way. A protected primary makes it outdate its disk first."""
        if self.primary or self.promoting:
            return
        peer = self.peer
        if self.volume.is_replicating:
            if peer.primary and peer.protected and self.disk is DiskState.UP_TO_DATE:
                self.disk = peer.peer_disk = DiskState.OUTDATED
            peer.disconnect()
        self.power_off()

    def power_off(self) -> None:
        self.crashed_primary |= self.primary
        self.is_up = self.connected = self.primary = self.peer_primary = self.suspended = False
        self.promoting = self.split_brain = False
        self.handlers.clear()
        self._notice_ns = 0

    # -- Losing the peer -----------------------------------------------------------------------------------------------

    def check_connection(self) -> None:
        """Notice a broken connection: at once if the peer resets it, and otherwise after a timeout."""
        volume = self.volume
        if not self.connected or self.machine.paused or volume.is_replicating:
            self._notice_ns = 0
            return
        now_ns = volume.world.now
        self._notice_ns = self._notice_ns or now_ns + volume.rng.duration_ns(500, MAX_NOTICE_MS[self.primary])
        if volume.has_path or now_ns >= self._notice_ns:
            self.disconnect()

    def disconnect(self) -> None:
        self.connected = self.peer_primary = False
        if not self.state.is_peer_excluded:
            self.peer_disk = DiskState.UNKNOWN
        if self.primary and self.protected and self.peer_disk is DiskState.UNKNOWN:
            self.suspended = True
            self._call_handler(lambda: None)
        elif self.primary:
            self._begin_generation()

    def _begin_generation(self) -> None:
        self.generations += (self.volume.next_number(),)

    def _call_handler(self, on_exit: Callable[[], None]) -> None:
        self.volume.world.checker.count("fence-peer handler calls")
        self.handlers.append(HandlerCall(f"{self.volume.next_number():x}", self.connection, on_exit))

    def finish_handler(self, call: HandlerCall, result: ExclusionResult) -> None:
        """Apply the handler's exit status, unless there has been a connection since it was called."""
        self.handlers.remove(call)
        is_excluded = result is ExclusionResult.PEER_OUTDATED or (
            result is ExclusionResult.PEER_OFF and self.disk is DiskState.UP_TO_DATE
        )
        if is_excluded and call.connection == self.connection:
            self.peer_disk = DiskState.OUTDATED
            if self.suspended:
                self.suspended = False
                self._begin_generation()
        call.on_exit()

    # -- drbdadm -------------------------------------------------------------------------------------------------------

    def run_when_unlocked(self, action: Callable[[], None]) -> None:
        """Run `action` once no promotion is in progress."""
        if self.promoting:
            self.machine.schedule_in_kernel(TICK_NS, partial(self.run_when_unlocked, action))
        else:
            action()

    def promote(self, on_done: Callable[[], None], *, force: bool, attempts: int = PROMOTION_ATTEMPTS) -> None:
        """Try to become primary, and call `on_done`. The attempt continues even if its caller is killed."""
        self.promoting = True
        retry = partial(self.promote, on_done, force=force, attempts=attempts - 1)
        if self.is_up and not self.primary and attempts:
            if self.connected and (self.peer.primary or not self.volume.is_replicating):
                self.machine.schedule_in_kernel(PING_TIMEOUT_NS, partial(self._finish_ping, retry))
                return
            is_usable = force or self.disk is DiskState.UP_TO_DATE
            must_exclude = self.protected and not self.connected and not self.state.is_peer_excluded
            if must_exclude and (is_usable or self.disk is DiskState.CONSISTENT):
                self._call_handler(partial(self._finish_exclusion, retry, force=force))
                return
            if is_usable or self.disk is DiskState.CONSISTENT or self.state.is_peer_in_sync:
                self._become_primary()
        self.promoting = False
        on_done()

    def _finish_ping(self, retry: Callable[[], None]) -> None:
        if self.connected and not self.volume.is_replicating:
            self.disconnect()
        retry()

    def _finish_exclusion(self, retry: Callable[[], None], *, force: bool) -> None:
        if force:
            self.peer_disk = DiskState.OUTDATED
        retry()

    def _become_primary(self) -> None:
        self.primary = True
        self.suspended = False
        if self.connected:
            self.peer.peer_primary = True
        else:
            self.disk = DiskState.UP_TO_DATE
            self._begin_generation()
        machine = self.machine
        volume = self.volume
        machine.kernel.services.add(volume.service_key)
        machine.world.checker.count("DRBD promotions" if self.connected else "DRBD promotions without the peer")
        machine.world.checker.check_single_owner(machine, volume.group)

    def demote(self) -> None:
        """Become secondary, unless a service has the device open."""
        services = self.machine.kernel.services
        if services.isdisjoint(self.volume.users):
            self.primary = False
            services.discard(self.volume.service_key)
            if self.volume.is_replicating:
                self.peer.peer_primary = False

    def outdate(self) -> None:
        """Mark the disk as outdated. That has no effect on a primary, or while DRBD appears to be connected."""
        if self.is_up and not self.connected and not self.primary and self.disk is not DiskState.INCONSISTENT:
            self.disk = DiskState.OUTDATED


class SimVolume:
    """A DRBD resource: its two replicas, the link between them, and the writes that were acknowledged to clients.

    Attributes:
        service_key: The entry in `SimKernel.services` of a primary.
        users: Those of the services that use the volume, which are the group's later ones.
        interface: The network segment that carries the replication, or "" if it has a link of its own.
        stale_data_accepted: The group has `stale_data: allow`, or an operator's promotion has been carried out.
        written_ns: When the latest write was acknowledged.
    """

    def __init__(self, world: SimWorld, group: GroupDef, resource: Resource, seed: int) -> None:
        self.world = world
        self.name = resource.drbd_resource
        self.group = group.name
        self.service_key = (group.name, resource.name)
        later = group.resources[group.resources.index(resource) + 1 :]
        self.users = {(group.name, user.name) for user in later if user.address is None and not user.drbd_resource}
        self.replicas = [SimReplica(self, machine) for machine in world.machines if machine.name in group.prefer]
        self.rng = RandomStream(seed, f"drbd {self.name}")
        self.interface = ""
        self.acknowledged = self.written_ns = 0
        self.stale_data_accepted = group.stale_data is StaleData.ALLOW
        self._last_number = self._resync_ticks = 0
        world.schedule(TICK_NS, self._tick)

    def next_number(self) -> int:
        """Return a new number for a write, a connection, a data generation or a call of the handler."""
        self._last_number += 1
        return self._last_number

    @property
    def has_path(self) -> bool:
        """True if packets pass between the two replicas in both directions."""
        network = self.world.network
        if network.replication_cuts or not all(one.is_up and not one.machine.paused for one in self.replicas):
            return False
        first, second = (replica.machine.index for replica in self.replicas)
        return not self.interface or (
            network.can_deliver_ip(self.interface, first, second)
            and network.can_deliver_ip(self.interface, second, first)
        )

    @property
    def is_replicating(self) -> bool:
        """True if both replicas consider themselves connected, and really are."""
        return all(replica.connected for replica in self.replicas) and self.has_path

    def _tick(self) -> None:
        self.world.schedule(TICK_NS, self._tick)
        if self.is_replicating:
            self._replicate()
        elif self.has_path and all(replica.awaits_connection for replica in self.replicas) and self.rng.chance(0.3):
            self._connect()
        for replica in self.replicas:
            replica.check_connection()
            if replica.can_write and self.users <= replica.machine.kernel.services:
                self._write(replica)
        self.world.checker.replication.check_volume(self)
        for replica in self.replicas:
            if (daemon := replica.machine.daemon) is not None:
                daemon.drbd.poll(replica)

    def _write(self, primary: SimReplica) -> None:
        write = 1 << self.next_number()
        for replica in self.replicas if primary.connected else [primary]:
            replica.writes |= write
        self.acknowledged |= write
        self.written_ns = self.world.now

    def _connect(self) -> None:
        """Compare the replicas' metadata, and either connect them, possibly with a resync, or report a split brain."""
        target, source = sorted(
            self.replicas,
            key=lambda one: (
                one.disk is not DiskState.INCONSISTENT,
                len(one.generations),
                one.primary,
                one.crashed_primary,
            ),
        )
        is_ancestor = source.generations[: len(target.generations)] == target.generations
        if target.primary or not (is_ancestor or target.disk is DiskState.INCONSISTENT):
            source.split_brain = target.split_brain = True
            self.world.checker.replication.on_split_brain(self)
            return
        differs = target.generations != source.generations or source.crashed_primary or target.crashed_primary
        needs_resync = differs or target.disk is DiskState.INCONSISTENT
        source.disk = DiskState.UP_TO_DATE
        target.disk = DiskState.INCONSISTENT if needs_resync else DiskState.UP_TO_DATE
        self._resync_ticks = int(self.rng.uniform(1, 12))
        connection = self.next_number()
        for replica in self.replicas:
            replica.connected = True
            replica.connection = connection
            replica.suspended = False
        self._exchange_states()

    def _replicate(self) -> None:
        self._resync_ticks -= 1
        for target in self.replicas:
            if target.disk is DiskState.INCONSISTENT and self._resync_ticks <= 0:
                source = target.peer
                target.disk, target.writes, target.generations = DiskState.UP_TO_DATE, source.writes, source.generations
                source.crashed_primary = target.crashed_primary = False
                self.world.checker.count("DRBD resyncs")
        self._exchange_states()

    def _exchange_states(self) -> None:
        for replica in self.replicas:
            replica.peer_disk, replica.peer_primary = replica.peer.disk, replica.peer.primary
