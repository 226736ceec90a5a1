"""The command ``python -m training``: runs the stages of the training, all or one at a time."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from training import config, expressions, pipeline, table
from training.pipeline import Result

STAGES = ("all", "expressions", "features", "train", "evaluate", "package")


def arguments(argv: list[str] | None = None) -> argparse.Namespace:
    """Parses the command line, by default the process's arguments."""
    parser = argparse.ArgumentParser(
        prog="python -m training",
        description="Train the models that Footfall serves, on features that Footfall exports.",
        epilog="Example: python -m training train churn_risk --set models.churn_risk.schedule.epochs=30",
    )
    parser.add_argument("stage", nargs="?", choices=STAGES, default="all", help="stage to run (default: %(default)s)")
    parser.add_argument("models", nargs="*", metavar="model", help="models to train (default: all)")
    parser.add_argument("--config", type=Path, default=config.DEFAULT, help="configuration (default: %(default)s)")
    parser.add_argument("--source", help="training data, instead of the configured source")
    parser.add_argument(
        "--set", action="append", default=[], metavar="KEY=VALUE", help="replace a value of the configuration"
    )
    parser.add_argument(
        "--champions", type=Path, metavar="FOLDER", help="folder with the serving models, which new ones must beat"
    )
    parser.add_argument(
        "--out", type=Path, default=Path("data/models"), help="folder for accepted models (default: %(default)s)"
    )
    parser.add_argument(
        "--version", type=int, help="version to write, replacing an existing one (default: the next one)"
    )
    parser.add_argument(
        "--work",
        type=Path,
        default=Path("build/training"),
        help="folder for files between the stages (default: %(default)s)",
    )
    parser.add_argument("--results", type=Path, help="file for the result of each model, as JSON")
    args = parser.parse_args(argv)
    if args.version is not None and args.version < 1:
        parser.error(f"--version: {args.version} is below 1")
    if invalid := [text for text in args.set if "=" not in text]:
        parser.error(f"--set {invalid[0]}: write KEY=VALUE")
    return args


def changes(args: argparse.Namespace) -> dict[str, Any]:
    """Returns the values that the command line replaces in the configuration."""
    values = {key: yaml.safe_load(value) for key, value in (text.split("=", 1) for text in args.set)}
    return values | ({"source": args.source} if args.source else {})


def newest(models: Path | None) -> dict[str, Path]:
    """Returns the folder of each model's highest version, by name."""
    versions = [v for v in models.glob("*/*") if v.name.isdecimal()] if models else []
    return {v.parent.name: v for v in sorted(versions, key=lambda v: int(v.name))}


def stage(args: argparse.Namespace, settings: config.Config) -> Iterator[Result]:
    """Runs one stage, or all, and yields the result of each model."""
    champions = newest(args.champions)
    if args.stage == "all":
        yield from pipeline.run(settings, args.models, champions, args.out, say, args.work, args.version)
        return
    chosen = settings.choose(args.models)
    serving = [champions[model.name] for model in chosen if model.name in champions]
    if args.stage == "expressions":  # for footfall train, which exports by itself
        expressions.write_needed(settings, serving, args.work)
        return
    if args.stage == "features":
        pipeline.features(settings, args.work, serving, chosen)
        return
    rows = None if args.stage == "package" else table.read(args.work / "features.parquet", settings.rows)
    for model in chosen:
        try:
            own = None if rows is None else pipeline.rows_of(settings, model, rows, args.work)
            if args.stage == "train":
                pipeline.train(settings, model, own, args.work)
                result = Result(model.name, accepted=True, reasons=["trained"])
            elif args.stage == "evaluate":
                result = pipeline.evaluate(settings, model, own, args.work, champions.get(model.name))
            else:
                result = pipeline.evaluated(args.work, model.name)
                result = pipeline.package(result, args.work, args.out, args.version)
        except table.TableError as error:
            result = Result(model.name, accepted=False, reasons=[str(error)])
        if args.stage == "evaluate":
            pipeline.save(result, args.work)
        yield result


def say(line: str) -> None:
    """Prints a line at once, with the time."""
    print(f"{time.strftime('%H:%M:%S')} {line}", flush=True)


def main(argv: list[str] | None = None) -> int:
    """Runs the command; returns its exit code, which is 1 if nothing was done, and the results don't go to a file."""
    args = arguments(argv)
    try:
        results = []
        for result in stage(args, config.load(args.config, changes(args))):
            results.append(result)
            verdict = "" if not result.evaluation else "accepted: " if result.accepted else "rejected: "
            say(f"{result.model}: {verdict}{'; '.join(result.reasons)}")
            if result.folder:
                say(f"{result.model}: written to {result.folder}")
        if args.results:
            args.results.write_text(pipeline.as_json(results))
            return 0
    except (config.ConfigError, table.TableError) as error:
        print(f"training: {error}", file=sys.stderr)
        return 1
    return 0 if not results or any(r.accepted or r.evaluation for r in results) else 1


if __name__ == "__main__":
    sys.exit(main())
