"""Trains a baseline of the paper's SOP table with PyTorch and pytorch-metric-learning, for bench/real/products.py.

    python bench/peers/paper_pml.py TABLE OUT [--loss multi_similarity|proxy_anchor] [--pixels 48] [--seed 1]

The settings are those of recipes/sop/LOSS_baseline.yaml in one shard, with microsoft/resnet-18 as the backbone. It runs on one thread, saves a
checkpoint in OUT after each epoch, and continues from it. It prints the scores of the last step.
"""

import argparse
import csv
import random
import sys
from collections.abc import Iterator
from pathlib import Path

import torch
from pytorch_metric_learning import losses, miners
from torchvision.io import decode_image
from torchvision.transforms import v2
from transformers import ResNetModel

CLASSES, IMAGES, EPOCHS, DIMENSIONS = 20, 5, 60, 512
RATE, WEIGHT_DECAY, CLIP, DECAY_EPOCHS, DECAY, HEAD_ONLY_EPOCHS = 6e-4, 1e-4, 10, 20, 0.25, 1
LOSSES = ("multi_similarity", "proxy_anchor")
MULTI_SIMILARITY = {"alpha": 17.97, "beta": 75.66, "base": 0.77}
EPSILON = 0.39  # of the miner
PROXY_RATE_SCALE = 100
NORMALISE = v2.Normalize([0.485, 0.456, 0.406], [0.229, 0.224, 0.225])

Classes = list[list[torch.Tensor]]


class Network(torch.nn.Module):
    """A ResNet with the sum of average and max pooling, and a linear head."""

    def __init__(self) -> None:
        super().__init__()
        self.backbone = ResNetModel.from_pretrained("microsoft/resnet-18")
        self.head = torch.nn.Linear(self.backbone.config.hidden_sizes[-1], DIMENSIONS)
        torch.nn.init.kaiming_normal_(self.head.weight, mode="fan_out")
        torch.nn.init.zeros_(self.head.bias)

    def forward(self, images: torch.Tensor) -> torch.Tensor:
        pixels = NORMALISE(images / 255).contiguous(memory_format=torch.channels_last)
        features = self.backbone(pixels).last_hidden_state
        return torch.nn.functional.normalize(self.head(features.mean((2, 3)) + features.amax((2, 3))))


class MultiSimilarity(torch.nn.Module):
    """The loss with its miner."""

    def __init__(self) -> None:
        super().__init__()
        self.loss = losses.MultiSimilarityLoss(**MULTI_SIMILARITY)
        self.miner = miners.MultiSimilarityMiner(epsilon=EPSILON)

    def forward(self, embeddings: torch.Tensor, labels: torch.Tensor) -> torch.Tensor:
        return self.loss(embeddings, labels, self.miner(embeddings, labels))


def new_loss(name: str, classes: int) -> torch.nn.Module:
    if name == "proxy_anchor":
        return losses.ProxyAnchorLoss(classes, DIMENSIONS, margin=0.1, alpha=32)
    return MultiSimilarity()


def read(table: Path, split: str) -> Classes:
    classes: dict[str, list[torch.Tensor]] = {}
    with table.open(newline="") as file:
        for row in csv.DictReader(file):
            if row["split"] == split:
                classes.setdefault(row["label"], []).append(decode_image(str(table.parent / row["path"])))
    return list(classes.values())


def draw(members: list[torch.Tensor]) -> list[torch.Tensor]:
    """Takes every image of a class once before it takes any twice."""
    shuffled = random.sample(members, len(members))
    return [shuffled[i % len(shuffled)] for i in range(IMAGES)]


def batches(train: Classes, steps: int) -> Iterator[list[int]]:
    """Yields the classes of each step, from passes over all classes."""
    order: list[int] = []
    for _ in range(steps):
        if len(order) < CLASSES:
            order = random.sample(range(len(train)), len(train))
        yield order[:CLASSES]
        order = order[CLASSES:]


@torch.no_grad()
def score(model: Network, test: Classes, pixels: int) -> dict[str, float]:
    """Searches each test image among the others. The standard error is clustered by class."""
    model.eval()
    centre = v2.Compose([v2.Resize(round(pixels * 256 / 224)), v2.CenterCrop(pixels)])
    images = torch.stack([centre(image) for members in test for image in members])
    x = torch.cat([model(part) for part in images.split(64)])
    y = torch.tensor([label for label, members in enumerate(test) for _ in members])
    sizes = torch.bincount(y)
    most = max(10, int(sizes.max()))
    hits = (y[(x @ x.T).fill_diagonal_(-2).topk(most).indices] == y[:, None]).float()
    rank = torch.arange(1, most + 1)
    relevant = (sizes[y] - 1)[:, None]
    recall = hits[:, 0].mean()
    residuals = torch.zeros(len(test)).index_add(0, y, hits[:, 0] - recall)
    return {
        "R@1": recall.item(),
        "SE": (residuals.norm() / len(y)).item(),
        "MAP@R": (hits * hits.cumsum(1) / rank * (rank <= relevant) / relevant).sum(1).mean().item(),
    }


def adam(model: Network, loss: torch.nn.Module) -> torch.optim.Optimizer:
    matrices = [p for p in model.parameters() if p.dim() > 1]
    vectors = [p for p in model.parameters() if p.dim() == 1]
    optimizer = torch.optim.Adam([{"params": matrices, "weight_decay": WEIGHT_DECAY}, {"params": vectors}], fused=True)
    for proxies in loss.parameters():
        optimizer.add_param_group({"params": [proxies], "weight_decay": WEIGHT_DECAY, "scale": PROXY_RATE_SCALE})
    return optimizer


def begin_epoch(model: Network, optimizer: torch.optim.Optimizer, epoch: int) -> None:
    model.train()  # batch norm is live in the head-only epochs too
    model.backbone.requires_grad_(epoch >= HEAD_ONLY_EPOCHS)
    for group in optimizer.param_groups:
        group["lr"] = group.get("scale", 1) * RATE * DECAY ** (epoch // DECAY_EPOCHS)


def update(optimizer: torch.optim.Optimizer, loss: torch.Tensor) -> None:
    optimizer.zero_grad()
    loss.backward()
    torch.nn.utils.clip_grad_value_([p for group in optimizer.param_groups for p in group["params"]], CLIP)
    optimizer.step()


def train_epoch(model: Network, loss: torch.nn.Module, optimizer: torch.optim.Optimizer, train: Classes, pixels: int, epoch: int) -> float:
    """Returns the mean loss."""
    augment = v2.Compose([v2.RandomResizedCrop(pixels), v2.RandomHorizontalFlip()])
    begin_epoch(model, optimizer, epoch)
    values = []
    for chosen in batches(train, sum(map(len, train)) // (CLASSES * IMAGES)):
        images = torch.stack([augment(image) for c in chosen for image in draw(train[c])])
        labels = torch.tensor(chosen).repeat_interleave(IMAGES)
        value = loss(model(images), labels)
        update(optimizer, value)
        values.append(value.item())
    return sum(values) / len(values)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--loss", choices=LOSSES, default=LOSSES[0])
    parser.add_argument("--pixels", type=int, default=48)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.manual_seed(options.seed)

    train = read(options.table, "train")
    model = Network().to(memory_format=torch.channels_last)
    loss = new_loss(options.loss, len(train))
    optimizer = adam(model, loss)
    options.out.mkdir(parents=True, exist_ok=True)
    checkpoint = options.out / "checkpoint.pt"
    done = 0
    if checkpoint.is_file():
        state = torch.load(checkpoint)
        model.load_state_dict(state["model"])
        loss.load_state_dict(state["loss"])
        optimizer.load_state_dict(state["optimizer"])
        done = state["epochs"]

    for epoch in range(done, EPOCHS):
        torch.manual_seed(options.seed * EPOCHS + epoch)
        random.seed(options.seed * EPOCHS + epoch)
        mean = train_epoch(model, loss, optimizer, train, options.pixels, epoch)
        draft = checkpoint.with_suffix(".new")
        torch.save({"model": model.state_dict(), "loss": loss.state_dict(), "optimizer": optimizer.state_dict(), "epochs": epoch + 1}, draft)
        draft.replace(checkpoint)
        print(f"epoch {epoch + 1}: loss {mean:.4f}", file=sys.stderr)
    for name, value in score(model, read(options.table, "test"), options.pixels).items():
        print(f"{name}: {100 * value:.1f}")


if __name__ == "__main__":
    main()
