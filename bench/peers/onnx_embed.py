#!/usr/bin/env python3
"""Compares the throughput of `metrix embed`, with loading and decoding, with onnxruntime's on the same model, without.

    python3 bench/peers/onnx_embed.py FOLDER [ROUNDS]

FOLDER holds a few hundred photographs. Both use DINOv2 ViT-S/14, f32 and two threads. Needs onnxruntime and numpy.
"""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import numpy as np
import onnxruntime

METRIX = os.environ.get("METRIX", str(Path(__file__).resolve().parents[2] / "bin/metrix"))
HF_HOME = os.environ.get("HF_HOME", os.path.join(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "huggingface"))
MODEL = "facebook/dinov2-small"
THREADS = 2


def metrix(folder: str, work: Path) -> float:
    """Returns the images per second of the whole command. A new cache keeps it from reading the features of a run."""
    out = work / "vectors.npy"
    command = [METRIX, "embed", MODEL, folder, f"--out={out}", "--force", "--precision=f32", f"--threads={THREADS}"]
    environment = {**os.environ, "HF_HOME": HF_HOME, "XDG_CACHE_HOME": str(work / "cache")}
    began = time.monotonic()
    subprocess.run(command, check=True, capture_output=True, env=environment)
    return len(np.load(out)) / (time.monotonic() - began)


def peer(session: onnxruntime.InferenceSession, batch: int, images: int = 64) -> float:
    """Returns the images per second of forward passes alone, after a warm-up."""
    feed = {session.get_inputs()[0].name: np.random.default_rng(0).standard_normal((batch, 3, 224, 224), np.float32)}
    session.run(None, feed)
    began = time.monotonic()
    for _ in range(images // batch):
        session.run(None, feed)
    return images / (time.monotonic() - began)


def main(folder: str, rounds: str = "2") -> None:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = THREADS
    ours, theirs = [], []
    with tempfile.TemporaryDirectory() as work:
        model = f"{work}/model.onnx"
        subprocess.run([METRIX, "export", MODEL, "--format=onnx", f"--out={model}"], check=True, capture_output=True)
        session = onnxruntime.InferenceSession(model, options)
        for _ in range(int(rounds)):
            ours.append(metrix(folder, Path(work)))
            theirs.append(max(peer(session, batch) for batch in (1, 8)))
            print(f"metrix {ours[-1]:.2f} images/s, onnxruntime {theirs[-1]:.2f} images/s", flush=True)
    print(f"ratio of the best rounds: {max(ours) / max(theirs):.2f}")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
