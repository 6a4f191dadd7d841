"""Fine-tunes a timm model with pytorch-metric-learning, as their users would, for bench/real.

    python bench/peers/finetune_pml.py TABLE MODEL PIXELS LOSS RATE frozen|live [--images 4] [--seconds N]

TABLE is one of bench/real/small_tables.py, and MODEL a name that timm loads. RATE is the backbone's learning rate, and the last
argument the mode of batch norm. The script trains a linear head and the backbone for ten epochs: batches of 64, AdamW, a tenth of the run as
warm-up and a cosine schedule, on one thread. It prints a line of JSON for each evaluation on the test split.
The last line, marked "whitened", scores the backbone with the within-class whitening that ends metrix's fine-tuning.

With --seconds, it trains for as many steps as fit that time, and the schedule follows the clock. The time includes five evaluations, but
neither the imports nor the whitening.
"""

import argparse
import csv
import json
import math
import random
import time
from collections.abc import Callable
from pathlib import Path

import timm
import torch
from pytorch_metric_learning import losses
from torchvision.io import decode_image
from torchvision.transforms import v2

BATCH, EPOCHS, DIMENSIONS, HEAD_RATE = 64, 10, 512, 1e-3
TIMED_EVALUATIONS, MOST_STEPS = 5, 10**6
SHRINKAGE, WHITENING_IMAGES, WHITENING_CLASSES = 0.5, 4096, 1024  # as in internal/train/headsearch
NORMALISE = v2.Normalize([0.485, 0.456, 0.406], [0.229, 0.224, 0.225])
LOSSES = {"supcon": losses.SupConLoss, "multi_similarity": losses.MultiSimilarityLoss}


def read(table: Path, split: str) -> list[list[torch.Tensor]]:
    """Returns the decoded images of a split, by class."""
    classes: dict[str, list[torch.Tensor]] = {}
    with table.open() as file:
        for row in csv.DictReader(file):
            if row["split"] == split:
                classes.setdefault(row["label"], []).append(decode_image(str(table.parent / row["path"])))
    return list(classes.values())


def embed(model: torch.nn.Module, images: list[torch.Tensor]) -> torch.Tensor:
    return model(NORMALISE(torch.stack(images) / 255).contiguous(memory_format=torch.channels_last))


@torch.no_grad()
def embed_classes(model: torch.nn.Module, classes: list[list[torch.Tensor]]) -> torch.Tensor:
    """Returns the normalised embeddings of all images, class after class."""
    model.eval()
    images = [image for members in classes for image in members]
    return torch.nn.functional.normalize(torch.cat([embed(model, images[i : i + 64]) for i in range(0, len(images), 64)]))


def spaced(items: list, most: int) -> list:
    count = min(most, len(items))
    return [items[i * len(items) // count] for i in range(count)]


def whitening(backbone: torch.nn.Module, train: list[list[torch.Tensor]], transform: Callable) -> torch.nn.Linear:
    """Returns a head that whitens the shrunk within-class covariance of a sample, and projects out the direction of its mean."""
    classes = spaced(train, WHITENING_CLASSES)
    sample = [[transform(image) for image in spaced(members, WHITENING_IMAGES // len(classes))] for members in classes]
    x = embed_classes(backbone, sample).double()
    dim = x.shape[1]
    deviations = torch.cat([rows - rows.mean(0) for rows in x.split([len(members) for members in sample])])
    within = deviations.T @ deviations
    shrunk = (1 - SHRINKAGE) * within * dim / within.trace() + SHRINKAGE * torch.eye(dim)
    matrix = torch.linalg.cholesky(shrunk).inverse()
    mean = torch.nn.functional.normalize(matrix @ x.mean(0), dim=0)
    head = torch.nn.Linear(dim, dim, bias=False)
    head.weight.data = (matrix - torch.outer(mean, mean @ matrix)).float()
    return head


def score(model: torch.nn.Module, test: list[list[torch.Tensor]]) -> dict[str, float]:
    """Searches each test image among the others."""
    x = embed_classes(model, test)
    y = torch.tensor([label for label, members in enumerate(test) for _ in members])
    relevant = (torch.bincount(y)[y] - 1)[:, None]
    most = int(relevant.max())
    hits = (y[(x @ x.T).fill_diagonal_(-2).topk(most).indices] == y[:, None]).float()
    rank = torch.arange(1, most + 1)
    precisions = hits * hits.cumsum(1) / rank * (rank <= relevant) / relevant
    return {"recall": hits[:, 0].mean().item(), "map_at_r": precisions.sum(1).mean().item()}


def run_for(deadline: float, step: Callable[[float, float], None], evaluate: Callable[[int], None]) -> int:
    """Trains until the last evaluation ends at the deadline, if that takes as long as the one before it. Returns the number of steps."""
    trained, evaluating, evaluated = 0.0, 0.0, 0
    for steps in range(1, MOST_STEPS):
        now = time.monotonic()
        left = max(1e-9, deadline - now - (TIMED_EVALUATIONS - evaluated) * evaluating)
        done = trained / (trained + left)
        step(done, 10 * done)
        trained += time.monotonic() - now
        if done >= (evaluated + 1) / TIMED_EVALUATIONS - 1e-6:
            now = time.monotonic()
            evaluate(steps)
            evaluating = time.monotonic() - now
            evaluated += 1
        if evaluated == TIMED_EVALUATIONS:
            break
    return steps


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("model")
    parser.add_argument("pixels", type=int)
    parser.add_argument("loss", choices=LOSSES)
    parser.add_argument("rate", type=float)
    parser.add_argument("batchnorm", choices=["frozen", "live"])
    parser.add_argument("--images", type=int, default=4, help="of each class in a batch")
    parser.add_argument("--seconds", type=float, help="the time of the whole run")
    options = parser.parse_args()
    start = time.monotonic()
    torch.set_num_threads(1)
    torch.manual_seed(1)
    random.seed(1)

    size = {} if "resnet" in options.model else {"img_size": options.pixels}
    backbone = timm.create_model(options.model, pretrained=True, num_classes=0, **size)
    head = torch.nn.Linear(backbone.num_features, DIMENSIONS)
    model = torch.nn.Sequential(backbone, head).to(memory_format=torch.channels_last)

    bicubic = v2.InterpolationMode.BICUBIC
    resize = v2.Resize(math.floor(options.pixels / backbone.pretrained_cfg["crop_pct"]), bicubic)
    centre = v2.Compose([resize, v2.CenterCrop(options.pixels)])
    augment = v2.Compose([v2.RandomResizedCrop(options.pixels, (0.3, 1), interpolation=bicubic), v2.RandomHorizontalFlip()])
    train = read(options.table, "train")
    test = [[centre(image) for image in members] for members in read(options.table, "test")]

    loss = LOSSES[options.loss]()
    groups = [(backbone, options.rate), (head, HEAD_RATE)]
    optimizer = torch.optim.AdamW([{"params": part.parameters(), "lr": rate} for part, rate in groups], weight_decay=1e-4, fused=True)

    def step(done: float, warmup: float) -> None:
        """Trains on one batch. done is the fraction of the run before it, and warmup that of the warm-up after it."""
        for group, (_, rate) in zip(optimizer.param_groups, groups, strict=True):
            group["lr"] = rate * (min(1, warmup) * (1 + math.cos(math.pi * done)) / 2)
        k = options.images
        chosen = random.sample(range(len(train)), BATCH // k)
        images = [augment(image) for c in chosen for image in random.sample(train[c] * math.ceil(k / len(train[c])), k)]
        model.train(options.batchnorm == "live")
        optimizer.zero_grad()
        loss(embed(model, images), torch.tensor(chosen).repeat_interleave(k)).backward()
        optimizer.step()

    def evaluate(steps: int, whitened: bool = False) -> None:
        scores = score(torch.nn.Sequential(backbone, whitening(backbone, train, centre)) if whitened else model, test)
        print(json.dumps({"step": steps, "whitened": whitened, **scores, "seconds": time.monotonic() - start}), flush=True)

    if options.seconds:
        steps = run_for(start + options.seconds, step, evaluate)
    else:
        epoch = math.ceil(sum(map(len, train)) / BATCH)
        steps = EPOCHS * epoch
        for n in range(steps):
            step(n / steps, (n + 1) / epoch)
        evaluate(steps)
    evaluate(steps, whitened=True)


if __name__ == "__main__":
    main()
