"""Runs the examples of the manual and the notebook."""

import json
import re
from pathlib import Path

import nbclient
import nbformat

ROOT = Path(__file__).parents[3]


def example(word):
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/python.md").read_text("utf-8"), re.DOTALL)
    (code,) = [block for block in blocks if word in block]
    names = {}
    exec(f"import metrixml\n{code}", names)  # noqa: S102 (the code of the manual is what is tested)
    return names


def test_weights_and_biases(monkeypatch):
    monkeypatch.setenv("WANDB_MODE", "offline")
    monkeypatch.setenv("WANDB_ERROR_REPORTING", "false")
    names = example("lambda r: tracker.log")
    names["wandb"].teardown()
    (log,) = Path("wandb").glob("offline-run-*/*.wandb")
    last = [r for r in names["run"].history if "loss" in r][-1]
    for text in json.dumps(last["loss"]), "recall_at_1":
        assert text.encode() in log.read_bytes()


def test_weights_and_biases_get_a_finished_run(monkeypatch, run):
    monkeypatch.setenv("WANDB_MODE", "offline")
    monkeypatch.setenv("WANDB_ERROR_REPORTING", "false")
    Path("runs").mkdir()
    Path("runs/photos").symlink_to(run.path)
    example("in run.history")["wandb"].teardown()
    (log,) = Path("wandb").glob("offline-run-*/*.wandb")
    last = [r for r in run.history if "loss" in r][-1]
    assert json.dumps(last["loss"]).encode() in log.read_bytes()


def test_mlflow(monkeypatch):
    monkeypatch.setenv("MLFLOW_DISABLE_TELEMETRY", "true")
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{Path.cwd()}/mlflow.db")
    names = example("import mlflow")
    mlflow, run = names["mlflow"], names["run"]
    for key in "loss", "recall_at_1":
        logged = mlflow.MlflowClient().get_metric_history(mlflow.last_active_run().info.run_id, key)
        assert sorted((m.step, m.value) for m in logged) == [(r["step"], r[key]) for r in run.history if key in r]


def test_the_notebook_runs_in_a_jupyter_kernel():
    Path("photos").unlink()
    notebook = nbformat.read(ROOT / "examples/quickstart.ipynb", 4)
    nbclient.NotebookClient(notebook, timeout=900, startup_timeout=300).execute()
    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    shown = [output.get("data", {}) for output in outputs]
    assert any(re.search(r"\r[^\n]*\[[= ]+\] \d+ of \d+", output.get("text", "")) for output in outputs), (
        "no progress bar"
    )
    assert any("srcdoc=" in data.get("text/html", "") for data in shown), "no report"
    assert sum("image/jpeg" in data for data in shown) == 5
    assert Path("photos-model/model.safetensors").is_file()
    assert json.loads(Path("metrix-doctor.json").read_text("utf-8"))["passed"]
