"""Prepares a dataset for short fine-tuning runs: a table of small PNG files, whose test classes are not among the training classes.

    python3 bench/real/small_tables.py cars|cub|grocery|market|market2 CLONE OUT [--train IMAGES] [--test IMAGES]

CLONE is a clone of github.com/fmejbah/car_dataset1, github.com/vuniem131104/Fine-grained-Recognition-with-ViT (commit cee5248),
github.com/marcusklasson/GroceryStoreDataset or github.com/sybernix/market1501. Needs Pillow.
"""

import argparse
import csv
import random
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from PIL import Image

Row = tuple[Path, int, str]  # path, label, split
SIDE = 96


def cars(clone: Path) -> list[Row]:
    """Trains on the classes 1 to 49 and tests on 50 to 98, which leaves the usual test classes unseen."""
    labels = [int(label) for label in (clone / "train_perfect_preds.txt").read_text().split()]
    return [
        (clone / "cars_train" / f"{number:05d}.jpg", label, "train" if label <= 49 else "test")
        for number, label in enumerate(labels, start=1)
        if label <= 98
    ]


def cub(clone: Path) -> list[Row]:
    """Trains on the species 1 to 25 and tests on 26 to 50."""
    labelled = [(path, int(path.parent.name[:3])) for path in sorted(clone.glob("data/CUB_200_2011/images/*/*.jpg"))]
    return [(path, label, "train" if label <= 25 else "test") for path, label in labelled if label <= 50]


def grocery(clone: Path) -> list[Row]:
    """Trains on the products with even numbers, and tests on the others."""
    root = clone / "dataset"
    lines = [line.split(", ") for split in ("train", "test") for line in (root / f"{split}.txt").read_text().splitlines()]
    return [(root / path, int(label), "test" if int(label) % 2 else "train") for path, label, *_ in lines]


def market(clone: Path, first: int = 0) -> list[Row]:
    """Trains on 100 of the training identities and tests on 100 others, which leaves the usual test identities unseen."""
    paths = sorted((clone / "Market-1501-v15.09.15" / "bounding_box_train").glob("*.jpg"))
    rank = {identity: n for n, identity in enumerate(sorted({path.name[:4] for path in paths}))}
    ranked = [(path, rank[path.name[:4]]) for path in paths]
    return [(path, n, "test" if n % 2 else "train") for path, n in ranked if first <= n < first + 200]


READERS: dict[str, Callable[[Path], list[Row]]] = {
    "cars": cars,
    "cub": cub,
    "grocery": grocery,
    "market": market,
    "market2": lambda clone: market(clone, first=200),  # other identities, for choosing settings
}


def sample(rows: list[Row], limits: dict[str, int]) -> list[Row]:
    """Keeps at most so many images of each split, spread evenly over its classes. A limit of 0 keeps all."""
    seen: Counter[int] = Counter()
    turns: dict[Row, int] = {}
    for row in random.Random(1).sample(rows, len(rows)):
        turns[row] = seen[row[1]]
        seen[row[1]] += 1
    kept: set[Row] = set()
    for split, limit in limits.items():
        kept.update(sorted((row for row in turns if row[2] == split), key=turns.__getitem__)[: limit or None])
    return [row for row in rows if row in kept]


def prepare(name: str, source: Path, out: Path, limits: dict[str, int]) -> None:
    """Squeezes the images to squares, and lists them in OUT/NAME.csv."""
    (out / name).mkdir(parents=True, exist_ok=True)
    rows = []
    for number, (path, label, split) in enumerate(sample(READERS[name](source), limits)):
        with Image.open(path) as image:
            image.draft("RGB", (2 * SIDE, 2 * SIDE))
            bands = image.convert("RGB").resize((SIDE, SIDE), Image.Resampling.BICUBIC).split()
        rows.append((f"{name}/{number:05d}.png", f"class{label:04d}", split))
        # The clone of Cars196 has red and blue swapped.
        Image.merge("RGB", bands[::-1] if name == "cars" else bands).save(out / rows[-1][0], compress_level=1)
    with (out / f"{name}.csv").open("w", newline="") as file:
        csv.writer(file).writerows([("path", "label", "split"), *rows])


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name", choices=READERS)
    parser.add_argument("clone", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--train", type=int, default=0, help="the most training images; 0 keeps all")
    parser.add_argument("--test", type=int, default=0, help="the most test images; 0 keeps all")
    options = parser.parse_args()
    prepare(options.name, options.clone, options.out, {"train": options.train, "test": options.test})
