"""Lays out catalogue photographs of H&M (Kaggle, 2022) as tables. It shrinks them, so that decoding takes no time in either program.

    python bench/real/products_prepare.py CLONE OUT

CLONE is a clone of github.com/hungle45/PSE-Recommendor-System, whose history has the photographs. OUT/test.csv trains on half of the
products and tests on the others. OUT/validation.csv has only the training products, a quarter of them as its test split: settings are
chosen on that table. OUT/fifth.csv is test.csv with every fifth training product. OUT/unlabelled.csv adds the products with one photograph
to test.csv, without their labels. Needs git and Pillow.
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


def unlabelled_rows(names: list[str]) -> list[dict[str, str]]:
    counts = Counter(name[:7] for name in names)
    return [{"path": f"single/{name}", "label": "", "split": "train"} for name in names if counts[name[:7]] == 1]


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


def fifth(rows: list[dict[str, str]]) -> list[dict[str, str]]:
    kept = set(sorted({row["label"] for row in rows if row["split"] == "train"})[::5])
    return [row for row in rows if row["split"] == "test" or row["label"] in kept]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("clone", type=Path)
    parser.add_argument("out", type=Path)
    options = parser.parse_args()
    images = photographs(options.clone)
    rows = product_rows(list(images))
    unlabelled = unlabelled_rows(list(images))
    for row in rows + unlabelled:
        shrink(images[Path(row["path"]).name], options.out / row["path"])
    write(options.out / "test.csv", rows)
    training = [row for row in rows if row["split"] == "train"]
    write(options.out / "validation.csv", [row | {"split": validation_split(row["label"])} for row in training])
    write(options.out / "fifth.csv", fifth(rows))
    write(options.out / "unlabelled.csv", rows + unlabelled)


if __name__ == "__main__":
    main()
