"""The client of Footfall: events, customers, reports, recommendations and the warehouse.

Start with `Client`. IDs are always text, and money is an exact decimal.
"""

from footfall._client import Client, PublishResult
from footfall._errors import (
    APIError,
    FootfallError,
    FootfallWarning,
    IncompleteError,
    NotFoundError,
    RejectedError,
    Rejection,
)
from footfall._types import Customer, Event, Explanation, Line
from footfall._warehouse import open_warehouse

__all__ = [
    "APIError",
    "Client",
    "Customer",
    "Event",
    "Explanation",
    "FootfallError",
    "FootfallWarning",
    "IncompleteError",
    "Line",
    "NotFoundError",
    "PublishResult",
    "RejectedError",
    "Rejection",
    "open_warehouse",
]
