"""Trains bench/real/market.yaml in PyTorch, without mixing, and prints rank-1 and mAP.

    python bench/real/market_torch.py Market-1501-v15.09.15 --steps 300     # needs torch, torchvision and timm

It shares no code with metrix and draws other random numbers.
"""

import argparse
import math
import time
from pathlib import Path

import timm
import torch
from PIL import Image
from torchvision import transforms

CLASSES, IMAGES, WARMUP_STEPS = 16, 4, 94
NORMALISE = [transforms.ToTensor(), transforms.Normalize((0.485, 0.456, 0.406), (0.229, 0.224, 0.225))]
AUGMENT = transforms.Compose(
    [transforms.RandomResizedCrop((128, 64), (0.75, 1), (0.42, 0.6)), transforms.RandomHorizontalFlip(), *NORMALISE]
)
PLAIN = transforms.Compose(NORMALISE)


def listing(folder: Path) -> tuple[list[Path], torch.Tensor, torch.Tensor]:
    """Returns the images without junk, their identities and their cameras."""
    files = [f for f in sorted(folder.glob("*.jpg")) if not f.name.startswith("-1")]
    return files, torch.tensor([int(f.name[:4]) for f in files]), torch.tensor([int(f.name[6]) for f in files])


def multi_similarity(embeddings: torch.Tensor) -> torch.Tensor:
    labels = torch.arange(CLASSES).repeat_interleave(IMAGES)
    negative = labels[:, None] != labels
    positive = ~negative & ~torch.eye(len(labels), dtype=torch.bool)
    s = embeddings @ embeddings.T - 0.5
    pull, push = (torch.exp(-2 * s) * positive).sum(1), (torch.exp(50 * s) * negative).sum(1)
    return (torch.log1p(pull) / 2 + torch.log1p(push) / 50).mean()


def embed(net: torch.nn.Module, files: list[Path], transform: transforms.Compose) -> torch.Tensor:
    images = torch.stack([transform(Image.open(f).convert("RGB")) for f in files])
    return torch.nn.functional.normalize(net(images.contiguous(memory_format=torch.channels_last)))


def train(net: torch.nn.Module, folder: Path, steps: int) -> None:
    files, identities, _ = listing(folder)
    members = [torch.where(identities == i)[0] for i in identities.unique()]
    groups = [
        {"params": [p for p in net.parameters() if p.dim() > 1], "weight_decay": 0.05},
        {"params": [p for p in net.parameters() if p.dim() == 1], "weight_decay": 0},
    ]
    optimizer = torch.optim.AdamW(groups, 3e-3, fused=True)

    def rate(step: int) -> float:
        if step < WARMUP_STEPS:
            return (step + 1) / WARMUP_STEPS
        return (1 + math.cos(math.pi * (step - WARMUP_STEPS) / (steps - WARMUP_STEPS))) / 2

    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, rate)
    for _ in range(steps):
        chosen = [members[c] for c in torch.randperm(len(members))[:CLASSES]]
        rows = torch.cat([m[torch.randperm(len(m))].repeat(IMAGES)[:IMAGES] for m in chosen])
        optimizer.zero_grad()
        multi_similarity(embed(net, [files[i] for i in rows], AUGMENT)).backward()
        optimizer.step()
        schedule.step()


@torch.no_grad()
def score(net: torch.nn.Module, root: Path) -> tuple[float, float]:
    """Returns rank-1 and mAP in percent. A query does not find its own identity from its own camera."""
    queries, gallery = listing(root / "query"), listing(root / "bounding_box_test")
    q, g = (
        torch.cat([embed(net, files[i : i + 32], PLAIN) for i in range(0, len(files), 32)])
        for files in (queries[0], gallery[0])
    )
    first, precision = 0.0, 0.0
    for row, identity, camera in zip(q, queries[1], queries[2]):
        kept = (gallery[1] != identity) | (gallery[2] != camera)
        ranks = 1 + torch.where(gallery[1][kept][(g @ row)[kept].argsort(descending=True)] == identity)[0]
        first += float(ranks[0] == 1)
        precision += float((torch.arange(1, len(ranks) + 1) / ranks).mean())
    return 100 * first / len(q), 100 * precision / len(q)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("root", type=Path)
    parser.add_argument("--steps", type=int, required=True)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    torch.manual_seed(args.seed)
    net = timm.create_model("resnet18.a1_in1k", pretrained=True, num_classes=0).to(memory_format=torch.channels_last)
    begin = time.process_time()
    train(net.train(), args.root / "bounding_box_train", args.steps)
    seconds = time.process_time() - begin
    rank1, mean_ap = score(net.eval(), args.root)
    print(f"rank-1 {rank1:.1f}, mAP {mean_ap:.1f}; training took {seconds:.0f} s of processor time")


if __name__ == "__main__":
    main()
