"""What the group form holds, and the `hbctl group` line that it stands for.

Owns the fields of the group itself, and the words of that line. Must not know widgets, nor what is in the files.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct, field

from hbcore.api.schema import GroupConfigInfo
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.wizard import templates
from hbtui.wizard.templates import Field, Part, Template

ABOUT = (  # their keys are options of `hbctl group`
    Field("home", "home", "The node that runs the group while all is well.", need=False, choices="nodes",
          hint="the node with the fewest groups"),
    Field("name", "name", "What people call the group, as in `hbctl group move web node2`.", need=False),
    Field("note", "note", "A comment above the group, for people.", need=False),
    Field("starts-after", "starts after", "It starts only when these groups run, and stops before them.", need=False,
          choices="groups"),
    Field("runs-with", "runs with", "It runs on the node of these groups, and nowhere else.", need=False,
          choices="groups"),
    Field("never-with", "never with", "It never runs on the node of these groups.", need=False, choices="groups"),
)  # fmt: skip


class Sheet(Struct):
    """`about`: by key of ABOUT. `group`: the one that is changed, "" for a new one; `before`, `about_before`: as the
    files have it.
    """

    title: str
    parts: list[Part]
    about: dict[str, str] = field(default_factory=dict)
    group: str = ""
    before: Sequence[str] = ()
    about_before: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def new(cls, template: Template) -> Sheet:
        return cls(
            format_message("tui-form-new", what=_(template.title)), [templates.new(kind) for kind in template.kinds]
        )

    @classmethod
    def of(cls, group: str, written: GroupConfigInfo) -> Sheet:
        """A group that is there."""
        about = {"home": written.home, "name": written.title, "note": written.note, **written.relations}
        parts = [templates.read(one) for one in written.resources]
        title = format_message("tui-form-edit", group=written.title or group)
        return cls(title, parts, dict(about), group, written.resources, about)

    @property
    def words(self) -> list[str]:
        """Those behind `hbctl group`."""
        if not self.group:
            return _added(self.parts, self.about)
        new = {key: value for key, value in self.about.items() if value != self.about_before.get(key, "")}
        return _edited(self.group, self.before, self.parts, new)


def _added(parts: Sequence[Part], about: Mapping[str, str]) -> list[str]:
    """The words behind `hbctl group` for a new group. `about`: by option, such as "home"."""
    given = {**about, **{option: value for part in parts for option, value in part.options.items()}}
    options = [word for option, value in given.items() if value for word in (f"--{option}", value)]
    return ["add", *(part.word for part in parts), *options]


def _edited(group: str, before: Sequence[str], parts: Sequence[Part], about: Mapping[str, str]) -> list[str]:
    """The words behind `hbctl group` for a changed one. `before`: its resources in the files; `about`: what is new."""
    moved, last_place = set(), -1
    for part in parts:
        if part.was and before.index(part.was) < last_place:
            moved.add(part.was)
        elif part.was:
            last_place = before.index(part.was)
    words = ["edit", group, *(word for option, value in about.items() for word in (f"--{option}", value))]
    kept = {part.was for part in parts} - moved
    for old in before:
        if old not in kept:
            words += ["--drop", old]
    last = ""
    for part in parts:
        if not part.was or part.was in moved:
            words += ["--add", part.word, *(["--after", last] if last else [])]
        else:
            last = part.was
            if part.word != part.was:
                words += ["--set", part.was, part.word]
    return words
