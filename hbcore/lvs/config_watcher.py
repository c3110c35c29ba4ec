"""Poll the load balancer's configuration file and its maintenance directory.

An invalid file is reported and does not replace the current configuration. A changed file is loaded only after it has
stayed the same for two consecutive polls, because it may still be being written.

In a cluster, the committed ldirectord.cf is used instead of the file, unless it sets `autoreload=yes`
(docs/design/configuration.md#edited-files).
"""

from __future__ import annotations

import os
from pathlib import Path

from hbcore.api.schema.base import Message
from hbcore.config.lvs import load
from hbcore.config.lvs.model import DirectorConfig
from hbcore.config.refusals import enforce_refusals
from hbcore.host.storage.config_versions import LDIRECTORD_CF, VersionStore
from hbcore.messages.coded_text import coded
from hbcore.model.config import Problem, Severity


class LvsConfigWatcher:
    """A configuration file that is reloaded when it changes.

    Attributes:
        file: The path of the file.
        config: The latest valid configuration, or None if there has been none.
        errors: The errors found when the file was last loaded.
    """

    def __init__(self, file: Path, store: VersionStore | None = None) -> None:
        """Watch `file`. `store` has its committed versions, if it is a shared file."""
        self._store = store
        self.file = file
        self.config: DirectorConfig | None = None
        self.errors: list[Message] = []
        self._accepted_problems: tuple[Problem, ...] = ()
        self._polled_signature: object = None
        self._loaded_signature: object = None

    def poll(self, *, force: bool = False) -> bool:
        """Reload the configuration file if it has changed, and return True if `config` is different as a result.

        A changed file is loaded only once it looks the same in two consecutive calls, since it may still be being
        written. With `force`, it is loaded at once, changed or not.
        """
        signature = self._read_signature()
        settled = force or signature == self._polled_signature
        self._polled_signature = signature
        if not settled or (signature == self._loaded_signature and not force):
            return False
        self._loaded_signature = signature
        previous = self.config
        self._load()
        return self.config is not previous

    def is_current(self) -> bool:
        """True if `config` reflects the current file or committed version."""
        return self._read_signature() == self._loaded_signature and not self.errors

    def list_maintenance(self) -> frozenset[str]:
        """Return the file names in `maintenancedir`: HOST or HOST:PORT of the servers to drain."""
        directory = self.config.maintenancedir if self.config else ""
        try:
            return frozenset(os.listdir(directory)) if directory else frozenset()
        except OSError:
            return frozenset()

    def _read_signature(self) -> object:
        """Return a value that changes when the file or its committed version does."""
        if self._store is not None:
            return self._store.read_signature()
        try:
            stat = self.file.stat()
        except OSError as error:
            return error.errno
        return stat.st_mtime_ns, stat.st_size, stat.st_ino

    def _load(self) -> None:
        committed = self._store.read_committed_file(LDIRECTORD_CF) if self._store else None
        if committed is not None:
            config, problems = load.parse_committed(committed)
            if not config.autoreload:
                self._accept(config, problems)
                return
            if self.config is None:  # a new process must balance even if the file is invalid or missing
                self._accept(config, problems)
        elif self._store and self.config is not None and not self.file.exists():
            return  # a version has removed the load balancer with its file, so this process is about to end
        config, problems = load.load(self.file.parent, self.file.name)
        if self.config is not None:  # an edit that no command has checked
            problems = tuple(enforce_refusals(problems, self._accepted_problems))
        self._accept(config, problems)

    def _accept(self, config: DirectorConfig, problems: tuple[Problem, ...]) -> None:
        self.errors = [self._to_message(problem) for problem in problems if problem.severity is Severity.ERROR]
        if self.errors:
            return
        self._accepted_problems = problems
        if config != self.config:
            self.config = config

    def _to_message(self, problem: Problem) -> Message:
        location = f"{self.file}:{problem.location.line}" if problem.location.line else str(self.file)
        return Message(
            code=problem.code,
            text=coded("problem-at", location=location, text=coded(problem.code, **dict(problem.args))),
        )
