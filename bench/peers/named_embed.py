#!/usr/bin/env python3
"""Compares the embeddings of published networks with what timm and transformers make of the same pictures.

    python3 -m venv ~/hub && ~/hub/bin/pip install torch torchvision timm transformers
    metrix embed facebook/dinov2-small photos --out photos.npy --precision f32
    ~/hub/bin/python bench/peers/named_embed.py facebook/dinov2-small photos photos.npy

Each package prepares the pictures itself, as its files say. Prints the largest differences of a value of an embedding and
of a cosine between two pictures.
"""

import json
import pathlib
import sys

import numpy as np
import timm
import torch
import transformers
from PIL import Image
from torch.nn.functional import normalize

BATCH = 16


def timm_features(name: str, pictures: list[Image.Image]) -> torch.Tensor:
    """The pooled features of timm's network, with the pictures as its own transform prepares them."""
    net = timm.create_model(f"hf_hub:{name}", pretrained=True, num_classes=0).eval()
    transform = timm.data.create_transform(**timm.data.resolve_model_data_config(net), is_training=False)
    return torch.cat([net(torch.stack([transform(p) for p in part])) for part in batches(pictures)])


def transformers_features(name: str, pictures: list[Image.Image], backend: str) -> torch.Tensor:
    """The features that the makers of transformers' network take."""
    net = transformers.AutoModel.from_pretrained(name).eval()
    processor = transformers.AutoImageProcessor.from_pretrained(name, backend=backend)
    out: list[torch.Tensor] = []
    for part in batches(pictures):
        x = processor(part, return_tensors="pt")
        if hasattr(net, "get_image_features"):  # beside an encoder of texts
            out.append(net.get_image_features(**x).pooler_output)
            continue
        y = net(**x)  # the files of ViT hold no weights for a pooler
        out.append(y.last_hidden_state[:, 0] if net.config.model_type == "vit" else y.pooler_output.flatten(1))
    return torch.cat(out)


def batches(pictures: list[Image.Image]) -> list[list[Image.Image]]:
    return [pictures[i : i + BATCH] for i in range(0, len(pictures), BATCH)]


def main(name: str, folder: str, embeddings: str) -> None:
    with open(embeddings, "rb") as f:
        ours, about = torch.from_numpy(np.load(f)), json.loads(np.load(f).tobytes())
    pictures = [Image.open(pathlib.Path(folder) / path).convert("RGB") for path in about["paths"]]
    with torch.no_grad():
        if name.startswith("timm/"):
            peers = {"timm": timm_features(name, pictures)}
        else:
            peers = {f"transformers, {b}": transformers_features(name, pictures, b) for b in ("pil", "torchvision")}
    for peer, features in peers.items():
        theirs = normalize(features)
        value = (ours - theirs).abs().max().item()
        cosine = (ours @ ours.T - theirs @ theirs.T).abs().max().item()
        print(f"{name}: {len(pictures)} pictures, {peer}: values differ by at most {value:.1e}, cosines by {cosine:.1e}")


if __name__ == "__main__":
    main(*sys.argv[1:])
