"""Generate the manual pages and the shell completion. Run as a program, this module prints them as JSON."""

from __future__ import annotations

from hbcore.cli import completion, manpages
from hbcore.cli.output import print_json

_COMPLETIONS = {
    "bash": "bash-completion/completions/hbctl",
    "zsh": "zsh/site-functions/_hbctl",
    "fish": "fish/vendor_completions.d/hbctl.fish",
}


def render_documentation(mark: str, *, translated: bool) -> dict[str, str]:
    """Return the text of each file by its path below a directory such as /usr/share.

    Args:
        mark: A comment on the origin of the files.
        translated: Include the Chinese manual pages.
    """
    texts = {
        path: f"{completion.render_script(shell)}\n# hbtui: {shell} completion for hbctl, {mark}\n"
        for shell, path in _COMPLETIONS.items()
    }
    for locale, directory in (("C", "man"), ("zh_CN", "man/zh_CN"))[: 2 if translated else 1]:
        texts |= {f"{directory}/man{name[-1]}/{name}": text for name, text in manpages.render_pages(locale).items()}
    return texts


if __name__ == "__main__":
    from hbcore.admin.install.files import MARKER

    print_json(render_documentation(f"{MARKER}-service", translated=True))
