"""Lays out catalogue photographs of H&M (Kaggle, 2022) as tables. It shrinks them, so that decoding takes no time in either program.

    python bench/real/products_prepare.py CLONE OUT [--market Market-1501-v15.09.15]

CLONE is a clone of github.com/hungle45/PSE-Recommendor-System, whose history has the photographs. OUT/test.csv trains on half of the
products and tests on the others. OUT/validation.csv has only the training products, a quarter of them as its test split: settings are
chosen on that table. Needs git and Pillow.

With --market, OUT/people3.csv and OUT/people8.csv have 3 and 8 images of each training identity, and 4 of each test identity. Defaults that
were chosen on the products are checked on these.
"""

import argparse
import csv
import hashlib
import io
import subprocess
import tarfile
from collections import Counter
from pathlib import Path

from PIL import Image

SIDE = 128  # of the shorter side; a crop of 8 % of the area still has about 48 pixels
COMMITS = "3b7354e7e1e457df1385500fe7ad5c7c2e442c6e", "b5c14f9c3b1035e2f28deb71e7714e959504df3e"


def write(table: Path, rows: list[dict[str, str]]) -> None:
    with table.open("w", newline="") as file:
        writer = csv.DictWriter(file, ["path", "label", "split"])
        writer.writeheader()
        writer.writerows(rows)


def photographs(clone: Path) -> dict[str, bytes]:
    """Returns them by file name, without byte-identical copies."""
    found: dict[str, bytes] = {}
    for commit in COMMITS:
        archive = subprocess.check_output(["git", "-C", clone, "archive", f"{commit}:data/images"], timeout=600)
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            for member in tar:
                file = tar.extractfile(member)
                if file and member.name.endswith(".jpg"):
                    found[Path(member.name).name] = file.read()
    first_name = {found[name]: name for name in sorted(found, reverse=True)}
    return {name: found[name] for name in sorted(first_name.values())}


def product_rows(names: list[str]) -> list[dict[str, str]]:
    """A name begins with the seven digits of its product. Products with one photograph are left out."""
    counts = Counter(name[:7] for name in names)
    return [
        {"path": f"hm/{name[:7]}/{name}", "label": name[:7], "split": test_split(name[:7])}
        for name in names
        if counts[name[:7]] > 1
    ]


def shrink(source: bytes, target: Path) -> None:
    with Image.open(io.BytesIO(source)) as image:
        scale = SIDE / min(image.size)
        size = round(image.width * scale), round(image.height * scale)
        image.draft("RGB", size)
        target.parent.mkdir(parents=True, exist_ok=True)
        image.convert("RGB").resize(size, Image.Resampling.BICUBIC).save(target, quality=95)


def test_split(label: str) -> str:
    return "test" if hashlib.sha1(label.encode()).digest()[0] % 2 else "train"


def validation_split(label: str) -> str:
    return "train" if hashlib.sha256(label.encode()).digest()[0] % 4 else "test"


def people(folder: Path, split: str, images: int) -> list[dict[str, str]]:
    """Takes evenly spaced images of each identity, which come from different cameras."""
    identities: dict[str, list[Path]] = {}
    for path in sorted(folder.resolve().glob("*.jpg")):
        identities.setdefault(path.name.split("_")[0], []).append(path)
    return [
        {"path": str(paths[i * len(paths) // min(images, len(paths))]), "label": identity, "split": split}
        for identity, paths in identities.items()
        if int(identity) > 0  # the others are distractors
        for i in range(min(images, len(paths)))
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("clone", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--market", type=Path)
    options = parser.parse_args()
    images = photographs(options.clone)
    rows = product_rows(list(images))
    for row in rows:
        shrink(images[Path(row["path"]).name], options.out / row["path"])
    write(options.out / "test.csv", rows)
    training = [row for row in rows if row["split"] == "train"]
    write(options.out / "validation.csv", [row | {"split": validation_split(row["label"])} for row in training])
    for count in (3, 8) if options.market else ():
        rows = people(options.market / "bounding_box_train", "train", count) + people(options.market / "bounding_box_test", "test", 4)
        write(options.out / f"people{count}.csv", rows)


if __name__ == "__main__":
    main()
