"""Prints the milliseconds of processor time of a loss and its gradients in PyTorch, on one thread. See loss.sh."""

import argparse
import math
import time
from collections.abc import Callable

import torch
from torch.nn import functional

DIM = 512


def arcface(x: torch.Tensor, labels: torch.Tensor, proxies: torch.Tensor) -> torch.Tensor:
    cosines = x @ functional.normalize(proxies).T
    own = cosines.gather(1, labels[:, None])
    widened = own * math.cos(0.5) - (1 - own * own).sqrt() * math.sin(0.5)
    return functional.cross_entropy(64 * cosines.scatter(1, labels[:, None], widened), labels)


def multi_similarity(x: torch.Tensor, labels: torch.Tensor, _: torch.Tensor) -> torch.Tensor:
    s = x @ x.T - 0.5
    same = labels[:, None] == labels
    positives = (-2 * s).exp() * same.clone().fill_diagonal_(False)
    negatives = (50 * s).exp() * ~same
    return (positives.sum(1).log1p() / 2 + negatives.sum(1).log1p() / 50).mean()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("form", choices=["arcface", "multi_similarity"])
    parser.add_argument("rows", type=int, help="of the batch, four of each class")
    parser.add_argument("--classes", type=int, default=11318)
    parser.add_argument("--repeats", type=int, default=7)
    parser.add_argument("--compile", action="store_true")
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    loss: Callable[..., torch.Tensor] = arcface if args.form == "arcface" else multi_similarity
    if args.compile:
        loss = torch.compile(loss)
    x = functional.normalize(torch.randn(args.rows, DIM)).requires_grad_()
    labels, proxies = torch.arange(args.rows) // 4, torch.randn(args.classes, DIM, requires_grad=True)
    best = math.inf
    for _ in range(args.repeats):
        began = time.process_time()
        x.grad = proxies.grad = None
        loss(x, labels, proxies).backward()
        best = min(best, time.process_time() - began)
    print(round(1000 * best))


if __name__ == "__main__":
    main()
