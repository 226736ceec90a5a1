"""Converts answers into data frames whose column types do not depend on the rows."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any

import duckdb
import pandas as pd
import pyarrow as pa

from footfall._http import JSON

# The warehouse's type for money.
_MONEY = pa.decimal128(18, 4)

_CUSTOMER_COLUMNS = {
    "customer_id": "text",
    "last_purchase": "time",
    "purchases": "count",
    "spend": "money",
    "spend_84": "money",
    "segment": "text",
    "audiences": "list",
}


def of_rows(rows: Sequence[JSON], columns: Mapping[str, str]) -> pd.DataFrame:
    """Returns some columns of rows. The types are the reports' types, and time, flag and list."""
    return pd.DataFrame({name: _column([row.get(name) for row in rows], kind) for name, kind in columns.items()})


def _column(values: list[Any], kind: str) -> pd.Series[Any]:
    match kind:
        case "money":
            return pd.Series([Decimal(v) if v else None for v in values], dtype=pd.ArrowDtype(_MONEY))
        case "count":
            return pd.Series(values, dtype="Int64")
        case "number" | "share":
            return pd.Series(values, dtype="float64")
        case "date" | "time":
            return pd.to_datetime(pd.Series(values, dtype=object), format="ISO8601", utc=kind == "time").dt.as_unit(
                "us"
            )
        case "flag":
            return pd.Series(values, dtype=bool)
        case "list":
            return pd.Series(values, dtype=object)
        case _:
            return pd.Series(values, dtype="string")


def of_customers(customers: Sequence[JSON]) -> pd.DataFrame:
    """Returns a list of customers, with a column for each variable of its expressions."""
    columns = dict(_CUSTOMER_COLUMNS)
    for field, kind in (("values", "number"), ("texts", "text")):
        for name in sorted({name for c in customers for name in c[field]}):
            columns.setdefault(name, kind)
    # A time since something that never happened is the text "never". In a column of numbers it is infinite.
    never = {name for c in customers for name, text in c["texts"].items() if text == "never" and "since" in name}
    columns |= dict.fromkeys(never, "number")
    for name, kind in (("order", "number"), ("reason", "text")):
        if any(c.get(name) not in (None, "") for c in customers):
            columns[name] = kind
    rows = [
        {name: float("inf") if columns[name] == "number" else text for name, text in c["texts"].items()}
        | c["values"]
        | c
        for c in customers
    ]
    return of_rows(rows, columns)


def of_cells(customers: Sequence[JSON], columns: Sequence[JSON]) -> pd.DataFrame:
    """Returns a list of customers with the chosen columns, and the value of its order if it has one."""
    frame = of_rows(customers, {"customer_id": "text"})
    for i, column in enumerate(columns):
        cells, kind = [c["cells"][i] or None for c in customers], column["type"]
        if kind == "boolean":
            frame[column["name"]] = pd.Series([cell and cell == "true" for cell in cells], dtype="boolean")
        else:
            frame[column["name"]] = _column(cells, "number" if kind == "days" else kind)
    if any(c.get("order") is not None for c in customers):
        frame["order"] = _column([c.get("order") for c in customers], "number")
    return frame


def of_profiles(profiles: Sequence[JSON]) -> pd.DataFrame:
    """Returns a row for each profile: totals, scores by model, and features."""
    columns = {"customer_id": "text", "purchases": "count", "spend": "money", "segment": "text"}
    rows = []
    for p in profiles:
        numbers = {"return_probability": p.get("return_forecast", {}).get("return_probability")}
        numbers |= {s["model"]: s["value"] for s in p["scores"] if s.get("kind") != "segment"} | p["features"]
        numbers |= p.get("rhythm") or {}  # the features of the same names are capped for the models
        columns |= {name: "number" for name in numbers if name not in columns}
        rows.append(numbers | p["lifetime"] | {"customer_id": p["customer_id"], "segment": p["segment"]})
    return of_rows(rows, columns)


def of_query(connection: duckdb.DuckDBPyConnection, query: str, parameters: object) -> pd.DataFrame:
    """Returns the result of a query. Decimals stay exact; DuckDB's own conversion makes them floats."""
    result: duckdb.DuckDBPyRelation | None = connection.sql(query, params=parameters)
    if result is None:  # a statement such as COPY
        return pd.DataFrame()
    table = result.to_arrow_table()
    for i, field in enumerate(table.schema):
        # Sums are decimals of 38 digits, also sums of integers. Arrow cannot calculate with so many.
        if pa.types.is_decimal(field.type) and field.type.precision > _MONEY.precision:
            narrow = pa.decimal128(_MONEY.precision, field.type.scale) if field.type.scale else pa.int64()
            with contextlib.suppress(pa.ArrowInvalid):  # the values need the digits
                table = table.set_column(i, field.name, table.column(i).cast(narrow))
    frame: pd.DataFrame = table.to_pandas(
        date_as_object=False,
        maps_as_pydicts="strict",
        types_mapper=lambda t: pd.ArrowDtype(t) if pa.types.is_decimal(t) else None,
    )
    return frame
