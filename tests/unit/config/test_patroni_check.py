"""Test the `patroni` check in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.admin.change.new_keys import list_new_keys
from hbcore.admin.groups.checks import update_definition
from hbcore.model.config import SECOND
from tests.support.config.profiles import parse_config, parse_valid

LOCAL = "patroni: 'http://127.0.0.1:8008'"
LOGIN = "user: a@b, password_file: secrets/patroni"


def render(check: str, all_fail: str = "stop") -> str:
    return f"checks:\n  pg: {{{check}}}\ngroups:\n  10.0.0.1: {{checks: [pg], all_fail: {all_fail}}}\n"


def test_check_follows_the_leader_at_once_and_its_password_is_a_secret_file() -> None:
    text = render(f"patroni: 'https://db:8008/', {LOGIN}, ca: /ca.pem, cert: /client.pem")
    (group,) = parse_valid("", text).groups
    check = group.patroni_check
    assert check is not None and group.follows_leader
    assert (check.target, check.user, check.ca, check.cert) == ("https://db:8008", "a@b", "/ca.pem", "/client.pem")
    assert (check.interval_ns, check.timeout_ns, check.rise, check.fall) == (SECOND, 3 * SECOND, 1, 1)
    assert group.secret_files == ("secrets/patroni",)
    assert list_new_keys({"hbcore.yaml": f"schema: 1\n{text}".encode()}) == {"patroni"}


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (render("patroni: 'http://127.0.0.1:8008/primary'"), "patroni-url-bad"),
        (render("patroni: 'http://127.0.0.1:8008?a'"), "patroni-url-bad"),
        (render("patroni: /"), "patroni-url-bad"),
        (render("patroni: 'http://[::1'"), "patroni-url-bad"),
        (render("patroni: 'http://a:b@127.0.0.1'"), "check-url-credentials"),
        (render(f"patroni: 'http://db:8008', {LOGIN}"), "patroni-password-exposed"),
        (render(f"{LOCAL}, user: a"), "patroni-login-incomplete"),
        (render(f"{LOCAL}, user: 'a:b', password_file: /p"), "patroni-user-bad"),
        (render(f"{LOCAL}, user: a, password_file: hunter2"), "secret-path"),
        (render(f"{LOCAL}, ca: /ca.pem"), "patroni-needs-tls"),
        (render("patroni: 'https://db', ca: ca.pem"), "patroni-file-bad"),
        (render(f"{LOCAL}, leader: false"), "patroni-is-leader-check"),
        (render("http: /, ca: /ca.pem"), "patroni-key-unused"),
        (render(LOCAL, "keep"), "leader-check-needs-stop"),
        (
            render(LOCAL).replace("[pg]", "[pg, b]").replace("groups:", f"  b: {{{LOCAL}}}\ngroups:"),
            "patroni-checks-several",
        ),
    ],
)
def test_invalid_check_is_refused(text: str, code: str) -> None:
    assert [problem.code for problem in parse_config("", text)[1]] == [code]


def test_another_kind_drops_the_settings_of_the_former_one() -> None:
    old = {"patroni": "http://127.0.0.1:8008", "user": "a", "password_file": "/p", "fall": "2"}
    assert update_definition(old, {"ca": "/ca.pem"}) == old | {"ca": "/ca.pem"}
    assert update_definition(old, {"run": "true"}) == {"run": "true", "fall": "2"}
