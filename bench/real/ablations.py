"""Measures what the defaults of `metrix train finetune` gain, and what other settings would, with paired standard errors.

    python bench/real/ablations.py TABLES OUT [--trunks resnet18 dinov2]

TABLES and OUT are those of accuracy.py, whose runs and scores it shares. It trains on Cars196 and Market-1501, never on Grocery Store.
Its Python needs numpy and safetensors.
"""

import argparse
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

from accuracy import CHOSEN_ON, METRIX, PATIENCE_SECONDS, TRUNKS, Bench, Curve, row

Settings = tuple[str, ...]
NO_UPDATE = ["train.steps=1", "optimizer.lr=1e-12"]  # a run that only scores its initial weights, or their whitening
DIFFERENCES = ("recall_at_1", "recall_at_1_standard_error", "map_at_r", "map_at_r_standard_error")


@dataclass(frozen=True)
class Interpolated:
    """A mean of the pretrained weights and of those that the defaults have trained, before the last step's whitening."""

    trained: float  # the share of the second
    whitened: bool


Model = Settings | Interpolated
DEFAULTS: Settings = ()
TRAINED_HEAD = Interpolated(1, False)
WHITENED_ONCE, UNWHITENED = ("model.search=whitening",), ("model.search=none",)
MULTI_SIMILARITY = ("loss.form=multi_similarity", *UNWHITENED)
ALIASED = ("model.pos_embed_interpolation=plain",)

# Each ablation has a title, a model and its baseline.
FOR_BOTH: list[tuple[str, Model, Model]] = [
    ("crops of at least 70 %", ("data.augment.scale=[0.7,1]",), DEFAULTS),
    ("whitening after fine-tuning", DEFAULTS, TRAINED_HEAD),
    ("interpolation", Interpolated(0.5, False), TRAINED_HEAD),
    ("interpolation, then whitening", Interpolated(0.5, True), DEFAULTS),
    ("whitening without fine-tuning", Interpolated(0, True), DEFAULTS),
]
ABLATIONS: dict[str, list[tuple[str, Model, Model]]] = {
    "resnet18": [
        ("SupCon", UNWHITENED, MULTI_SIMILARITY),
        ("whitening as the initial head", WHITENED_ONCE, UNWHITENED),
        ("live batch norm", (*MULTI_SIMILARITY, "model.batchnorm=live"), MULTI_SIMILARITY),
        ("layer-wise decay", ("optimizer.layer_decay=0.75",), DEFAULTS),
        *FOR_BOTH,
    ],
    "dinov2": [
        ("SupCon and the initial whitening", (*WHITENED_ONCE, *ALIASED), (*MULTI_SIMILARITY, *ALIASED)),
        ("antialiased position embeddings", WHITENED_ONCE, (*WHITENED_ONCE, *ALIASED)),
        ("layer-wise decay from 3e-5", ("optimizer.layer_decay=0.75", "optimizer.trunk_lr_scale=0.03"), DEFAULTS),
        *FOR_BOTH,
    ],
}


def run_name(trunk: str, data: str, model: Model) -> str:
    words = [f"trained={model.trained} whitened={model.whitened}"] if isinstance(model, Interpolated) else model
    return " ".join(["metrix", trunk, data, *words])


def finished(bench: Bench, trunk: str, data: str, model: Model) -> Path:
    """Returns the folder of a run whose last evaluation is of a model."""
    out = bench.folder(run_name(trunk, data, model))
    if not isinstance(model, Interpolated):
        return bench.trained(trunk, data, out, list(model))
    if (out / "result.json").is_file():
        return out
    pretrained = finished(bench, trunk, data, (*NO_UPDATE, *UNWHITENED))
    fine_tuned = finished(bench, trunk, data, DEFAULTS)
    weights = out.with_name(out.name + ".safetensors")
    interpolate(model, checkpoints(pretrained)[-1], checkpoints(fine_tuned)[-2], weights)
    settings = [f"model.pretrained={weights}", "model.parent=", *(WHITENED_ONCE if model.whitened else ())]
    bench.trained(trunk, data, out, settings, recipe=str(pretrained / "recipe.yaml"))
    weights.unlink()
    return out


def checkpoints(run: Path) -> list[Path]:
    return sorted(run.glob("checkpoints/step-*/model.safetensors"))


def interpolate(model: Interpolated, pretrained: Path, fine_tuned: Path, out: Path) -> None:
    from safetensors.numpy import load_file, save_file

    before, after = load_file(pretrained), load_file(fine_tuned)
    mean = {name: (1 - model.trained) * before[name] + model.trained * after[name] for name in before}
    if model.whitened:  # only an untrained head is whitened
        mean["embedding.weight"].fill(0)
        mean["embedding.bias"].fill(0)
    save_file(mean, out)


def difference(bench: Bench, trunk: str, data: str, model: Model, baseline: Model) -> dict[str, float]:
    def compare() -> Curve:
        runs = [str(finished(bench, trunk, data, m)) for m in (baseline, model)]
        report = subprocess.check_output([METRIX, "compare", "--json", *runs], timeout=PATIENCE_SECONDS)
        paired = json.loads(report)["rows"][1]["difference"]
        return [{key: paired[key] for key in DIFFERENCES}]

    return bench.once(f"{run_name(trunk, data, model)} minus {run_name(trunk, data, baseline)}", compare)[0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tables", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--trunks", nargs="+", choices=TRUNKS, default=list(TRUNKS))
    options = parser.parse_args()
    bench = Bench(options.tables, options.out)
    row("trunk", "change", *(f"{data}, {title}" for data in CHOSEN_ON for title in ("ΔR@1", "SE", "ΔMAP@R", "SE")))
    for trunk in options.trunks:
        for title, model, baseline in ABLATIONS[trunk]:
            found = [difference(bench, trunk, data, model, baseline) for data in CHOSEN_ON]
            cells = [format(100 * d[key], ".1f" if key.endswith("error") else "+.1f") for d in found for key in DIFFERENCES]
            row(TRUNKS[trunk].title, title, *cells)


if __name__ == "__main__":
    main()
