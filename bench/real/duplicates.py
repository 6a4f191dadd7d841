"""Fine-tunes on catalogue photographs with and without smaller copies of some, and prints Recall@1 on the drawn test.

    python3 bench/real/duplicates.py PHOTOS OUT [SEEDS]

PHOTOS has a folder of JPEG files for each product; the manual's figures are of the H&M photographs (see products_prepare.py).
It needs Pillow, and bin/metrix or $METRIX.
"""

import json
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from PIL import Image

PRODUCTS, COPIES = 150, 245


def prepare(photos: Path, out: Path) -> None:
    products = [folder for folder in sorted(photos.iterdir()) if 5 <= len(list(folder.iterdir())) <= 8][:PRODUCTS]
    for folder in products:
        for name in ("plain", "copies"):
            shutil.copytree(folder, out / name / folder.name)
    for file in random.Random(1).sample(sorted((out / "copies").glob("*/*.jpg")), COPIES):
        image = Image.open(file)
        image.resize((image.width // 2, image.height // 2)).save(file.with_stem(file.stem + "_small"), quality=80)


def recall(data: Path, mode: str, seed: int) -> float:
    run = data.with_name(f"run-{data.name}-{mode}-{seed}")
    command = [os.environ.get("METRIX", "bin/metrix"), "train", "finetune", "--data", str(data), "--out", str(run)]
    command += ["--model", "timm/resnet18.a1_in1k", "--epochs", "2"]
    for setting in ("data.size=48", "data.refit=no", f"seed={seed}", f"data.near_duplicates={mode}"):
        command += ["--set", setting]
    subprocess.run(command, check=True, stdout=sys.stderr)
    return 100 * json.loads((run / "result.json").read_text())["test"]["recall"][0]["value"]


def main() -> None:
    out = Path(sys.argv[2])
    prepare(Path(sys.argv[1]), out)
    seeds = range(1, 1 + (int(sys.argv[3]) if len(sys.argv) > 3 else 3))
    for name, mode in (("plain", "group"), ("copies", "group"), ("copies", "ignore")):
        scores = [recall(out / name, mode, seed) for seed in seeds]
        print(name, mode, *(f"{score:.1f}" for score in scores), f"mean {sum(scores) / len(scores):.1f}", flush=True)


if __name__ == "__main__":
    main()
