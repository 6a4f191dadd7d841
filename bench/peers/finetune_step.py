"""Times PyTorch's fine-tuning steps with timm and pytorch-metric-learning, for bench/real/speed.py.

    python bench/peers/finetune_step.py ARCHITECTURE PIXELS STEPS THREADS [--compile] [--autocast]

The step is that of the recipe `finetune`, except for the loss: 16 classes of 4 images, frozen batch norm, a linear head, multi-similarity and AdamW.
PyTorch gets channels last and the fused optimizer, and loads no images.
It prints an empty line when it has warmed up. For each line of its input, it then times STEPS steps, and prints images/s, images per CPU second and peak MiB.
"""

import argparse
import resource
import sys
import time

import timm
import torch
from pytorch_metric_learning.losses import MultiSimilarityLoss

CLASSES, IMAGES, WARM_STEPS = 16, 4, 2


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("architecture")
    for number in ("pixels", "steps", "threads"):
        parser.add_argument(number, type=int)
    parser.add_argument("--compile", action="store_true")
    parser.add_argument("--autocast", action="store_true", help="compute the model in bf16")
    options = parser.parse_args()
    torch.set_num_threads(options.threads)
    size = {"img_size": options.pixels} if options.architecture.startswith("vit") else {}
    backbone = timm.create_model(options.architecture, num_classes=0, **size)
    model = torch.nn.Sequential(backbone, torch.nn.Linear(backbone.num_features, backbone.num_features))
    model = model.eval().to(memory_format=torch.channels_last)
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5, fused=True)
    forward = torch.compile(model) if options.compile else model
    loss = MultiSimilarityLoss()
    batch = CLASSES * IMAGES
    x = torch.randn(batch, 3, options.pixels, options.pixels).to(memory_format=torch.channels_last)
    labels = torch.arange(batch) // IMAGES

    def train(steps: int) -> None:
        for _ in range(steps):
            optimizer.zero_grad()
            with torch.autocast("cpu", torch.bfloat16, enabled=options.autocast):
                embeddings = forward(x)
            loss(embeddings.float(), labels).backward()
            optimizer.step()

    train(WARM_STEPS)
    print(flush=True)
    images = batch * options.steps
    for _ in sys.stdin:
        wall, cpu = time.perf_counter(), time.process_time()
        train(options.steps)
        wall, cpu = time.perf_counter() - wall, time.process_time() - cpu
        print(images / wall, images / cpu, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024, flush=True)


if __name__ == "__main__":
    main()
