"""The stages of the training, from a history of events to versions that nodes can serve.

Each stage leaves files in a working folder, with which the next one can start in another process:

- ``features`` exports ``features.parquet``, and ``candidates.parquet`` for the ranker;
- ``train`` writes each model to ``models/<name>/``;
- ``evaluate`` compares it with the serving version, and writes the result to ``evaluation/<name>.json``;
- ``package`` copies the accepted ones to a folder of models, ``<name>/<version>/``.
"""

from __future__ import annotations

import dataclasses
import json
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from training import expressions, segments, table, tracking
from training.config import Config, Model
from training.splits import split
from training.table import Table, TableError, horizon

# The modules that import TensorFlow take seconds to load. The stages import them, so that errors in the configuration
# and in the data come first.


@dataclass(frozen=True)
class Result:
    """The result of training a model.

    Attributes:
        model: name of the model.
        accepted: whether the new version is better than the serving one.
        reasons: why it was accepted or rejected, or why no model could be trained.
        label: the outcome that it predicts, such as churn_28d; empty for segments, and if no model could be trained.
        folder: the complete version, ready to publish, if it was accepted.
        evaluation: its measures on the newest weeks; empty if no model could be trained.
        champion: the measures of the serving version on the same weeks, if there is one.
        data: source, digest, number and days of the training rows, as in `model.yaml`.
    """

    model: str
    accepted: bool
    reasons: list[str]
    label: str = ""
    folder: Path | None = None
    evaluation: dict[str, float] = dataclasses.field(default_factory=dict)
    champion: dict[str, float] | None = None
    data: dict[str, Any] = dataclasses.field(default_factory=dict)


def as_json(results: Result | list[Result]) -> str:
    """Returns results as JSON."""

    def plain(value: Any) -> Any:  # noqa: ANN401 - any value that JSON does not have
        if isinstance(value, np.generic):
            return value.item()
        return str(value) if isinstance(value, Path) else dataclasses.asdict(value)

    return json.dumps(results, default=plain, indent=2) + "\n"


def features(config: Config, work: Path, champions: Iterable[Path] = (), models: Iterable[Model] = ()) -> Table:
    """Exports the features of the source, also for the serving versions in some folders, and reads them.

    If the ranker is one of `models`, it also exports the candidates for :func:`rows_of`.

    Raises:
        TableError: if the command is missing or fails, or if it exports nothing to learn from.
    """
    if table.files(Path(config.source)):
        return table.read(Path(config.source), config.rows)
    out = work / "features.parquet"
    needed = expressions.write_needed(config, champions, work)
    command = [str(config.footfall), "features", config.source, "--out", str(out), "--config", str(needed)]
    if any(model.kind == "relevance" for model in models):
        command += ["--candidates", str(work / "candidates.parquet")]
    for option in ("timezone", "currency"):
        if value := getattr(config, option):
            command += [f"--{option}", value]
    try:
        subprocess.run(command, check=True)
    except FileNotFoundError:
        raise TableError(f"{config.footfall} is missing: run make build") from None
    except subprocess.CalledProcessError as error:
        raise TableError(f"{' '.join(command)} failed with exit code {error.returncode}") from None
    return table.read(out, config.rows)


def rows_of(config: Config, model: Model, rows: Table, work: Path) -> Table:
    """Returns the rows that a model learns from: the candidates for the ranker, else the rows of :func:`features`.

    Raises:
        TableError: if there are no candidates to learn from.
    """
    if model.kind != "relevance":
        return rows
    if not config.candidates and table.files(Path(config.source)):
        raise TableError(
            "skipped, because the source is a table of customers: export the products with "
            "footfall features --candidates FILE, and add --set candidates=FILE"
        )
    return table.read_candidates(config.candidates or work / "candidates.parquet")


def bind(model: Model, rows: Table) -> Model:
    """Returns a model for the shop of a table: with the column of its label, its period, and the names of its inputs.

    Raises:
        TableError: if the table lacks the label or an input.
    """
    label = rows.label(model.label)
    if model.kind == "segment":
        inputs = segments.scale(rows.long_horizon).features
        if model.inputs not in (("*",), inputs):
            raise TableError(f"models.{model.name}.inputs: remove it; segments consist of {', '.join(inputs)}")
    elif model.kind == "relevance":
        inputs = (table.CANDIDATES,)
        if model.inputs not in (("*",), inputs):
            raise TableError(f"models.{model.name}.inputs: remove it; the ranker reads all features of the candidates")
    else:
        inputs = rows.resolve(model.inputs)
    description = model.description.replace("{days}", str(horizon(label)))
    return model.model_copy(update={"label": label, "inputs": inputs, "description": description})


def train(config: Config, model: Model, rows: Table, work: Path) -> None:
    """Trains a model.

    Raises:
        TableError: if the data does not suffice for it.
    """
    model = bind(model, rows)
    parts = split(rows, model, config.splits)
    if model.kind != "relevance":
        expressions.check(config, model.name, model.inputs, parts.train)
    from training import catalog, contract, ranking

    folder = work / "models" / model.name
    shutil.rmtree(folder, ignore_errors=True)
    folder.parent.mkdir(parents=True, exist_ok=True)
    fit = ranking.fit if model.kind == "relevance" else catalog.fit
    facts = fit(model, parts.train, parts.validate, folder, config.seed)
    named = catalog.segments_of(model, folder, parts.train)
    contract.write(folder, contract.describe(model, folder, parts.train, facts, named, config.seed))


def evaluate(config: Config, model: Model, rows: Table, work: Path, champion: Path | None) -> Result:
    """Evaluates a trained model on the newest weeks, and compares it with the serving version.

    Args:
        config: the configuration.
        model: the model.
        rows: the whole table.
        work: the working folder.
        champion: folder of the serving version, if there is one.

    Raises:
        TableError: if the data does not suffice, or if the model was not trained.
    """
    model = bind(model, rows)
    parts = split(rows, model, config.splits)
    folder = work / "models" / model.name
    if model.kind == "relevance":
        return _evaluate_ranker(config, model, parts.test, folder, champion)
    from training import catalog, contract, gate, measures, store

    trained = contract.read(folder)
    evaluation = catalog.evaluate(model, folder, parts.train, parts.validate, parts.test)
    notes = []
    if champion and model.kind != "segment":
        serving = contract.read(champion)
        if (predicted := serving["outputs"][0]["name"]) != model.label:
            notes.append(f"version {serving['version']} predicts {predicted}, not {model.label}, so it is no rival")
            champion = None
    if champion:
        old = store.predict(champion, model.label, parts.train, parts.test)
        rival = f"version {contract.read(champion)['version']}"
    elif model.kind == "segment":
        # A few groups cannot rank customers as finely as a number does, but they have to differ in what customers do.
        old, rival = np.full(len(parts.test), parts.train.labels[model.label].mean()), "without segments"
    else:
        old, rival = evaluation.predicted["single"], "the best single feature"
    decision = gate.decide(model, parts.test, evaluation.predicted["model"], old, rival, config.gate, config.seed)
    facts = {"first_day": int(parts.test.day.min()), "last_day": int(parts.test.day.max())}
    if champion and model.kind == "probability":  # nodes expect that much from the canary
        facts["champion_shift"] = measures.shift(evaluation.predicted["model"], old)
    result = Result(
        model=model.name,
        accepted=decision.accepted,
        reasons=[decision.reason, *notes],
        label="" if model.kind == "segment" else model.label,
        evaluation={**evaluation.figures, **facts, **trained["evaluation"]},
        champion=measures.figures(model.kind, parts.test.labels[model.label], old) if champion else None,
        data=trained["data"],
    )
    tracking.record(config, model, result, folder)
    return result


def _evaluate_ranker(config: Config, model: Model, test: Table, folder: Path, champion: Path | None) -> Result:
    """Compares a trained ranker with the formula, and with the serving version if there is one."""
    from training import contract, gate, measures, ranking

    trained, scores = contract.read(folder), ranking.score(folder, test)
    new, formula = ranking.ndcg(test, model.label, scores), ranking.ndcg(test, model.label)
    decisions = [gate.decide_ranking(test, new, formula, "the formula", config.gate, config.seed)]
    figures = {"ndcg": float(new.mean()), "formula_ndcg": float(formula.mean()), "cases": len(new)}
    figures |= {"first_day": int(test.day.min()), "last_day": int(test.day.max())}
    before = None
    if champion:
        old_scores, rival = ranking.score(champion, test), f"version {contract.read(champion)['version']}"
        old = ranking.ndcg(test, model.label, old_scores)
        decisions.append(gate.decide_ranking(test, new, old, rival, config.gate, config.seed))
        figures["champion_shift"], before = measures.shift(scores, old_scores), {"ndcg": float(old.mean())}
    result = Result(
        model=model.name,
        accepted=all(decision.accepted for decision in decisions),
        reasons=[decision.reason for decision in decisions],
        label=model.label,
        evaluation=figures | trained["evaluation"],
        champion=before,
        data=trained["data"],
    )
    tracking.record(config, model, result, folder)
    return result


def save(result: Result, work: Path) -> None:
    """Keeps a result for :func:`package`."""
    path = work / "evaluation" / f"{result.model}.json"
    path.parent.mkdir(exist_ok=True)
    path.write_text(as_json(result))


def package(result: Result, work: Path, out: Path, version: int | None = None) -> Result:
    """Copies an accepted model to `out` as a complete version, by default the next one, and returns its folder, too."""
    if not result.accepted:
        return result
    from training import store

    folder = store.publish(work / "models" / result.model, result.evaluation, out, version)
    return dataclasses.replace(result, folder=folder)


def evaluated(work: Path, model: str) -> Result:
    """Reads the result that :func:`save` has written.

    Raises:
        TableError: if the model was not evaluated.
    """
    path = work / "evaluation" / f"{model}.json"
    try:
        return Result(**json.loads(path.read_text()))
    except OSError:
        raise TableError(f"{path} is missing: run python -m training evaluate {model}") from None


def run(
    config: Config,
    models: Sequence[str],
    champions: Mapping[str, Path],
    out: Path,
    progress: Callable[[str], None],
    work: Path | None = None,
    version: int | None = None,
) -> Iterator[Result]:
    """Runs all stages, and yields the result of each model; one that cannot be trained does not stop the others.

    Args:
        config: the configuration.
        models: names of the models, by default all.
        champions: folders of the serving versions by model.
        out: folder for the accepted versions, `<name>/<version>/`.
        progress: is called with a line for people at each step.
        work: the working folder, by default a temporary one.
        version: number of the versions to write, which replace existing ones; by default the next ones.

    Raises:
        ConfigError: if the configuration has no model with a name.
        TableError: if there are no features to learn from.
    """
    chosen = config.choose(models)
    with tempfile.TemporaryDirectory(prefix="footfall-training-") as scratch:
        work = work or Path(scratch)
        progress(f"exporting the features of {config.source}")
        rows = features(config, work, [champions[model.name] for model in chosen if model.name in champions], chosen)
        weeks = f"from {rows.date(rows.day.min())} to {rows.date(rows.day.max())}"
        progress(f"{len(rows):,} rows of {len(rows.ids):,} customers {weeks}, with the labels {', '.join(rows.labels)}")
        for model in chosen:
            try:
                own = rows_of(config, model, rows, work)
                progress(f"{model.name}: training")
                train(config, model, own, work)
                progress(f"{model.name}: evaluating")
                yield package(evaluate(config, model, own, work, champions.get(model.name)), work, out, version)
            except TableError as error:
                yield Result(model.name, accepted=False, reasons=[str(error)])
