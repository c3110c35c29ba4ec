"""Checks of the distribution packages that need no build. `make installed` builds and tests the packages."""

from __future__ import annotations

import email
import json
import re
import subprocess
import sys
import tomllib
from itertools import pairwise
from pathlib import Path

import pytest

from hbcore import __version__
from hbcore.admin.install import components
from hbcore.cli import hbctl
from hbcore.messages import CATALOG, format_message, i18n
from hbcore.messages.packages import PACKAGES
from hbtui.__main__ import build_parser
from scripts import package, package_docs
from scripts.package import STATE_DIR, finalize_tree, to_package_version
from tests.support.cited_guides import list_cited_guides
from tests.support.command_lines import parse_command_line
from tests.support.paths import ROOT

SCRIPTS = ROOT / "scripts/package"
UNIT_PATH = "/usr/lib/systemd/system/hbcored.service"


def test_packaged_units_use_the_packaged_paths() -> None:
    texts = components.render_package_files(f"{components.PACKAGE_PREFIX}/bin")
    assert "ExecStart=/usr/sbin/hbcored\n" in texts[UNIT_PATH]
    assert not [path for path, text in texts.items() if re.search("@[A-Z]+@", text) or str(ROOT) in text]
    assert all(path.startswith(("/usr/", "/etc/logrotate.d/")) for path in texts), (
        "packages must not write to /etc/ha.d"
    )


def test_maintainer_scripts_parse_and_use_valid_hbctl_commands() -> None:
    for name in ("steps", "preinst", "postinst", "prerm", "postrm"):
        subprocess.run(["sh", "-n", str(SCRIPTS / name)], check=True)
    commands = re.findall(r"^[^#\n]*\bhbctl ([a-z][\w -]*)", (SCRIPTS / "steps").read_text(), re.MULTILINE)
    assert {parse_command_line(command.split()) for command in commands} == {
        "cluster stop",
        "system reload",
        "system remove-gates",
        "system install compat",
    }


@pytest.mark.needs("dpkg-deb")
def test_release_candidate_sorts_before_its_release() -> None:
    versions = [
        to_package_version(version) for version in ("1.0.0rc1", "1.0.0rc1+4000", "1.0.0rc2", "1.0.0", "1.0.0+1")
    ]
    for older, newer in pairwise(versions):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)


def test_lock_file_does_not_depend_on_the_python_version() -> None:
    """One library directory must serve every supported Python version."""
    pins = re.findall(r"^\S+==.*$", (ROOT / "requirements.lock").read_text(), re.MULTILINE)
    assert pins and not [pin for pin in pins if "python_version" in pin or "python_full_version" in pin]


def test_lower_bounds_of_the_libraries_are_the_tested_versions() -> None:
    """An older library may import and still fail in use, as Textual 6 does at the first render."""
    pins = dict(re.findall(r"^(\S+)==(\S+)", (ROOT / "requirements.lock").read_text(), re.MULTILINE))
    requirements = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    bounds = dict(re.split("[>~]=", requirement) for requirement in requirements)
    assert bounds == {name: pins[name] for name in bounds}


def test_install_service_does_nothing_in_a_packaged_installation(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A unit in /etc would override the packaged unit and never be upgraded."""
    monkeypatch.setattr(sys, "prefix", components.PACKAGE_PREFIX)
    assert hbctl.main(["system", "install", "service", "--prefix", str(tmp_path), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["changed"] is False and not list(tmp_path.iterdir())


def test_package_does_not_inherit_the_modes_of_the_checkout(tmp_path: Path) -> None:
    (tmp_path / STATE_DIR).mkdir(parents=True)
    modes = {"var": 0o777, STATE_DIR: 0o777, "module.py": 0o666, "private.py": 0o600, "script": 0o777}
    for name, mode in modes.items():
        (tmp_path / name).touch()
        (tmp_path / name).chmod(mode)
    finalize_tree(tmp_path, 0)
    assert [(tmp_path / name).stat().st_mode & 0o777 for name in modes] == [0o755, 0o750, 0o644, 0o644, 0o755]


# -- Releases ----------------------------------------------------------------------------------------------------------


def test_only_the_tag_of_this_version_and_commit_is_accepted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(package, "SOURCE_ROOT", tmp_path)
    commit = ["-c", "user.name=a", "-c", "user.email=a@b.invalid", "commit", "--quiet", "--allow-empty", "--message=m"]
    for arguments in (["init", "--quiet"], commit, ["tag", f"v{__version__}"], ["tag", "v0.1"]):
        package.run_git(*arguments)
    package.check_tag(f"v{__version__}")
    with pytest.raises(SystemExit):
        package.check_tag("v0.1")
    package.run_git(*commit)
    with pytest.raises(SystemExit):
        package.check_tag(f"v{__version__}")


def test_unsupported_architecture_is_refused() -> None:
    assert [package.resolve_architecture(name) for name in ("x86_64", "arm64")] == ["amd64", "arm64"]
    with pytest.raises(SystemExit, match="armv7l"):
        package.resolve_architecture("armv7l")


def test_download_commands_name_the_files_of_this_version() -> None:
    pages = [*ROOT.glob("README*.md"), *(ROOT / "docs").rglob("*.md")]
    texts = [text for page in pages if "/releases/download/" in (text := page.read_text())]
    assert {version for text in texts for version in re.findall(r"^version=(\S+)", text, re.MULTILINE)} == {__version__}
    guide = (ROOT / "docs/guide/install.md").read_text()
    assert package.to_file_name("deb", "$(dpkg --print-architecture)", "${version}") in guide
    assert package.to_file_name("rpm", "arm64", "$version").replace("aarch64", "$(uname -m)") in guide


# -- Documentation -----------------------------------------------------------------------------------------------------


def test_package_has_the_guides_that_messages_cite(tmp_path: Path) -> None:
    package_docs.copy_guides(tmp_path)
    cited = list_cited_guides()
    assert "docs/guide/quorum.md" in cited
    assert [path for path in cited if not (tmp_path / package_docs.DOC_DIR / path).exists()] == []


@pytest.mark.needs("groff")
def test_manual_pages_show_every_option_and_all_code_of_their_sources() -> None:
    shown = {}
    for path, source in package_docs.render_manual_pages().items():
        argv = ["groff", "-man", "-Tutf8", "-P-cbou", "-ww", "-rLL=500n"]
        result = subprocess.run(argv, input=source, capture_output=True, text=True, check=True)
        assert result.stderr == "", path
        shown[Path(path).stem] = "".join(result.stdout.split())
    assert all(option in shown["hbtui"] for action in build_parser()._actions for option in action.option_strings)
    for name, reference in (("hbtui", "keys"), ("haresources", "haresources"), ("hbcore.yaml", "hbcore.yaml")):
        text = re.sub(r"```.*?```|<!--.*?-->", "", (ROOT / f"docs/reference/{reference}.md").read_text(), flags=re.S)
        spans = ["".join(span.replace("\\|", "|").split()) for span in re.findall(r"`([^`]+)`", text)]
        assert spans and [span for span in spans if span not in shown[name]] == []


def test_library_needs_the_name_and_the_text_of_its_license(tmp_path: Path) -> None:
    dist_info = tmp_path / "lib/demo-1.0.dist-info"
    (dist_info / "licenses").mkdir(parents=True)
    (dist_info / "RECORD").write_text("demo.py,,\n")
    (tmp_path / "lib/demo.py").touch()
    (dist_info / "METADATA").write_text("Name: demo\nVersion: 1.0\nLicense: Apache 2.0\n")
    with pytest.raises(ValueError, match="license file"):
        package_docs.list_libraries(tmp_path / "lib")
    (dist_info / "licenses/LICENSE").write_text("terms")
    (library,) = package_docs.list_libraries(tmp_path / "lib")
    stanza = email.message_from_string(package_docs.render_copyright(library, tmp_path))
    assert (stanza["Files"], stanza["License"].split()[0]) == ("lib/demo.py", "Apache-2.0")
    package_docs.copy_licenses([library], tmp_path)
    assert (tmp_path / package_docs.LICENSES_DIR / "demo/LICENSE").read_text() == "terms"
    (dist_info / "METADATA").write_text("Name: demo\nVersion: 1.0\nLicense: see the file\n")
    with pytest.raises(ValueError, match="SPDX"):
        package_docs.list_libraries(tmp_path / "lib")


# -- Other software ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("locale", ["C", "zh_CN"])
def test_messages_name_the_packages_of_every_distribution(locale: str) -> None:
    references = [(code, name) for code, text in CATALOG.items() for name in re.findall("<package:(.*?)>", text)]
    assert {name for _, name in references} == PACKAGES.keys()
    with i18n.use_language({"LANG": locale}):
        for code, name in references:
            assert all(names in format_message(code) for names in PACKAGES[name]), code


def test_installation_guide_has_the_package_names_of_the_messages() -> None:
    rows = [line.split("|")[1:4] for line in (ROOT / "docs/guide/install.md").read_text().splitlines()]
    for names in PACKAGES.values():
        ((_, ubuntu, red_hat),) = [row for row in rows if row and f"`{names.debian}`" in row[0]]
        assert ubuntu.strip(" `") == ("same" if names.ubuntu == names.debian else names.ubuntu)
        assert names.red_hat in red_hat.replace("`", " ").split()
