"""Compares the CPU time of metrixml's embed with that of metrix embed, including loading the model, and their bits.

usage: python_embed.py MODEL FOLDER, with the wheel installed
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import metrixml
import numpy


def cpu_seconds() -> float:
    """Returns those of this process and of its children that have ended."""
    return sum(os.times()[:4])


def compare(source: str, folder: str, out: Path) -> None:
    start = cpu_seconds()
    command = [sys.executable, "-m", "metrixml", "embed", source, folder, f"--out={out}"]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    middle = cpu_seconds()
    with out.open("rb") as file:
        want = numpy.load(file)
        files = [Path(folder, path) for path in json.loads(numpy.load(file).tobytes())["paths"]]
    with metrixml.load(source) as model:
        got = model.embed(files)
    print(f"{len(files)} images: command {middle - start:.1f} s, Python {cpu_seconds() - middle:.1f} s")
    print("bitwise identical:", got.tobytes() == want.tobytes())


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        compare(sys.argv[1], sys.argv[2], Path(temporary, "index.npy"))
