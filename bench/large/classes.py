"""Time, traffic and memory of ArcFace with many classes, at 512 dimensions and a batch of 128.

    python3 bench/large/classes.py FOLDER       # needs 16 GiB of memory and 10 GB of disk
"""

import os
import shutil
import sys
from pathlib import Path

from measure import METRIX, estimated_mib, records, run, table, train, workers_of

STEPS = 40
SETTINGS = f"loss.form=arcface batch.classes=128 batch.images=1 train.steps={STEPS}"
ROWS = [(11_318, 0, 1), (1_000_000, 0.011318, 1), (11_318, 0, 2), (1_000_000, 0.011318, 2)]  # classes, sample rate, workers


class StepTimer:
    """Notes the processor time of all workers whenever the step log has grown."""

    def __init__(self, out: Path) -> None:
        self.out = out
        self.seconds: dict[int, float] = {}

    def __call__(self, launcher: int) -> None:
        step = max((r["step"] for r in records(self.out)), default=0)
        if 2 <= step < STEPS and step not in self.seconds:
            stats = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in workers_of(launcher)]
            self.seconds[step] = sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")

    def milliseconds(self) -> float:
        first, last = min(self.seconds), max(self.seconds)
        return 1000 * (self.seconds[last] - self.seconds[first]) / (last - first)


def main() -> None:
    work = Path(sys.argv[1]).resolve()
    work.mkdir(parents=True, exist_ok=True)
    print(f"{'classes':>8} {'sample rate':>12} {'workers':>8} {'core ms a step':>15} {'MiB sent':>9} {'peak, MiB':>10} {'--dry-run':>10}")
    for classes, rate, workers in ROWS:
        pack, out = work / f"pack-{classes}", work / "run"
        if not pack.exists():
            run(work / "log", METRIX, "data", "pack", table(work, classes, 1), pack, "--side", 0)
        shutil.rmtree(out, ignore_errors=True)
        command = train(pack, out, f"{SETTINGS} loss.sample_rate={rate} workers={workers}")
        said, timer = estimated_mib(command), StepTimer(out)
        peak = run(work / "log", *command, meanwhile=timer).mib
        sent = [r for r in records(out) if "loss" in r][-1].get("sent_bytes", 0) / 2**20
        print(f"{classes:8} {rate:12} {workers:8} {timer.milliseconds():15.0f} {sent:9.1f} {peak:10} {said:10}", flush=True)


if __name__ == "__main__":
    main()
