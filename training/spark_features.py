"""Exports the features of past days from a warehouse with Spark, for histories that one machine cannot fold.

Each task runs ``footfall features`` for one part of the customers, so the result equals a local run::

    spark-submit training/spark_features.py /mnt/warehouse /mnt/features --parts 256 --footfall bin/footfall

Every executor must see both folders. docs/guides/export-features.md has more.
"""

from __future__ import annotations

import argparse
import functools
import subprocess
import sys
from pathlib import Path


def export(part: int, warehouse: str, out: str, parts: int, config: str, options: list[str]) -> int:
    """Exports one part of the customers, on an executor, and returns the size of the file."""
    from pyspark import SparkFiles

    file = Path(out) / f"part-{part:05d}.parquet"
    command = [
        SparkFiles.get("footfall"),
        "features",
        warehouse,
        "--part",
        f"{part}/{parts}",
        "--config",
        SparkFiles.get(config),
        "--out",
        str(file),
        *options,
    ]
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    if run.returncode:
        raise RuntimeError(f"part {part} of {parts}: {run.stderr.strip()}")
    return file.stat().st_size


def main() -> None:
    """Runs the job."""
    parser = argparse.ArgumentParser(
        description="Export features from a warehouse with Spark. Other options go to 'footfall features'."
    )
    parser.add_argument("warehouse", help="URL of the warehouse, or its folder as all executors see it")
    parser.add_argument("out", help="shared folder for the features; one file for each part")
    parser.add_argument(
        "--parts",
        type=int,
        default=64,
        help="number of parts; an executor keeps one in memory for each core (default: %(default)s)",
    )
    parser.add_argument(
        "--footfall", default="bin/footfall", help="the program, which goes to all executors (default: %(default)s)"
    )
    parser.add_argument(
        "--config",
        type=Path,
        default=Path(__file__).with_name("config.yaml"),
        help="configuration with your own features, which goes to all executors (default: %(default)s)",
    )
    args, options = parser.parse_known_args()
    if not Path(args.footfall).is_file():
        sys.exit(f"{args.footfall} does not exist: run make build, or name the program with --footfall")
    if not args.config.is_file():
        sys.exit(f"{args.config} does not exist: name the configuration of the training with --config")

    from pyspark.sql import SparkSession

    context = SparkSession.builder.appName("footfall features").getOrCreate().sparkContext
    context.addFile(args.footfall)
    context.addFile(str(args.config))
    one = functools.partial(
        export, warehouse=args.warehouse, out=args.out, parts=args.parts, config=args.config.name, options=options
    )
    sizes = context.parallelize(range(args.parts), args.parts).map(one).collect()
    print(f"{args.out}: {len(sizes)} files, {sum(sizes):,} bytes")


if __name__ == "__main__":
    main()
