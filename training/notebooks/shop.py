"""A running shop, for notebooks: SQL over its warehouse, and the reports of its node."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import duckdb
import pandas as pd

CHECKOUT = Path(__file__).parents[2]
sys.path.insert(0, str(CHECKOUT))

from training import config, table  # noqa: E402 - the line above finds it


class Shop:
    """A node and its warehouse.

    It asks with the command line, which takes address and token of the node from the environment (FOOTFALL_NODE …).
    With a warehouse, `sql` and `features` need no node.

    Args:
        footfall: path of the command line.
        warehouse: folder or URL of the warehouse; by default FOOTFALL_WAREHOUSE, or else the node's.
    """

    def __init__(self, footfall: Path = CHECKOUT / "bin" / "footfall", warehouse: str | None = None) -> None:
        self._footfall = footfall
        self._source = warehouse or os.environ.get("FOOTFALL_WAREHOUSE")
        self._warehouse = duckdb.connect()
        self._views = self.run("warehouse", "views", *(["--from", self._source] if self._source else []))

    def run(self, *arguments: str) -> str:
        """Runs a command and returns its output.

        Raises:
            RuntimeError: if it fails, with its message.
        """
        done = subprocess.run([str(self._footfall), *arguments], capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(done.stderr.strip())
        return done.stdout

    def sql(self, query: str) -> pd.DataFrame:
        """Queries the warehouse. The documentation of the tables lists all views."""
        self._warehouse.execute(self._views)  # nodes replace files as they merge them
        return self._warehouse.sql(query).df()

    def report(self, name: str, **parameters: object) -> pd.DataFrame:
        """Returns a report, with money as numbers. `footfall report --help` lists the reports."""
        options = [f"--{key}={value}" for key, value in parameters.items()]
        report = json.loads(self.run("report", name, *options, "--output", "json"))
        rows = pd.DataFrame(report["rows"], columns=[c["name"] for c in report["columns"]])
        money = [c["name"] for c in report["columns"] if c["type"] == "money"]
        return rows.astype(dict.fromkeys(money, float))

    def features(self) -> table.Table:
        """Exports the features of past days from the warehouse, with what each customer did next."""
        out = CHECKOUT / "build" / "notebooks" / "features.parquet"
        out.parent.mkdir(parents=True, exist_ok=True)
        self.run("features", self._source or "node", "--out", str(out))
        return table.read(out, config.load().rows)
