"""Prepares the half of Cars196 in github.com/fmejbah/car_dataset1 for the recipes in recipes/cars_half.

    python3 bench/real/cars_prepare.py CLONE OUT

The clone's images have red and blue swapped. This swaps them back, squeezes each image to 128 x 128 pixels, and writes
PNG files and two tables. OUT/cars.csv trains on the classes 1 to 98 and tests on 99 to 196. OUT/validation.csv, for
choosing hyperparameters, trains on 1 to 49 and tests on 50 to 98. Needs Pillow.
"""

import sys
from pathlib import Path

from PIL import Image

IMAGES, CLASSES, SIDE = 8144, 196, 128


def write_table(path: Path, labels: list[int], classes: int) -> None:
    """Lists the images of the first classes, of which the first half is for training."""
    rows = [
        f"images/{number:05d}.png,{label:03d},{'train' if label <= classes // 2 else 'test'}\n"
        for number, label in enumerate(labels, start=1)
        if label <= classes
    ]
    path.write_text("path,label,split\n" + "".join(rows))


def prepare(clone: Path, out: Path) -> None:
    source = clone / "train_perfect_preds.txt"
    labels = [int(label) for label in source.read_text().split()] if source.is_file() else []
    if len(labels) != IMAGES:
        sys.exit(f"{source} does not have {IMAGES} labels: give a clone of github.com/fmejbah/car_dataset1")
    (out / "images").mkdir(parents=True, exist_ok=True)
    for number in range(1, IMAGES + 1):
        with Image.open(clone / "cars_train" / f"{number:05d}.jpg") as image:
            blue, green, red = image.convert("RGB").resize((SIDE, SIDE), Image.Resampling.BICUBIC).split()
        Image.merge("RGB", (red, green, blue)).save(out / "images" / f"{number:05d}.png", compress_level=1)
    write_table(out / "validation.csv", labels, CLASSES // 2)
    write_table(out / "cars.csv", labels, CLASSES)  # last, so that it exists only if all images do


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    prepare(Path(sys.argv[1]), Path(sys.argv[2]))
