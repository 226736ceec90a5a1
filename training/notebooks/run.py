"""Executes notebooks from start to end and keeps their output in them: ``python training/notebooks/run.py [FILE…]``.

It reads the shop of the node whose HTTP address is in FOOTFALL_URL, and whose gRPC address is in FOOTFALL_NODE. Without
them it starts the demonstration, which takes a minute more.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import nbformat
from nbclient import NotebookClient
from nbclient.exceptions import CellExecutionError

CHECKOUT = Path(__file__).parents[2]
# The progress and the temporary file of `footfall features` differ in each run.
EXPORT_OUTPUT = re.compile(r"^export \d|features\.parquet: ")


@contextlib.contextmanager
def demonstration() -> Iterator[None]:
    """Runs a node with the demonstration data, which notebooks find in FOOTFALL_URL and FOOTFALL_NODE.

    Raises:
        RuntimeError: if the node ends before it has loaded the data.
    """
    with socket.socket() as http, socket.socket() as grpc:
        for free in (http, grpc):
            free.bind(("127.0.0.1", 0))
        listen, node = (f"127.0.0.1:{free.getsockname()[1]}" for free in (http, grpc))
    command = [CHECKOUT / "bin" / "footfall", "demo", "--data", CHECKOUT / "build" / "notebooks"]
    settings = os.environ | {"FOOTFALL_HTTP_LISTEN": listen, "FOOTFALL_GRPC_LISTEN": node}
    with subprocess.Popen(command, cwd=CHECKOUT, env=settings, stdout=subprocess.PIPE, text=True) as demo:
        try:
            if not any(line.startswith("The node is running") for line in demo.stdout):
                raise RuntimeError("the demonstration has ended before its data was loaded")
            os.environ.update(FOOTFALL_URL=listen, FOOTFALL_NODE=node)
            yield
        finally:
            demo.terminate()


def execute(path: Path) -> None:
    """Executes a notebook in its folder and writes it with the new output."""
    start = time.monotonic()
    notebook = nbformat.read(path, as_version=4)
    # Times of cells would change the file with each run.
    NotebookClient(
        notebook, timeout=900, record_timing=False, resources={"metadata": {"path": str(path.parent)}}
    ).execute()
    for cell in notebook.cells:
        if cell.cell_type == "code":
            cell.outputs = [out for out in cell.outputs if not EXPORT_OUTPUT.search(out.get("text", ""))]
    nbformat.write(notebook, path)
    print(f"{path.name}: {time.monotonic() - start:.0f} s", flush=True)


def main() -> int:
    """Executes the named notebooks, or all; returns the exit code."""
    notebooks = [Path(p) for p in sys.argv[1:]] or sorted(Path(__file__).parent.glob("*.ipynb"))
    named = {"FOOTFALL_URL", "FOOTFALL_NODE"} & os.environ.keys()
    if len(named) == 1:
        print("set both FOOTFALL_URL (the node's HTTP address) and FOOTFALL_NODE (its gRPC address)", file=sys.stderr)
        return 2
    with contextlib.nullcontext() if named else demonstration():
        for path in notebooks:
            try:
                execute(path)
            except CellExecutionError as error:
                print(f"{path.name}: {error}", file=sys.stderr)
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
