"""Fine-tunes a model at 32 pixels with every loss at its defaults, and prints the Recall@1 of unseen classes.

    python3 bench/real/losses.py OUT TABLE... [--model NAME] [--losses NAME...] [--set KEY=VALUE]

Each TABLE is from small_tables.py. Run it in the checkout, after `make build`. The scores of each finished run stay in
OUT/scores.json, so a repeated command continues. bench/real/losses has those of the manual.
"""

import argparse
import json
import subprocess
import tempfile
from functools import partial
from pathlib import Path

from accuracy import PATIENCE_SECONDS, Bench, Curve, evaluations, our_heads, percent, row
from paired import METRIX

SCHEMA = Path(__file__).parents[2] / "docs" / "recipe.schema.json"
SETTINGS = ["data.size=32", "train.eval_every_epochs=0", "batch.shards=1", "engine.threads=1"]


def all_losses() -> list[str]:
    return json.loads(SCHEMA.read_text())["properties"]["loss"]["properties"]["form"]["enum"]


def train(table: Path, settings: list[str]) -> Curve:
    with tempfile.TemporaryDirectory() as folder:
        run = Path(folder) / "run"
        overrides = [f"--set={setting}" for setting in SETTINGS + settings]
        command = [METRIX, "train", "finetune", f"--data={table}", f"--out={run}", *overrides]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_SECONDS)
        return evaluations(run / "steps.jsonl")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("out", type=Path)
    parser.add_argument("tables", type=Path, nargs="+")
    parser.add_argument("--model", default="timm/resnet18.a1_in1k")
    parser.add_argument("--losses", nargs="+", default=all_losses())
    parser.add_argument("--set", action="append", default=[], help="a further override for all runs")
    options = parser.parse_args()
    bench = Bench(options.tables[0].parent, options.out)

    row("loss", *(f"{table.stem}, {head}" for table in options.tables for head in ("pretrained", "trained", "whitened")))
    for loss in options.losses:
        settings = [f"model.pretrained={options.model}", f"loss.form={loss}", *options.set]
        points = []
        for table in options.tables:
            curve = bench.once(" ".join([table.stem, *settings]), partial(train, table, settings))
            points += [curve[0], *our_heads(curve).values()]
        row(f"`{loss}`", *(percent(point)[0] for point in points))


if __name__ == "__main__":
    main()
