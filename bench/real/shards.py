"""Compares a batch in several shards with the same batch in one, and prints the tables of docs/reference/results.md and README.md on that.

    python3 bench/real/shards.py PRODUCTS GROCERY MARKET CARS [--only NAME] [--out bench/out/shards] [--jobs 2]

PRODUCTS is test.csv of products_prepare.py, and CARS the output of cars_prepare.py. GROCERY and MARKET are as for scaling.py.
Run it in the checkout, after `make build`. Each run uses one core. Repeat the command to resume it.
"""

import argparse
import os
from dataclasses import dataclass
from pathlib import Path

from paired import METRIX
from scaling import Experiment, Row, Run, grocery_rows

RECIPES = Path(__file__).parent / "shards"
RECIPE_OF = {"products": "scratch", "grocery": "scratch"}  # other setups have a recipe of their name


def against_one_shard(setup: str, batch: int, shards: int, seeds: int, settings: str = "") -> list[list[Run]]:
    return [Run(setup, f"{batch}-in-{n}", f"{settings} batch.shards={n}").seeds(seeds) for n in (1, shards)]


# Each group of seeds is compared with the first of its table.
TABLES = {
    "products-100": against_one_shard("products", 100, 4, 3),
    "products-520": against_one_shard("products", 520, 8, 3, "batch.classes=104 train.epochs=20 optimizer.lr=7e-3"),
    "products-800": against_one_shard("products", 800, 32, 3, "batch.classes=160 optimizer.lr=7e-3"),
    "grocery": against_one_shard("grocery", 100, 4, 3),
    "market": against_one_shard("market", 64, 4, 3),
    "cars": against_one_shard("cars", 100, 4, 3),
    "mixup": [
        [Run("mixup", "whole")],
        [Run("mixup", "hardest", "mix.hardest=2")],
        [Run("mixup", "frozen", "model.batchnorm=frozen")],
    ],
}


def market_rows(market: Path) -> list[Row]:
    folders = {"train": "bounding_box_train", "test": "query"}
    return [
        (path, path.name[:4], split)
        for split, folder in folders.items()
        for path in sorted((market.resolve() / folder).glob("*.jpg"))
    ]


def unseen_grocery_rows(clone: Path) -> list[Row]:
    """Trains on the products with even numbers, and tests on the others."""
    return [(path, label, "test" if int(label) % 2 else "train") for path, label, _ in grocery_rows(clone)]


@dataclass
class Shards(Experiment):
    def command(self, run: Run, folder: Path) -> list[str]:
        recipe = RECIPES / f"{RECIPE_OF.get(run.setup, run.setup)}.yaml"
        settings = [f"--set={setting}" for setting in (*run.settings.split(), f"seed={run.seed}", "engine.threads=1")]
        return [METRIX, "train", str(recipe), *settings, f"--data={self.pack(run.setup)}", f"--out={folder}"]

    def scores(self, runs: list[Run]) -> tuple[float, float]:
        """Returns the mean R@1 and MAP@R of the last step in percent, even where the initial model was better."""
        found = [self.result(run)["final"]["metrics"] for run in runs]
        recall = sum(m["recall"][0]["value"] for m in found)
        return 100 * recall / len(runs), 100 * sum(m["map_at_r"] for m in found) / len(runs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for dataset in ("products", "grocery", "market", "cars"):
        parser.add_argument(dataset, type=Path)
    parser.add_argument("--only", choices=TABLES, action="append")
    parser.add_argument("--out", type=Path, default=Path("bench/out/shards"))
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    options = parser.parse_args()
    options.out.mkdir(parents=True, exist_ok=True)
    e = Shards(options.out, options.jobs)

    small = "--side=32", "--decoder=turbo"
    e.prepare("products", options.products, *small)
    e.prepare("grocery", unseen_grocery_rows(options.grocery), *small)
    e.prepare("market", market_rows(options.market), *small)
    e.prepare("mixup", options.cars / "validation.csv", "--side=108")
    names = options.only or list(TABLES)
    if "cars" in names:
        e.prepare("cars", options.cars / "cars.csv", "--side=108")

    e.train([run for name in names for seeds in TABLES[name] for run in seeds])
    print("| setup | run | seeds | steps | R@1 | MAP@R | ΔR@1 | SE | ΔMAP@R | SE | parameter hash |")
    for name in names:
        first, *others = TABLES[name]
        e.row(first, None)
        for seeds in others:
            e.row(seeds, first)


if __name__ == "__main__":
    main()
