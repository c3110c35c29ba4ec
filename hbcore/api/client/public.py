"""All that a window needs to talk to nodes, in one import: connect once, keep a Session, compare what they say.

Owns nothing: it names what the files beside it offer to clients. hbtui and screens know this and `schema` only.
"""

from hbcore.api.analysis.health import health
from hbcore.api.analysis.split_brain import Contradiction, View, judge, view_of
from hbcore.api.analysis.split_brain_advice import (
    Choice,
    Side,
    acknowledgement,
    alarms,
    choices,
    keeper,
    seen_by,
    sides,
)
from hbcore.api.analysis.status_delta import statuses
from hbcore.api.client.connection import LOAD_S, Client, EventSeen, Note, Snapshot, connect
from hbcore.api.client.peer_sessions import Beside, Seen, compared, way_to
from hbcore.api.client.session import Connected, Lost, News, Session
from hbcore.api.client.ssh_config import hosts
from hbcore.api.client.target import Target, parse, parse_host
from hbcore.api.client.transport import Ask, Question
from hbcore.api.errors import ControlError

__all__ = [
    "LOAD_S",
    "Ask",
    "Beside",
    "Choice",
    "Client",
    "Connected",
    "Contradiction",
    "ControlError",
    "EventSeen",
    "Lost",
    "News",
    "Note",
    "Question",
    "Seen",
    "Session",
    "Side",
    "Snapshot",
    "Target",
    "View",
    "acknowledgement",
    "alarms",
    "choices",
    "compared",
    "connect",
    "health",
    "hosts",
    "judge",
    "keeper",
    "parse",
    "parse_host",
    "seen_by",
    "sides",
    "statuses",
    "view_of",
    "way_to",
]
