"""Load a load balancer file in ldirectord.cf or ipvsadm-save format."""

from __future__ import annotations

from pathlib import Path

from hbcore.config.load import LDIRECTORD_CF, read_config_file
from hbcore.config.lvs import ipvsadm, ldirectord
from hbcore.config.lvs.model import DirectorConfig
from hbcore.file_text import decode_text
from hbcore.model.config import Problem


def load(directory: Path, name: str) -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """Read and parse the file `name` in `directory`. A file that cannot be read is reported as a problem."""
    problems: list[Problem] = []
    text = read_config_file(directory, name, problems)
    director, parse_problems = parse(text, name) if text is not None else (DirectorConfig(), ())
    return director, (*problems, *parse_problems)


def parse_committed(data: bytes) -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """Parse the ldirectord.cf of a stored version."""
    return parse(decode_text(data), LDIRECTORD_CF)


def parse(text: str, name: str) -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """Parse `text` in whichever format it has. `name` is the file name to use in problems."""
    return ipvsadm.parse(text, name) if ipvsadm.is_save_format(text) else ldirectord.parse(text, name)
