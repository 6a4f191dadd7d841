"""Runs the commands of a release, and notes what later releases must make of its files (see check_test.go)."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any

ROOT = pathlib.Path("/tmp/metrix-stored")
ENGINE = ["--engine", "gorgonia"]
PROBE = "../images/probe"
QUERY = PROBE + "/a/a20.png"

COUNTS = {"queries", "skipped", "finished"}
SCORES = COUNTS | {"k", "value", "map_at_r"}
RESULT = SCORES | {"steps", "step", "parameter_hash", "threshold"}
ANSWER = {"path", "label", "similarity", "class", "threshold", "colour"}
PARTS_OF_RESULT = {"untrained", "best", "final", "test", "test_known_classes", "test_new_classes", "refit"}


def pruned(value: Any, keys: set[str]) -> Any:
    """Returns a JSON value with only the plain values that have one of the keys."""
    if isinstance(value, list):
        items = [pruned(item, keys) for item in value]
        return items if any(items) else None
    if not isinstance(value, dict):
        return None
    kept = {}
    for key, item in value.items():
        if isinstance(item, (dict, list)):
            if inner := pruned(item, keys):
                kept[key] = inner
        elif key in keys and item is not None:
            kept[key] = item
    return kept


def result(run: str, keys: set[str]) -> Any:
    """Returns the documented part of a run's result.json."""
    whole = json.loads(pathlib.Path(run, "result.json").read_text())
    return pruned({k: v for k, v in whole.items() if k in PARTS_OF_RESULT | keys}, keys)


def exists(pattern: str) -> bool:
    return any(pathlib.Path().glob(pattern))


def finished(run: str) -> bool:
    path = pathlib.Path(run, "result.json")
    return path.exists() and json.loads(path.read_text())["finished"]


def last_step(run: str) -> int:
    return max((int(p.name[5:]) for p in pathlib.Path(run).glob("checkpoints/step-" + "[0-9]" * 8)), default=0)


def task(rank: int) -> dict[str, str]:
    """Returns the variables of one of two tasks of a Slurm array."""
    names = {"JOB_ID": 1, "TASK_ID": rank, "TASK_COUNT": 2, "TASK_MIN": 0, "TASK_MAX": 1, "TASK_STEP": 1}
    return {"SLURM_JOB_ID": str(1 + rank)} | {f"SLURM_ARRAY_{name}": str(value) for name, value in names.items()}


class Recorder:
    def __init__(self, program: pathlib.Path, keeps_bits: bool) -> None:
        self.program = program
        self.keeps_bits = keeps_bits
        self.checks: list[dict[str, Any]] = []
        self.environment = {
            "PATH": "/usr/bin:/bin",
            "HOME": str(ROOT / "home"),
            "XDG_CACHE_HOME": str(pathlib.Path.cwd() / "cache"),
            "METRIX_ONEDNN_SHIM": "/dev/null",  # No command compiles it into the cache.
            "HF_HUB_OFFLINE": "1",
        }

    def run(self, *args: str, variables: dict[str, str] | None = None) -> str:
        environment = self.environment | (variables or {})
        command = [str(self.program), *args]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
        if done.returncode:
            raise RuntimeError(f"metrix {' '.join(args)}:\n{done.stderr[-1500:]}")
        return done.stdout

    def interrupt(
        self,
        args: list[str],
        when: Callable[[], bool],
        how: signal.Signals = signal.SIGTERM,
        variables: dict[str, str] | None = None,
    ) -> None:
        """Sends a signal to a command as soon as a condition holds. SIGKILL goes to its workers too."""
        environment = self.environment | (variables or {})
        quiet = subprocess.DEVNULL
        command = [str(self.program), *args]
        with subprocess.Popen(command, env=environment, stdout=quiet, stderr=quiet, start_new_session=True) as process:
            deadline = time.monotonic() + 120
            while not when() and process.poll() is None and time.monotonic() < deadline:
                time.sleep(0.002)
            with contextlib.suppress(ProcessLookupError):
                (os.killpg if how == signal.SIGKILL else os.kill)(process.pid, how)

    def stop(self, out: str, args: list[str], when: str, how: signal.Signals = signal.SIGTERM) -> None:
        """Leaves an unfinished run, which was interrupted once a file matched a pattern."""
        for _ in range(10):
            shutil.rmtree(out, ignore_errors=True)
            self.interrupt([*args, "--out", out], lambda: exists(f"{out}/{when}"), how)
            if exists(f"{out}/{when}") and not finished(out):
                return
        self.run(*args, "--out", out + "-trial")  # It shows why the command fails, if it does.
        raise RuntimeError(f"{out} could not be stopped at {when}")

    def note(self, name: str, command: list[str], **expected: Any) -> None:
        self.checks.append({"name": name, "command": command, **expected})

    def answer(self, name: str, command: list[str], keys: set[str], tolerance: float, **more: Any) -> None:
        """Notes that a command must print what it prints in this release."""
        command = [*command, "--json"]
        self.note(name, command, prints=pruned(json.loads(self.run(*command)), keys), tolerance=tolerance, **more)

    def embeddings(self, name: str, model: str, data: str = PROBE, source: str = "", **more: Any) -> None:
        """Notes that a model must give the embeddings that it, or the run from which it was exported, gives now."""
        stored = f"expected/{name.replace(' ', '-')}.npy"
        self.run("embed", source or model, data, "--out", stored, *ENGINE)
        self.note(name, ["embed", model, data, "--out", "new.npy", *ENGINE], embeddings=stored, **more)

    def search(self, name: str, model: str, index: str, **more: Any) -> None:
        self.answer(name, ["search", model, "--index", index, QUERY, "--top", "3", *ENGINE], ANSWER, 1e-4, **more)

    def finished_run(self, run: str, resume: list[str]) -> None:
        """Notes that a finished run must keep its model and its scores."""
        self.embeddings(f"model of {run}", run)
        scores = result(run, RESULT)
        command = [*resume, "--out", run, "--resume", "--json"]
        self.note(f"finished {run}", command, prints=scores, files={f"{run}/result.json": scores})

    def unfinished_run(self, run: str, resume: list[str], trains: str = "", out: str = "") -> None:
        """Lets this release finish a run, notes how that ends, and puts the unfinished run back.

        trains is the folder of the stage that was interrupted, if that is not the run's. out is the run's address.
        """
        command = [*resume, "--out", out or run, "--resume"]
        trains = trains or run
        step = last_step(trains)
        for folder in (run, "cache"):
            shutil.copytree(folder, ROOT / "kept" / folder, symlinks=True)
        self.run(*command)
        expected: dict[str, Any] = {"files": {f"{run}/result.json": result(run, COUNTS | {"steps"})}, "split_of": run}
        if self.keeps_bits:
            expected["bits"] = {f"{run}/result.json": result(run, RESULT)}
        for line in pathlib.Path(trains, "steps.jsonl").read_text().splitlines():
            record = json.loads(line)
            if step and record["step"] == step + 1 and "loss" in record:
                expected["next_step"] = {"run": trains, "step": step + 1, "loss": record["loss"]["total"]}
        pathlib.Path("expected", run).mkdir(parents=True)
        for name in ("split.json", "predictions.csv"):
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(pathlib.Path(run, name), pathlib.Path("expected", run))
        for folder in (run, "cache"):
            shutil.rmtree(folder)
            shutil.move(ROOT / "kept" / folder, folder)
        self.note(f"unfinished {run}", command, **expected)
