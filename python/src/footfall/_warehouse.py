"""Opens the warehouse in DuckDB."""

from __future__ import annotations

import os
from importlib import resources
from pathlib import Path

import duckdb

from footfall._errors import FootfallError, warn


def open_warehouse(location: str | os.PathLike[str]) -> duckdb.DuckDBPyConnection:
    """Returns a DuckDB connection with the tables and views of a warehouse. It needs no node.

    The views read the files that are valid now. Nodes merge files from time to time: if a query misses one, open the
    warehouse again. A warning says if earlier history is missing.

    Args:
        location: a folder, or the URL of an object store as in the nodes' warehouse.url. Credentials come from the
            environment, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

    Raises:
        FootfallError: if there is no complete warehouse at the location, or it cannot be read.
    """
    location = os.fspath(location)
    connection = duckdb.connect()
    try:
        if "://" in location and not location.startswith("file:"):
            from footfall import _buckets  # its imports take time

            root = _buckets.mount(connection, location)
        else:
            root = str(Path(location.removeprefix("file://").removeprefix("file:")).resolve())
            if not Path(root, "manifests").is_dir():
                raise FileNotFoundError("it has no folder manifests; if it is on another machine, mount or copy it")
        connection.execute("SET VARIABLE warehouse = ?", [root])
        define_views(connection)
    except (duckdb.Error, OSError) as error:
        connection.close()
        raise FootfallError(f"the warehouse {location} cannot be opened: {error}") from error
    [(trimmed_before, partial)] = connection.sql("""
        SELECT max(trimmed_before), bool_or(list_bool_or([p.partial FOR p IN positions])) FROM manifests
    """).fetchall()
    if trimmed_before:
        warn(f"retention has deleted the months before {trimmed_before} from the warehouse")
    if partial:
        warn("the warehouse lacks earlier events: the log no longer had them when the files were written")
    return connection


def define_views(connection: duckdb.DuckDBPyConnection) -> None:
    """Defines the tables and views over the files that are valid now."""
    script = resources.files("footfall").joinpath("views.sql").read_text(encoding="utf-8")
    try:
        connection.execute(script)
    except duckdb.Error as error:
        if not is_file_missing(error):
            raise
        connection.execute(script)


def is_file_missing(error: Exception) -> bool:
    """Reports whether a query may have failed because a node has just replaced a file or a manifest."""
    return isinstance(error, duckdb.IOException | OSError) or "FileNotFoundError" in str(error)


def complete_until(connection: duckdb.DuckDBPyConnection) -> str | None:
    """Returns the time before which all accepted events are in an opened warehouse; None if it is unknown."""
    [(until,)] = connection.sql("""
        SELECT CASE WHEN count(*) = count(p.complete_until)
            THEN strftime(min(p.complete_until), '%Y-%m-%d %H:%M:%S %Z') END
        FROM (SELECT unnest(positions) AS p FROM manifests)
    """).fetchall()
    return str(until) if until else None
