"""Trains the runs on thousands of products, and prints their tables of docs/results.md.

    python bench/products/run.py TABLES MARKET OUT [--jobs 2] [--recorded]

TABLES is from `prepare.py --market`, and MARKET is the folder Market-1501-v15.09.15. Run it in the checkout, after `make build`.
Each run uses one core. Repeat the command to resume it. --recorded trains nothing, and prints the rows whose runs have finished.
"""

import argparse
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

METRIX = os.environ.get("METRIX", "bin/metrix")
HERE = Path(__file__).parent
PATIENCE_SECONDS = 6 * 3600


@dataclass(frozen=True)
class Run:
    name: str
    recipe: str
    data: str  # a table in TABLES, or a pack in OUT
    settings: str = ""

    def changed(self, name: str, settings: str) -> "Run":
        return replace(self, name=name, settings=f"{self.settings} {settings}")


def head_search(name: str, table: str) -> list[Run]:
    default = Run(name, "features", table, "data.size=84")
    return [default.changed(f"{name}-small", "loss.form=multi_similarity batch.classes=16 batch.images=4"), default]


def batches(small: Run, classes: int) -> list[Run]:
    """Returns a small batch and 16 times that, with multi-similarity and with SupCon."""
    large = small.changed(small.name.replace("small", "large"), f"batch.classes={classes}")
    return [small, large, *(run.changed(f"{run.name}-supcon", "loss.form=supcon") for run in (small, large))]


def remedies(small: Run, large: Run, small_supcon: Run, supcon: Run) -> list[Run]:
    gamma = large.changed(f"{large.name}-gamma20", "loss.params.gamma=20")
    mixed = [run.changed(f"{run.name}-mix", "mix.level=embed") for run in (large, gamma, supcon)]
    rate = supcon.changed(f"{supcon.name}-rate", "optimizer.lr=8e-3")
    temperature = supcon.changed(f"{supcon.name}-t05", "loss.params.temperature=0.05")
    return [small, small_supcon, large, gamma, supcon, temperature, rate, *mixed]


SCRATCH = str(HERE / "scratch.yaml")
SHORT = "data.size=48 train.epochs=4 train.eval_every_epochs=0"
RESNET = "model.arch=resnet18 model.pretrained=microsoft/resnet-18 data.layout=auto data.resize=55"
PAPER = Run("gap-paper", "sop/multi_similarity_baseline", "validation.csv", f"{RESNET} {SHORT} schedule.every_epochs=2")
ONE_SHARD = PAPER.changed("gap-shard", "batch.shards=1")
FROZEN = ONE_SHARD.changed("gap-frozen", "model.batchnorm=frozen optimizer.trunk_lr_scale=0.1")
FINETUNE = Run("images-4", "finetune", "validation.csv", f"model.pretrained=timm/resnet18.a1_in1k {SHORT}")

# Each run is compared with the first of its table.
TABLES = {
    "The head search, on the test products": head_search("search-test", "test.csv"),
    "The head search, on Market-1501": head_search("search-people", "people8.csv"),
    "From the paper's recipe to the defaults": [PAPER, ONE_SHARD, FROZEN, FINETUNE],
    "Images per class": [FINETUNE, FINETUNE.changed("images-2", "batch.classes=32 batch.images=2")],
    "A large batch, on the validation products": remedies(*batches(Run("scratch-small", SCRATCH, "validation.pack"), 512)),
    "A large batch, on the test products": batches(Run("test-scratch-small", SCRATCH, "test.pack", "train.epochs=40"), 512),
    "A large batch, on Market-1501": batches(
        Run("market-small", str(HERE.parent / "real/scaling/market.yaml"), "market.pack", "train.epochs=24"), 256
    ),
}


def metrix(*arguments: object) -> bytes:
    return subprocess.check_output([METRIX, *map(str, arguments)], timeout=PATIENCE_SECONDS)


@dataclass
class Experiment:
    tables: Path
    out: Path

    def pack(self, name: str, source: Path, side: int) -> None:
        if not (self.out / name / "pack.json").is_file():
            metrix("data", "pack", source, self.out / name, f"--side={side}", "--decoder=turbo")

    def result(self, run: Run) -> Any:
        path = self.out / run.name / "result.json"
        return json.loads(path.read_text()) if path.is_file() else None

    def train(self, run: Run) -> None:
        folder = self.out / run.name
        data = (self.out if run.data.endswith(".pack") else self.tables) / run.data
        settings = [f"--set={setting}" for setting in (*run.settings.split(), "engine.threads=1", "train.keep=1")]
        resume = ["--resume"] if (folder / "recipe.yaml").is_file() else []
        if self.result(run) is None:
            metrix("train", run.recipe, f"--data={data}", f"--out={folder}", *settings, *resume)

    def difference(self, first: Run, run: Run) -> list[str]:
        """Returns the paired differences of the test R@1 and MAP@R, each with its standard error."""
        row = json.loads(metrix("compare", "--json", self.out / first.name, self.out / run.name))["rows"][1]
        d = row.get("test_difference") or row["difference"]
        return [
            text
            for metric in ("recall_at_1", "map_at_r")
            for text in (f"{100 * d[metric]:+.1f}", f"{100 * d[metric + '_standard_error']:.1f}")
        ]

    def print_table(self, title: str, runs: list[Run]) -> None:
        print(f"\n{title}\n| run | steps | R@1 | MAP@R | ΔR@1 | SE | ΔMAP@R | SE |")
        finished = [run for run in runs if self.result(run)]
        for run in finished:
            result = self.result(run)
            scores = result.get("test") or result["final"]["metrics"]
            percent = [f"{100 * score:.1f}" for score in (scores["recall"][0]["value"], scores["map_at_r"])]
            change = self.difference(finished[0], run) if run != finished[0] else [""] * 4
            print("|", " | ".join([run.name, str(result["steps"]), *percent, *change]), "|")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for folder in ("tables", "market", "out"):
        parser.add_argument(folder, type=Path)
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--recorded", action="store_true")
    options = parser.parse_args()
    e = Experiment(options.tables, options.out)
    if not options.recorded:
        e.pack("validation.pack", e.tables / "validation.csv", 20)
        e.pack("test.pack", e.tables / "test.csv", 20)
        e.pack("market.pack", options.market, 32)
        with ThreadPoolExecutor(options.jobs) as pool:
            list(pool.map(e.train, dict.fromkeys(run for runs in TABLES.values() for run in runs)))
    for title, runs in TABLES.items():
        e.print_table(title, runs)


if __name__ == "__main__":
    main()
