"""Trains the runs on thousands of products, and prints their tables of docs/results.md.

    python bench/real/products.py TABLES MARKET OUT [--jobs 2] [--only TEXT] [--recorded] [--plot docs/accuracy.png]

TABLES is from `products_prepare.py --market`, and MARKET is the folder Market-1501-v15.09.15. Run it in the checkout, after `make build`,
with the Python of accuracy.py and matplotlib. Each run uses one core. Repeat the command to resume it.

--only takes the tables whose titles contain the text. --recorded trains nothing, and prints the rows whose runs have finished.
"""

import argparse
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import products_time
from accuracy import Bench, row
from paired import METRIX, paired_cells

HERE = Path(__file__).parent
PATIENCE_SECONDS = 6 * 3600
LIMITED = "loss.form=multi_similarity_limited"  # a loss of the program in limited/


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
    limited = large.changed(f"{large.name}-limited", LIMITED)
    mixed = [run.changed(f"{run.name}-mix", "mix.level=embed") for run in (large, gamma, limited, supcon)]
    halved = [run.changed(f"{run.name}-half", "optimizer.lr=2e-3") for run in (small, large, supcon)]
    doubled = supcon.changed(f"{supcon.name}-rate", "optimizer.lr=8e-3")
    temperatures = [supcon.changed(f"{supcon.name}-t{t}", f"loss.params.temperature=0.{t}") for t in ("05", "15")]
    return [small, small_supcon, large, gamma, limited, supcon, *mixed, *halved, doubled, *temperatures]


SCRATCH = str(HERE / "scaling/products.yaml")
SHORT = "data.size=48 train.epochs=4 train.eval_every_epochs=0"
RESNET = "model.arch=resnet18 model.pretrained=microsoft/resnet-18 data.layout=auto data.resize=55"
PAPER = Run("gap-paper", "sop/multi_similarity_baseline", "validation.csv", f"{RESNET} {SHORT} schedule.every_epochs=2")
ONE_SHARD = PAPER.changed("gap-shard", "batch.shards=1")
FROZEN = ONE_SHARD.changed("gap-frozen", "model.batchnorm=frozen optimizer.trunk_lr_scale=0.1")
A1 = "model.pretrained=timm/resnet18.a1_in1k"
PAIRS = Run("images-2", "finetune", "validation.csv", f"{A1} {SHORT}")
FINETUNE = PAIRS.changed("images-4", "batch.images=4")
DINO = Run("dino-5-k2-rate2", "finetune", "validation.csv", "data.size=42 train.eval_every_epochs=0")
DINO_TEST = Run("dino-test", "finetune", "test.csv", f"data.size={products_time.PIXELS}")
DINO_PEOPLE = Run("dino-people-10", "finetune", "people8.csv", "data.size=42 data.width=28 train.eval_every_epochs=0")
TUNED = Run("tuned", "finetune", "test.csv", f"{A1} data.size=32 batch.epoch=images train.epochs=19 train.eval_every_epochs=0")
TUNED_BATCHES = [TUNED.changed("tuned-small", "batch.classes=16"), TUNED.changed("tuned-large", "batch.classes=256 batch.shards=1")]
AGAINST_TIME = "Fine-tuning DINOv2, on the test products"

# Each run is compared with the first of its table.
TABLES = {
    "The head search, on the test products": head_search("search-test", "test.csv"),
    "The head search, on Market-1501": head_search("search-people", "people8.csv"),
    "From the paper's recipe to the defaults": [PAPER, ONE_SHARD, FROZEN, FINETUNE],
    "Images per class, with a ResNet-18": [FINETUNE, PAIRS],
    "Fine-tuning DINOv2, on the validation products": [
        DINO,
        DINO.changed("dino-5-k4-rate2", "batch.images=4 train.epochs=5 optimizer.trunk_lr_scale=0.02"),
        DINO.changed("dino-5-k2-rate1", "optimizer.trunk_lr_scale=0.01"),
    ],
    AGAINST_TIME: [DINO_TEST.changed("dino-test-10", "batch.images=4"), DINO_TEST],
    "Fine-tuning DINOv2, on Market-1501": [
        DINO_PEOPLE,
        DINO_PEOPLE.changed("dino-people", "train.epochs=5 optimizer.trunk_lr_scale=0.02"),
        DINO_PEOPLE.changed("dino-people-rate4", "train.epochs=5 optimizer.trunk_lr_scale=0.04"),
    ],
    "A large batch, on the validation products": remedies(*batches(Run("scratch-small", SCRATCH, "validation.pack"), 512)),
    "A large batch, on the test products": batches(Run("test-scratch-small", SCRATCH, "test.pack", "train.epochs=40"), 512),
    "A large batch, on Market-1501": batches(Run("market-small", str(HERE / "scaling/market.yaml"), "market.pack", "train.epochs=24"), 256),
    "A large batch in fine-tuning, on the test products": [
        *TUNED_BATCHES,
        *(run.changed(f"{run.name}-ms", "loss.form=multi_similarity") for run in TUNED_BATCHES),
    ],
}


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

    def program(self, run: Run) -> str:
        return str(self.out / "limited") if LIMITED in run.settings else METRIX

    def command(self, run: Run) -> list[str]:
        """Returns the command of a run. GNU time appends its CPU time to a file beside the run."""
        folder = self.out / run.name
        data = (self.out if run.data.endswith(".pack") else self.tables) / run.data
        settings = [f"--set={setting}" for setting in (*run.settings.split(), "engine.threads=1", "train.keep=1")]
        timer = ["time", "--quiet", "--format=%U %S", "--append", f"--output={folder}.time"]
        return [*timer, self.program(run), "train", run.recipe, f"--data={data}", f"--out={folder}", *settings]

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

    def print_table(self, title: str, runs: list[Run]) -> None:
        print(f"\n{title}")
        row("run", "steps", "CPU time, s", "R@1", "MAP@R", "ΔR@1", "SE", "ΔMAP@R", "SE")
        finished = [run for run in runs if self.result(run)]
        for run in finished:
            result = self.result(run)
            scores = result["test"] if run.recipe == "features" else result["final"]["metrics"]  # not the best step on the test split
            percent = [f"{100 * score:.1f}" for score in (scores["recall"][0]["value"], scores["map_at_r"])]
            folders = self.out / finished[0].name, self.out / run.name
            change = paired_cells(*folders, program=self.program(run)) if run != finished[0] else [""] * 4
            row(run.name, result["steps"], self.cpu_seconds(run), *percent, *change)

    def train_all(self, tables: dict[str, list[Run]], market: Path, jobs: int) -> None:
        self.pack("validation.pack", self.tables / "validation.csv", 20)
        self.pack("test.pack", self.tables / "test.csv", 20)
        self.pack("market.pack", market, 32)
        runs = dict.fromkeys(run for runs in tables.values() for run in runs)
        if any(LIMITED in run.settings for run in runs):
            execute("go", "build", "-o", self.out / "limited", HERE.resolve() / "limited")
        with ThreadPoolExecutor(jobs) as pool:
            list(pool.map(lambda run: self.against_time(run) if run == DINO_TEST else self.train(run), runs))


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
    if not tables:
        parser.error(f"no title contains {options.only!r}; they are: {'; '.join(TABLES)}")
    e = Experiment(options.tables, options.out)
    if not options.recorded:
        e.train_all(tables, options.market, options.jobs)
    for title, runs in tables.items():
        e.print_table(title, runs)
    if AGAINST_TIME in tables:
        products_time.report(e.out / "time/scores.json", options.plot)


if __name__ == "__main__":
    main()
