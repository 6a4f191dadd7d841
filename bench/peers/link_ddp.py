"""One host of bench/link.py: the training of link.yaml with DistributedDataParallel over gloo, on random images.

    link_ddp.py alone|f32|bf16 STEPS LOG RANK

Rank 0 adds a line to LOG after each step.
"""

import datetime
import json
import sys

import torch
import torch.distributed as dist
import torchvision
from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import bf16_compress_hook

IMAGES, IMAGES_PER_CLASS, SIDE, DIM = 32, 4, 64, 512


def multi_similarity(embeddings: torch.Tensor) -> torch.Tensor:
    labels = torch.arange(len(embeddings)) // IMAGES_PER_CLASS
    negative = labels[:, None] != labels
    positive = (~negative).fill_diagonal_(False)
    margins = embeddings @ embeddings.T - 0.77
    pull = ((-18 * margins).exp() * positive).sum(1).log1p() / 18
    push = ((75 * margins).exp() * negative).sum(1).log1p() / 75
    return (pull + push).mean()


def global_batch(own: torch.Tensor) -> torch.Tensor:
    """Returns the embeddings of all ranks, of which only the own ones have a gradient."""
    parts = [torch.empty_like(own) for _ in range(dist.get_world_size())]
    dist.all_gather(parts, own.detach())
    parts[dist.get_rank()] = own
    return torch.cat(parts)


def main(setting: str, steps: int, log: str, rank: int) -> None:
    torch.set_num_threads(1)
    torch.manual_seed(1)
    model = torchvision.models.resnet18(num_classes=DIM).to(memory_format=torch.channels_last)
    dist.init_process_group("gloo", "tcp://10.77.0.1:29500", datetime.timedelta(minutes=2), world_size=2, rank=rank)
    if setting != "alone":
        model = torch.nn.parallel.DistributedDataParallel(
            model, broadcast_buffers=False, init_sync=False, gradient_as_bucket_view=True
        )
    if setting == "bf16":
        model.register_comm_hook(None, bf16_compress_hook)
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-4, fused=True)
    torch.manual_seed(rank)
    batches = torch.randn(steps, IMAGES, SIDE, SIDE, 3).permute(0, 1, 4, 2, 3)
    dist.barrier()
    for images in batches:
        optimizer.zero_grad()
        embeddings = torch.nn.functional.normalize(model(images))
        loss = multi_similarity(embeddings if setting == "alone" else global_batch(embeddings))
        loss.backward()
        optimizer.step()
        if rank == 0:
            with open(log, "a") as lines:
                print(json.dumps({"loss": loss.item()}), file=lines)
    dist.barrier()
    dist.destroy_process_group()


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), sys.argv[3], int(sys.argv[4]))
