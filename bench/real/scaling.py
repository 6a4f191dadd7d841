"""Measures accuracy against batch size, with and without Metrix. Prints figures of docs/reference/results.md, and draws the plot of README.md.

    python3 bench/real/scaling.py OMNIGLOT GROCERY MARKET [--out bench/out/scaling] [--jobs 2]

The arguments are clones of github.com/tensorfreitas/Siamese-Networks-for-One-Shot-Learning and github.com/marcusklasson/GroceryStoreDataset,
and the folder Market-1501-v15.09.15. Run it in the checkout, after `make build`; it needs matplotlib and pgrep. Each run uses one core.
Repeat the command to resume it.
"""

import argparse
import csv
import json
import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mean
from typing import Any

from paired import METRIX, paired_cells

RECIPES = Path(__file__).parent / "scaling"
SEEDS = (1, 2, 3)
UNGROUPED = "loss.group_classes=0"


@dataclass(frozen=True)
class Run:
    setup: str  # names the recipe and its pack
    variant: str
    settings: str = ""
    seed: int = 1

    @property
    def name(self) -> str:
        return f"{self.setup}-{self.variant}-s{self.seed}"

    def mixed(self) -> "Run":
        return replace(self, variant=self.variant + "-mix", settings=self.settings + " mix.level=embed")

    def changed(self, variant: str, settings: str) -> "Run":
        return replace(self, variant=f"{self.variant}-{variant}", settings=f"{self.settings} {settings}")

    def ungrouped(self) -> "Run":
        return self.changed("ungrouped", UNGROUPED)

    def grouped(self) -> "Run":
        """Groups the negatives by the classes of the small batch, also where scaling does not."""
        return self.changed("grouped", "loss.group_classes=16")

    def seeds(self, count: int = len(SEEDS)) -> list["Run"]:
        return [replace(self, seed=seed) for seed in SEEDS[:count]]


# The small batch and 15 times that, of each setup. The large runs set nothing but the batch size.
# Only the setups that measure mixup also keep their negatives together.
OMNIGLOT = Run("omniglot", "64"), Run("omniglot", "960", f"batch.classes=240 {UNGROUPED}")
FEW = Run("few", "32"), Run("few", "480", f"batch.classes=120 {UNGROUPED}")
FULL = Run("full", "64"), Run("full", "960", "batch.classes=240")
GROCERY = Run("grocery", "64"), Run("grocery", "960", "batch.classes=80 batch.images=12")
MARKET = Run("market", "64"), Run("market", "960", "batch.classes=240")
# With frozen batch norm, fewer shards only save time.
FINETUNE = Run("finetune", "32"), Run("finetune", "480", "batch.classes=120 batch.shards=2")
LARGEST = Run("omniglot", "3840", f"batch.classes=960 {UNGROUPED}")
MORE_IMAGES = LARGEST.changed("images", "batch.classes=240 batch.images=16")
FULL_LARGE = FULL[1], Run("full", "3840", "batch.classes=960"), Run("full", "3840-eight", "batch.classes=480 batch.images=8")
# Scaling makes no groups for these two, nor for Grocery Store's large batch.
FULL_IMAGES = Run("full", "3840-images", "batch.classes=240 batch.images=16")
MARKET_IMAGES = Run("market", "960-images", "batch.classes=80 batch.images=12")
UNSCALED = "optimizer.lr_batch_size=0"

# Runs with one seed. Each is compared with the first of its group.
COMPARISONS = (
    (OMNIGLOT[0], LARGEST, MORE_IMAGES),
    (LARGEST, LARGEST.mixed()),
    (FULL[0], *FULL_LARGE, FULL_IMAGES),
    GROCERY,
    (*MARKET, MARKET_IMAGES, MARKET[1].changed("unscaled", f"batch.shards=15 {UNSCALED}")),
    (*FINETUNE, FINETUNE[1].changed("unscaled", UNSCALED)),
)

# Large batches without and with grouped negatives.
GROUPS = (
    *(([run.ungrouped()], [run]) for run in (*FULL_LARGE[1:], MARKET[1], FINETUNE[1])),
    (FULL[1].ungrouped().seeds(), FULL[1].seeds()),
    ([MARKET_IMAGES], [MARKET_IMAGES.grouped()]),
    *((run.seeds(), run.grouped().seeds()) for run in (FULL_IMAGES, GROCERY[1])),
)

Row = tuple[Path, str, str]  # path, label, split


def omniglot_rows(clone: Path) -> list[Row]:
    """Trains on the background alphabets, validates on the first ten evaluation alphabets and tests on the other ten."""
    root = clone.resolve() / "Omniglot Dataset"
    held_out = sorted((root / "images_evaluation").iterdir())
    splits = {"train": sorted((root / "images_background").iterdir()), "val": held_out[:10], "test": held_out[10:]}
    return [
        (path, f"{alphabet.name}/{path.parent.name}", split)
        for split, alphabets in splits.items()
        for alphabet in alphabets
        for path in sorted(alphabet.glob("*/*.png"))
    ]


def few_rows(omniglot: list[Row]) -> list[Row]:
    """Keeps 8 drawings of every eighth training character, for 120 characters."""
    by_class: dict[str, list[Row]] = {}
    for row in omniglot:
        if row[2] == "train":
            by_class.setdefault(row[1], []).append(row)
    kept = [row for rows in list(by_class.values())[::8][:120] for row in rows[:8]]
    return kept + [row for row in omniglot if row[2] != "train"]


def grocery_rows(clone: Path) -> list[Row]:
    root = clone.resolve() / "dataset"
    return [
        (root / line.split(", ")[0], line.split(", ")[1], split)
        for split in ("train", "test")
        for line in (root / f"{split}.txt").read_text().splitlines()
    ]


def copy_part_of_market(market: Path, part: Path) -> None:
    """Copies all training images, and the queries and the gallery of every fourth identity."""
    for folder in ("bounding_box_train", "query", "bounding_box_test"):
        (part / folder).mkdir(parents=True, exist_ok=True)
        for path in (market / folder).glob("*.jpg"):
            identity = int(path.name.split("_")[0])
            if folder == "bounding_box_train" or (identity > 0 and identity % 4 == 0):
                shutil.copy(path, part / folder)


@dataclass
class Experiment:
    out: Path
    jobs: int

    def pack(self, setup: str) -> Path:
        return self.out / f"{setup}.pack"

    def prepare(self, setup: str, source: Path | list[Row], *flags: str) -> None:
        if (self.pack(setup) / "pack.json").is_file():
            return
        if isinstance(source, list):
            table = self.out / f"{setup}.csv"
            with table.open("w", newline="") as file:
                csv.writer(file).writerows([("path", "label", "split"), *source])
            source = table
        subprocess.run([METRIX, "data", "pack", source, self.pack(setup), *flags], check=True)

    def result(self, run: Run) -> Any:
        path = self.out / run.name / "result.json"
        return json.loads(path.read_text()) if path.is_file() else None

    def command(self, run: Run, folder: Path) -> list[str]:
        settings = [f"--set={setting}" for setting in (*run.settings.split(), f"seed={run.seed}")]
        return [METRIX, "train", f"{RECIPES / run.setup}.yaml", *settings, f"--data={self.pack(run.setup)}", f"--out={folder}"]

    def train(self, runs: list[Run]) -> None:
        def one(run: Run) -> None:
            folder = self.out / run.name
            with (self.out / f"{run.name}.log").open("a") as log:
                resume = ["--resume"] if (folder / "recipe.yaml").is_file() else []
                subprocess.run(self.command(run, folder) + resume, stdout=log, stderr=log, check=True)
            print("finished", run.name, flush=True)

        with ThreadPoolExecutor(self.jobs) as pool:
            list(pool.map(one, [run for run in dict.fromkeys(runs) if self.result(run) is None]))

    def hash_with_a_kill(self, run: Run) -> str:
        """Trains on four workers, kills one of them, and returns the parameter hash."""
        folder = self.out / "killed"
        steps = folder / "steps.jsonl"
        if not (folder / "result.json").is_file():
            shutil.rmtree(folder, ignore_errors=True)
            log = (self.out / "killed.log").open("w")
            with log, subprocess.Popen([*self.command(run, folder), "--workers=4"], stdout=log, stderr=log) as train:
                deadline = time.monotonic() + 600
                while not (steps.is_file() and '"step":20,' in steps.read_text()):
                    if time.monotonic() > deadline or train.poll() is not None:
                        train.terminate()
                        raise SystemExit(f"{folder} has not reached step 20; see killed.log")
                    time.sleep(0.5)
                os.kill(int(subprocess.check_output(["pgrep", "-n", "-P", str(train.pid)])), signal.SIGKILL)
        return str(json.loads((folder / "result.json").read_text())["parameter_hash"])

    def scores(self, runs: list[Run]) -> tuple[float, float]:
        """Returns the mean test R@1 and MAP@R in percent. Without a validation split, the last evaluation is the test."""
        results = [self.result(run) for run in runs]
        found = [result.get("test") or result["final"]["metrics"] for result in results]
        return 100 * mean(m["recall"][0]["value"] for m in found), 100 * mean(m["map_at_r"] for m in found)

    def row(self, runs: list[Run], baseline: list[Run] | None) -> None:
        result = self.result(runs[0])
        scores = [f"{score:.1f}" for score in self.scores(runs)]
        change = paired_cells(*(self.out / run.name for run in baseline + runs)) if baseline else [""] * 4
        cells = [runs[0].setup, runs[0].variant, len(runs), result["steps"], *scores, *change, result["parameter_hash"][:16]]
        print("|", " | ".join(map(str, cells)), "|")

    def plot(self) -> None:
        from matplotlib.figure import Figure

        figure = Figure(figsize=(6.4, 3.4), layout="constrained")
        axes = figure.subplots()
        plain = [run.seeds() for run in OMNIGLOT] + [[LARGEST]]
        mixed = [run.mixed().seeds() for run in OMNIGLOT] + [[LARGEST.mixed()]]
        batches = [int(runs[0].variant) for runs in plain]
        for label, curve, marker in (("without mixup", plain, "o"), ("with Metrix", mixed, "s")):
            axes.plot(batches, [self.scores(runs)[0] for runs in curve], marker=marker, label=label)
        axes.set(xscale="log", xlabel="batch size", ylabel="test R@1, %", ylim=(60, 80), title="Omniglot from scratch, 15 epochs")
        axes.set_xticks(batches, [str(batch) for batch in batches])
        axes.minorticks_off()
        axes.grid(alpha=0.3)
        axes.legend(loc="lower left")
        figure.savefig(self.out / "scaling.png", dpi=110, metadata={"Software": None})


def print_tables(e: Experiment) -> None:
    header = "| setup | run | seeds | steps | R@1 | MAP@R | ΔR@1 | SE | ΔMAP@R | SE | parameter hash |"
    print("\nA larger batch, against the small one\n" + header)
    e.row(OMNIGLOT[0].seeds(), None)
    e.row(OMNIGLOT[1].seeds(), OMNIGLOT[0].seeds())
    for first, *others in COMPARISONS:
        print("\nAgainst the first row\n" + header)
        e.row([first], None)
        for run in others:
            e.row([run], [first])
    print("\nGrouped negatives, against the same run without\n" + header)
    for without, grouped in GROUPS:
        e.row(without, None)
        e.row(grouped, without)
    print("\nMixup, against the same run without\n" + header)
    for plain in (run.seeds() for run in (*OMNIGLOT, *FEW)):
        e.row(plain, None)
        e.row([run.mixed() for run in plain], plain)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for dataset in ("omniglot", "grocery", "market"):
        parser.add_argument(dataset, type=Path)
    parser.add_argument("--out", type=Path, default=Path("bench/out/scaling"))
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    options = parser.parse_args()
    options.out.mkdir(parents=True, exist_ok=True)
    e = Experiment(options.out, options.jobs)

    omniglot = omniglot_rows(options.omniglot)
    e.prepare("omniglot", omniglot, "--side=20")
    e.prepare("full", omniglot, "--side=40")
    e.prepare("few", few_rows(omniglot), "--side=20")
    e.prepare("grocery", grocery_rows(options.grocery), "--side=28", "--decoder=turbo")
    e.prepare("market", options.market, "--side=32", "--decoder=turbo")
    copy_part_of_market(options.market, e.out / "market-part")
    e.prepare("finetune", e.out / "market-part", "--side=32", "--decoder=turbo")

    paired = [run for cell in (*OMNIGLOT, *FEW) for run in cell.seeds()]
    single = [run for group in COMPARISONS for run in group]
    groups = [run for pair in GROUPS for cell in pair for run in cell]
    e.train([*paired, *(run.mixed() for run in paired), *single, *groups])
    print_tables(e)
    e.plot()

    alone = FEW[1].mixed()
    killed = e.hash_with_a_kill(alone)
    print(f"\nparameter hash of {alone.name} with four workers and a kill: {killed[:16]}")
    if killed != e.result(alone)["parameter_hash"]:
        raise SystemExit("that is not its hash with one worker")


if __name__ == "__main__":
    main()
