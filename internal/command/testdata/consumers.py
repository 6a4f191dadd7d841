"""Prints as JSON the embeddings that the Python package and the export guide's ONNX example give a run's images.

usage: consumers.py CHECKOUT PROGRAMS IMAGE..., in a folder with run, index.npy and photos.onnx
"""

import importlib
import json
import re
import shutil
import sys
from pathlib import Path
from typing import Any


def by_package(checkout: Path, programs: Path, images: list[str]) -> dict[str, list[float]]:
    sys.path.insert(0, str(checkout / "deploy/wheel"))
    vars(importlib.import_module("metrixml._process"))["BIN"] = programs
    with importlib.import_module("metrixml").load("run") as model:
        before = model.embed(images).ravel().tolist()
        model.search(images[0], "index.npy")
        return {"package": before, "package after a search": model.embed(images).ravel().tolist()}


def by_onnx(checkout: Path, images: list[str]) -> list[float]:
    example = re.findall(r"```python\n(.*?)```", (checkout / "docs/guides/export.md").read_text(), re.DOTALL)[0]
    values = []
    for image in images:
        shutil.copy(image, "shoe.jpg")
        names: dict[str, Any] = {}
        exec(example, names)  # noqa: S102 (the code of the guide is what is tested)
        values += names["embeddings"][0].tolist()
    return values


if __name__ == "__main__":
    root, files = Path(sys.argv[1]), sys.argv[3:]
    print(json.dumps({**by_package(root, Path(sys.argv[2]), files), "onnx": by_onnx(root, files)}))
