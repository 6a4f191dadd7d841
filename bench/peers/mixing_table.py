#!/usr/bin/env python3
"""Prints the results that bench/mixing.sh has kept: Recall@1 / MAP@R without mixing, and what each other run with the same
images and seed changes, as mean and standard error.

    python3 bench/peers/mixing_table.py bench/out/mixing/*-icons-*.json
"""

import json
import statistics
import sys
from collections import defaultdict
from pathlib import Path

Scores = tuple[float, float]


def scores(evaluation: dict) -> Scores:
    metrics = evaluation["metrics"]
    return 100 * metrics["recall"][0]["value"], 100 * metrics["map_at_r"]


def change(values: list[float]) -> str:
    error = f" ± {statistics.stdev(values) / len(values) ** 0.5:.1f}" if len(values) > 1 else ""
    return f"{statistics.mean(values):+.1f}{error}"


def main() -> None:
    rows: dict[str, dict[str, dict[tuple[str, ...], Scores]]] = defaultdict(lambda: defaultdict(dict))
    for file in map(Path, sys.argv[1:]):
        network, *images, loss, column, seed = file.stem.split("-")
        result, row = json.loads(file.read_text()), rows[f"{network}, {loss}"]
        row[column][(*images, seed)] = scores(result["final"])
        row["untouched"][(*images, seed)] = scores(result["untrained"])
    for name, row in sorted(rows.items()):
        plain = row.pop("none")
        print(f"{name}:", " / ".join(f"{statistics.mean(values):.1f}" for values in zip(*plain.values())))
        for column, runs in sorted(row.items()):
            changes = (change([run[i] - plain[key][i] for key, run in runs.items()]) for i in (0, 1))
            print(f"  {column:10}{' / '.join(changes):30}{len(runs)} seeds")


if __name__ == "__main__":
    main()
