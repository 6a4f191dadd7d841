"""Compares the memory that --dry-run estimates with the peak of a worker.

    python3 bench/large/memory.py FOLDER [WORD]     # the rows whose name has the word
"""

import shutil
import sys
from pathlib import Path

from measure import estimated_mib, run, table, train

ARCFACE = "loss.form=arcface batch.classes=256 batch.images=1"
RESNET = "model.arch=resnet50 model.width=64 data.size=224 data.resize=224 batch.classes=4"
VIT = "model.arch=vit_s16 model.width=384 data.size=224 data.resize=224 batch.classes=4"
ROWS = {  # classes, images of each, settings
    "a small run": (1000, 4, ""),
    "batch 4 000": (1000, 4, "batch.classes=1000 model.dim=32"),
    "batch 4 000, mixed": (1000, 4, "batch.classes=1000 mix.level=embed"),
    "batch 16 000, gradient cache": (4000, 4, "batch.classes=4000 batch.micro=40 model.dim=32"),
    "ArcFace, 12 000 classes": (12_000, 1, ARCFACE),
    "ArcFace, 113 000 classes": (113_000, 1, ARCFACE),
    "the same with Partial FC": (113_000, 1, ARCFACE + " loss.sample_rate=0.1"),
    "1.2 million images": (120_000, 10, ""),
    "conv4 at 64 pixels": (1000, 4, "model.width=64 data.size=64 data.resize=64 batch.classes=25 mix.level=feature"),
    "ResNet-50": (1000, 4, RESNET),
    "ViT-S/16": (1000, 4, VIT),
}


def main() -> None:
    work, word = Path(sys.argv[1]).resolve(), "".join(sys.argv[2:])
    work.mkdir(parents=True, exist_ok=True)
    print(f"{'':30} {'--dry-run, MiB':>15} {'peak, MiB':>10} {'ratio':>6}")
    for name, (classes, images, settings) in ROWS.items():
        if word not in name:
            continue
        out = work / "run"
        shutil.rmtree(out, ignore_errors=True)
        command = train(table(work, classes, images), out, settings + " train.steps=2")
        said, used = estimated_mib(command), run(work / "log", *command).mib
        print(f"{name:30} {said:15} {used:10} {said / used:6.2f}", flush=True)


if __name__ == "__main__":
    main()
