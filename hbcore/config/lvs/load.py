"""The file of a load balancer, whichever of the two languages it is in."""

from __future__ import annotations

from pathlib import Path

from hbcore.config.load import read_config_file
from hbcore.config.lvs import ipvsadm, ldirectord
from hbcore.config.lvs.model import DirectorConfig
from hbcore.model.config import Problem


def load(directory: Path, name: str) -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """The typed file and all problems in it, that it cannot be read among them."""
    problems: list[Problem] = []
    text = read_config_file(directory, name, problems)
    director, parse_problems = parse(text, name) if text is not None else (DirectorConfig(), ())
    return director, (*problems, *parse_problems)


def parse(text: str, name: str) -> tuple[DirectorConfig, tuple[Problem, ...]]:
    return ipvsadm.parse(text, name) if ipvsadm.is_save_format(text) else ldirectord.parse(text, name)
