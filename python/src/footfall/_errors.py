"""Errors and warnings."""

from __future__ import annotations

import inspect
import warnings
from dataclasses import dataclass

import pandas as pd


class FootfallError(Exception):
    """The base of all errors of this package."""


class APIError(FootfallError):
    """An error response of a node.

    Attributes:
        status: the HTTP status.
        code: the API's code, such as invalid_argument.
        field: the invalid field or parameter; may be empty.
    """

    def __init__(self, message: str, status: int = 0, code: str = "", field: str = "") -> None:
        super().__init__(message)
        self.status, self.code, self.field = status, code, field


class NotFoundError(APIError):
    """The customer, audience or report does not exist."""


class IncompleteError(FootfallError):
    """An answer lacks customers or events.

    Attributes:
        partial: the rows that the node did return.
    """

    def __init__(self, message: str, partial: pd.DataFrame) -> None:
        super().__init__(message)
        self.partial = partial


@dataclass(frozen=True)
class Rejection:
    """An event that does not count. Its index is its position among the published events, from 0."""

    index: int
    event_id: str
    field: str
    reason: str

    def __str__(self) -> str:
        return f"event {self.index} ({self.event_id}): " + ": ".join(filter(None, (self.field, self.reason)))


class RejectedError(FootfallError):
    """Some events were invalid. All others were published.

    Attributes:
        rejected: the invalid events.
        accepted: the number of the others.
    """

    def __init__(self, rejected: list[Rejection], accepted: int) -> None:
        lines = [f"{len(rejected):,} rejected, {accepted:,} accepted", *map(str, rejected[:5])]
        super().__init__("\n".join(lines + ["…"] * (len(rejected) > 5)))
        self.rejected, self.accepted = rejected, accepted


class FootfallWarning(UserWarning):
    """A caveat about an answer, such as a name in an expression that no customer has."""


def warn(message: str) -> None:
    """Issues a `FootfallWarning` at the line that called this package."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    warnings.warn(message, FootfallWarning, stacklevel=level)
