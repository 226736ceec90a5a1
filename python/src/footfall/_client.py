"""The calls of the client."""

from __future__ import annotations

import itertools
import json
import logging
import os
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from typing import Literal, Self, cast
from urllib.parse import quote

import duckdb
import pandas as pd

from footfall import _frames
from footfall._errors import APIError, FootfallError, IncompleteError, RejectedError, Rejection, warn
from footfall._http import JSON, Transport
from footfall._types import Customer, Event, Explanation
from footfall._warehouse import complete_until, define_views, is_file_missing, open_warehouse

# The limits of a request for events, a page of customers, and a request for profiles.
_BATCH_EVENTS, _BATCH_BYTES = 5000, 1 << 20
_PAGE_SIZE = 2000
_MAX_PROFILES = 1000
# The warehouse may lack the events that others have published in this many seconds.
_FLUSH_INTERVAL = 60
# The seconds between two looks at a campaign that is assigning its members.
_POLL_INTERVAL = 0.2
# The amounts of a profile, which are text in JSON.
_MONEY_FIELDS = {"lifetime": ("spend", "discount", "held", "first_day_spend"), "return_forecast": ("money_at_stake",)}


@dataclass(frozen=True)
class PublishResult:
    """The number of published events and, with wait, how many had each outcome, such as applied or repeated."""

    accepted: int
    outcomes: dict[str, int]


class Client:
    """The client of a Footfall node. Any node of a cluster answers any call.

    Calls raise `APIError` if the node refuses them, and `FootfallError` if it cannot be reached. Caveats are issued as
    `FootfallWarning`. The `attrs` of a data frame have the other fields of the node's answer, such as as_of.

    Args:
        url: the node's HTTP address; by default FOOTFALL_URL, or else http://127.0.0.1:8080.
        token: an access token; by default FOOTFALL_TOKEN. It is sent only over TLS or to this machine.
        ca_file: a PEM file with the CA of the node's certificate; by default FOOTFALL_CA, or else this machine's CAs.
        timeout: how many seconds to wait for a response.
        retry_timeout: for how many seconds to retry while the node is unavailable or overloaded.

    Raises:
        ValueError: if the URL is invalid, or does not fit the token or the CA.
    """

    def __init__(
        self,
        url: str | None = None,
        *,
        token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 330,
        retry_timeout: float = 120,
    ) -> None:
        url = url or os.environ.get("FOOTFALL_URL")
        if not url and os.environ.get("FOOTFALL_NODE"):  # the default could be another shop
            raise ValueError("url: FOOTFALL_NODE is a gRPC address; pass the node's HTTP address, or set FOOTFALL_URL")
        self._transport = Transport(
            url or "http://127.0.0.1:8080",
            token or os.environ.get("FOOTFALL_TOKEN"),
            os.fspath(ca_file) if ca_file else os.environ.get("FOOTFALL_CA") or None,
            timeout,
            retry_timeout,
        )
        self._published = False  # since the last flush of the warehouse
        self._flushed_at = float("-inf")

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def get(self, path: str, **parameters: object) -> JSON:
        """Returns the JSON of any GET call of the API, such as /v1/audiences, as it is."""
        return self._transport.call("GET", path, parameters)

    def publish(self, events: Iterable[Event] | pd.DataFrame, *, wait: bool = False) -> PublishResult:
        """Publishes any number of events in order, and returns once they are durable.

        After an error, publish all of them again: a repeated event counts once.

        Args:
            events: dictionaries, or a data frame with a row for each event and a column for each field.
            wait: also wait until the events are applied, and count their outcomes.

        Raises:
            RejectedError: after the last event, if any was invalid or, with wait, refused.
        """
        sent, rejected, outcomes = 0, list[Rejection](), Counter[str]()
        for batch in _batches(events):
            self._published = True
            try:
                query = {"wait": "applied" if wait else None}
                answer = self._transport.call("POST", "/v1/events", query, b"".join(batch))
            except FootfallError as error:
                error.add_note(f"{sent:,} events were sent before, of which {len(rejected):,} were rejected")
                raise
            results = answer.get("results", [])
            outcomes.update(r["outcome"] for r in results)
            invalid = {r["index"]: r for r in [r for r in results if r["outcome"] == "refused"] + answer["rejected"]}
            rejected += [
                Rejection(sent + i, r["event_id"], r["field"], r["reason"]) for i, r in sorted(invalid.items())
            ]
            sent += len(batch)
        if rejected:
            raise RejectedError(rejected, sent - len(rejected))
        return PublishResult(sent, dict(outcomes))

    def customer(self, customer_id: str, *, at: date | datetime | None = None, wait_for: str | None = None) -> Customer:
        """Returns a customer's profile.

        Args:
            customer_id: any ID of the customer.
            at: a time with a time zone, or a date for the end of that day; by default now.
            wait_for: the ID of an event that must be applied first.

        Raises:
            NotFoundError: if the customer has no events.
        """
        profile = self.get("/v1/customers:get", id=customer_id, at=at, wait_for=wait_for)
        if profile["as_of"].get("partial"):
            warn(f"the warehouse lacks earlier events of customer {customer_id}, so the profile may be incomplete")
        for part, names in _MONEY_FIELDS.items():
            if part in profile:
                profile[part] |= {name: Decimal(profile[part][name]) for name in names}
        return cast("Customer", profile)

    def explain(self, customer_id: str, model: str) -> Explanation:
        """Returns why a model gives a customer its score."""
        return cast("Explanation", self.get("/v1/customers:get", id=customer_id, explain=model)["explanation"])

    def profiles(self, customer_ids: Iterable[str]) -> pd.DataFrame:
        """Returns the current scores and features of customers, in the order of their distinct IDs.

        recency_days, usual_gap and overdue are not capped, as in rules; customer() has the models' capped features.
        Unknown IDs have no row: a warning counts them, and attrs["not_found"] lists them.
        """
        if isinstance(customer_ids, str):
            raise TypeError("customer_ids: pass a list of IDs")
        ids, profiles, not_found = iter(dict.fromkeys(customer_ids)), [], []
        while batch := list(itertools.islice(ids, _MAX_PROFILES)):
            answer = self._transport.call("POST", "/v1/customers:batchGet", body=_encode({"customer_ids": batch}))
            profiles += answer["customers"]
            not_found += answer["not_found"]
        if not_found:
            warn(f"{len(not_found):,} of the customers are unknown, such as {not_found[0]!r}")
        frame = _frames.of_profiles(profiles)
        frame.attrs["not_found"] = not_found
        return frame

    def customers(
        self,
        where: str = "",
        *,
        columns: str | Sequence[str] = (),
        consent: str = "",
        search: str = "",
        order: str = "",
        limit: int | None = None,
        guests: bool = False,
    ) -> pd.DataFrame:
        """Returns the customers for whom an expression is true.

        Args:
            where: an expression, such as "spend_84 > 200"; by default all customers.
            columns: the columns after customer_id: expressions, names of attributes, or email. By default the list has
                a summary, and each variable that where and order read.
            consent: only customers who consent to this purpose now, such as "email".
            search: only customers who have each of these words in an ID or attribute.
            order: a numeric expression to sort by, the highest first; with " asc" at its end the lowest.
            limit: the maximum number of customers; by default there is none.
            guests: include visitors without an account.

        Raises:
            IncompleteError: if some shards did not answer.
        """
        # A node would read all customers for each page of a long sorted list.
        sort_here = bool(order) and (limit is None or limit > _PAGE_SIZE)
        query = {"where": where, "order": order, "guests": guests, "unsorted": sort_here}
        query |= {"columns": _join(columns), "consent": consent, "search": search}
        frame, missing = self._list("/v1/customers", query, None if sort_here else limit)
        if sort_here and "order" in frame:
            ascending = order.rstrip().endswith(" asc")
            frame = frame.sort_values(["order", "customer_id"], ascending=[ascending, True], ignore_index=True)
        return _require_complete(frame.iloc[:limit], missing)

    def audience(
        self, name: str, *, columns: str | Sequence[str] = (), consent: str = "", limit: int | None = None
    ) -> pd.DataFrame:
        """Returns the members of an audience in its order, as `customers` does."""
        order = self.get(f"/v1/audiences/{quote(name, safe='')}")["order"]
        query = {"audience": name, "order": order, "columns": _join(columns), "consent": consent}
        return _require_complete(*self._list("/v1/customers", query, limit))

    def likely_buyers(self, of: str, *, limit: int = 100, where: str = "") -> pd.DataFrame:
        """Returns the customers who are most likely to buy something, each with a reason, as `customers` does.

        Args:
            of: product:ID, category:NAME, brand:NAME or department:NAME.
            limit: the number of customers.
            where: an expression that they must match.
        """
        return _require_complete(*self._list("/v1/customers", {"likely_to_buy": of, "where": where}, limit))

    def _list(self, path: str, query: Mapping[str, object], limit: int | None) -> tuple[pd.DataFrame, set[int]]:
        """Reads the pages of a list of customers. It also returns the shards that did not answer."""
        if limit is not None and limit < 1:
            raise ValueError(f"limit: must be at least 1, not {limit}")
        customers, columns, missing, page = list[JSON](), list[JSON](), set[int](), None
        while page != "" and len(customers) != limit:
            size = min(_PAGE_SIZE, limit - len(customers)) if limit else _PAGE_SIZE
            answer = self.get(path, **query, limit=size, page=page)
            for text in answer["warnings"]:
                warn(text)
            customers += answer["customers"]
            missing.update(answer["missing"])
            columns, page = answer["columns"], answer["next_page"]
        return _frames.of_cells(customers, columns) if columns else _frames.of_customers(customers), missing

    def report(self, name: str, **parameters: str | int | date | Sequence[str]) -> pd.DataFrame:
        """Returns a report, which includes the events that this client has published.

        Args:
            name: such as sales, cohorts or rfm. get("/v1/reports") lists all with their parameters.
            **parameters: such as by=["month", "brand"]. Write from_ for from.

        Raises:
            IncompleteError: if some shards did not answer, or the warehouse lags behind.
        """
        if self._published:
            self._flush()
        query = {key.removesuffix("_"): value for key, value in parameters.items()}
        answer = self._transport.call("GET", f"/v1/reports/{quote(name, safe='')}", query)
        frame = _frames.of_rows(answer.pop("rows"), {c["name"]: c["type"] for c in answer["columns"]})
        _annotate(frame, answer)
        if answer["stale"]:
            raise IncompleteError("the report lacks events that are not in the warehouse yet; try again", frame)
        return _require_complete(frame, answer["missing"])

    def start_campaign(
        self,
        name: str,
        audience: str,
        *,
        destination: str = "",
        purpose: str = "",
        holdout: float = 0.1,
        participants: Literal["members", "entrants"] = "members",
        days: int = 28,
        window_days: int = 0,
        title: str = "",
    ) -> JSON:
        """Starts a campaign, and returns it as `campaign` does. report("lift", campaign=name) has its result.

        Args:
            name: lower-case letters, digits, "_" and "-". It cannot be used again.
            audience: the name of the audience.
            destination: the destination that gets the treated customers; without one, call `treated`.
            purpose: customers must consent to it; by default the destination's purpose.
            holdout: the share that is held out, from 0 to 0.9.
            participants: the members of the audience now, or everybody who enters it during the period.
            days: the length of the period.
            window_days: for how long a customer's orders count; by default days, but at most 28 for entrants.
            title: the name that people read.
        """
        settings = {"name": name, "title": title, "audience": audience, "destination": destination, "purpose": purpose}
        numbers = {"holdout": holdout, "days": days, "window_days": window_days}
        body = _encode({**settings, **numbers, "participants": participants})
        return self._transport.call("POST", "/v1/campaigns", body=body)

    def campaign(self, name: str) -> JSON:
        """Returns the settings, the state and the counts of a campaign. get("/v1/campaigns") lists all."""
        return self.get(_campaign_path(name))

    def stop_campaign(self, name: str) -> JSON:
        """Stops a campaign permanently, and returns it. Its groups stay."""
        return self._transport.call("POST", _campaign_path(name) + ":stop", body=b"{}")

    def treated(self, name: str, *, columns: str | Sequence[str] = ()) -> pd.DataFrame:
        """Returns the treated customers of a campaign who may be contacted now, as `customers` does.

        It first waits until all members of the audience have their group.

        Raises:
            FootfallError: if the campaign reports a problem that keeps it from assigning them.
        """
        while (campaign := self.campaign(name))["counts"]["assigning"]:
            if campaign["problem"]:
                raise FootfallError(f"campaign {name}: {campaign['problem']}")
            time.sleep(_POLL_INTERVAL)
        query = {"where": campaign["treated_rule"], "guests": True, "columns": _join(columns)}
        frame, missing = self._list("/v1/customers", query, None)
        return _require_complete(frame, missing.union(campaign["counts"]["missing_shards"]))

    def recommend(
        self, customer_id: str, *, new: bool = False, limit: int = 10, wait_for: str | None = None
    ) -> pd.DataFrame:
        """Returns the products that a customer will buy again, the most likely first, each with a reason.

        An unknown customer gets popular products, and attrs["known"] is false.

        Args:
            customer_id: any ID of the customer.
            new: return products that the customer has never bought instead.
            limit: the number of products.
            wait_for: the ID of an event that must be applied first, such as the order just placed.
        """
        answer = self.get(_customer_path(customer_id, "recommendations"), new=new, limit=limit, wait_for=wait_for)
        columns = dict.fromkeys(("product_id", "name", "category", "brand", "source", "reason"), "text")
        return _annotate(_frames.of_rows(answer.pop("products"), columns | {"score": "number"}), answer)

    def favourites(self, customer_id: str, *, limit: int = 10) -> pd.DataFrame:
        """Returns what a customer likes, up to limit rows for each value of the column list.

        The lists are products, categories, brands, departments, stores, more_than_others and stopped.
        """
        answer = self.get(_customer_path(customer_id, "favourites"), limit=limit)
        lists = ("products", "categories", "brands", "departments", "stores", "more_than_others", "stopped")
        rows = [row | {"list": name, "name": row["name"] or row["id"]} for name in lists for row in answer.pop(name)]
        columns = dict.fromkeys(("list", "kind", "id", "name"), "text") | {"shopping_days": "count", "spend": "money"}
        columns |= {"last_date": "date", "times_others": "number", "stopped": "flag", "reason": "text"}
        return _annotate(_frames.of_rows(rows, columns), answer)

    def warehouse(self, location: str | os.PathLike[str] | None = None) -> duckdb.DuckDBPyConnection:
        """Returns a DuckDB connection to the node's warehouse, as `open_warehouse` does.

        It has the events that this client has published, and all others up to a minute ago. That takes a token with
        the role ingest; with any other, a warning says how current the warehouse is.

        Args:
            location: where this machine finds the warehouse; by default FOOTFALL_WAREHOUSE, else where the node does.
        """
        current = (not self._published and time.monotonic() - self._flushed_at < _FLUSH_INTERVAL) or self._flush()
        if not (location := location or os.environ.get("FOOTFALL_WAREHOUSE")):
            answer = self.get("/v1/warehouse/files", table="products")  # the table with the fewest files
            location = answer["url"] or answer["location"]
        connection = open_warehouse(location)
        if not current:
            until = complete_until(connection)
            events = f"the events since {until}" if until else "events"
            warn(f"the warehouse may lack {events}; a token with the role ingest has them written first")
        return connection

    def sql(self, query: str, parameters: Sequence[object] | Mapping[str, object] | None = None) -> pd.DataFrame:
        """Runs a query in a new connection to the `warehouse`. Its parameters replace ? or $name.

        Raises:
            duckdb.Error: if the query is invalid.
        """
        with self.warehouse() as connection:
            try:
                return _frames.of_query(connection, query, parameters)
            except (duckdb.Error, OSError) as error:
                if not is_file_missing(error):
                    raise
            define_views(connection)
            return _frames.of_query(connection, query, parameters)

    def _flush(self) -> bool:
        """Waits until the warehouse has all accepted events. It returns false if the token may not ask for that."""
        began = time.monotonic()
        try:
            self._transport.call("POST", "/v1/warehouse:flush", body=b'{"wait":true}')
        except APIError as error:
            if error.code == "permission_denied":
                return False
            raise
        self._published, self._flushed_at = False, began
        return True


def _customer_path(customer_id: str, call: str) -> str:
    return f"/v1/customers/{quote(str(customer_id), safe='')}/{call}"


def _join(columns: str | Sequence[str]) -> str | None:
    """Returns columns as a query parameter; None for the default ones."""
    return (columns if isinstance(columns, str) else ",".join(columns)) or None


def _campaign_path(name: str) -> str:
    return f"/v1/campaigns/{quote(name, safe='')}"


def _annotate(frame: pd.DataFrame, answer: JSON) -> pd.DataFrame:
    """Adds the rest of an answer to its rows, and logs its notes, which most reports have."""
    for note in answer["notes"]:
        logging.getLogger("footfall").warning("%s", note)
    frame.attrs.update(answer.items())
    return frame


def _require_complete(frame: pd.DataFrame, missing: Iterable[int]) -> pd.DataFrame:
    if shards := sorted(missing):
        raise IncompleteError(f"the customers of shards {shards} are missing: no owner answered; try again", frame)
    return frame


def _batches(events: Iterable[Event] | pd.DataFrame) -> Iterator[list[bytes]]:
    """Encodes events as lines of JSON, in groups that fit into a request."""
    if isinstance(events, Mapping):
        raise TypeError("events: pass a list of events")
    rows: Iterable[object] = events
    if isinstance(events, pd.DataFrame):
        rows = events.astype(object).where(events.notna(), None).to_dict("records")
    batch, size = list[bytes](), 0
    for event in rows:
        line = _encode(event) + b"\n"
        if len(batch) == _BATCH_EVENTS or (batch and size + len(line) > _BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(line)
        size += len(line)
    if batch:
        yield batch


def _encode(value: object) -> bytes:
    def plain(value: object) -> object:
        if isinstance(value, Decimal):
            return str(value)
        if isinstance(value, date):
            return value.isoformat()
        if hasattr(value, "tolist"):  # numbers and arrays of NumPy
            return value.tolist()
        raise TypeError(f"{value!r} cannot be sent: convert it to a text, a number or a datetime")

    return json.dumps(value, default=plain, separators=(",", ":")).encode()
