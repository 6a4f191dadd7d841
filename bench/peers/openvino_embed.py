#!/usr/bin/env python3
"""Compares metrix with OpenVINO on the same model: the latency of one query, and the throughput of `metrix embed`.

    python3 bench/peers/openvino_embed.py FOLDER [--model facebook/dinov2-small] [--precision f32] [--threads 2] [--python] [--decode]

FOLDER holds a few hundred JPEG files. metrix gets each query by HTTP and decodes its images, while OpenVINO only runs forward passes.
With --decode, OpenVINO gets the same files through Pillow.
On a processor with bf16, that is the best precision of both. Prints the medians of alternating rounds.
Needs openvino, numpy and Pillow, and with --python the installed wheel.
"""

import argparse
import base64
import contextlib
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import numpy as np
import openvino
from openvino.preprocess import PrePostProcessor
from PIL import Image, ImageOps

METRIX = os.environ.get("METRIX", str(Path(__file__).resolve().parents[2] / "bin/metrix"))
HF_HOME = os.environ.get("HF_HOME", os.path.join(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "huggingface"))
QUERIES, IMAGES, PATIENCE_SECONDS = 20, 64, 60
SHAPE = (1, 3, 224, 224)


def latency(query: Callable[[], object]) -> float:
    """Returns the median milliseconds of a query, after a warm-up."""
    query()
    times = []
    for _ in range(QUERIES):
        began = time.perf_counter()
        query()
        times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times)


@contextlib.contextmanager
def serving(flags: list[str], photo: Path) -> Iterator[Callable[[], object]]:
    """Runs `metrix serve`, and yields a function that embeds the photograph there."""
    command = [METRIX, "serve", *flags, "--listen=127.0.0.1:0"]
    body = json.dumps({"input": base64.b64encode(photo.read_bytes()).decode()}).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        try:
            addresses = (re.search(r"http://127\.0\.0\.1:\d+", line) for line in server.stdout or [])
            address = next((found[0] for found in addresses if found), None) or sys.exit("metrix serve has failed")
            request = urllib.request.Request(f"{address}/v1/embeddings", body, {"Content-Type": "application/json"})
            yield lambda: opener.open(request, timeout=PATIENCE_SECONDS).read()
        finally:
            server.terminate()


def our_throughput(flags: list[str], folder: Path, out: Path) -> float:
    """Returns the images per second of the whole command. A new cache keeps it from reading the features of a run."""
    environment = {**os.environ, "HF_HOME": HF_HOME, "XDG_CACHE_HOME": str(out.parent / "cache")}
    began = time.perf_counter()
    subprocess.run([METRIX, "embed", *flags, str(folder), f"--out={out}", "--force"], check=True, capture_output=True, env=environment)
    return len(np.load(out)) / (time.perf_counter() - began)


def rate(embed: Callable[[list[Path]], object], photos: list[Path]) -> float:
    """Returns the images per second of one call."""
    began = time.perf_counter()
    embed(photos)
    return len(photos) / (time.perf_counter() - began)


def decoded(photo: Path) -> np.ndarray:
    """Returns the bytes of a photograph's central square, at the model's size."""
    with Image.open(photo) as image:
        return np.asarray(ImageOps.fit(image, SHAPE[2:], Image.Resampling.BICUBIC).convert("RGB"))[None]


def taking_bytes(model: openvino.Model) -> openvino.Model:
    """Moves the normalisation into the model, which is faster than NumPy."""
    steps = PrePostProcessor(model)
    steps.input().tensor().set_element_type(openvino.Type.u8).set_layout(openvino.Layout("NHWC"))
    steps.input().model().set_layout(openvino.Layout("NCHW"))
    steps.input().preprocess().convert_element_type(openvino.Type.f32).mean([124, 116, 104]).scale([58, 57, 57])
    return steps.build()


def peer_throughput(model: openvino.CompiledModel, load: Callable[[Path], np.ndarray], photos: list[Path]) -> float:
    """Returns the images per second of as many parallel requests as OpenVINO prefers, after a warm-up."""
    queue = openvino.AsyncInferQueue(model)
    for images in (len(queue), IMAGES):
        began = time.perf_counter()
        for photo in photos[:images]:
            queue.start_async([load(photo)])
        queue.wait_all()
    return len(photos[:IMAGES]) / (time.perf_counter() - began)


def report(title: str, rounds: int, ours: Callable[[], float], theirs: Callable[[], float]) -> None:
    pairs = [(ours(), theirs()) for _ in range(rounds)]
    a, b = (statistics.median(side) for side in zip(*pairs))
    each = ", ".join(f"{x / y:.2f}" for x, y in pairs)
    print(f"{title}: metrix {a:.1f}, OpenVINO {b:.1f}, ratio {a / b:.2f} (rounds: {each})", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--model", default="facebook/dinov2-small")
    parser.add_argument("--precision", choices=["f32", "bf16"], default="f32")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=["latency", "throughput"])
    parser.add_argument("--python", action="store_true", help="time the Python package too")
    parser.add_argument("--decode", action="store_true", help="let OpenVINO's side decode and resize the files too")
    options = parser.parse_args()
    flags = [options.model, f"--precision={options.precision}", f"--threads={options.threads}"]
    photos = sorted(options.folder.rglob("*.jpg"))[: 2 * IMAGES]
    if not photos:
        sys.exit(f"{options.folder} has no .jpg file")
    photo, noise = photos[0], np.random.default_rng(0).standard_normal(SHAPE, np.float32)

    def load(photo: Path) -> np.ndarray:
        return decoded(photo) if options.decode else noise

    with tempfile.TemporaryDirectory() as work:
        onnx = f"{work}/model.onnx"
        subprocess.run([METRIX, "export", options.model, "--format=onnx", f"--out={onnx}"], check=True, capture_output=True)

        def compiled(hint: str) -> openvino.CompiledModel:
            core = openvino.Core()
            model = core.read_model(onnx)
            model.reshape(list(SHAPE))
            config = {"PERFORMANCE_HINT": hint, "INFERENCE_PRECISION_HINT": options.precision}
            config |= {"INFERENCE_NUM_THREADS": options.threads, "ENABLE_HYPER_THREADING": True}
            return core.compile_model(taking_bytes(model) if options.decode else model, "CPU", config)

        if options.only != "throughput":
            request = compiled("LATENCY").create_infer_request()
            with serving(flags, photo) as query:
                report("one query, ms", options.rounds, lambda: latency(query), lambda: latency(lambda: request.infer([load(photo)])))
        if options.only != "latency":
            model, out = compiled("THROUGHPUT"), Path(work) / "vectors.npy"
            report("images/s", options.rounds, lambda: our_throughput(flags, options.folder, out), lambda: peer_throughput(model, load, photos))
        if options.python:
            import metrixml

            request, model = compiled("LATENCY").create_infer_request(), compiled("THROUGHPUT")
            with metrixml.load(options.model, threads=options.threads, precision=options.precision, progress=False) as ours:
                report("Python, one query, ms", options.rounds, lambda: latency(lambda: ours.embed([photo])), lambda: latency(lambda: request.infer([load(photo)])))
                report("Python, images/s", options.rounds, lambda: rate(ours.embed, photos), lambda: peer_throughput(model, load, photos))


if __name__ == "__main__":
    main()
