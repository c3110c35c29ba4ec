"""Files and form fields as people save, paste and type them.

Each variant differs from a sample in tests/data/saved in one way. An ordinary variant must give the sample's result
without an error. A damaged one may give that result too, and must otherwise be refused.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from hbcore.admin.check.secrets import find_unusable_files
from hbcore.admin.keepalived import syntax
from hbcore.cli.passwords import read_secret_file
from hbcore.config.load import load_config
from hbcore.config.lvs import load as lvs_load
from hbcore.config.refusals import enforce_refusals
from hbcore.host.storage.secret_files import read_secret
from hbcore.model.config import Problem, Severity
from hbtui import settings
from hbtui.widgets.form import FormField
from hbtui.wizard import fields
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.draft import GroupDraft
from hbtui.wizard.resources import WizardResource, parse_spec
from tests.support.paths import ROOT

SAMPLES = ROOT / "tests/data/saved"
CLUSTER_FILES = ("ha.cf", "authkeys", "haresources", "hbcore.yaml")
TEXT_FILES = (*CLUSTER_FILES, "ldirectord.cf", "keepalived.conf", "hbtui.conf")
COMMENTS = {
    "gbk": "主节点（誠）：心跳",  # the second byte of 誠 is a backslash
    "big5": "功能說明",
    "shift_jis": "設定表",
    "latin-1": "Größe ½\xa0ÿ",
    "cp1252": "it’s “on” …",
    "koi8-r": "основной узел",
    "utf-8": '说明：“主”\u3000节点\xa0— it\'s "on" ✅ \u200b',
}
LOOKALIKES = {
    " ": "\xa0\u3000\u202f",
    ":": "：",
    ".": "。",
    ",": "，、",
    "-": "–−",
    "/": "／",
    "=": "＝",
    '"': "“”",
    "'": "’",
    "#": "＃",
    "!": "！",
    "{": "｛",
    "[": "［【",
    "1": "１",
}
INVISIBLE = "\u200b\xad\ufeff\u202a"
Reading = tuple[object, list[str]]  # the result, and the errors


def read_file(name: str, data: bytes, directory: Path) -> Reading:
    """Read `data` as the file `name`, the way the product does."""
    path = directory / name
    path.write_bytes(data)
    if name == "hbtui.conf":
        loaded = settings.load(path, ["node.standby"])
        return (loaded.theme, loaded.glyphs, loaded.keys, loaded.clusters), loaded.errors
    if name == "secret":
        try:
            return (read_secret(path), read_secret_file(path)), []
        except OSError as error:
            return None, [str(error)]
    result: object
    if name == "keepalived.conf":
        report = syntax.ImportReport()
        result, problems = syntax.parse_file(str(path), "node1", report).root, report.finish()
    elif name == "ldirectord.cf":
        result, problems = lvs_load.load(directory, name)
    else:
        cluster = load_config(directory, "node1")
        result, problems = (cluster.config, cluster.keys), cluster.problems
    return drop_locations(msgspec.to_builtins(result)), list_errors(problems)


def list_errors(problems: tuple[Problem, ...]) -> list[str]:
    return [problem.code for problem in enforce_refusals(problems) if problem.severity is Severity.ERROR]


def drop_locations(data: object) -> object:
    if isinstance(data, dict):
        return {k: drop_locations(v) for k, v in data.items() if not k.endswith(("location", "line", "source"))}
    return list(map(drop_locations, data)) if isinstance(data, list | tuple) else data


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    for sample in SAMPLES.iterdir():
        (tmp_path / sample.name).write_bytes(sample.read_bytes())
        (tmp_path / sample.name).chmod(0o600)
    return tmp_path


def vary_ordinarily(name: str, data: bytes) -> Iterator[bytes]:
    forms = [data, data.rstrip(b"\n"), data + b"\n\n"]
    if name != "secret":  # which is its first line, taken literally
        forms += [b"\n" + data, data.replace(b"\n", b"  \n"), data.replace(b"\n", b"\n \n"), data.partition(b"\n")[2]]
        forms += [data.replace(b"\n", b"\t\n"), data.replace(b"\n", b"\n\t\n"), data.replace(b"\n", b"\n\t# x\n")]
        for encoding, text in COMMENTS.items():
            comment = b"# " + text.encode(encoding)
            forms += [comment + b"\n" + data, data + comment, data.replace(b"\n", b"\n" + comment + b"\n")]
            if name != "authkeys":  # a key may contain #
                forms.append(data.replace(b"\n", b" " + comment + b"\n"))
    if name in CLUSTER_FILES:
        forms += [data.replace(b"node1", b"NODE1"), data.replace(b"node2", b"Node2")]
    if name == "hbcore.yaml":
        forms += [b"---\n" + data, data + b"...\n", data.replace(b"  ", b"    "), data.replace(b": ", b":   ")]
        forms += [data.replace(b": ", b" : "), data.replace(b": ", b":\t"), data.replace(b"admin", b"'admin'")]
    elif name != "secret":
        forms += [data.replace(b"\n", b"\n  "), data.replace(b"    ", b"\t")]
        forms.append(re.sub(rb'("[^"]*")| ', lambda match: match[1] or b" \t", data))
    for form in forms:
        yield from (form, codecs.BOM_UTF8 + form.replace(b"\n", b"\r\n"))
    yield from (codecs.BOM_UTF8 + data, data.replace(b"\n", b"\r\n"), data.replace(b"\n", b"\r\n", 2))


def paste_into(text: str) -> Iterator[str]:
    """Yield `text` with one character replaced by a look-alike, or with a pasted one beside a word."""
    for index, char in enumerate(text):
        yield from (text[:index] + other + text[index + 1 :] for other in LOOKALIKES.get(char, ""))
    for number, word in enumerate(re.finditer(r"\S+", text)):
        yield text[: word.end()] + INVISIBLE[number % len(INVISIBLE)] + text[word.end() :]
        yield f"{text[: word.start()]}“{word[0]}”{text[word.end() :]}"


def damage(name: str, data: bytes) -> Iterator[bytes]:
    text = data.decode()
    yield from (text.encode(encoding) for encoding in ("utf-16", "utf-16-be", "utf-16-le", "utf-32"))
    yield from (data.replace(b"\n", b"\r"), data.replace(b"\n", b"\r\r\n"), data + b"\x1a", data + b"\0" * 16)
    if name == "secret":  # a password may contain any character
        return
    yield codecs.BOM_UTF8 * 2 + data
    yield from (pasted.encode() for pasted in paste_into(text))
    for end in re.finditer(rb"\n", data):
        for suffix in ("\u3000# 注释".encode(), "é".encode("latin-1"), "；".encode("gbk")):
            yield data[: end.start()] + suffix + data[end.start() :]
    if name == "hbcore.yaml":
        for value in re.finditer(rb": ", data):
            yield from (data[: value.end()] + mark + data[value.end() :] for mark in (b"! ", b"!x ", b"&x ", b"*"))
        for end in re.finditer(rb"\n", data):
            yield data[: end.end()] + b" " * 12 + b"port:2\n" + data[end.end() :]


@pytest.mark.parametrize("name", [*TEXT_FILES, "secret"])
def test_ordinary_variant_is_read_like_the_sample(name: str, directory: Path) -> None:
    data = (SAMPLES / name).read_bytes()
    expected = read_file(name, data, directory)
    assert not expected[1]
    assert [form for form in vary_ordinarily(name, data) if read_file(name, form, directory) != expected] == []


@pytest.mark.parametrize("name", [*TEXT_FILES, "secret"])
def test_damaged_variant_is_never_misread_silently(name: str, directory: Path) -> None:
    data = (SAMPLES / name).read_bytes()
    if name != "hbcore.yaml":  # its references would reveal a group or node that was lost
        (directory / "hbcore.yaml").unlink()
    expected = read_file(name, data, directory)[0]
    readings = ((form, *read_file(name, form, directory)) for form in damage(name, data))
    assert [form for form, result, errors in readings if result != expected and not errors] == []


@pytest.mark.parametrize("secret", ["abc def", "abc ", " abc", "“abc”", "abc\u200b", "a\xa0b"])
def test_secret_is_taken_literally_with_a_warning_if_it_seems_pasted(secret: str, directory: Path) -> None:
    (directory / "secrets").mkdir()
    (directory / "secret").write_text(f"{secret}\n")
    path = (directory / "secret").rename(directory / "secrets/ipmi")
    config = load_config(directory).config
    assert config is not None and read_secret(path) == secret
    codes = [problem.code for problem in find_unusable_files(config, directory, "node2")]
    assert codes == ([] if secret == "abc def" else ["secret-file-pasted"])


def test_saving_a_preference_keeps_all_other_bytes(tmp_path: Path) -> None:
    head = codecs.BOM_UTF8 + "# 主题\r\n".encode("gbk")
    (tmp_path / "hbtui.conf").write_bytes(head + b"theme nord\r\nglyphs ascii\r\n")
    settings.save(tmp_path / "hbtui.conf", ["theme"], ["ansi"])
    assert (tmp_path / "hbtui.conf").read_bytes() == head + b"theme ansi\r\nglyphs ascii\r\n"


FIELD_VALUES = {
    "name": "web-1",
    "arg.address": "192.0.2.10/24",
    "arg.device": "/dev/disk/by-id/wwn-1",
    "arg.directory": "/srv/数据-1",
    "arg.fstype": "ext4",
    "arg.options": "noatime,commit=10",
    "arg.config": "/etc/my app.conf",
    "servers": "192.0.2.11, 192.0.2.12:8080",
    "arg.service": "php8.1-fpm",
    "arg.resource": "r1",
    "check.http": "http://localhost:8081/health?full=1",
    "check.tcp": "127.0.0.1:80",
    "check.run": "test ! -e '/etc/down'",
    "check.systemd": "haproxy.service",
    "check.link": "eth1.10",
    "check.user": "www-data",
    "check.fall": "10",
    "policy.stop_timeout": "1.5 m",
}


def list_wizard_fields() -> dict[str, FormField]:
    specs = ("192.0.2.1", "Filesystem::/dev/a::/a", "drbddisk::r0", "ocf:heartbeat:apache::config=x", "httpd")
    resources = [*map(parse_spec, specs), WizardResource("balancer")]
    found = fields.build_basics_fields(GroupDraft(), ["node1"], [], requires_node=False, can_limit=True)
    for resource in resources:
        found += fields.build_resource_fields(resource, ResourceCatalog(["node1"]), has_checks=True)
    return {field.key: field for field in found}


def test_wizard_accepts_typed_values_and_names_each_pasted_character() -> None:
    by_key = list_wizard_fields()
    for key, value in FIELD_VALUES.items():
        assert by_key[key].find_error(value) is None, key
        assert [text for text in paste_into(value) if "U+" not in (by_key[key].find_error(text) or "")] == []


@pytest.mark.parametrize("key", ["note", "arg.config"])
def test_wizard_accepts_a_chinese_sentence(key: str) -> None:
    assert list_wizard_fields()[key].find_error("主站（北京）：请勿重启，联系“运维”。") is None
