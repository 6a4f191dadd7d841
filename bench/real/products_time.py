"""Compares R@1 against wall time on the products, for products.py: the default fine-tuning, and a PyTorch script that gets as much time."""

import json
import shutil
import subprocess
import sys
import time
from pathlib import Path

from accuracy import BACKBONES, PATIENCE_SECONDS, Bench, Curve, evaluations, percent, row, run_peer

PIXELS = 42
PROGRAMS = {"metrix": "metrix, defaults", "peer": "timm + pytorch-metric-learning"}
# The peer gets the loss, the backbone's rate and the batch of metrix's defaults.
PEER_SETTINGS = ["supcon", "1e-5", "frozen", "--images=2"]


def follow(command: list[str], out: Path) -> Curve:
    """Runs metrix, and notes when each evaluation appears in its step log. The last gets the time of the whole command."""
    shutil.rmtree(out, ignore_errors=True)
    start = time.monotonic()
    curve: Curve = []
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as train:
        while time.monotonic() - start < PATIENCE_SECONDS:
            ended = train.poll() is not None
            seconds = round(time.monotonic() - start, 1)
            curve += [point | {"seconds": seconds} for point in evaluations(out / "steps.jsonl")[len(curve) :]]
            if ended:
                break
            time.sleep(0.5)
        train.terminate()
    if train.returncode != 0:
        sys.exit(f"{' '.join(command)} has failed")
    curve[-1]["seconds"] = seconds
    return curve


def measure(bench: Bench, command: list[str], out: Path) -> None:
    """Times a command of metrix, and then the peer. A run that was interrupted starts again, since its clock cannot resume."""
    ours = bench.once("metrix", lambda: follow(command, out))

    def peer() -> Curve:
        model = bench.timm_name(BACKBONES["dinov2"])
        budget = f"--seconds={ours[-1]['seconds']}"
        return run_peer([str(bench.tables / "test.csv"), model, str(PIXELS), *PEER_SETTINGS, budget])

    bench.once("peer", peer)


def report(scores: Path, plot: Path | None) -> None:
    curves: dict[str, Curve] = json.loads(scores.read_text()) if scores.is_file() else {}
    if "peer" not in curves:
        return
    print("\nAccuracy against time")
    row("program", "steps", "final R@1", "final MAP@R", "whole run, s")
    for name, label in PROGRAMS.items():
        last = curves[name][-1]
        row(label, last["step"], *percent(last), f"{last['seconds']:.0f}")
    if plot:
        draw(curves, plot)


def draw(curves: dict[str, Curve], path: Path) -> None:
    from matplotlib.figure import Figure

    figure = Figure(figsize=(6, 3.5), layout="constrained")
    axes = figure.subplots()
    for name, label in PROGRAMS.items():
        trained = [point for point in curves[name] if point["step"] > 0]
        minutes = [point["seconds"] / 60 for point in trained]
        axes.plot(minutes, [100 * point["recall"] for point in trained], marker="o", markersize=3, label=label)
    axes.set(title=f"DINOv2 ViT-S/14, {PIXELS} pixels", xlabel="wall time on one core, minutes", ylabel="R@1, %")
    axes.set_xlim(left=0)
    axes.legend(loc="lower right", fontsize="small")
    figure.savefig(path, dpi=110)
