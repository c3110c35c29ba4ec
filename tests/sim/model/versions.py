"""An exhaustive search of the version protocol, with the rules of `hbcore.model.config_sync`.

Any enabled step may happen next, or never. That covers partitions, crashes, and a client that dies between two commits.
A node's commit is atomic; tests/integration/host/storage/test_config_versions.py interrupts its writes.
See docs/design/configuration.md#versions.

Contents are sets of changes, as bit masks. An operator adds a change, or deliberately gives some up, by an undo, by
copying files over others, or with --force. The search checks that:

- no node gives up a change that it has committed, unless an operator has;
- no witness is ahead of every server;
- when nothing is left to do, every pair of servers agrees or reports a divergence;
- commands that reach all nodes never diverge.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import combinations
from typing import NamedTuple

from hbcore.model import config_sync
from hbcore.model.config import ConfigVersion
from hbcore.model.config_sync import (
    NodeVersion,
    SyncAction,
    SyncStep,
    are_siblings,
    derive_lineage,
    list_steps,
    merge_lineages,
)
from hbcore.model.heartbeat import Proposal

Lineage = tuple[ConfigVersion, ...]  # newest first
FIRST = ConfigVersion(1, 1)


class Node(NamedTuple):
    lineage: Lineage = (FIRST,)
    files: int = FIRST.digest

    @property
    def version(self) -> ConfigVersion:
        return self.lineage[0]

    @property
    def is_edited(self) -> bool:
        return self.files != self.version.digest

    def derive(self, contents: int, merged: Iterable[ConfigVersion] = ()) -> Lineage:
        return derive_lineage(self.lineage, contents, merged=merged)


class State(NamedTuple):
    nodes: tuple[Node, ...]
    budget: int  # the operator's remaining actions
    deliveries: frozenset[tuple[Lineage, tuple[int, ...]]] = frozenset()  # the first node commits before the others
    given_up: int = 0
    may_diverge: bool = False


class VersionModel(NamedTuple):
    """A cluster whose last `witnesses` nodes are witnesses. Another `is_ancestor` shows what the search detects."""

    size: int
    witnesses: int = 0
    is_ancestor: Callable[[ConfigVersion, Iterable[ConfigVersion]], bool] = config_sync.is_ancestor

    @property
    def servers(self) -> range:
        return range(self.size - self.witnesses)

    def search(self, budget: int) -> int:
        """Check every state that `budget` actions of operators can lead to, and return their number."""
        pending = [State((Node(),) * self.size, budget)]
        seen = set(pending)
        while pending:
            state = pending.pop()
            numbers = [node.version.number for node in state.nodes]
            newest = {node.version.digest for node in state.nodes if node.version.number == max(numbers)}
            has_source = any(
                numbers[i] == max(numbers) or state.nodes[i].version.digest in newest for i in self.servers
            )
            assert has_source or state.may_diverge, state
            automatic = list(self._follow(state))
            if not automatic:
                self._check_final(state)
            for successor in (*automatic, *self._deliver(state), *self._operate(state)):
                if successor not in seen:
                    seen.add(successor)
                    pending.append(successor)
        return len(seen)

    def _check_final(self, state: State) -> None:
        for first, second in combinations(range(self.size), 2):
            if state.nodes[first].version == state.nodes[second].version:
                continue
            assert state.may_diverge, state
            is_reported = are_siblings(state.nodes[first].version, state.nodes[second].version) or any(
                step.node == str(peer)  # its fetch is refused
                for node, peer in ((first, second), (second, first))
                for step in self._list_steps(state, node)
            )
            assert is_reported or second not in self.servers, state

    def _list_steps(self, state: State, index: int) -> list[SyncStep]:
        reports = [
            NodeVersion(str(i), node.version, Proposal(node.files * node.is_edited, True), i not in self.servers)
            for i, node in enumerate(state.nodes)
        ]
        local = reports.pop(index)
        return list_steps(local, reports, self.size)

    def _commit(self, state: State, index: int, lineage: Lineage) -> Iterator[State]:
        """Yield the state after the commit, unless the node refuses it."""
        node = state.nodes[index]
        if lineage[0].number > node.version.number and self.is_ancestor(node.version, lineage[1:]):
            assert not node.version.digest & ~lineage[0].digest & ~state.given_up, (state, lineage)
            yield _set_node(state, index, Node(lineage, node.files if node.is_edited else lineage[0].digest))

    def _follow(self, state: State) -> Iterator[State]:
        for index, node in enumerate(state.nodes):
            for step in self._list_steps(state, index):
                if step.action is SyncAction.FETCH:
                    yield from self._commit(state, index, state.nodes[int(step.node)].lineage)
                    continue
                given_up = node.version.digest & ~step.version.digest  # an operator has put these files here
                for parent in step.parents:
                    given_up |= parent.digest & ~step.version.digest
                lineage = (step.version, *merge_lineages(node.lineage, step.parents))
                assert step.version.digest in (node.files, node.version.digest)
                yield from self._commit(state._replace(given_up=state.given_up | given_up), index, lineage)

    def _deliver(self, state: State) -> Iterator[State]:
        for lineage, (first, *others) in state.deliveries:
            remaining = state.deliveries - {(lineage, (first, *others))} | {(lineage, (node,)) for node in others}
            yield from self._commit(state._replace(deliveries=remaining), first, lineage)

    def _operate(self, state: State) -> Iterator[State]:
        if not state.budget:
            return
        change = 1 << state.budget
        state = state._replace(budget=state.budget - 1)
        risky = state._replace(may_diverge=True)
        for count in range(2, self.size + 1):
            for reached in combinations(range(self.size), count):
                yield from self._run_commands(state if count == self.size else risky, reached, change)
        for index in self.servers:
            node = state.nodes[index]
            yield _set_node(risky, index, node._replace(files=node.files | change))  # an editor
            yield risky._replace(nodes=tuple(other._replace(files=node.files) for other in state.nodes))  # scp
            if not node.is_edited:
                yield from self._commit(risky, index, node.derive(node.files | change))  # --local
                versions = [other.version for other in state.nodes]
                forced = risky
                for version in versions:
                    forced = forced._replace(given_up=forced.given_up | version.digest & ~node.files)
                yield from self._commit(forced, index, node.derive(node.files, versions))  # --force

    def _run_commands(self, state: State, reached: tuple[int, ...], change: int) -> Iterator[State]:
        """Prepare a change, or an undo, on nodes that have the same version."""
        node = state.nodes[reached[0]]
        if any(state.nodes[index].version != node.version or state.nodes[index].is_edited for index in reached):
            return
        for contents in (node.files | change, *(parent.digest for parent in node.lineage[1:2])):
            deliveries = state.deliveries | {(node.derive(contents), reached)}
            yield state._replace(deliveries=deliveries, given_up=state.given_up | node.files & ~contents)


def _set_node(state: State, index: int, node: Node) -> State:
    return state._replace(nodes=(*state.nodes[:index], node, *state.nodes[index + 1 :]))
