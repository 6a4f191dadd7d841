"""Runs the Python of exported model cards on the images that metrix has embedded, and prints the largest differences as JSON.

usage: model_card.py FOLDER..., where FOLDER.npy has the embeddings of metrix, and FOLDER.txt their images, one a line
"""

import copy
import json
import pickle
import re
import sys
from pathlib import Path
from typing import Any

import numpy
import timm
import torch
from PIL import Image
from sentence_transformers import SentenceTransformer
from transformers import AutoModel, AutoModelForImageClassification


def require_code(folder: str) -> None:
    """Fails if a loader takes a folder without its model code. No such code may have run yet."""
    for load in (
        lambda: timm.create_model(f"local-dir:{folder}", pretrained=True),
        lambda: AutoModel.from_pretrained(folder),
        lambda: AutoModelForImageClassification.from_pretrained(folder, trust_remote_code=False),
        lambda: SentenceTransformer(folder),
    ):
        try:
            load()
        except (RuntimeError, ImportError, ValueError):
            continue
        sys.exit(f"{folder} loads without its code")


def differences(folder: str) -> list[float]:
    """Returns that of each block of code: transformers, timm, then sentence-transformers."""
    blocks = re.findall(r"```python\n(.*?)```", Path(folder, "README.md").read_text(), re.DOTALL)
    largest = [0.0] * len(blocks)
    for file, want in zip(Path(folder + ".txt").read_text().splitlines(), numpy.load(folder + ".npy"), strict=True):
        names: dict[str, Any] = {"path": folder, "image": Image.open(file).convert("RGB")}
        for i, block in enumerate(blocks):
            exec(block, names)  # noqa: S102 (the code of the card is what is tested)
            largest[i] = max(largest[i], float(abs(names.pop("embedding")[0].numpy() - want).max()))
    return largest


def check_copies(folder: str) -> None:
    """Fails unless copies of a model with inner blocks use their own head, and hidden states leave its embeddings alone."""
    pixels = torch.rand(2, *json.loads(Path(folder, "config.json").read_text())["pretrained_cfg"]["input_size"])
    wrapper = AutoModelForImageClassification.from_pretrained(folder, trust_remote_code=True).eval()
    model = wrapper.timm_model
    want = model(pixels)
    detailed = wrapper(pixels, output_hidden_states=True)
    assert torch.equal(detailed.logits, want) and len(detailed.hidden_states) > 1
    # The last is what DataParallel makes for each GPU.
    for other in (copy.deepcopy(model), pickle.loads(pickle.dumps(model)), model._replicate_for_data_parallel()):
        for name, parameter in model.named_parameters(recurse=False):
            setattr(other, name, parameter)
        assert torch.equal(other(pixels), want)
        other.embedding_head = torch.nn.Identity()
        assert torch.equal(other(pixels), model.forward_features(pixels))


if __name__ == "__main__":
    with_code = [name for name in sys.argv[1:] if Path(name, "inner_blocks.py").exists()]
    for name in with_code:
        require_code(name)
    for name in with_code:  # before timm's card runs the code as a script, which pickle cannot import
        check_copies(name)
    print(json.dumps({folder: differences(folder) for folder in sys.argv[1:]}))
