"""The types of events and profiles. docs/reference/api.md describes their fields."""

from datetime import datetime
from decimal import Decimal
from typing import Any, NotRequired, Required, TypedDict

Number = Decimal | str | int | float
# A time must have a time zone.
Time = datetime | str


class Line(TypedDict, total=False):
    """A line item. Its amount is the price of the whole line, after the discount."""

    amount: Required[Number]
    product_id: str
    department: str
    quantity: Number
    discount: Number


class Purchase(TypedDict, total=False):
    lines: Required[list[Line]]
    basket_id: str
    currency: str
    store_id: str
    channel: str
    shipping: Number
    tax: Number


class Refund(TypedDict, total=False):
    amount: Required[Number]
    basket_id: str
    currency: str
    reason: str
    lines: list[Line]


class Custom(TypedDict, total=False):
    name: Required[str]
    value: float
    properties: dict[str, str]


class Event(TypedDict, total=False):
    """One action of a customer, with exactly one kind. docs/reference/events.md lists the kinds."""

    event_id: Required[str]
    customer_id: Required[str]
    time: Required[Time]
    revision: int
    producer: str
    sequence: int
    purchase: Purchase
    refund: Refund
    custom: Custom
    page_view: dict[str, str]
    cart_add: dict[str, Number]
    cart_remove: dict[str, Number]
    campaign_received: dict[str, Time]
    coupon_redeemed: dict[str, str]
    profile: dict[str, dict[str, str]]
    identify: dict[str, str | bool]
    consent: dict[str, Time | bool]
    erase: dict[str, str]
    void: dict[str, str]
    retract: dict[str, str]


class Reason(TypedDict):
    topic: str
    contribution: float
    sentence: str


class Explanation(TypedDict):
    """Why a model gives a customer a score: in sentences, and as contributions that add up."""

    model: str
    version: str
    value: float
    baseline_value: float
    summary: str
    reasons: list[Reason]
    contributions: dict[str, float]


class Score(TypedDict):
    model: str
    version: str
    value: float
    time: str
    kind: NotRequired[str]


class Lifetime(TypedDict):
    events: int
    purchases: int
    shopping_days: int
    refunds: int
    spend: Decimal
    discount: Decimal
    held: Decimal
    first_day_spend: Decimal
    first_shopping_day: str
    last_shopping_day: str


class Customer(TypedDict):
    """The main fields of a customer's profile. The dictionary has all fields of the API."""

    customer_id: str
    also_known_as: list[str]
    as_of: dict[str, Any]
    lifetime: Lifetime
    features: dict[str, float]
    scores: list[Score]
    segment: str
    attributes: dict[str, str]
    audiences: list[dict[str, Any]]
    consents: list[dict[str, Any]]
    cart: list[dict[str, Any]]
    rhythm: NotRequired[dict[str, float]]
    return_forecast: NotRequired[dict[str, Any]]
    explanation: NotRequired[Explanation]
