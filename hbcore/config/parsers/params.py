"""Parse a resource's `params` and `secrets` in hbcore.yaml, and add them to its arguments from haresources.

    resources:
      pgsql:
        params:
          start_opt: -p 5433                       # any text, unlike in haresources
          monitor_password_file: secrets/pgsql     # the agent receives the file's first line as monitor_password
      backup:
        secrets: {PGPASSWORD: secrets/pgsql}       # a script receives it in this environment variable

The result is an ordinary `Resource`, so no other code needs to know in which file a parameter was written. Fence
devices name their secret files in the same way, with `parse_secret_file`. Checks and hooks use `parse_secrets`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

import yaml
from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import get_line, get_text, is_null, parse_section
from hbcore.model.config import DIRECTOR_AGENTS, SECRETS_DIR, WRAPPER_PARAMETERS, Resource, is_shared_secret
from hbcore.redact import MASK, is_secret_name

FILE_SUFFIX = "_file"
PARAMETER_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")  # it becomes part of an environment variable's name
MAX_VALUE_BYTES = 4096
_NOT_PASSABLE = re.compile("[\0\ud800-\udfff]")  # a process cannot receive these


class Parameter(Struct, frozen=True):
    """One entry under `params`, or under `secrets` if `in_environment`. With `from_file`, `value` is a path."""

    name: str
    value: str
    line: int = 0
    from_file: bool = False
    in_environment: bool = False

    @property
    def key(self) -> str:
        """The key as written in hbcore.yaml."""
        return self.name + FILE_SUFFIX if self.from_file and not self.in_environment else self.name


def names_secret_file(key: str) -> bool:
    """True for a key such as `password_file`. Other paths, such as `identity_file`, reach the agent unchanged."""
    return key.endswith(FILE_SUFFIX) and is_secret_name(key.removesuffix(FILE_SUFFIX))


def parse_secret_file(key: str, node: yaml.Node, report: ProblemReport) -> Parameter:
    """Parse an entry for which `names_secret_file` is true, and report an invalid path."""
    return Parameter(
        key.removesuffix(FILE_SUFFIX), _parse_secret_path(key, node, report), get_line(node), from_file=True
    )


def _parse_secret_path(key: str, node: yaml.Node, report: ProblemReport) -> str:
    path = get_text(node)
    if not (path.startswith("/") and path.isprintable()) and not is_shared_secret(path):
        report.error(get_line(node), "secret-path", option=key, dir=SECRETS_DIR)  # the value may be the password
    return path


def parse_secrets(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[tuple[str, str], ...]:
    """Return the (variable, path) pairs under `secrets`, given the entries of a resource, a check or a hook."""
    secrets = []
    for name, node in parse_section(entries, "secrets", None, report).items():
        if PARAMETER_NAME.fullmatch(name) is None:
            report.error(get_line(node), "param-name", name=name)
        else:
            secrets.append((name, _parse_secret_path(name, node, report)))
    return tuple(secrets)


def parse(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[Parameter, ...]:
    """Return the valid parameters, given the entries of a resource. Values are taken as written, so 0755 stays 0755."""
    parameters = []
    for key, node in parse_section(entries, "params", None, report).items():
        line = get_line(node)
        if PARAMETER_NAME.fullmatch(key) is None:
            report.error(line, "param-name", name=key)
        elif names_secret_file(key):
            parameters.append(parse_secret_file(key, node, report))
        elif not isinstance(node, yaml.ScalarNode) or is_null(node):
            report.error(line, "param-not-text", name=key)
        elif _NOT_PASSABLE.search(node.value) or len(node.value.encode()) > MAX_VALUE_BYTES:
            report.error(line, "param-value", name=key, limit=MAX_VALUE_BYTES)
        else:
            parameters.append(Parameter(key, node.value, line))
    for name, path in parse_secrets(entries, report):
        parameters.append(Parameter(name, path, get_line(entries["secrets"]), from_file=True, in_environment=True))
    return tuple(parameters)


def get_positional_names(resource: Resource) -> tuple[str, ...]:
    """Return the names of the arguments of one of heartbeat's wrapper scripts, or () for any other resource."""
    return WRAPPER_PARAMETERS.get(resource.kind, ()) if resource.agent == "script" else ()


def takes_params(resource: Resource) -> bool:
    """False for addresses, systemd units and the built-in load balancer."""
    return resource.agent in ("ocf", "script", "lsb") and resource.kind not in (*DIRECTOR_AGENTS, "LVSSyncDaemonSwap")


def takes_secrets(resource: Resource) -> bool:
    """True for a script other than heartbeat's wrappers. Its parameters are arguments, which every user can read."""
    return takes_params(resource) and resource.may_be_script and not get_positional_names(resource)


def apply_params(resource: Resource, parameters: Sequence[Parameter], report: ProblemReport) -> Resource:
    """Return the resource with the parameters appended to its arguments, and report those that it cannot take.

    They are appended as NAME=VALUE, except that a wrapper script such as Filesystem gets each value at its position.
    """
    if (variable := next((item for item in parameters if item.in_environment), None)) and not takes_secrets(resource):
        report.error(variable.line, "secrets-unsupported", resource=resource.name)
        return resource
    if parameters and not takes_params(resource):
        report.error(parameters[0].line, "params-unsupported", resource=resource.name)
        return resource
    if positions := get_positional_names(resource):
        return _apply_by_position(resource, parameters, positions, report)
    args = list(resource.args)
    secrets = list(resource.secrets)
    for parameter in parameters:
        if any(arg.startswith(f"{parameter.name}=") for arg in args):
            report.error(parameter.line, "param-duplicate", name=parameter.name, resource=resource.name)
            continue
        if not parameter.in_environment:
            args.append(f"{parameter.name}={MASK if parameter.from_file else parameter.value}")
        secrets += [(parameter.name, parameter.value)] if parameter.from_file else []
    return replace(resource, args=tuple(args), secrets=tuple(secrets))


def _apply_by_position(
    resource: Resource, parameters: Sequence[Parameter], positions: tuple[str, ...], report: ProblemReport
) -> Resource:
    args = list(resource.args)
    for parameter in parameters:
        if parameter.key not in positions:
            report.error(
                parameter.line,
                "param-not-in-wrapper",
                name=parameter.key,
                kind=resource.kind,
                known=", ".join(positions),
            )
    by_key = {parameter.key: parameter for parameter in parameters}
    for index, name in enumerate(positions):
        if (given := by_key.get(name)) is None:
            continue
        if index < len(args):
            report.error(given.line, "param-duplicate", name=name, resource=resource.name)
        elif index > len(args):
            report.error(given.line, "param-gap", name=name, kind=resource.kind, missing=positions[len(args)])
            break
        else:
            args.append(given.value)
    return replace(resource, args=tuple(args))
