"""The table that ``footfall features`` exports.

A row is a snapshot of a customer at the end of a day: features, the last ten shopping days, and labels, which say what
the customer did next. The file names the features; this code has no list of them. A table of candidates has a row
for each of a customer's products instead, and no shopping days: see :mod:`training.ranking`.
"""

from __future__ import annotations

import contextlib
import datetime
import hashlib
import json
import math
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from training.config import CHAMPION_PREFIX, Feature

# The values of one shopping day in a sequence, in order.
SEQUENCE: tuple[str, ...] = ("age_days", "gap_days", "log_spend", "departments", "discount_share")
SEQUENCE_DAYS = 10
# The only input of the ranker: all features of a table of candidates.
CANDIDATES = "candidates"

# The built-in features that exist for several windows, whose days end their names.
WINDOWED = re.compile(r"(?:visit_days|visit_rate|gap_ends)_(\d+)")
# Patterns choose the windows from a sixteenth of the shop's long horizon to four times that horizon.
MIN_WINDOW, MAX_WINDOW = 1 / 16, 4


class TableError(ValueError):
    """An error in the data. Its text is one line."""


def horizon(label: str) -> int:
    """Returns the number of days after which a label is known, which its name ends with: 28 for churn_28d."""
    return int(re.search(r"_(\d+)d$", label)[1])


@dataclass(frozen=True)
class Table:
    """Snapshots, row by row.

    Attributes:
        customer: number of the customer in `ids`, int32 [n].
        ids: IDs of the customers, sorted, object [customers].
        day: day of the snapshot, int32 [n]; day 1 is the first of the data.
        names: names of the features.
        features: float32 [n, features] in the order of `names`.
        sequence: float32 [n, 10, 5], oldest shopping day first, columns as in SEQUENCE.
        labels: float64 [n] by name: 1 for true, 0 for false, or an amount; NaN if it is unknown.
        source: name of the data set, with its digest if that is known.
        first: the date of day 1.
        days: number of days of the history, which ends up to six days after the last weekly snapshot.
        expressions: the definitions of the features that are not built in, by name.
    """

    customer: NDArray[np.int32]
    ids: NDArray[np.object_]
    day: NDArray[np.int32]
    names: tuple[str, ...]
    features: NDArray[np.float32]
    sequence: NDArray[np.float32]
    labels: dict[str, NDArray[np.float64]]
    source: str = "unknown"
    first: datetime.date = datetime.date(1970, 1, 1)
    days: int = 0
    expressions: dict[str, Feature] = field(default_factory=dict)

    def __len__(self) -> int:
        """Returns the number of rows."""
        return len(self.day)

    def take(self, rows: NDArray[np.bool_]) -> Table:
        """Returns the rows for which the mask, bool [n], is true."""
        return replace(
            self,
            customer=self.customer[rows],
            day=self.day[rows],
            features=self.features[rows],
            sequence=self.sequence[rows],
            labels={name: values[rows] for name, values in self.labels.items()},
        )

    def label(self, name: str) -> str:
        """Returns the column of a label: churn_182d for `churn` in a shop with that horizon, or the name itself.

        Raises:
            TableError: if the table lacks the label.
        """
        for column in self.labels:
            if name in (column, column.rpartition("_")[0]):
                return column
        raise TableError(
            f"the table has no label {name}, only {', '.join(self.labels) or 'features'}: "
            "export it again with footfall features, whose --horizon-days chooses the period"
        )

    @property
    def long_horizon(self) -> int:
        """The shop's long horizon in days, which the label `churn` has."""
        return horizon(self.label("churn"))

    def known(self, label: str) -> Table:
        """Returns the rows whose label is known."""
        return self.take(~np.isnan(self.labels[self.label(label)]))

    def resolve(self, inputs: tuple[str, ...]) -> tuple[str, ...]:
        """Returns the names of a model's inputs: `sequence` first, then features in the order of the table.

        Args:
            inputs: `sequence`, names of features, and patterns such as `visit_rate_*`; a leading `!` removes names.
                A pattern skips the windows that are too short or too long for the shop's horizon.

        Raises:
            TableError: if nothing matches a name or pattern.
        """
        chosen: set[str] = set()
        names = [name for name in self.names if not name.startswith(CHAMPION_PREFIX)]
        for pattern in inputs:
            if pattern == "sequence":
                continue
            found = {name for name in names if fnmatchcase(name, pattern.removeprefix("!"))}
            if not found and not pattern.startswith("!"):
                raise TableError(
                    f"no feature is named {pattern}: the table has {', '.join(names)}; "
                    "an expression needs a name under features"
                )
            if pattern.startswith("!"):
                chosen -= found
            else:
                chosen |= {name for name in found if name == pattern or self._fits_horizon(name)}
        return ("sequence",) * ("sequence" in inputs) + tuple(name for name in self.names if name in chosen)

    def _fits_horizon(self, feature: str) -> bool:
        window = WINDOWED.fullmatch(feature)
        if feature in self.expressions:
            return True
        return not window or MIN_WINDOW <= int(window[1]) / self.long_horizon <= MAX_WINDOW

    def columns(self, names: tuple[str, ...]) -> NDArray[np.float32]:
        """Returns features in this order, [n, names].

        Raises:
            TableError: if the table lacks a feature.
        """
        missing = [name for name in names if name not in self.names]
        if missing:
            raise TableError(f"the table has no feature {', '.join(missing)}: export it again with footfall features")
        return self.features if names == self.names else self.features[:, [self.names.index(name) for name in names]]

    def tensors(self, inputs: tuple[str, ...]) -> dict[str, NDArray[np.float32]]:
        """Returns the inputs of a model by name: `sequence` [n, 10, 5], `features` [n, names], both, or `candidates`.

        Raises:
            TableError: if the table lacks a feature.
        """
        if inputs == (CANDIDATES,):
            return {CANDIDATES: self.features}
        names = tuple(name for name in inputs if name != "sequence")
        sequence = {"sequence": self.sequence} if "sequence" in inputs else {}
        return sequence | ({"features": self.columns(names)} if names else {})

    def date(self, day: int) -> datetime.date:
        """Returns the date of a day."""
        return self.first + datetime.timedelta(days=int(day) - 1)

    def fingerprint(self) -> str:
        """Returns a digest of the rows that does not depend on their order or on the file format.

        It hashes the names of the columns, the IDs, and the little-endian bytes of each array, sorted by customer and
        day, with -0 as 0.
        """
        unique, customer = np.unique(self.customer, return_inverse=True)
        order = np.lexsort((self.day, customer))
        digest = hashlib.sha256()
        columns = ("customer_id", "day", *self.names, "sequence", *sorted(self.labels))
        # IDs have no control characters, so a line feed separates them unambiguously.
        digest.update("\n".join((*columns, "", *self.ids[unique], "")).encode())
        digest.update(customer[order].astype("<i4").tobytes())
        digest.update(self.day[order].astype("<i4").tobytes())
        for values in (self.features, self.sequence, *(self.labels[name] for name in sorted(self.labels))):
            digest.update((values[order] + 0).astype(values.dtype.newbyteorder("<")).tobytes())
        return f"sha256:{digest.hexdigest()}"


def draw(ids: Iterable[str], purpose: str) -> NDArray[np.float64]:
    """Returns a number from 0 to 1 for each customer, always the same one for the same ID and purpose."""
    hashes = (hashlib.blake2b(f"{purpose} {name}".encode(), digest_size=4).digest() for name in ids)
    return np.frombuffer(b"".join(hashes), dtype="<u4") / 2**32


def files(source: Path) -> list[Path]:
    """Returns the Parquet files of a table: the source itself, or the parts in a folder; none for other sources."""
    return [source] if source.suffix == ".parquet" else sorted(source.glob("*.parquet"))


def read(source: Path, max_rows: int | None = None) -> Table:
    """Reads an export of ``footfall features``.

    Args:
        source: the file, or a folder with its parts.
        max_rows: approximate maximum number of rows to read. If there are more, only some weeks of each customer are
            read, if their outcomes overlap, and then only some of the customers.

    Raises:
        TableError: if a file cannot be read, lacks a column, or has an invalid value.
    """
    try:
        parts = [pq.ParquetFile(path) for path in files(source)]
        if len({tuple(part.schema_arrow.names) for part in parts}) > 1:
            raise TableError("the parts have different columns: export all again with the same --horizon-days")
        if len({_definitions(part.schema_arrow.metadata) for part in parts}) > 1:
            raise TableError("the parts define their features differently: export all again with the same --config")
        share = max_rows / max(1, sum(part.metadata.num_rows for part in parts)) if max_rows else 1
        return of_arrow(pa.concat_tables([part.read() if share >= 1 else _sample(part, share) for part in parts]))
    except FileNotFoundError:
        raise TableError(f"{source}: there is no such file") from None
    except (OSError, pa.ArrowException) as error:
        raise TableError(f"{source}: not a readable Parquet file: {str(error).splitlines()[0]}") from None
    except TableError as error:
        raise TableError(f"{source}: {error}") from None


def read_candidates(path: Path) -> Table:
    """Reads an export of ``footfall features --candidates``, which limits its own size.

    Raises:
        TableError: if the shop has nothing for a ranker to learn from, or as :func:`read` does.
    """
    with contextlib.suppress(OSError, pa.ArrowException):  # read reports them
        about = pq.read_metadata(path)
        products = (about.metadata or {}).get(b"footfall.products")
        if products is None:
            raise TableError(f"{path} has no candidates: export them with footfall features --candidates")
        if int(products) < 2:
            found = "only one product" if int(products) else "no products"
            raise TableError(f"skipped, because the orders name {found}: a ranker needs product_id in their line items")
        if about.num_rows == 0:
            raise TableError(
                "skipped, because no customer has bought products on two days that are old enough to learn from: "
                "recommendations use the formula until the history has grown"
            )
    return read(path)


def _sample(file: pq.ParquetFile, share: float) -> pa.Table:
    """Reads a share of the rows, without ever holding all rows in memory.

    Within a period, a customer's rows have almost the same outcome. So it keeps one week in several, down to one in
    each period, before it leaves out customers.
    """
    periods = [horizon(name) for name in file.schema_arrow.names if re.fullmatch(r"purchase_\d+d", name)]
    step = max(1, min(min(periods, default=0) // 7, math.ceil(1 / share)))
    parts = []
    for batch in file.iter_batches():
        ids = batch.column("customer_id").cast(pa.string()).dictionary_encode()
        names, customer = ids.dictionary.to_pylist(), ids.indices.to_numpy()
        chosen = (draw(names, "sample") < share * step)[customer]
        if step > 1:
            chosen &= (draw(names, "week") * step).astype(int)[customer] == batch.column("day").to_numpy() // 7 % step
        parts.append(batch.filter(pa.array(chosen)))
    return pa.Table.from_batches(parts, file.schema_arrow)


def of_arrow(file: pa.Table) -> Table:
    """Converts an Arrow table with the columns of the export, and checks its values.

    Raises:
        TableError: as :func:`read` does.
    """
    metadata = file.schema.metadata or {}
    names = _features(file, metadata)
    has_candidates = "product_id" in file.column_names
    needed = ("customer_id", "day", "date", *names, "product_id" if has_candidates else "sequence")
    missing = [c for c in needed if c not in file.column_names]
    if missing or not names:
        raise TableError(
            f"column {', '.join(missing) or 'of features'} is missing: export it again with footfall features"
        )
    if file.num_rows == 0:
        raise TableError("the table has no rows: a customer has one for each Sunday after the first purchase")

    features = np.empty((file.num_rows, len(names)), dtype=np.float32)
    for i, name in enumerate(names):
        features[:, i] = _numbers(file, name)
        _finite(name, features[:, i])
    ids, customer = _customers(file)
    day = _numbers(file, "day").astype(np.int32)
    table = Table(
        customer=customer,
        ids=ids,
        day=day,
        names=names,
        features=features,
        sequence=np.empty((file.num_rows, 0, len(SEQUENCE)), np.float32) if has_candidates else _sequences(file),
        labels={n: _label(file, n) for n in file.column_names if n not in names and re.search(r"_\d+d$", n)},
        source=_source(metadata),
        first=datetime.date.fromisoformat(file.column("date")[0].as_py()) - datetime.timedelta(days=int(day[0]) - 1),
        days=int(metadata.get(b"footfall.days", day.max())),
        expressions={name: Feature.model_validate(f) for name, f in json.loads(_definitions(metadata)).items()},
    )
    if not has_candidates and len(np.unique(customer.astype(np.int64) << 32 | day)) < len(table):
        raise TableError("a customer has two rows of one day")
    return table


def _features(file: pa.Table, metadata: dict[bytes, bytes]) -> tuple[str, ...]:
    """Returns the names of the features. Without metadata, they are the columns between `date` and `sequence`."""
    if names := metadata.get(b"footfall.features"):
        return tuple(names.decode().split(","))
    columns = file.column_names
    return tuple(columns[columns.index("date") + 1 : columns.index("sequence")]) if "sequence" in columns else ()


def _definitions(metadata: dict[bytes, bytes] | None) -> bytes:
    return (metadata or {}).get(b"footfall.expressions", b"{}")


def _source(metadata: dict[bytes, bytes]) -> str:
    name = metadata.get(b"footfall.source", b"unknown").decode()
    digest = metadata.get(b"footfall.digest", b"").decode()
    return f"{name}, sha256:{digest}" if digest else name


def _customers(file: pa.Table) -> tuple[NDArray[np.object_], NDArray[np.int32]]:
    column = file.column("customer_id").combine_chunks().cast(pa.string(), safe=True)
    if column.null_count:
        raise TableError(f"customer_id is null in {column.null_count} rows")
    encoded = column.dictionary_encode()
    ids = np.array(encoded.dictionary.to_pylist(), dtype=object)
    order = np.argsort(ids)
    rank = np.empty(len(ids), dtype=np.int32)
    rank[order] = np.arange(len(ids))
    return ids[order], rank[encoded.indices.to_numpy()]


def _numbers(file: pa.Table, name: str) -> NDArray[np.generic]:
    column = file.column(name)
    if not (pa.types.is_integer(column.type) or pa.types.is_floating(column.type)):
        raise TableError(f"column {name} is of type {column.type}, not of numbers")
    if column.null_count:
        raise TableError(f"{name} is null in {column.null_count} rows")
    return column.to_numpy()


def _sequences(file: pa.Table) -> NDArray[np.float32]:
    column = file.column("sequence").combine_chunks()
    if not pa.types.is_list(column.type) and not pa.types.is_large_list(column.type):
        raise TableError(f"column sequence is of type {column.type}, not a list of numbers")
    if column.null_count:
        raise TableError(f"sequence is null in {column.null_count} rows")
    want = SEQUENCE_DAYS * len(SEQUENCE)
    lengths = column.value_lengths().to_numpy()
    if (lengths != want).any():
        row = int(np.argmax(lengths != want))
        raise TableError(f"sequence of row {row} has {lengths[row]} values, not {want}")
    values = column.flatten().to_numpy(zero_copy_only=False).astype(np.float32)
    _finite("sequence", values.reshape(-1, want).sum(axis=1))
    return values.reshape(-1, SEQUENCE_DAYS, len(SEQUENCE))


def _label(file: pa.Table, name: str) -> NDArray[np.float64]:
    column = file.column(name)
    if pa.types.is_boolean(column.type) or pa.types.is_null(column.type):
        column = column.cast(pa.int8())
    if not (pa.types.is_integer(column.type) or pa.types.is_floating(column.type)):
        raise TableError(f"column {name} is of type {column.type}, neither true and false nor numbers")
    return column.cast(pa.float64()).to_numpy()


def _finite(name: str, values: NDArray[np.floating]) -> None:
    if not np.isfinite(values).all():
        row = int(np.argmin(np.isfinite(values)))
        raise TableError(f"{name} of row {row} is {values[row]}")
