"""Test that messages reach a client as a code with arguments and are translated there."""

from __future__ import annotations

import re
from typing import TypeVar

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.alerts import delivery
from hbcore.alerts.compose import AlertMessage, compose_alert
from hbcore.alerts.notifications import Notification
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.client.translate import translate
from hbcore.api.errors import ControlError, make_message
from hbcore.api.sanitize import MAX_TEXT_BYTES, MalformedMessageError, decode
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import RpcError
from hbcore.api.schema.status import Alarm, LinkStatus, NodeStatus
from hbcore.history.event_log import EventLog
from hbcore.messages import CATALOG, format_message, i18n
from hbcore.messages.coded_text import (
    MAX_DEPTH,
    MAX_SIZE,
    MessageRef,
    coded,
    cut_before_command,
    join_reasons,
    ref_of,
    render,
)
from hbcore.model.effects import LogEvent
from tests.support.api.memory_backend import sample_status

T = TypeVar("T")
ZH = {"LANG": "zh_CN.UTF-8"}


def receive(value: T) -> T:
    """Return `value` as a client in a Chinese locale sees it after encoding, decoding and translation."""
    line = msgspec.json.encode(value)
    with i18n.use_language(ZH):
        return translate(decode(line, type(value)))


def nest(depth: int) -> MessageRef:
    ref: MessageRef = {"code": "link-is-down", "args": {}}
    for _ in range(depth):
        ref = {"code": "full-stop", "args": {"text": ref}}
    return ref


def test_translation_does_not_depend_on_the_senders_wording(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as sender:
        sender.setitem(CATALOG._templates, "alarm-no-heartbeat", "{reason}: nothing from {node} on {link}")
        sender.setitem(CATALOG._templates, "link-is-down", "dead")
        sent = make_message("alarm-no-heartbeat", node="node2", link="eth0", reason=coded("link-is-down"))
    assert sent.text == "dead: nothing from node2 on eth0"
    with i18n.use_language(ZH):
        expected = format_message(
            "alarm-no-heartbeat", node="node2", link="eth0", reason=format_message("link-is-down")
        )
    assert receive(sent).text == expected and not expected.isascii()


def test_only_messages_are_translated() -> None:
    link = LinkStatus(name="eth0", peer="late", state="late", rtt_ms=None, reason=coded("link-is-late"))
    assert receive(replace(sample_status(), links=[link])).links == [
        replace(link, reason="最近一次心跳已晚于 warntime")
    ]
    assert translate(link) is link


def test_free_text_is_not_translated_even_if_it_matches_a_message() -> None:
    assert (
        format_message("link-is-down")
        in receive(make_message("alert-detail", text=format_message("link-is-down"))).text
    )


def test_joined_reasons_are_translated() -> None:
    sent = Message(code="x", text=join_reasons([coded("link-is-late"), "exit 1"]))
    assert sent.text == f"{format_message('link-is-late')}; exit 1"
    assert receive(sent).text == "最近一次心跳已晚于 warntime；exit 1"


def test_unused_arguments_are_not_sent() -> None:
    assert ref_of(coded("mode-online", node="a", other="b")) == {"code": "mode-online", "args": {"node": "a"}}


def test_event_without_a_reference_loads_and_stays_english() -> None:
    event = decode(b'{"id":1,"at":1,"node":"a","code":"link-is-down","text":"stored"}', ClusterEvent)
    assert receive(event).text == "stored" and b"_ref" not in msgspec.json.encode(event)


def test_failure_is_translated_inside_a_later_reason() -> None:
    log = EventLog("node1", None, lambda event: None)
    args = ("group", "web"), ("resource", "httpd"), ("detail", coded("alert-timeout", seconds="5"))
    log.write(LogEvent("start-failed", args, about="web"))
    sent = make_message("why-stop-fails", failed_here=log.failures["node1", "web"])
    assert sent.text.startswith("httpd failed to start on node1: no response within 5 s")
    assert set(re.findall(r"[a-z]\w+", receive(sent).text)) == {"httpd", "node1"}


def test_error_from_a_server_is_translated_and_sanitized() -> None:
    error = RpcError(code=1, message=coded("mode-online", node="a\x1b[2J"), data="refused")
    with i18n.use_language(ZH):
        assert str(ControlError.from_rpc(error)) == "a [2J 又可以运行资源组"


def test_alert_is_translated_by_the_process_that_sends_it() -> None:
    alarm = Alarm(code="alarm-lost-node", text=coded("alarm-lost-node", node="b"), since=1.0, subject="b")
    nodes = [NodeStatus(name="a", state="online"), NodeStatus(name="b", state="offline", contact="lost")]
    status = replace(sample_status(), node="a", nodes=nodes, groups=[], links=[], alarms=[alarm])
    (incident,) = list_incidents(status)
    stored = msgspec.json.encode(compose_alert(Notification(incident.key, 1.0, incident.cause, incident), status))
    with i18n.use_language(ZH):
        title, body = delivery.merge_messages([msgspec.json.decode(stored, type=AlertMessage)], 0, 0.0)
    assert title == "web：b 失联"
    assert set(re.findall(r"[a-zA-Z]\w+", body)) == {"status", "hbctl"}, body


def test_argument_that_code_reads_is_kept_although_the_template_omits_it() -> None:
    assert "{error}" not in CATALOG["gap-H1"]
    text = Message(code="H1", text=coded("gap-H1", error="guard: off", seconds_left=3)).coded
    assert ref_of(text) == {"code": "gap-H1", "args": {"error": "guard: off"}}


@pytest.mark.parametrize(
    "ref",
    [
        {"code": "from-a-later-release", "args": {}},
        {"code": "full-stop", "args": {"text": {"code": "from-a-later-release", "args": {}}}},
        {"code": "mode-online", "args": {}},
        {"code": "@first", "args": {}},
        {"code": "@reasons", "args": dict.fromkeys(map(str, range(MAX_SIZE)), "")},
        nest(MAX_DEPTH),
    ],
)
def test_unusable_reference_falls_back_to_the_english_text(ref: MessageRef) -> None:
    assert render(ref) is None
    assert receive(Message(code="x", text="English", text_ref=ref)).text == "English"


def test_oversized_reference_is_not_kept() -> None:
    line = msgspec.json.encode({"code": "x", "text": "t", "text_ref": nest(MAX_DEPTH)})
    assert decode(line, Message) == Message(code="x", text="t")
    with pytest.raises(MalformedMessageError):
        decode(b'{"code":"x","text":"t","text_ref":' + b'{"code":"x","args":{"a":' * 100_000, Message)


def test_repeated_argument_cannot_inflate_a_text() -> None:
    ref = nest(0)
    for _ in range(MAX_DEPTH - 1):
        ref = {"code": "alarm-link", "args": {"node": "n", "link": "l", "left": ref}}
    assert MAX_TEXT_BYTES - 4 < len(receive(Message(code="x", text="t", text_ref=ref)).text.encode()) <= MAX_TEXT_BYTES


@pytest.mark.parametrize("value", ["{node.__class__}", "{0:>999999999}", "%s %(a)s", "{"])
def test_argument_is_inserted_literally(value: str) -> None:
    assert receive(make_message("mode-online", node=value)).text == f"{value} 又可以运行资源组"


@pytest.mark.parametrize(("count", "text"), [(1, "1 node"), ("1", "1 node"), (0, "0 nodes"), ("x", "x nodes")])
def test_count_selects_the_plural_form(count: object, text: str) -> None:
    sent = make_message("tui-nodes", count=count)
    assert (sent.text, receive(sent).text) == (text, f"{count} 个节点")


def test_logged_reason_may_be_a_finished_message() -> None:
    log = EventLog("node1", None, lambda event: None)
    why = coded("alert-timeout", seconds="5")
    log.write(LogEvent("alert-failed", (("target", "mail"), ("reason", why))))
    (event,) = log.query(None, 1)
    assert event.text == format_message("alert-failed", target="mail", reason=why)


def test_message_is_cut_before_the_clause_with_its_first_command() -> None:
    reason = coded("why-stopped-by-operator", group="db")
    facts = cut_before_command(reason)
    assert facts and reason.startswith(facts) and "`" not in facts
    ref = ref_of(facts)
    assert ref is not None and render(ref) == facts
    assert cut_before_command("Run `hbctl online a`. Then wait") == ""
    assert cut_before_command("已停止；运行 `hbctl group start db`") == "已停止"
