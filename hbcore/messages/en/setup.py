"""Messages of the commands that provision hosts over SSH: `hbctl cluster setup`, `node add` and `config copy`."""

MESSAGES: dict[str, str] = {
    # installing files on one host
    "install-private-new": "create {name} (contents not shown)",
    "install-private-differs": "replace {name} (contents not shown)",
    "install-private-mode": "make {name} readable only by its owner",
    "install-reload-keys": "reload authkeys if hbcored is running",
    "install-keys-not-loaded": "authkeys was written but not loaded: {reason}",
    "install-done": "wrote {names} in {dir}",
    "install-backups": "previous version saved as {names}",
}
