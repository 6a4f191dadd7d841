"""JPEG loading with the SOP augmentation: metrix beside PyTorch's DataLoader, in turns, per second of CPU time.

    python bench/peers/loader.py FOLDER [ROUNDS]
    python bench/peers/loader.py --mount FOLDER

FOLDER has subfolders of JPEG files. The DataLoader runs in this process (num_workers=0), so it pays nothing for
passing batches between processes. It needs torch, torchvision, Pillow, libjpeg-turbo and Go.

--mount times one epoch by the clock instead, for class folders on a network file system. The DataLoader then has
eight worker processes, and the images are dropped from the page cache before each epoch.
"""

import base64
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import torch
from torchvision import datasets, io, transforms
from torchvision.transforms import functional, v2

MEAN, STD = [0.485, 0.456, 0.406], [0.229, 0.224, 0.225]
EPOCHS = 2


def peers(folder: str) -> dict[str, datasets.ImageFolder]:
    """The pipeline of the paper's authors, and the one that torchvision recommends for speed."""
    t = transforms
    pillow = [t.RandomResizedCrop(224), t.RandomHorizontalFlip(), t.ToTensor(), t.Normalize(MEAN, STD, inplace=True)]
    crop = [v2.RandomResizedCrop(224), v2.RandomHorizontalFlip()]
    tensors = [*crop, v2.ToDtype(torch.float32, scale=True), v2.Normalize(MEAN, STD, inplace=True)]
    return {
        "Pillow": datasets.ImageFolder(folder, t.Compose(pillow)),
        "torchvision.io, v2": datasets.ImageFolder(
            folder, v2.Compose(tensors), loader=lambda path: io.decode_image(path, mode="RGB")
        ),
    }


def theirs(images: datasets.ImageFolder) -> float:
    loader = torch.utils.data.DataLoader(images, batch_size=25, shuffle=True)  # a shard; larger batches are slower
    start = time.process_time()
    return sum(len(batch) for _ in range(EPOCHS) for batch, _ in loader) / (time.process_time() - start)


def ours(command: list[str], case: str, images: int) -> float:
    output = subprocess.check_output([*command, f"-test.bench=Photos/{case}", f"-test.benchtime={images}x"])
    return float(re.findall(rb"([\d.]+) img/s/core", output)[0])


def check(samples: Path) -> None:
    """One step of 8 bits is at least 0.017 after normalisation, so a smaller difference means equal pixels."""
    for sample in json.loads(samples.read_bytes()):
        crop = sample["crop"]  # resized along x first, as before Pillow 13, which rounds some tall crops differently
        image = functional.resized_crop(datasets.folder.pil_loader(sample["file"]), *crop, [crop[2], 224])
        image = functional.resize(image, [224, 224])
        want = functional.to_tensor(functional.hflip(image) if sample["flip"] else image)
        got = torch.frombuffer(bytearray(base64.b64decode(sample["values"])), dtype=torch.float32)
        if (got - functional.normalize(want, MEAN, STD).flatten()).abs().max() > 1e-5:
            sys.exit(f"the crop {crop} of {sample['file']} differs from Pillow's")
    print("the pixels of all sampled crops equal Pillow's")


def evict(images: datasets.ImageFolder) -> None:
    def one(path: str) -> None:
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    with ThreadPoolExecutor(32) as threads:
        list(threads.map(one, (path for path, _ in images.samples)))


def on_mount(folder: str) -> None:
    images = peers(folder)["Pillow"]
    evict(images)
    command = ["go", "run", "./bench/storage", "-load", os.path.abspath(folder)]
    print(f"metrix     {float(subprocess.check_output(command, cwd=Path(__file__).parents[2])):6.0f} images/s")
    evict(images)
    batches = iter(torch.utils.data.DataLoader(images, batch_size=32, shuffle=True, num_workers=8))
    start = time.perf_counter()  # after its processes have started
    print(f"DataLoader {sum(len(batch) for batch, _ in batches) / (time.perf_counter() - start):6.0f} images/s")


def main(folder: str, rounds: str = "5") -> None:
    torch.set_num_threads(1)
    sets = peers(folder)
    count = len(sets["Pillow"])
    with tempfile.TemporaryDirectory() as work:
        subprocess.run(["go", "test", "-c", "-o", f"{work}/b", "./dataset"], cwd=Path(__file__).parents[2], check=True)
        command = [f"{work}/b", "-test.run=^$", "-test.cpu=1", f"-photos={folder}"]
        ours([*command, f"-photo-samples={work}/samples"], "exact", count)
        check(Path(work, "samples"))
        results = [
            {"metrix": ours(command, "default", EPOCHS * count)}
            | {name: theirs(images) for name, images in sets.items()}
            | {"metrix, exact": ours(command, "exact", EPOCHS * count), "metrix, go": ours(command, "go", count)}
            for _ in range(int(rounds))
        ]
    print(f"{count} images, PyTorch {torch.__version__}; medians of {rounds} rounds")
    for name in results[0]:
        ratios = sorted(r["metrix"] / r[name] for r in results)
        rate, ratio = statistics.median(r[name] for r in results), statistics.median(ratios)
        print(f"{name:20}{rate:6.0f} images/s   metrix: {ratio:.2f} times that ({ratios[0]:.2f} to {ratios[-1]:.2f})")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--mount"]:
        on_mount(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
