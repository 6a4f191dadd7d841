"""Trains the runs on thousands of products, and prints their tables of docs/reference/results.md and README.md.

    python bench/real/products.py TABLES MARKET OUT [--jobs 2] [--only TEXT] [--recorded] [--plot accuracy.png]

TABLES has the tables of products_prepare.py. MARKET is the folder Market-1501-v15.09.15.
Run it in the checkout, after `make build`, with the Python of accuracy.py, transformers and matplotlib. Each run uses one core.
Repeat the command to resume it.

--only takes the tables whose titles contain the text. --recorded trains nothing, and prints the rows whose runs have finished.
"""

import argparse
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, stdev
from typing import Any

import products_time
from accuracy import ALLOCATOR, Bench, row
from paired import METRIX, paired_cells
from products_runs import AGAINST_TIME, DINO_TEST, HERE, PEERS, TABLES, Peer, Run

PATIENCE_SECONDS = 6 * 3600


def execute(*command: object) -> None:
    subprocess.run(list(map(str, command)), check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)


@dataclass
class Experiment:
    tables: Path
    out: Path

    def pack(self, name: str, source: Path, side: int) -> None:
        if not (self.out / name / "pack.json").is_file():
            execute(METRIX, "data", "pack", source, self.out / name, f"--side={side}", "--decoder=turbo")

    def result(self, run: Run) -> Any:
        path = self.out / run.name / "result.json"
        return json.loads(path.read_text()) if path.is_file() else None

    def command(self, run: Run) -> list[str]:
        """Returns the command of a run. GNU time appends its CPU time to a file beside the run."""
        folder = self.out / run.name
        data = (self.out if run.data.endswith(".pack") else self.tables) / run.data
        settings = [f"--set={setting}" for setting in (*run.settings.split(), "engine.threads=1", "train.keep=1")]
        timer = ["time", "--quiet", "--format=%U %S", "--append", f"--output={folder}.time"]
        return [*timer, METRIX, "train", run.recipe, f"--data={data}", f"--out={folder}", *settings]

    def train(self, run: Run) -> None:
        resume = ["--resume"] if (self.out / run.name / "recipe.yaml").is_file() else []
        if self.result(run) is None:
            execute(*self.command(run), *resume)

    def against_time(self, run: Run) -> None:
        bench = Bench(self.tables, self.out / "time")
        if "metrix" not in bench.curves:
            (self.out / f"{run.name}.time").unlink(missing_ok=True)
        products_time.measure(bench, self.command(run), self.out / run.name)

    def cpu_seconds(self, run: Run) -> str:
        times = self.out / f"{run.name}.time"
        return f"{sum(map(float, times.read_text().split())):.0f}" if times.is_file() else ""

    def train_peer(self, peer: Peer) -> None:
        scores = self.out / f"{peer.name}.txt"
        if not scores.is_file():
            paths = HERE.parent / "peers" / peer.script, self.tables / peer.table, self.out / peer.name
            command = [sys.executable, *map(str, paths), *peer.arguments.split()]
            scores.write_bytes(subprocess.check_output(command, env=os.environ | ALLOCATOR, timeout=PATIENCE_SECONDS))

    def print_peer(self, title: str, peer: Peer) -> None:
        scores = self.out / f"{peer.name}.txt"
        if scores.is_file():
            print(f"\n{title}\n{scores.read_text()}", end="")

    def scores(self, run: Run) -> tuple[float, float]:
        """Returns R@1 and MAP@R in percent. They are those of the last step, not of the best step on the test split."""
        metrics = self.result(run)["final"]["metrics"]
        return 100 * metrics["recall"][0]["value"], 100 * metrics["map_at_r"]

    def print_row(self, name: str, runs: list[Run], baselines: list[Run]) -> None:
        """Prints the mean of runs that differ only in their seed."""
        percent = [f"{mean(values):.1f}" for values in zip(*map(self.scores, runs), strict=True)]
        folders = [self.out / run.name for run in baselines + runs]
        change = paired_cells(*folders) if runs != baselines else [""] * 4
        row(name, self.result(runs[0])["steps"], self.cpu_seconds(runs[0]), *percent, *change)

    def print_seed_error(self, runs: list[Run]) -> None:
        """Prints the standard errors of the mean scores, from the variance between seeds."""
        errors = [f"{stdev(values) / len(runs) ** 0.5:.1f}" for values in zip(*map(self.scores, runs), strict=True)]
        row("SE over the seeds", "", "", *errors, "", "", "", "")

    def print_table(self, title: str, runs: list[Run]) -> None:
        print(f"\n{title}")
        row("run", "steps", "CPU time, s", "R@1", "MAP@R", "ΔR@1", "SE", "ΔMAP@R", "SE")
        finished = [run.with_each_seed() for run in runs if all(map(self.result, run.with_each_seed()))]
        for seeds in finished:
            for run, baseline in zip(seeds, finished[0], strict=False):
                self.print_row(run.name, [run], [baseline])
            if len(seeds) > 1:
                self.print_row(f"mean of {len(seeds)} seeds", seeds, finished[0])
                self.print_seed_error(seeds)

    def perform(self, task: Run | Peer) -> None:
        if isinstance(task, Peer):
            self.train_peer(task)
        elif task == DINO_TEST:
            self.against_time(task)
        else:
            self.train(task)

    def train_all(self, tables: dict[str, list[Run]], peers: list[Peer], market: Path, jobs: int) -> None:
        runs = dict.fromkeys(seeded for runs in tables.values() for run in runs for seeded in run.with_each_seed())
        needed = {run.data for run in runs} | {peer.table for peer in peers}
        missing = sorted(name for name in needed if name.endswith(".csv") and not (self.tables / name).is_file())
        if missing:
            sys.exit(f"{self.tables} lacks {', '.join(missing)}; products_prepare.py writes them")
        self.out.mkdir(parents=True, exist_ok=True)
        if "test.pack" in needed:
            self.pack("test.pack", self.tables / "test.csv", 20)
        if "market.pack" in needed:
            self.pack("market.pack", market, 32)
        tasks: list[Run | Peer] = [*peers, *runs]
        with ThreadPoolExecutor(jobs) as pool:
            list(pool.map(self.perform, tasks))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for folder in ("tables", "market", "out"):
        parser.add_argument(folder, type=Path)
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--only", default="")
    parser.add_argument("--recorded", action="store_true")
    parser.add_argument("--plot", type=Path)
    options = parser.parse_args()
    tables = {title: runs for title, runs in TABLES.items() if options.only in title}
    peers = {title: peer for title, peer in PEERS.items() if options.only in title}
    if not tables and not peers:
        parser.error(f"no title contains {options.only!r}; they are: {'; '.join([*TABLES, *PEERS])}")
    e = Experiment(options.tables, options.out)
    if not options.recorded:
        e.train_all(tables, list(peers.values()), options.market, options.jobs)
    for title, runs in tables.items():
        e.print_table(title, runs)
    for title, peer in peers.items():
        e.print_peer(title, peer)
    if AGAINST_TIME in tables:
        products_time.report(e.out / "time/scores.json", options.plot)


if __name__ == "__main__":
    main()
