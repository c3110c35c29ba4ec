"""The routing protocol numbers that distinguish the routes of resources from a host's own.

See docs/design/addresses.md#routes.
"""

from __future__ import annotations

from enum import IntEnum


class RouteProtocol(IntEnum):
    """The origin of a resource's route. 94 and 95 are unassigned in linux/rtnetlink.h."""

    KEEPALIVED = 18  # an imported Route resource, whose route equals keepalived's
    SOURCE_ADDRESS = 94  # IPsrcaddr
    ROUTE_AGENT = 95  # any other Route resource
