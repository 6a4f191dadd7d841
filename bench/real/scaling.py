"""Measures accuracy against batch size for three learning rate scaling rules, prints the tables and draws the plot of docs/scaling.md.

    python3 bench/real/scaling.py OMNIGLOT CARS [--out bench/out/scaling] [--jobs 2]

OMNIGLOT is a clone of github.com/tensorfreitas/Siamese-Networks-for-One-Shot-Learning, and CARS the folder that cars_prepare.py
writes. Run it in the checkout; it needs matplotlib and pgrep. Each run uses one core. Repeat the command to resume it.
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
from statistics import mean, stdev
from typing import Any

METRIX = os.environ.get("METRIX", "bin/metrix")
BATCHES, RULES, SEEDS, EPOCHS = (64, 256, 960, 3840), ("none", "sqrt", "linear"), (1, 2, 3), 15


@dataclass(frozen=True)
class Run:
    batch: int
    rule: str
    lr: float = 2e-3  # at the smallest batch
    seed: int = 1
    epochs: int = EPOCHS
    mixup: str = "none"
    dataset: str = "omniglot"

    @property
    def name(self) -> str:
        return f"{self.dataset}-{self.batch}-{self.rule}-{self.lr:g}-e{self.epochs}-{self.mixup}-s{self.seed}"

    def arguments(self) -> list[str]:
        keys: dict[str, object] = {
            "seed": self.seed,
            "train.epochs": self.epochs,
            "mix.level": self.mixup,
            "engine.threads": 1,
        }
        keys |= {"optimizer.lr": self.lr, "optimizer.lr_scaling": self.rule}
        if self.dataset == "omniglot":
            recipe = "recipes/omniglot.yaml"
            keys |= {
                "optimizer.lr_batch_size": BATCHES[0],
                "batch.classes": self.batch // 4,
                "batch.shards": self.batch // 32,
            }
            keys |= {
                "train.steps": 0,
                "batch.epoch": "images",
                "schedule.warmup_epochs": EPOCHS / 10,
                "loss.shards": 2,
                "data.refit": "no",
            }
        else:  # 49 classes do not fill a batch of 400 with 5 images each. Batch norm keeps its 100 images.
            recipe, classes = "recipes/cars_half/multi_similarity.yaml", min(self.batch // 5, 40)
            keys |= {"optimizer.lr_batch_size": 100, "batch.classes": classes, "batch.images": self.batch // classes}
            keys |= {"batch.shards": self.batch // 100, "schedule.every_epochs": self.epochs * 3 // 4}
        return [recipe] + [f"--set={key}={value}" for key, value in keys.items()]


def pack_omniglot(clone: Path, pack: Path) -> None:
    """Trains on the background alphabets, validates on the first ten evaluation alphabets and tests on the other ten."""
    root = clone.resolve() / "Omniglot Dataset"
    held_out = sorted((root / "images_evaluation").iterdir())
    splits = {"train": sorted((root / "images_background").iterdir()), "val": held_out[:10], "test": held_out[10:]}
    table = pack.with_suffix(".csv")
    with table.open("w", newline="") as file:
        rows = csv.writer(file)
        rows.writerow(["path", "label", "split"])
        for split, alphabets in splits.items():
            rows.writerows(
                [path, f"{a.name}/{path.parent.name}", split] for a in alphabets for path in sorted(a.glob("*/*.png"))
            )
    subprocess.run([METRIX, "data", "pack", table, pack, "--side", "0"], check=True)


@dataclass
class Experiment:
    out: Path
    data: dict[str, Path]
    jobs: int

    def result(self, run: Run) -> Any:
        path = self.out / run.name / "result.json"
        return json.loads(path.read_text()) if path.is_file() else None

    def command(self, run: Run, folder: Path) -> list[str]:
        return [METRIX, "train", *run.arguments(), f"--data={self.data[run.dataset]}", f"--out={folder}"]

    def train(self, runs: list[Run]) -> None:
        def one(run: Run) -> None:
            folder = self.out / run.name
            with (self.out / f"{run.name}.log").open("a") as log:
                resume = ["--resume"] if (folder / "recipe.yaml").is_file() else []
                subprocess.run(self.command(run, folder) + resume, stdout=log, stderr=log, check=True)
            print("finished", run.name, flush=True)

        with ThreadPoolExecutor(self.jobs) as pool:
            list(pool.map(one, [run for run in runs if self.result(run) is None]))

    def validation(self, runs: list[Run]) -> float:
        return float(mean(self.result(run)["final"]["metrics"]["map_at_r"] for run in runs))

    def elastic(self, run: Run) -> str:
        """Trains on three workers, lets a fourth join, kills one of the three, and returns the parameter hash."""
        folder = self.out / "elastic"

        def await_workers(count: int) -> None:
            for _ in range(600):
                if (folder / "steps.jsonl").is_file() and f'"workers":{count},' in (folder / "steps.jsonl").read_text():
                    return
                time.sleep(1)
            raise TimeoutError(f"{folder} has not had {count} workers; see elastic.log")

        if not (folder / "result.json").is_file():
            shutil.rmtree(folder, ignore_errors=True)
            log = (self.out / "elastic.log").open("w")
            with log, subprocess.Popen([*self.command(run, folder), "--workers=3"], stdout=log, stderr=log) as train:
                await_workers(3)
                cluster = json.loads((folder / "cluster.json").read_text())
                join = [
                    f"--nats={cluster['nats']}",
                    f"--group={cluster['group']}",
                    f"--data={self.data[run.dataset]}",
                    f"--out={folder}",
                ]
                with subprocess.Popen([METRIX, "worker", "--run=omniglot", *join], stdout=log, stderr=log):
                    await_workers(4)
                    os.kill(int(subprocess.check_output(["pgrep", "-n", "-P", str(train.pid)])), signal.SIGKILL)
        return str(json.loads((folder / "result.json").read_text())["parameter_hash"])

    def scores(self, runs: list[Run], metric: str, test: bool) -> list[float]:
        """Returns R@1 or MAP@R of the last step in percent. Without intermediate evaluations, that model is the tested one."""
        found = [self.result(run)["test"] if test else self.result(run)["final"]["metrics"] for run in runs]
        return [100 * (m["recall"][0]["value"] if metric == "R@1" else m["map_at_r"]) for m in found]

    def difference(self, first: list[Run], second: list[Run], key: str) -> list[str]:
        """Returns the paired differences of R@1 and MAP@R, each with its standard error."""
        folders = [str(self.out / run.name) for run in first + second]
        d = json.loads(subprocess.check_output([METRIX, "compare", "--json", *folders]))["rows"][1][key]
        return [
            text
            for m in ("recall_at_1", "map_at_r")
            for text in (f"{100 * d[m]:+.1f}", f"{100 * d[m + '_standard_error']:.1f}")
        ]

    def row(self, run: Run, cells: list[str]) -> None:
        result, smallest = self.result(run), 100 if run.dataset == "cars" else BATCHES[0]
        lr = run.lr * (run.batch / smallest) ** {"none": 0, "sqrt": 0.5, "linear": 1}[run.rule]
        print(
            "|",
            " | ".join(
                [str(run.batch), run.rule, f"{lr:.2g}", str(result["steps"]), *cells, result["parameter_hash"][:16]]
            ),
            "|",
        )

    def curve(self, cell: Run, count: int) -> None:
        runs = seeds(cell, count)
        recall = self.scores(runs, "R@1", True)
        cells = [
            f"{mean(self.scores(runs, 'MAP@R', False)):.1f}",
            f"{mean(recall):.1f}",
            f"{stdev(recall):.1f}" if count > 1 else "",
        ]
        precision = self.scores(runs, "MAP@R", True)
        self.row(cell, [*cells, f"{mean(precision):.1f}", f"{stdev(precision):.1f}" if count > 1 else ""])

    def plot(self, cells: list[Run], control: Run) -> None:
        from matplotlib.figure import Figure

        figure = Figure(figsize=(6.4, 3.8), layout="constrained")
        axes = figure.subplots()
        for rule, marker in zip(RULES, "os^", strict=True):
            recalls = [
                self.scores(seeds(cell), "R@1", True) for cell in cells if cell.rule == rule or cell.batch == BATCHES[0]
            ]
            axes.errorbar(
                BATCHES, [mean(r) for r in recalls], [stdev(r) for r in recalls], marker=marker, capsize=3, label=rule
            )
        axes.plot(
            control.batch,
            self.scores([control], "R@1", True)[0],
            "k*",
            markersize=10,
            label=f"{control.rule}, {control.epochs} epochs",
        )
        axes.set(
            xscale="log", xlabel="batch size", ylabel="test R@1, %", title=f"Omniglot from scratch, {EPOCHS} epochs"
        )
        axes.set_xticks(BATCHES, [str(batch) for batch in BATCHES])
        axes.minorticks_off()
        axes.grid(alpha=0.3)
        axes.legend(title="optimizer.lr_scaling", loc="lower left")
        figure.savefig(self.out / "scaling.png", dpi=110, metadata={"Software": None})


def seeds(run: Run, count: int = len(SEEDS)) -> list[Run]:
    return [replace(run, seed=seed) for seed in SEEDS[:count]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("omniglot", type=Path)
    parser.add_argument("cars", type=Path)
    parser.add_argument("--out", type=Path, default=Path("bench/out/scaling"))
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    options = parser.parse_args()
    options.out.mkdir(parents=True, exist_ok=True)
    e = Experiment(
        options.out, {"omniglot": options.out / "omniglot.pack", "cars": options.cars / "validation.csv"}, options.jobs
    )
    if not (e.data["omniglot"] / "pack.json").is_file():
        pack_omniglot(options.omniglot, e.data["omniglot"])

    tuning = [Run(BATCHES[0], "none", lr) for lr in (1e-3, 2e-3, 4e-3)]
    e.train(tuning)
    base = max(tuning, key=lambda run: e.validation([run]))
    cells = [base] + [replace(base, batch=batch, rule=rule) for batch in BATCHES[1:] for rule in RULES]
    cars = [
        Run(batch, rule, epochs=12, dataset="cars") for batch, rule in ((100, "none"), (400, "none"), (400, "sqrt"))
    ]
    e.train(cells + cars + [replace(cell, seed=seed) for seed in SEEDS[1:] for cell in cells])
    best = [
        max((cell for cell in cells if cell.batch == batch), key=lambda cell: e.validation(seeds(cell)))
        for batch in BATCHES
    ]
    control = replace(best[-1], epochs=4 * EPOCHS)
    mixed = [replace(cell, mixup="embed") for cell in best]
    e.train([control] + [run for cell in reversed(mixed) for run in seeds(cell, 2)])
    elastic = e.elastic(best[-1])

    print("\nvalidation MAP@R of the base rates:", {run.lr: round(100 * e.validation([run]), 1) for run in tuning})
    print("\n| batch | rule | rate | steps | validation MAP@R | R@1 | SD | MAP@R | SD | parameter hash |")
    for cell in cells:
        e.curve(cell, len(SEEDS))
    e.curve(control, 1)
    print("\n| batch | rule | rate | steps | ΔR@1 | SE | ΔMAP@R | SE | parameter hash |")
    for plain, cell in zip(best, mixed, strict=True):
        e.row(cell, e.difference(seeds(plain, 2), seeds(cell, 2), "test_difference"))
    print("\n| batch | rule | rate | steps | R@1 | MAP@R | ΔR@1 | SE | parameter hash |")
    for run in cars:
        change = ["", ""] if run == cars[0] else e.difference(cars[:1], [run], "difference")[:2]
        e.row(run, [f"{e.scores([run], metric, False)[0]:.1f}" for metric in ("R@1", "MAP@R")] + change)
    e.plot(cells, control)
    print(f"\nparameter hash with four workers, a join and a kill: {elastic[:16]}")
    if elastic != e.result(best[-1])["parameter_hash"]:
        raise SystemExit(f"that is not the hash of {best[-1].name}")


if __name__ == "__main__":
    main()
