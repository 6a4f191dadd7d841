"""Runs the Python of the export guide, and prints as JSON how far the embeddings of each block are from those of metrix.

usage: export_guide.py PAGE [FOLDER SECTIONS]...

A folder has the files that the page names, and want.npy. SECTIONS are the first words of the headings whose code applies to its model.
The blocks of the model card follow those of the section on timm.
"""

import json
import os
import re
import sys
from pathlib import Path
from typing import Any

import numpy


def blocks_of(text: str) -> list[str]:
    return re.findall(r"```python\n(.*?)```", text, re.DOTALL)


def difference(block: str, names: dict[str, Any], result: str) -> float:
    exec(block, names)  # noqa: S102 (the code of the guide is what is tested)
    got, want = numpy.asarray(names.pop(result)), numpy.load("want.npy")
    assert got.shape == want.shape, (got.shape, want.shape)
    return float(abs(got - want).max())


def follow(page: str, sections: list[str]) -> dict[str, list[float]]:
    """Runs the blocks of some sections in the current folder, as a reader does in one interpreter."""
    names: dict[str, Any] = {}
    found = {}
    for section in page.split("\n## ")[1:]:
        title = section.split()[0].rstrip(",")
        if title in sections:
            found[title] = [difference(block, names, "embeddings") for block in blocks_of(section)]
    if "timm" in sections:
        of_card = {"path": "photos-model", "image": names["image"]}
        found["timm"] += [difference(block, of_card, "embedding") for block in blocks_of(Path("photos-model/README.md").read_text())]
    return found


if __name__ == "__main__":
    guide = Path(sys.argv[1]).read_text()
    results = []
    for folder, applicable in zip(sys.argv[2::2], sys.argv[3::2]):
        os.chdir(folder)
        results.append(follow(guide, applicable.split()))
    print(json.dumps(results))
