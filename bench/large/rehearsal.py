"""A dress rehearsal of Stanford Online Products with generated images and a tiny network, and the cost of each phase.

    python3 bench/large/rehearsal.py FOLDER [--scale 0.1] [--compare]
"""

import argparse
import json
import os
import shutil
import signal
import sys
from pathlib import Path

from measure import METRIX, Cost, generate, records, run, train, workers_of

SETTINGS = "batch.classes=1000 batch.images=4 batch.micro=40 mix.level=embed train.epochs=1"


class Killer:
    """Kills one worker of a run, once it has done its first step."""

    def __init__(self, out: Path) -> None:
        self.out, self.done = out, False

    def __call__(self, launcher: int) -> None:
        if self.done or not any("loss" in r for r in records(self.out)):
            return
        os.kill(max(workers_of(launcher)), signal.SIGKILL)
        self.done = True


def row(phase: str, cost: Cost) -> None:
    print(f"{phase:32} {cost.seconds:8.1f} {cost.core_seconds:13.1f} {cost.mib:6}", flush=True)


def parameters(out: Path) -> str:
    return json.loads((out / "result.json").read_text())["parameter_hash"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--scale", type=float, default=1, help="of SOP's numbers of images and classes")
    parser.add_argument("--compare", action="store_true", help="also train undisturbed on one worker, and compare the parameters")
    args = parser.parse_args()
    images, work = generate(args.folder.resolve() / f"images-{args.scale:g}", args.scale), args.folder.resolve() / "rehearsal"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    pack, out, vectors = work / "pack", work / "run", work / "vectors.npy"

    print(f"{'phase':32} {'seconds':>8} {'core seconds':>13} {'MiB':>6}")
    row("data verify", run(work / "verify.log", METRIX, "data", "verify", images))
    row("data pack", run(work / "pack.log", METRIX, "data", "pack", images, pack, "--side", 0))
    command, killer = train(pack, out, SETTINGS + " workers=2"), Killer(out)
    row("train --dry-run", run(work / "plan.log", *command, "--dry-run"))
    row("train", run(work / "train.log", *command, meanwhile=killer))
    steps = [r for r in records(out) if "loss" in r]
    if len({r["generation"] for r in steps}) < 2:
        sys.exit("the run ended before a worker was killed; raise --scale")
    row("eval", run(work / "eval.log", METRIX, "eval", out, pack))
    row("export", run(work / "export.log", METRIX, "export", out, "--out", work / "model.onnx"))
    row("embed", run(work / "embed.log", METRIX, "embed", out, images, "--out", vectors))
    row("embed --update", run(work / "update.log", METRIX, "embed", out, images, "--out", vectors, "--update"))
    row("audit", run(work / "audit.log", METRIX, "audit", out, images, "--out", work / "audit"))

    print(f"\n{len(steps)} steps, on {[r['workers'] for r in steps]} workers; the vectors have {vectors.stat().st_size >> 20} MiB")
    for e in (r["evaluation"] for r in records(out) if "evaluation" in r):
        metrics = e["metrics"]
        print(f"step {e['step']}: Recall@1 {metrics['recall'][0]['value']:.3f} of {metrics['queries']} queries, {e['seconds']} s")
    if args.compare:
        run(work / "alone.log", *train(pack, work / "alone", SETTINGS))
        if parameters(out) != parameters(work / "alone"):
            sys.exit("an undisturbed worker has trained other parameters")
        print(f"an undisturbed worker has trained the same parameters: {parameters(out)[:16]}")


if __name__ == "__main__":
    main()
