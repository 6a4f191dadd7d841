"""Compares three ways to halve the work of fine-tuning DINOv2, with timm and pytorch-metric-learning.

    python bench/peers/fewer_tokens_pml.py TABLE OUT [--pixels 84]

TABLE is one of bench/real/small_tables.py. The baseline has the settings that were chosen for finetune_pml.py. Each variant trains on one
thread and stores its result in OUT, so that repeating the command skips it. It prints a table of docs/reference/results.md.
"""

import argparse
import json
import math
import random
import time
from dataclasses import dataclass
from pathlib import Path

import timm
import torch
from finetune_pml import BATCH, DIMENSIONS, EPOCHS, HEAD_RATE, embed, read
from pytorch_metric_learning import losses
from timm.layers import PatchDropout
from torchvision.transforms import v2

IMAGES = 4
BICUBIC = v2.InterpolationMode.BICUBIC

Classes = list[list[torch.Tensor]]


@dataclass(frozen=True)
class Variant:
    name: str
    epochs: int = EPOCHS
    rate: float = 1e-5
    small_epochs: int = 0  # the first epochs have half the side
    dropout: float = 0  # the share of the patch tokens that training drops


VARIANTS = [
    Variant("baseline"),
    Variant("fewer-epochs", epochs=5, rate=2e-5),
    Variant("lower-resolution", small_epochs=7),
    Variant("patch-dropout", dropout=0.5),
]


def train(variant: Variant, classes: Classes, pixels: int) -> torch.nn.Module:
    torch.manual_seed(1)
    random.seed(1)
    trunk = timm.create_model("vit_small_patch14_dinov2.lvd142m", pretrained=True, num_classes=0, img_size=pixels, dynamic_img_size=True)
    trunk.patch_drop = PatchDropout(variant.dropout)
    head = torch.nn.Linear(trunk.num_features, DIMENSIONS)
    model = torch.nn.Sequential(trunk, head).train()
    groups = [{"params": trunk.parameters(), "lr": variant.rate}, {"params": head.parameters(), "lr": HEAD_RATE}]
    optimizer = torch.optim.AdamW(groups, weight_decay=1e-4, fused=True)
    epoch = math.ceil(sum(map(len, classes)) / BATCH)
    steps = variant.epochs * epoch
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda n: min(1, (n + 1) / epoch) * (1 + math.cos(math.pi * n / steps)) / 2)
    loss = losses.SupConLoss()
    for n in range(steps):
        side = pixels // 2 if n < variant.small_epochs * epoch else pixels
        augment = v2.Compose([v2.RandomResizedCrop(side, (0.3, 1), interpolation=BICUBIC), v2.RandomHorizontalFlip()])
        chosen = random.sample(range(len(classes)), BATCH // IMAGES)
        images = [augment(image) for c in chosen for image in random.sample(classes[c], IMAGES)]
        optimizer.zero_grad()
        loss(embed(model, images), torch.tensor(chosen).repeat_interleave(IMAGES)).backward()
        optimizer.step()
        schedule.step()
    return model.eval()


@torch.no_grad()
def hits(model: torch.nn.Module, classes: Classes, pixels: int) -> list[int]:
    """Returns for each class how many of its images have their nearest neighbour in it."""
    centre = v2.Compose([v2.Resize(pixels, BICUBIC), v2.CenterCrop(pixels)])
    x = torch.nn.functional.normalize(torch.cat([embed(model, list(map(centre, members))) for members in classes]))
    y = torch.tensor([label for label, members in enumerate(classes) for _ in members])
    nearest = (x @ x.T).fill_diagonal_(-2).argmax(1)
    return torch.bincount(y[y[nearest] == y], minlength=len(classes)).tolist()


def print_table(out: Path, sizes: torch.Tensor) -> None:
    """Prints each variant's difference from the baseline, with a paired standard error that is clustered by class."""
    results = [json.loads((out / f"{variant.name}.json").read_text()) for variant in VARIANTS]
    percent = 100 / sizes.sum()
    print("| variant | CPU time of training, s | R@1 | ΔR@1 | SE |")
    for variant, result in zip(VARIANTS, results, strict=True):
        gains = torch.tensor(result["hits"]) - torch.tensor(results[0]["hits"])
        error = (gains - sizes * gains.sum() / sizes.sum()).norm() * math.sqrt(len(sizes) / (len(sizes) - 1))
        recall = percent * sum(result["hits"])
        print(f"| {variant.name} | {result['seconds']:.0f} | {recall:.1f} | {percent * gains.sum():+.1f} | {percent * error:.1f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--pixels", type=int, default=84, help="a multiple of 28")
    options = parser.parse_args()
    torch.set_num_threads(1)
    options.out.mkdir(parents=True, exist_ok=True)
    training = read(options.table, "train")
    test = read(options.table, "test")
    for variant in VARIANTS:
        result = options.out / f"{variant.name}.json"
        if not result.is_file():
            start = time.process_time()
            model = train(variant, training, options.pixels)
            seconds = time.process_time() - start
            result.write_text(json.dumps({"seconds": seconds, "hits": hits(model, test, options.pixels)}))
    print_table(options.out, torch.tensor([len(members) for members in test]))


if __name__ == "__main__":
    main()
