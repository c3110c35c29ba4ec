"""Write the text of the configuration files for a `ClusterPlan`, with comments that name the source of each setting."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence

import yaml
from msgspec import Struct, field

from hbcore.admin.keepalived.plan import ClusterPlan, PlannedGroup, PlannedLink
from hbcore.admin.keepalived.routes import list_route_resources
from hbcore.admin.new_config import format_comment, render_authkeys
from hbcore.config.load import HBCORE_YAML, LDIRECTORD_CF
from hbcore.config.parsers import haresources, tunnel_key
from hbcore.config.parsers.ha_cf_links import MCAST6_EXAMPLE, MCAST_EXAMPLE
from hbcore.config.syntax.lines import shorten
from hbcore.config.syntax.values import format_config_time
from hbcore.model.config import SECOND, CheckDef, CheckKind, HookEvent, SourceLocation
from hbcore.model.timing import STANDARD
from hbcore.paths import TUNNEL_KEY

MAX_LINE_CHARS = 100  # a longer group is written with one resource per line


class RenderedFile(Struct):
    """The lines of a generated file, and for each line number the directive from which it was translated."""

    lines: list[str] = field(default_factory=list)
    origins: dict[int, SourceLocation] = field(default_factory=dict)

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"

    def add(self, *lines: str, origin: SourceLocation | None = None) -> None:
        for line in lines:
            self.lines.append(line)
            if origin is not None:
                self.origins[len(self.lines)] = origin


def render_plan(plan: ClusterPlan) -> dict[str, RenderedFile]:
    """Return the files by name. authkeys and tunnel.key have newly generated keys."""
    directors = [group for group in plan.groups if group.services]
    director_files = {
        group.title: LDIRECTORD_CF if len(directors) == 1 else f"ldirectord-{group.title}.cf" for group in directors
    }
    resources = _render_haresources(plan, director_files)
    # hbcore.yaml uses the names that the parser derives. An invalid group is reported by the caller.
    parsed = haresources.parse(resources.text)[0]
    return {
        "ha.cf": _render_ha_cf(plan),
        "authkeys": RenderedFile(render_authkeys()),
        TUNNEL_KEY: RenderedFile(tunnel_key.generate_file().split()),
        "haresources": resources,
        HBCORE_YAML: _render_yaml(plan, parsed if len(parsed) == len(plan.groups) else []),
        **{director_files[group.title]: _render_ldirectord(group) for group in directors},
    }


def _format_origin(location: SourceLocation) -> str:
    return f"{shorten(location.file)}:{location.line}"


def _render_ha_cf(plan: ClusterPlan) -> RenderedFile:
    file = RenderedFile()
    file.add(*format_comment("file-import-header", nodes=", ".join(plan.nodes)), "")
    file.add(*format_comment("file-ha-log"), "logfile /var/log/ha-log", "")
    file.add(*format_comment("file-import-deadtime"), f"deadtime {format_config_time(plan.deadtime_ns)}")
    file.add(f"keepalive {format_config_time(STANDARD.keepalive_ns)}", "")
    file.add(*format_comment("file-ha-ucast" if plan.links[0].addresses else "file-ha-mcast"))
    file.add(*(line for link in plan.links for line in _format_link(link)), "")
    file.add(*format_comment("file-import-ping"), "")
    file.add(*format_comment("file-ha-failback"), "auto_failback on", "")
    file.add(*format_comment("file-ha-node"), *(f"node {node}" for node in plan.nodes))
    return file


def _format_link(link: PlannedLink) -> list[str]:
    suffix, example = ("6", MCAST6_EXAMPLE) if link.is_ipv6 else ("", MCAST_EXAMPLE)
    unicast = [f"ucast{suffix} {link.device} {ip}" for ip in link.addresses]
    return unicast or [" ".join((f"mcast{suffix}", link.device, *example[1:]))]


def _render_haresources(plan: ClusterPlan, director_files: dict[str, str]) -> RenderedFile:
    file = RenderedFile()
    file.add(*format_comment("file-res-header"))
    for group in plan.groups:
        words = [group.prefer[0], *_list_resources(group)]
        if group.title in director_files:
            words.append(f"ldirectord::{director_files[group.title]}")
        separator = " " if len(" ".join(words)) <= MAX_LINE_CHARS else " \\\n    "
        file.add("", f"# {group.title} ({_format_origin(group.location)})")
        file.add(*([] if group.addresses else format_comment("file-import-no-address")))
        file.add(*f"{words[0]} {separator.join(words[1:])}".split("\n"), origin=group.location)
    return file


def _list_resources(group: PlannedGroup) -> Iterator[str]:
    yield from (address.spec for address in group.addresses)
    if not group.addresses:
        yield f"ocf:heartbeat:Dummy::state=/run/hbcore-{group.title}.state"
    yield from list_route_resources(group.routes)


def _quote(text: str) -> str:
    """Format text as a YAML scalar that is also valid inside a flow collection."""
    return yaml.safe_dump([text], default_flow_style=True, width=sys.maxsize, allow_unicode=True).strip()[1:-1]


def _render_yaml(plan: ClusterPlan, parsed_groups: Sequence[haresources.GroupLine]) -> RenderedFile:
    file = RenderedFile()
    file.add(*format_comment("file-import-yaml"), "schema: 1")
    if plan.alert_urls:
        file.add("", "alerts:", "  to:", *(f"    - {_quote(url)}" for url in plan.alert_urls))
    checks = sorted((check for group in plan.groups for check in group.checks), key=lambda check: check.enabled)
    by_name = {planned.check.name: planned for planned in checks}  # an enabled use takes precedence
    if by_name:
        is_any_enabled = checks[-1].enabled
        file.add("", *format_comment("file-import-checks"), "checks:" if is_any_enabled else "# checks:")
    for _, planned in sorted(by_name.items()):
        line = f"{_quote(planned.check.name)}: {_format_check(planned.check)}  # {_format_origin(planned.location)}"
        if planned.enabled:
            file.add(f"  {line}", origin=planned.location)
        else:
            file.add(*(f"  {comment}" for comment in format_comment("file-import-check-disabled")), f"  # {line}")
    file.add("", "groups:")
    for parsed, group in zip(parsed_groups, plan.groups, strict=False):
        _render_group(file, parsed, group)
    return file


def _format_check(check: CheckDef) -> str:
    settings = {
        check.kind.value: _quote(check.target),
        "interval": format_config_time(check.interval_ns),
        "timeout": format_config_time(check.timeout_ns) if check.kind is CheckKind.RUN else "",
        "fall": str(check.fall),
        "rise": str(check.rise),
        "user": check.user and _quote(check.user),
    }
    return "{" + ", ".join(f"{key}: {value}" for key, value in settings.items() if value) + "}"


def _render_group(file: RenderedFile, parsed: haresources.GroupLine, group: PlannedGroup) -> None:
    delay_s = group.failback_delay_s
    lines = [f"name: {_quote(group.title)}"]
    if len(group.prefer) > 2:
        lines.append(f"prefer: [{', '.join(map(_quote, group.prefer[1:]))}]")
    if group.routes:
        lines.append("exclusive: false")
    if delay_s is None:
        lines.append("failback: manual  # nopreempt")
    elif delay_s:
        lines.append(f"failback: after {format_config_time(round(delay_s * SECOND))}  # preempt_delay")
    if enabled := [planned.check.name for planned in group.checks if planned.enabled]:
        lines.append(f"checks: [{', '.join(map(_quote, enabled))}]")
        lines += [*format_comment(f"file-import-all-fail-{group.all_fail}"), f"all_fail: {group.all_fail}"]
    if group.routes:
        lines += [*format_comment("file-import-routes"), "resources:"]
        names = [resource.name for resource in parsed.resources if resource.kind == "heartbeat:Route"]
        for name, route in zip(names, group.routes, strict=True):
            lines.append(f"  {_quote(name)}: {{params: {{table: {_quote(route.table)}}}}}")
    file.add(f"  {_quote(parsed.name)}:", *(f"    {line}" for line in lines), origin=group.location)
    if group.hooks:
        file.add("    hooks:")
    for event in HookEvent:
        if hooks := [(hook, location) for hook, location in group.hooks if hook.event is event]:
            file.add(f"      {event}:")
        for hook, location in hooks:
            command = _quote(hook.command)
            entry = f"{{run: {command}, user: {_quote(hook.user)}}}" if hook.user else command
            file.add(f"        - {entry}  # {_format_origin(location)}", origin=location)


def _render_ldirectord(group: PlannedGroup) -> RenderedFile:
    file = RenderedFile()
    file.add(*format_comment("file-import-ldirectord", group=group.title))
    for service in group.services:
        first, *others = (f"{option}={value}" for option, value in service.options)
        file.add("", f"# {_format_origin(service.location)}")
        file.add(first, *(f"    {line}" for line in others), origin=service.location)
    return file
