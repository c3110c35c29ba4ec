"""Simulate a starting state once, and give each test its own copy, which takes a few milliseconds."""

from __future__ import annotations

import contextlib
import functools
import pickle
from collections.abc import Callable
from typing import ParamSpec, TypeVar, cast

P = ParamSpec("P")
T = TypeVar("T")


def cached_state(build: Callable[P, T]) -> Callable[P, T]:
    """Cache a deterministic function by the `repr` of its arguments, and return an independent result each time.

    A test that patches the engine or the simulator must do so after the call, or other tests could inherit the effect.
    """
    states: dict[str, bytes] = {}

    @functools.wraps(build, updated=())
    def build_or_copy(*args: P.args, **kwargs: P.kwargs) -> T:
        key = repr((args, kwargs))
        if key in states:
            return cast(T, pickle.loads(states[key]))  # noqa: S301 - written below
        state = build(*args, **kwargs)
        # A state with a pending closure cannot be copied, so it is built each time. `deepcopy` would share the closure.
        with contextlib.suppress(AttributeError, pickle.PicklingError):
            states[key] = pickle.dumps(state)
        return state

    return build_or_copy
