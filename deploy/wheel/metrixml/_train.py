"""`metrix train` as a function."""

import csv
import hashlib
import io
import json
import os
import tempfile
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal, Protocol

from ._process import call, flags
from ._run import Run, StepLog


class DataFrame(Protocol):
    """A DataFrame of pandas or polars."""

    @property
    def columns(self) -> Any: ...

    def __getitem__(self, column: Any, /) -> Any: ...


def dataset(images: str | os.PathLike[str] | DataFrame) -> str:
    """Returns the path of a dataset. A DataFrame is stored under its hash, so that a resumed run finds it again."""
    if isinstance(images, (str, os.PathLike)):
        return os.fspath(images)
    if not hasattr(images, "columns"):
        raise TypeError(f"expected a path or a DataFrame, not {type(images).__name__}")
    columns = {str(name): [_cell(value) for value in images[name]] for name in images.columns}
    if "path" not in columns:
        raise ValueError(f"the DataFrame needs a column 'path' with the image files; it has {list(columns)}")
    columns["path"] = [path and str(Path(path).absolute()) for path in columns["path"]]
    text = io.StringIO()
    csv.writer(text).writerows([list(columns), *zip(*columns.values())])
    content = text.getvalue().encode("utf-8", "surrogateescape")
    table = Path("runs", "tables", hashlib.sha256(content).hexdigest()[:16], "table.csv")
    if not table.exists():
        table.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=table.parent) as folder:  # the tasks of a job write it at the same time
            Path(folder, table.name).write_bytes(content)
            Path(folder, table.name).replace(table)
    return str(table)


def _cell(value: object) -> str:
    """Writes a cell. None, NaN and pandas.NA are missing values, and must not become a class."""
    missing = value is None or (not isinstance(value, str) and str(value) in ("nan", "<NA>", "NaT"))
    if isinstance(value, float) and value.is_integer():  # pandas stores whole numbers as floats if one is missing
        return str(int(value))
    return "" if missing else str(value)


def _plain(value: Any) -> object:
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if hasattr(value, "tolist"):  # NumPy
        return value.tolist()
    raise TypeError(f"a recipe cannot hold a value of type {type(value).__name__}")


def _setting(key: str, value: object) -> str:
    return f"--set={key.replace('__', '.')}={json.dumps(value, default=_plain, ensure_ascii=False)}"


def train(
    source: str | os.PathLike[str] | DataFrame,
    /,
    *,
    data: str | os.PathLike[str] | DataFrame | None = None,
    out: str | os.PathLike[str] | None = None,
    resume: bool | Literal["auto"] = False,
    from_: str | os.PathLike[str] | None = None,
    workers: int | None = None,
    callback: Callable[[dict[str, float]], object] | None = None,
    progress: bool = True,
    args: Sequence[str] = (),
    **overrides: object,
) -> Run:
    """Trains a model, as `metrix train` does.

    Args:
        source: A folder of images, a CSV table, a DataFrame with the columns `path` and `label`, or a recipe.
        data: The dataset, if source is a recipe.
        out: The output folder; by default runs/NAME.
        resume: Continues the run from its last checkpoint. If it has already finished, a warning says so.
            With "auto", a run is begun if there is none.
        from_: A run, checkpoint or pretrained model whose weights start a new run.
        workers: The number of worker processes, which changes only the speed.
        callback: Is called in this thread with each record of `Run.history`, in order, while training goes on.
        progress: Shows metrix's messages and progress bars.
        args: Further flags of `metrix train`, such as `["--devices=all"]`.
        **overrides: Recipe keys with `__` for the dot, such as `optimizer__lr=1e-3`.

    Raises:
        MetrixError: Training failed, or its settings were rejected.
        KeyboardInterrupt: After saving a checkpoint, as for any exception of the callback.
    """
    if isinstance(out, str) and "://" in out:
        raise ValueError(f"out must be a local folder; `metrix train --out {out}` writes to an object store")
    if isinstance(args, str):
        raise TypeError(f"args must be a list of flags, such as {args.split()}")
    command = ["train", *args, *(_setting(key, value) for key, value in overrides.items())]
    command += flags(data=None if data is None else dataset(data), out=out, resume=resume, workers=workers)
    command += [*flags(**{"from": from_}), "--", dataset(source)]
    here = Path.cwd()  # the callback may change it
    log: StepLog | None = None

    def watch(facts: Mapping[str, str]) -> None:
        nonlocal log
        if callback and "out" in facts:
            log = log or StepLog(here / facts["out"])
            for record in log.read():
                callback(record)

    facts = call(command, progress, watch)
    if "warning" in facts:
        warnings.warn(facts["warning"], stacklevel=2)
    folder = facts.get("out", out)  # of a job's tasks, only the leading one announces it
    if folder is None:
        raise ValueError(f"metrix train has made no run with the flags {list(args)}")
    return Run(here / folder)
