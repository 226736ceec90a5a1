"""Tests of the table: reading, fingerprint and splits."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from training.segments import FEATURES
from training.table import Table, TableError, draw, of_arrow, read


def replace(export: pa.Table, name: str, column: pa.Array | pa.ChunkedArray) -> pa.Table:
    return export.set_column(export.column_names.index(name), name, column)


def test_a_file_is_read(export: pa.Table, tmp_path: Path) -> None:
    path = tmp_path / "features.parquet"
    marked = export.replace_schema_metadata({"footfall.source": "synthetic", "footfall.digest": "0f"})
    pq.write_table(marked, path, row_group_size=100)
    rows = read(path)
    assert rows.source == "synthetic, sha256:0f"
    for i, name in enumerate(FEATURES):
        np.testing.assert_array_equal(rows.features[:, i], export.column(name).to_numpy().astype(np.float32))
    np.testing.assert_array_equal(rows.sequence[17].reshape(-1), np.float32(export.column("sequence")[17].as_py()))
    want = [np.nan if v is None else float(v) for v in export.column("churn_28d").to_pylist()]
    np.testing.assert_array_equal(rows.labels["churn_28d"], want)
    assert list(rows.ids[rows.customer]) == export.column("customer_id").to_pylist()
    assert str(rows.date(85)) == "2017-03-26"


def test_the_file_names_the_features(export: pa.Table) -> None:
    assert of_arrow(export).names == FEATURES
    named = export.replace_schema_metadata({"footfall.features": "overdue,recency_days"})
    assert of_arrow(named).names == ("overdue", "recency_days")


def test_of_a_large_file_some_customers_are_read(export: pa.Table, rows: Table, tmp_path: Path) -> None:
    path = tmp_path / "features.parquet"
    pq.write_table(export, path, row_group_size=100)
    some = read(path, max_rows=len(rows) // 2)
    assert 0 < len(some) < len(rows)
    chosen = set(some.ids)
    assert chosen == {name for name, number in zip(rows.ids, draw(rows.ids, "sample"), strict=True) if number < 0.5}
    # All rows of a customer are read.
    whole = rows.take(np.isin(rows.ids[rows.customer], list(chosen)))
    assert some.fingerprint() == whole.fingerprint()
    assert read(path, max_rows=len(rows)).fingerprint() == rows.fingerprint()


def test_weeks_are_left_out_before_customers(export: pa.Table, rows: Table, tmp_path: Path) -> None:
    slow = export.rename_columns({"purchase_7d": "purchase_56d", "churn_28d": "churn_182d"})
    pq.write_table(slow, tmp_path / "slow.parquet")
    some = read(tmp_path / "slow.parquet", max_rows=len(rows) // 4)
    assert list(some.ids) == list(rows.ids)
    assert set(some.day) == set(rows.day)
    assert set(np.diff(some.day[some.customer == 0])) == {28}
    pq.write_table(export, tmp_path / "weekly.parquet")
    with pytest.raises(TableError, match="the parts have different columns"):
        read(tmp_path)


def test_parts_in_a_folder_are_one_table(export: pa.Table, rows: Table, tmp_path: Path) -> None:
    for i, part in enumerate((export.slice(0, 1000), export.slice(1000))):
        pq.write_table(part, tmp_path / f"{i}.parquet")
    assert read(tmp_path).fingerprint() == rows.fingerprint()
    assert len(read(tmp_path, max_rows=len(rows) // 2)) < len(rows)


def test_inputs_are_names_and_patterns(rows: Table) -> None:
    assert rows.resolve(("*",)) == FEATURES
    assert rows.resolve(("overdue", "visit_days_*", "!visit_days_7")) == ("visit_days_28", "visit_days_84", "overdue")
    assert rows.resolve(("overdue", "sequence")) == ("sequence", "overdue")
    tensors = rows.tensors(("sequence", "overdue", "gap_ewma"))
    np.testing.assert_array_equal(tensors["features"][:, 1], rows.features[:, FEATURES.index("gap_ewma")])
    assert tensors["sequence"].shape == (len(rows), 10, 5)
    with pytest.raises(TableError, match="no feature is named visits_\\*: the table has recency_days"):
        rows.resolve(("visits_*",))
    with pytest.raises(TableError, match="the table has no feature campaigns: export it again"):
        rows.tensors(("overdue", "campaigns"))


def one_line(error: pytest.ExceptionInfo[TableError]) -> str:
    text = str(error.value)
    assert "\n" not in text
    return text


def test_a_missing_file_is_named(tmp_path: Path) -> None:
    with pytest.raises(TableError) as error:
        read(tmp_path / "none.parquet")
    assert "none.parquet: there is no such file" in one_line(error)


def test_a_file_of_another_kind_is_named(tmp_path: Path) -> None:
    path = tmp_path / "features.parquet"
    path.write_text("customer_id,day\n1,1\n" * 10)
    with pytest.raises(TableError) as error:
        read(path)
    assert "not a readable Parquet file" in one_line(error)


def test_missing_columns_are_named(export: pa.Table) -> None:
    with pytest.raises(TableError) as error:
        of_arrow(export.drop_columns(["date", "sequence"]))
    assert "column date, sequence is missing" in one_line(error)


def test_an_empty_table_is_rejected(export: pa.Table) -> None:
    with pytest.raises(TableError, match="the table has no rows"):
        of_arrow(export.slice(0, 0))


def test_a_sequence_of_another_length_is_rejected(export: pa.Table) -> None:
    sequences = export.column("sequence").to_pylist()
    sequences[3] = sequences[3][:45]
    with pytest.raises(TableError) as error:
        of_arrow(replace(export, "sequence", pa.array(sequences)))
    assert "sequence of row 3 has 45 values, not 50" in one_line(error)


@pytest.mark.parametrize("value", [float("nan"), float("inf")])
def test_an_infinite_value_is_rejected(export: pa.Table, value: float) -> None:
    gaps = export.column("gap_ewma").to_pylist()
    gaps[5] = value
    with pytest.raises(TableError, match=f"gap_ewma of row 5 is {value}"):
        of_arrow(replace(export, "gap_ewma", pa.array(gaps)))
    sequences = export.column("sequence").to_pylist()
    sequences[2] = [*sequences[2][:-1], value]
    with pytest.raises(TableError, match=f"sequence of row 2 is {value}"):
        of_arrow(replace(export, "sequence", pa.array(sequences)))


def test_a_null_is_rejected(export: pa.Table) -> None:
    gaps = [None, *export.column("gap_ewma").to_pylist()[1:]]
    with pytest.raises(TableError, match="gap_ewma is null in 1 rows"):
        of_arrow(replace(export, "gap_ewma", pa.array(gaps)))


def test_a_column_of_another_type_is_rejected(export: pa.Table) -> None:
    with pytest.raises(TableError, match="column overdue is of type string"):
        of_arrow(replace(export, "overdue", export.column("overdue").cast(pa.string())))
    with pytest.raises(TableError, match="column purchase_7d is of type string, neither true and false nor numbers"):
        of_arrow(replace(export, "purchase_7d", export.column("customer_id")))


def test_a_duplicate_snapshot_is_rejected(export: pa.Table) -> None:
    with pytest.raises(TableError, match="two rows of one day"):
        of_arrow(pa.concat_tables([export, export.slice(4, 1)]))


def test_the_fingerprint_depends_only_on_the_rows(export: pa.Table, rows: Table, tmp_path: Path) -> None:
    shuffled = export.take(np.random.default_rng(2).permutation(len(export)))
    narrow = {"purchase_7d": shuffled.column("purchase_7d").cast(pa.int8())}
    for name, column in narrow.items():
        shuffled = replace(shuffled, name, column)
    path = tmp_path / "other.parquet"
    pq.write_table(shuffled.replace_schema_metadata({}), path, compression="zstd", row_group_size=7)
    assert read(path).fingerprint() == rows.fingerprint()
    assert rows.fingerprint().startswith("sha256:")


@pytest.mark.parametrize("column", ["customer_id", "day", "recency_days", "sequence", "churn_28d"])
def test_the_fingerprint_depends_on_every_column(export: pa.Table, rows: Table, column: str) -> None:
    values = export.column(column).to_pylist()
    changed = {
        "customer_id": "x",
        "day": 999,
        "recency_days": values[0] + 1e-3 if column == "recency_days" else 0.0,
        "sequence": [*values[0][:-1], 0.5] if column == "sequence" else None,
        "churn_28d": not values[0],
    }[column]
    altered = replace(export, column, pa.array([changed, *values[1:]], export.schema.field(column).type))
    assert of_arrow(altered).fingerprint() != rows.fingerprint()


def test_the_fingerprint_separates_ids(export: pa.Table) -> None:
    two = export.slice(0, 2)
    one = of_arrow(replace(two, "customer_id", pa.array(["ab", "c"])))
    other = of_arrow(replace(two, "customer_id", pa.array(["a", "bc"])))
    assert one.fingerprint() != other.fingerprint()
