"""Assign the result of the nodes' validation to the resources and fields of a draft."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.replication import ConfigFinding
from hbtui.widgets.form import FormField
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.resources import ADDRESS_KEY, ARGUMENT, CHECK_KINDS, DRBD_KEY, SERVICE_KEY, Problems, WizardResource


def assign_findings(
    draft: GroupDraft, result: DraftResult, fields: Mapping[WizardResource, Sequence[FormField]]
) -> None:
    """Set the `problems` of a draft and of the resources that were validated, which are the keys of `fields`.

    The nodes stop validating at an error, so a resource without findings then counts as not validated.
    """
    draft.problems = Problems({"": result.refusal.text} if result.refusal else {})
    found: dict[WizardResource, Problems] = {}
    for finding, text in _merge_nodes(result):
        # The last match wins, because the first resource also names the group and may appear in any finding.
        resource = next((item for item in reversed(list(fields)) if _is_mentioned(item, finding.values)), None)
        if resource is None:
            problems = draft.problems
            key = _find_check_key(draft.options, finding.values)
        else:
            problems = found.setdefault(resource, Problems())
            key = _find_key(resource, fields[resource], finding)
        texts = problems.errors if finding.severity == "error" else problems.warnings
        texts[key] = f"{texts[key]}\n{text}" if key in texts else text
    is_complete = result.refusal is None and not result.has_errors
    for resource in fields:
        resource.problems = found.get(resource, Problems() if is_complete else None)


def _merge_nodes(result: DraftResult) -> Iterator[tuple[ConfigFinding, str]]:
    """Yield each error and warning once, with a text that names the nodes that report it."""
    merged: dict[str, tuple[ConfigFinding, list[str]]] = {}
    for node, findings in result.findings.items():
        for finding in findings:
            if finding.severity != "note" and finding.code != "overlap-assumed":  # the review asks instead
                merged.setdefault(finding.text, (finding, []))[1].append(node)
    for text, (finding, nodes) in merged.items():
        yield finding, f"{', '.join(nodes)}: {text}" if all(nodes) else text


def _is_mentioned(resource: WizardResource, values: Collection[str]) -> bool:
    program = resource.program
    short_name = program.rpartition(":")[2]
    names = {resource.spec, program, program.partition(":")[2], short_name, f"{short_name}.service"}
    names |= {
        resource.values.get(ADDRESS_KEY, "").partition("/")[0],
        resource.values.get(DRBD_KEY, "") if resource.kind == "drbd" else "",
        resource.original.name if resource.original else "",
    }
    names |= {value for value in resource.arguments.values() if "/" in value}
    is_instance = resource.kind != "address" and any(resource.spec.startswith(f"{value}::") for value in values)
    return is_instance or not names.isdisjoint(values) or bool(_find_check_key(resource.values, values))


def _find_key(resource: WizardResource, fields: Sequence[FormField], finding: ConfigFinding) -> str:
    """Return the field whose name, value or default path a finding mentions, or else the resource's only argument."""
    if key := _find_check_key(resource.values, finding.values):
        return key
    words = {word.strip("\"'`[](),.:;") for word in finding.text.split()}
    arguments = {f.key: resource.values.get(f.key) or f.hint for f in fields if f.key.startswith(ARGUMENT)}
    keys = [key for key in arguments if key.removeprefix(ARGUMENT) in finding.values]
    keys += [key for key, value in arguments.items() if value in finding.values or ("/" in value and value in words)]
    keys += [key for key in arguments if key in (ADDRESS_KEY, SERVICE_KEY)]
    keys += [key for key in arguments if resource.kind == "agent" and key.removeprefix(ARGUMENT) in words]
    return next(iter(keys), "")


def _find_check_key(field_values: Mapping[str, str], mentioned: Collection[str]) -> str:
    """Return the key of the check target that is mentioned, or whose program is; otherwise ""."""
    for key, value in field_values.items():
        is_target = value and key.startswith("check") and key.rpartition(".")[2] in CHECK_KINDS
        if is_target and any(text in mentioned for text in (value, value.partition(" ")[0], f"{value}.service")):
            return key
    return ""
