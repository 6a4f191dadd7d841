"""Measures what an embedding of 128 dimensions loses against the full size, with both default recipes and paired standard errors.

    python bench/real/sizes.py OUT TABLE... [--recipes features finetune]

Each TABLE has a test split of new classes, as those of small_tables.py and products_prepare.py do. Finished runs in OUT are kept.
"""

import argparse
import json
import subprocess
from pathlib import Path

from accuracy import METRIX, PATIENCE_SECONDS, row
from paired import paired_cells

SHORT = 128
SETTINGS = {
    "features": ["data.size=84", "loss.form=multi_similarity", "batch.classes=16", "batch.images=4"],
    "finetune": ["model.pretrained=timm/resnet18.a1_in1k", "data.size=48", "batch.images=4", "train.epochs=4", "train.eval_every_epochs=0"],
}


def train(recipe: str, table: Path, out: Path, settings: list[str]) -> dict[str, float]:
    """Returns the test scores of the last step."""
    if not (out / "result.json").is_file():
        overrides = [f"--set={setting}" for setting in [*SETTINGS[recipe], *settings]]
        resume = ["--resume"] if out.is_dir() else []
        command = [METRIX, "train", recipe, f"--data={table}", f"--out={out}", *overrides, *resume]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
    metrics = json.loads((out / "result.json").read_text())["final"]["metrics"]
    return {"recall": metrics["recall"][0]["value"], "map_at_r": metrics["map_at_r"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("out", type=Path)
    parser.add_argument("tables", type=Path, nargs="+")
    parser.add_argument("--recipes", nargs="+", choices=SETTINGS, default=list(SETTINGS))
    options = parser.parse_args()
    row("recipe", "data", "R@1, full size", f"R@1, {SHORT}", "ΔR@1", "SE", "ΔMAP@R", "SE")
    for recipe in options.recipes:
        for table in options.tables:
            full, short = (options.out / f"{recipe}-{table.stem}-{size}" for size in ("full", SHORT))
            scores = train(recipe, table, full, []), train(recipe, table, short, [f"model.dim={SHORT}"])
            row(recipe, table.stem, *(f"{100 * score['recall']:.1f}" for score in scores), *paired_cells(full, short))


if __name__ == "__main__":
    main()
