"""Trains the paper's SOP baselines in metrix and in PyTorch on the same batch from the same weights, and prints both losses.

    python bench/peers/lockstep_pml.py TABLE OUT

The batch is 20 classes of TABLE with 5 images each, in one shard and without augmentation, so that no random draw differs. An epoch is
then one step. The steps cover the head-only epoch and the first decay of the learning rate. METRIX names the program.
"""

import argparse
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import paper_pml as paper
import torch
from safetensors.torch import load_file
from torchvision.io import write_png
from torchvision.transforms import v2

PIXELS, STEPS = 48, 24
SETTINGS = (
    "model.arch=resnet18 model.pretrained=microsoft/resnet-18 data.layout=auto batch.shards=1 engine.threads=1 train.eval_every_epochs=0 "
    f"data.size={PIXELS} data.resize={PIXELS} data.augment.scale=[1,1] data.augment.ratio=[1,1] data.augment.flip=0"
)


def write_batch(source: Path, table: Path) -> None:
    rows = ["path,label,split"]
    for split in ("train", "test"):
        classes = [members for members in paper.read(source, split) if len(members) >= paper.IMAGES]
        for label, members in enumerate(classes[: paper.CLASSES]):
            for i, image in enumerate(members[: paper.IMAGES]):
                name = f"{split}-{label:02}-{i}.png"
                write_png(v2.functional.resize(image, [PIXELS, PIXELS]), str(table.parent / name))
                rows.append(f"{name},{split}-{label:02},{split}")
    table.write_text("\n".join(rows) + "\n")


def train_metrix(loss: str, table: Path, name: str, settings: str) -> Path:
    out = table.parent / f"{loss}-{name}"
    if not (out / "result.json").is_file():
        command = [os.environ.get("METRIX", "bin/metrix"), "train", f"sop/{loss}_baseline", f"--data={table}", f"--out={out}"]
        command += [f"--set={setting}" for setting in f"{SETTINGS} {settings}".split()]
        command += ["--resume"] if (out / "recipe.yaml").is_file() else []
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=3600)
    return out


def train_torch(name: str, table: Path, initial: dict[str, torch.Tensor]) -> Iterator[float]:
    """Yields the loss of each step."""
    model = paper.Network()
    model.head.weight.data.copy_(initial["embedding.weight"])
    loss = paper.new_loss(name, paper.CLASSES)
    for proxies in loss.parameters():
        proxies.data.copy_(initial["proxies"])
    optimizer = paper.adam(model, loss)
    images = torch.stack([image for members in paper.read(table, "train") for image in members])
    labels = torch.arange(paper.CLASSES).repeat_interleave(paper.IMAGES)
    for epoch in range(STEPS):
        paper.begin_epoch(model, optimizer, epoch)
        value = loss(model(images), labels)
        paper.update(optimizer, value)
        yield value.item()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("out", type=Path)
    options = parser.parse_args()
    torch.set_num_threads(1)
    options.out.mkdir(parents=True, exist_ok=True)
    table = options.out / "batch.csv"
    write_batch(options.table, table)
    print("| loss | step | metrix | PyTorch |")
    for loss in paper.LOSSES:
        untrained = train_metrix(loss, table, "initial", "train.epochs=1 optimizer.lr=1e-30")
        initial = load_file(untrained / "checkpoints/step-00000001/model.safetensors")
        log = train_metrix(loss, table, "trained", f"train.epochs={STEPS}") / "steps.jsonl"
        ours = {line["step"]: line["loss"]["total"] for line in map(json.loads, log.read_text().splitlines()) if "loss" in line}
        for step, value in enumerate(train_torch(loss, table, initial), start=1):
            print(f"| {loss} | {step} | {ours[step]:.4g} | {value:.4g} |")


if __name__ == "__main__":
    main()
