"""The actions that inject faults in the demo. They act on the lab and not through the cluster, so none is confirmed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from hbcore.messages import format_message
from hbtui.demo import PROXY_GROUP, Demo
from screens.base import BaseApp, UiAction

Condition = Callable[[Demo, str], object]  # (demo, target node) -> whether it holds


def find_target(app: BaseApp, demo: Demo) -> str:
    """Return the node on which a fault acts.

    That is the selected node. Without one, it is a node that is off or frozen, so that the same key undoes a fault even
    though the selected group has failed over. Otherwise, it is the node of the selected group, or of the web site.
    """
    node = app.model.selected_node()
    name = node.name if node is not None and node.name in demo.lab_state.nodes else ""
    if name and app.model.selection.startswith("node:"):
        return name
    return next(iter(demo.powered_off_nodes + demo.frozen_nodes), name or demo.web_node)


def is_proxy_selected(app: BaseApp) -> bool:
    group = app.model.selected_group()
    return group is not None and group.title == PROXY_GROUP


def define_fault(
    name: str,
    keys: str,
    label: str,
    run: Callable[[Demo, str], Awaitable[object]],
    help: str,
    *,
    when: Condition = lambda demo, node: True,
    for_proxy: bool | None = None,
    needs: tuple[Condition, str] | None = None,
) -> UiAction:
    """Return an action that exists only in a running demo.

    Args:
        name: The action's ID, without the prefix.
        keys: Its default keys.
        label: Its label.
        run: Sends the commands to the lab.
        help: Its description.
        when: Whether it is offered.
        for_proxy: Offer it only if the proxy group is (True) or is not (False) selected.
        needs: A condition without which it is disabled, and the code of the message that explains that.
    """

    def is_offered(app: BaseApp) -> bool:
        demo = app.shown_demo
        return (
            demo is not None
            and demo.is_running
            and for_proxy in (None, is_proxy_selected(app))
            and bool(when(demo, find_target(app, demo)))
        )

    def find_blocker(app: BaseApp) -> str | None:
        assert app.demo is not None, "offered"
        if app.model.history_point is not None:
            return format_message("tui-history-read-only")
        node = find_target(app, app.demo)
        return None if needs is None or needs[0](app.demo, node) else format_message(needs[1], node=node)

    def perform(app: BaseApp) -> None:
        assert app.demo is not None, "offered"
        app.run_worker(run(app.demo, find_target(app, app.demo)), group="demo", exit_on_error=False)

    return UiAction(f"demo.{name}", keys, label, perform, help, "demo", when=is_offered, blocker=find_blocker)


def is_on(demo: Demo, node: str) -> bool:
    return node not in demo.powered_off_nodes


NODE_ON = (is_on, "tui-demo-node-off")

# In the order of the demo bar.
ACTIONS = (
    define_fault("power_off", "P", "Power off", lambda demo, node: demo.send_command("power_off", node=node),
                 "Cut the node's power", when=is_on),
    define_fault("power_on", "P", "Power on", lambda demo, node: demo.send_command("power_on", node=node),
                 "Power the node on", when=lambda demo, node: not is_on(demo, node)),
    define_fault("hang", "W", "Hang web", lambda demo, node: demo.hang_web_server(),
                 "Hang the web server, which only its health check can detect", for_proxy=False,
                 needs=(lambda demo, node: demo.client_stats.page, "tui-demo-no-web-server")),
    define_fault("stop_proxy", "W", "Stop HAProxy", Demo.stop_proxy,
                 "Stop HAProxy on the node of the selected proxy group", for_proxy=True, needs=NODE_ON),
    define_fault("cut", "C", "Partition", Demo.cut_heartbeats, "Drop all heartbeats to and from the node",
                 when=lambda demo, node: not demo.lab_state.heartbeats_cut),
    define_fault("restore", "C", "Reconnect", lambda demo, node: demo.send_command("heal"),
                 "Stop dropping heartbeats", when=lambda demo, node: demo.lab_state.heartbeats_cut),
    define_fault("freeze", "Z", "Freeze", lambda demo, node: demo.send_command("freeze", node=node),
                 "Freeze hbcored on the node", when=lambda demo, node: node not in demo.frozen_nodes, needs=NODE_ON),
    define_fault("thaw", "Z", "Thaw", lambda demo, node: demo.send_command("thaw", node=node),
                 "Let the frozen hbcored continue", when=lambda demo, node: node in demo.frozen_nodes),
    define_fault("ping_off", "N", "Gateway off", lambda demo, node: demo.send_command("ping_off"),
                 "Unplug the gateway, which is also the ping node and the fence device",
                 when=lambda demo, node: demo.lab_state.ping),
    define_fault("ping_on", "N", "Gateway on", lambda demo, node: demo.send_command("ping_on"),
                 "Plug the gateway in again", when=lambda demo, node: not demo.lab_state.ping),
    define_fault("oneway", "O", "Cut one way", lambda demo, node: demo.cut_heartbeats(node, one_way=True),
                 "Drop the heartbeats that the node sends", when=lambda demo, node: not demo.lab_state.heartbeats_cut),
    define_fault("heal", "A", "Heal all", lambda demo, node: demo.heal(), "Undo all faults",
                 needs=(lambda demo, node: demo.has_faults, "tui-demo-no-faults")),
)  # fmt: skip
