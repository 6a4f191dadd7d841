"""Records the values and gradients of multi-similarity with grouped negatives in PyTorch, in float64.

    python metrix/testdata/record_groups.py > metrix/testdata/groups.json

negativegroups_test.go compares with the file.
"""

import json
import math
from typing import Any

import torch

# Seven classes of one to three rows. They are not adjacent, and their first rows are not in the order of their numbers.
LABELS = [5, 2, 5, 0, 6, 2, 3, 0, 1, 6, 4, 3, 5, 1, 0]
DEFAULT = {"beta": 2, "gamma": 50, "margin": 0.5}
PAPER = {"beta": 17.97, "gamma": 75.66, "margin": 0.77, "miner": 1, "epsilon": 0.39}


def groups_of(size: int) -> list[list[int]]:
    classes = list(dict.fromkeys(LABELS))
    count = max(1, math.floor(len(classes) / size + 0.5))
    starts = [math.ceil(group * len(classes) / count) for group in range(count + 1)]
    return [classes[starts[group] : starts[group + 1]] for group in range(count)]


def anchor_loss(positives: torch.Tensor, negatives: torch.Tensor, params: dict[str, float]) -> torch.Tensor:
    if params.get("miner"):
        hardest_negative = max(negatives.tolist(), default=-math.inf)
        hardest_positive = min(positives.tolist(), default=math.inf)
        positives = positives[positives < hardest_negative + params["epsilon"]]
        negatives = negatives[negatives > hardest_positive - params["epsilon"]]
    pull = torch.exp(-params["beta"] * (positives - params["margin"])).sum().log1p() / params["beta"]
    push = torch.exp(params["gamma"] * (negatives - params["margin"])).sum().log1p() / params["gamma"]
    return pull + push


def case(size: int, params: dict[str, float]) -> dict[str, Any]:
    labels = torch.tensor(LABELS)
    rows = torch.arange(len(LABELS), dtype=torch.float64)[:, None]
    columns = torch.arange(4, dtype=torch.float64)
    embeddings = (torch.sin(0.7 * rows + 1.3 * columns + 0.1 * rows * columns) + torch.cos(labels[:, None] * (columns + 1))).requires_grad_()
    unit = torch.nn.functional.normalize(embeddings)
    terms = []
    for anchor, similarities in enumerate(unit @ unit.T):
        same = labels == labels[anchor]
        positives = similarities[same & (torch.arange(len(LABELS)) != anchor)]
        for group in groups_of(size):
            terms.append(anchor_loss(positives, similarities[~same & torch.isin(labels, torch.tensor(group))], params))
    value = torch.stack(terms).mean()
    (gradient,) = torch.autograd.grad(value, embeddings)
    return {"size": size, "params": params, "labels": LABELS, "embeddings": embeddings.tolist(), "value": value.item(), "gradient": gradient.tolist()}


def main() -> None:
    cases = [case(size, params) for params in (DEFAULT, PAPER) for size in (1, 2, 3, 5)]
    print("[\n" + ",\n".join(map(json.dumps, cases)) + "\n]")


if __name__ == "__main__":
    main()
