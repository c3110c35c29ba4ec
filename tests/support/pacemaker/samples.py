"""Resources and constraints for a `SteppedCluster`, as CIB XML."""

from __future__ import annotations


def primitive(name: str, agent: str = "Dummy", more: str = "") -> str:
    """Return a resource with a monitor for each of its roles."""
    monitors = f'<op id="{name}-monitor" name="monitor" interval="10s"/>'
    if agent == "Stateful":
        monitors += f'<op id="{name}-promoted" name="monitor" interval="11s" role="Master"/>'
    content = f"<operations>{monitors}</operations>{more}"
    return f'<primitive id="{name}" class="ocf" provider="pacemaker" type="{agent}">{content}</primitive>'


def meta(set_id: str, name: str, value: str) -> str:
    return f'<meta_attributes id="{set_id}"><nvpair id="{set_id}-1" name="{name}" value="{value}"/></meta_attributes>'


APP = f'<group id="app">{primitive("disk")}{primitive("web")}</group>'
DB = f'<clone id="dbs">{meta("m", "promotable", "true")}{primitive("db", "Stateful")}</clone>'
WITH_PRIMARY = '<rsc_colocation id="with" rsc="app" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>'
PREFERS_A = '<rsc_location id="home" rsc="app" node="a" score="50"/>'
# As written by DRBD's crm-fence-peer.9.sh.
DRBD_FENCE = """<rsc_location id="drbd-fence" rsc="dbs"><rule id="r" role="Master" score="-INFINITY">
  <expression id="e" attribute="#uname" operation="ne" value="a"/></rule></rsc_location>"""
