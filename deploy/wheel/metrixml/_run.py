"""The output folder of a run, as plain data."""

import html
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ._process import MetrixError, call


def _scores(metrics: Mapping[str, Any] | None, prefix: str = "") -> dict[str, float]:
    """Flattens metrics, to names that experiment trackers accept."""
    metrics = metrics or {}
    flat = {f"recall_at_{r['k']}": r["value"] for r in metrics.get("recall") or []}
    flat.update({name: value for name, value in metrics.items() if isinstance(value, (int, float))})
    return {prefix + name: value for name, value in flat.items()}


def _record(line: Mapping[str, Any]) -> dict[str, float]:
    record = {name: line[name] for name in ("step", "epoch", "learning_rate", "images_per_second") if name in line}
    if "loss" in line:
        record["loss"] = line["loss"]["total"]
    evaluation = line.get("evaluation", {})
    for key, prefix in ("metrics", ""), ("known_classes", "known_"), ("new_classes", "new_"):
        record.update(_scores(evaluation.get(key), prefix))
    if "images" in evaluation:
        named = [name for name in record if "recall_at_" in name or name.endswith("map_at_r")]
        record.update({f"{evaluation['images']}/{name}": record[name] for name in named})
    return record


class StepLog:
    """Follows steps.jsonl. After a worker fails, the log is cut back and steps are repeated; each is read once."""

    def __init__(self, folder: str | os.PathLike[str]) -> None:
        self._path = Path(folder, "steps.jsonl")
        self._offset, self._line = 0, b""  # the last line that was read
        self._position = (-1, False)  # its step, and whether it was that step's evaluation

    def read(self) -> Iterator[dict[str, float]]:
        """Yields the records that are new since the last call."""
        try:
            with self._path.open("rb") as log:
                log.seek(self._offset)
                if log.read(len(self._line)) != self._line:
                    self._offset, self._line = log.seek(0), b""
                lines = log.readlines()
        except FileNotFoundError:
            return
        for text in lines:
            if not text.endswith(b"\n"):
                return
            self._offset, self._line = self._offset + len(self._line), text
            try:
                line = json.loads(text)
                position, record = (int(line["step"]), "evaluation" in line), _record(line)
            except (ValueError, LookupError, TypeError, AttributeError, OverflowError):
                continue  # damaged by a crash; metrix skips such lines too
            if position > self._position:
                self._position = position
                yield record


class Run:
    """A finished run, as `train` returns it; `Run(folder)` opens an earlier one. A notebook displays its report.

    Attributes:
        path: The output folder. The run itself can be passed wherever a path is expected.
        result: The content of result.json, with `parameter_hash` among its keys.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = Path(path).absolute()
        try:
            self.result: dict[str, Any] = json.loads((self.path / "result.json").read_bytes())
        except (OSError, ValueError) as error:
            raise MetrixError(
                f"{self.path} has no finished run ({error}); train with resume=True to finish it"
            ) from None
        if not self.result.get("finished", True):
            raise MetrixError(f"{self.path} has no finished run (its refit is pending); train with resume=True to finish it")

    @property
    def scores(self) -> dict[str, float]:
        """The test scores as fractions: `recall_at_1`, `map_at_r` and others.

        If both known and new classes were tested, their scores are also there with the prefixes `known_` and `new_`.
        """
        scores: dict[str, float] = {}
        for key, prefix in ("test", ""), ("test_known_classes", "known_"), ("test_new_classes", "new_"):
            scores.update(_scores(self.result.get(key), prefix))
        return scores

    @property
    def history(self) -> list[dict[str, float]]:
        """One record per step, with `loss`, and one per evaluation, with `recall_at_1`. All have `step` and `epoch`."""
        return list(StepLog(self.path).read())

    def __fspath__(self) -> str:
        return str(self.path)

    def __repr__(self) -> str:
        return f"Run({str(self.path)!r})"

    def _repr_html_(self) -> str | None:
        try:
            page = html.escape((self.path / "report.html").read_text("utf-8"))
        except FileNotFoundError:
            return None
        return f'<iframe sandbox="allow-scripts" style="width:100%;height:720px;border:0" srcdoc="{page}"></iframe>'


def compare(*runs: str | os.PathLike[str]) -> dict[str, Any]:
    """Compares the models that runs deliver, and returns the object of `metrix compare --json`.

    `result` is a sentence. Each of `rows` after the first has its `comparison` with that one: the `difference` in
    Recall@1, its `standard_error`, and the `verdict`, which is "better", "level" or "worse".
    """
    table: dict[str, Any] = json.loads(call(["compare", "--", *(os.fspath(run) for run in runs)], False)["table"])
    return table
