"""Shrinks the product photographs, so that decoding takes no time in either program.

    python bench/products/prepare.py TABLE OUT

TABLE has the columns path, label and split. OUT/test.csv has the same rows. OUT/validation.csv has only the training products, a quarter
of them as its test split: settings are chosen on that table. Needs Pillow.
"""

import argparse
import csv
import hashlib
from pathlib import Path

from PIL import Image

SIDE = 128  # of the shorter side; a crop of 8 % of the area still has about 48 pixels


def write(table: Path, rows: list[dict[str, str]]) -> None:
    with table.open("w", newline="") as file:
        writer = csv.DictWriter(file, ["path", "label", "split"])
        writer.writeheader()
        writer.writerows(rows)


def shrink(source: Path, target: Path) -> None:
    with Image.open(source) as image:
        scale = SIDE / min(image.size)
        size = round(image.width * scale), round(image.height * scale)
        image.draft("RGB", size)
        target.parent.mkdir(parents=True, exist_ok=True)
        image.convert("RGB").resize(size, Image.Resampling.BICUBIC).save(target, quality=95)


def validation_split(label: str) -> str:
    return "train" if hashlib.sha256(label.encode()).digest()[0] % 4 else "test"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("out", type=Path)
    options = parser.parse_args()
    with options.table.open(newline="") as file:
        rows = list(csv.DictReader(file))
    for row in rows:
        shrink(options.table.parent / row["path"], options.out / row["path"])
    write(options.out / "test.csv", rows)
    training = [row for row in rows if row["split"] == "train"]
    write(options.out / "validation.csv", [row | {"split": validation_split(row["label"])} for row in training])


if __name__ == "__main__":
    main()
