"""Checks the threshold for "unknown" on images that a run has never seen (docs/reference/results.md).

    python bench/real/unknown.py FOLDER [--seeds 3] [flags of metrix train]

FOLDER has a subfolder of images per class. Each seed draws 40 classes with 20 images, trains on 16 images of 20 classes,
and searches them for the other images. It needs NumPy, and metrix on the PATH.
"""

import argparse
import json
import random
import shutil
import subprocess
import tempfile
from pathlib import Path

import numpy as np


def metrix(*args: object) -> None:
    subprocess.run(["metrix", *map(str, args)], check=True, stdout=subprocess.DEVNULL)


def embed(run: Path, images: Path) -> tuple[np.ndarray, np.ndarray]:
    metrix("embed", run, images, "--out", images.with_suffix(".npy"))
    with images.with_suffix(".npy").open("rb") as file:
        return np.load(file), np.array(json.loads(np.load(file).tobytes())["labels"])


def trial(folder: Path, work: Path, seed: int, flags: list[str]) -> dict[str, float]:
    draw = random.Random(seed)
    classes = [images for c in sorted(folder.iterdir()) if len(images := sorted(c.glob("*"))) >= 20]
    for c, images in enumerate(draw.sample(classes, 40)):
        for i, image in enumerate(draw.sample(images, 20)):
            place = work / ("indexed" if c < 20 and i < 16 else "unseen") / image.parent.name
            place.mkdir(parents=True, exist_ok=True)
            shutil.copy(image, place)
    run = work / "run"
    metrix("train", work / "indexed", "--out", run, "--set=eval.prediction=nearest", *flags)
    (gallery, known), (queries, labels) = embed(run, work / "indexed"), embed(run, work / "unseen")
    scores = queries @ gallery.T
    nearest, stranger = scores.max(1), ~np.isin(labels, known)
    correct = nearest[known[scores.argmax(1)] == labels]
    found = {"R@1": len(correct) / (~stranger).sum()}
    points = json.loads((run / "result.json").read_bytes())["final"]["trade_off"]
    rejected = np.array([p["correct_rejected"]["count"] / p["correct_rejected"]["of"] for p in points])
    for share in 0.1, 0.3:
        point = points[np.abs(rejected - share).argmin()]
        accepted = point["strangers_accepted"]
        found[f"{share}: correct matches rejected"] = np.mean(correct < point["threshold"])
        found[f"{share}: strangers accepted in validation"] = accepted["count"] / accepted["of"]
        found[f"{share}: strangers accepted"] = np.mean(nearest[stranger] >= point["threshold"])
        found[f"{share}: with an oracle threshold"] = np.mean(nearest[stranger] >= np.quantile(correct, share))
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--seeds", type=int, default=3)
    options, flags = parser.parse_known_args()
    trials = []
    for seed in range(options.seeds):
        with tempfile.TemporaryDirectory() as work:
            trials.append(trial(options.folder, Path(work), seed, flags))
    for name in trials[0]:
        percent = np.array([100 * t[name] for t in trials])
        print(f"{name:40} {percent.mean():5.1f} %   {percent.round()}")


if __name__ == "__main__":
    main()
