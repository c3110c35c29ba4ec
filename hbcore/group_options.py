"""The options of a group that take a single value. Only hbcored has them.

`GROUP_OPTIONS` declares each one for hbcore.yaml, its JSON Schema and reference, `hbctl group add|edit` and the wizard.
Their effects are not declared here: `hbcore.config.cluster` converts them to the fields of `GroupDef`.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

AFTER = "after"  # the first word of a value with a delay, such as "after 5m"
BOOLEAN = ("true", "false")


class GroupOption(NamedTuple):
    """The declaration of an option.

    Attributes:
        key: Its key in hbcore.yaml.
        choices: The words that it accepts. `BOOLEAN` includes the other spellings, such as "yes".
        default: The choice that applies if it is omitted, or "" if that depends on other settings.
        has_delay: Whether it also accepts `AFTER` and a duration.
        needs: What a group must have for the option to apply. Until then, the wizard hides it.
        is_advanced: Whether the wizard lists it among the settings that are rarely changed.
    """

    key: str
    choices: tuple[str, ...]
    default: str = ""
    has_delay: bool = False
    needs: Literal["", "checks", "database", "drbd", "exclusive", "filesystem", "guard", "mount"] = ""
    is_advanced: bool = False

    @property
    def name(self) -> str:
        """The name of its hbctl option, without the leading hyphens."""
        return self.key.replace("_", "-")

    @property
    def forms(self) -> tuple[str, ...]:
        """The accepted values, as help texts and errors show them."""
        return (*self.choices, f"{AFTER} DURATION") if self.has_delay else self.choices

    @property
    def label_code(self) -> str:
        """The code of the message that is its label in the wizard."""
        return f"group-option-{self.name}"

    def get_effect_code(self, choice: str) -> str:
        """Return the code of the message that tells the wizard's user what a choice does."""
        return f"group-effect-{self.name}-{choice}"

    @property
    def help_code(self) -> str:
        """The code of the message that describes it in hbctl's help, the reference and the wizard."""
        return f"help-group-{self.name}"


GROUP_OPTIONS = {
    option.key: option
    for option in (
        GroupOption("all_fail", ("keep", "stop"), default="keep", needs="checks"),
        GroupOption("failback", ("auto", "manual"), has_delay=True),
        GroupOption("failover", ("auto", "manual"), default="auto", has_delay=True),
        GroupOption("exclusive", BOOLEAN),
        GroupOption("stale_data", ("confirm", "allow"), default="confirm", needs="drbd"),
        GroupOption("disk_claim", ("auto", "off"), default="auto", needs="filesystem", is_advanced=True),
        GroupOption("hidden_files", ("refuse", "accept"), default="refuse", needs="mount", is_advanced=True),
        GroupOption("late_mount", ("refuse", "accept"), default="refuse", needs="mount", is_advanced=True),
        GroupOption("guard", ("auto", "required", "off"), needs="guard", is_advanced=True),
        GroupOption("unfenced_disk", ("refuse", "accept"), default="refuse", needs="exclusive", is_advanced=True),
        GroupOption("local_data", ("refuse", "accept"), default="refuse", needs="database", is_advanced=True),
    )
}
