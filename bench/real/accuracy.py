"""Compares the accuracy of `metrix train finetune` with its defaults, and of a tuned script with timm and pytorch-metric-learning.

    python bench/real/accuracy.py TABLES OUT [--backbones resnet18 dinov2]

TABLES has cars.csv, market.csv and grocery.csv, from `small_tables.py --train 800 --test 1000`. Run it in the checkout, after
`make build`, on Linux. Its Python needs torch, timm and pytorch-metric-learning, and PyTorch gets tcmalloc.

The peer's rate and then its loss are chosen on Cars196 and Market-1501. Both programs are then tested on Grocery Store.
The scores of each finished run stay in OUT/scores.json, so a repeated command continues. bench/real/accuracy has those of the manual.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import mean

from paired import METRIX

PEER = Path(__file__).parent.parent / "peers" / "finetune_pml.py"
ALLOCATOR = {"LD_PRELOAD": "libtcmalloc_minimal.so.4", "THP_MEM_ALLOC_ENABLE": "1"}
CHOSEN_ON, TESTED_ON, PATIENCE_SECONDS = ("cars", "market"), "grocery", 7200

Curve = list[dict[str, float]]  # evaluations: step, recall, map_at_r and perhaps seconds; the peer marks its last as whitened


@dataclass(frozen=True)
class Backbone:
    title: str
    pretrained: str
    pixels: int
    rates: tuple[str, ...]  # that the peer tries


BACKBONES = {
    "resnet18": Backbone("ResNet-18", "timm/resnet18.a1_in1k", 64, ("3e-4", "1e-3")),
    "dinov2": Backbone("DINOv2 ViT-S/14", "facebook/dinov2-small", 56, ("3e-6", "1e-5", "3e-5")),
}


@dataclass(frozen=True)
class Peer:
    loss: str
    rate: str
    batchnorm: str = "frozen"


class Bench:
    def __init__(self, tables: Path, out: Path) -> None:
        self.tables, self.out, self.file = tables, out, out / "scores.json"
        out.mkdir(parents=True, exist_ok=True)
        self.curves: dict[str, Curve] = json.loads(self.file.read_text()) if self.file.is_file() else {}

    def once(self, name: str, train: Callable[[], Curve]) -> Curve:
        """Returns the curve of a run, and trains it unless that is done."""
        if name not in self.curves:
            print("training", name, file=sys.stderr)
            self.curves[name] = train()
            lines = [f"{json.dumps(key)}: {json.dumps(curve)}" for key, curve in sorted(self.curves.items())]
            draft = self.file.with_suffix(".new")
            draft.write_text("{\n" + ",\n".join(lines) + "\n}\n")
            draft.replace(self.file)
        return self.curves[name]

    def timm_name(self, backbone: Backbone) -> str:
        """Converts a model of transformers, so that both programs start from the same weights."""
        if backbone.pretrained.startswith("timm/"):
            return backbone.pretrained.removeprefix("timm/")
        folder = self.out / "timm"
        export = [METRIX, "export", backbone.pretrained, "--format=huggingface", f"--out={folder}", "--force"]
        subprocess.run(export, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
        return f"local-dir:{folder}"

    def peer(self, name: str, data: str, p: Peer) -> Curve:
        def train() -> Curve:
            backbone = BACKBONES[name]
            return run_peer([str(self.tables / f"{data}.csv"), self.timm_name(backbone), str(backbone.pixels), p.loss, p.rate, p.batchnorm])

        return self.once(f"peer {name} {data} {p.loss} {p.rate} {p.batchnorm}", train)

    def folder(self, run: str) -> Path:
        return self.out / "runs" / re.sub(r"[^\w.=-]+", "_", run)

    def command(self, name: str, data: str, out: Path) -> list[str]:
        overrides = [f"model.pretrained={BACKBONES[name].pretrained}", f"data.size={BACKBONES[name].pixels}", "train.eval_every_epochs=0"]
        return [METRIX, "train", "finetune", f"--data={self.tables / f'{data}.csv'}", f"--out={out}", *(f"--set={s}" for s in overrides)]

    def trained(self, name: str, data: str, out: Path) -> Path:
        """Trains a run into a folder, unless it has finished there."""
        if not (out / "result.json").is_file():
            shutil.rmtree(out, ignore_errors=True)
            command = self.command(name, data, out)
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
        return out

    def ours(self, name: str, data: str) -> Curve:
        run = f"metrix {name} {data}"
        return self.once(run, lambda: evaluations(self.trained(name, data, self.folder(run)) / "steps.jsonl"))


def run_peer(arguments: list[str]) -> Curve:
    lines = subprocess.check_output([sys.executable, str(PEER), *arguments], env=os.environ | ALLOCATOR, timeout=PATIENCE_SECONDS)
    return [json.loads(line) for line in lines.splitlines()]


def evaluations(log: Path) -> Curve:
    lines = log.read_text().split("\n")[:-1] if log.is_file() else []
    found = [json.loads(line)["evaluation"] for line in lines if '"evaluation"' in line]
    return [{"step": e["step"], "recall": e["metrics"]["recall"][0]["value"], "map_at_r": e["metrics"]["map_at_r"]} for e in found]


def row(*cells: object) -> None:
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def percent(point: dict[str, float]) -> list[str]:
    return [f"{100 * point[key]:.1f}" for key in ("recall", "map_at_r")]


def peer_heads(curve: Curve) -> dict[str, dict[str, float]]:
    """Returns the last evaluation of each head. Some recorded runs lack the whitened one."""
    return {"whitened" if point.get("whitened") else "trained": point for point in curve}


def our_heads(curve: Curve) -> dict[str, dict[str, float]]:
    return {"trained": curve[-2], "whitened": curve[-1]}


def tune(bench: Bench, name: str) -> Peer:
    """Searches the peer's settings one after the other, by the mean R@1 of its trained head."""
    scores: dict[Peer, float] = {}

    def best(candidates: list[Peer]) -> Peer:
        for p in candidates:
            last = [peer_heads(bench.peer(name, data, p))["trained"] for data in CHOSEN_ON]
            scores[p] = mean(point["recall"] for point in last)
            row(BACKBONES[name].title, "PyTorch", p.loss, p.rate, p.batchnorm, *(cell for point in last for cell in percent(point)))
        return max(scores, key=scores.__getitem__)

    chosen = best([Peer("supcon", rate) for rate in BACKBONES[name].rates])
    others = [Peer("multi_similarity", chosen.rate)]
    if name == "resnet18":
        others.append(Peer("supcon", "1e-3", "live"))
    return best(others)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--backbones", nargs="+", choices=BACKBONES, default=list(BACKBONES))
    options = parser.parse_args()
    bench = Bench(options.tables, options.out)

    row("backbone", "program", "loss", "backbone's rate", "batch norm", *(f"{data}, {score}" for data in CHOSEN_ON for score in ("R@1", "MAP@R")))
    peers = {name: tune(bench, name) for name in options.backbones}

    print()
    datasets = (*CHOSEN_ON, TESTED_ON)
    row("backbone", "head", "program", *(f"{data}, R@1" for data in datasets))
    for name in options.backbones:
        programs = {
            "metrix": [our_heads(bench.ours(name, data)) for data in datasets],
            "PyTorch": [peer_heads(bench.peer(name, data, peers[name])) for data in datasets],
        }
        for head in ("trained", "whitened"):
            for program, runs in programs.items():
                row(BACKBONES[name].title, head, program, *(percent(run[head])[0] if head in run else "" for run in runs))


if __name__ == "__main__":
    main()
