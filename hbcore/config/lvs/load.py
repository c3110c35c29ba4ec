"""The file of a load balancer, whichever of the two languages it is in."""

from __future__ import annotations

from pathlib import Path

from hbcore.config.load import read
from hbcore.config.lvs import ipvsadm, ldirectord
from hbcore.config.lvs.model import Director
from hbcore.model.config import Problem


def load(folder: Path, name: str) -> tuple[Director, tuple[Problem, ...]]:
    """The typed file and all problems in it, that it cannot be read among them."""
    problems: list[Problem] = []
    text = read(folder, name, problems)
    director, found = parse(text, name) if text is not None else (Director(), ())
    return director, (*problems, *found)


def parse(text: str, name: str) -> tuple[Director, tuple[Problem, ...]]:
    return ipvsadm.parse(text, name) if ipvsadm.is_saved(text) else ldirectord.parse(text, name)
