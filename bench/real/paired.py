"""Reads paired differences between finished runs from `metrix compare`, for the scripts of this folder."""

import json
import os
import subprocess
from pathlib import Path

METRIX = os.environ.get("METRIX", "bin/metrix")


def paired_cells(*folders: Path) -> list[str]:
    """Returns the differences of the test R@1 and MAP@R in percent, each followed by its standard error.

    The folders are the runs of two settings, the baseline's first. Runs that differ only in their seed are averaged.
    """
    row = json.loads(subprocess.check_output([METRIX, "compare", "--json", *folders], timeout=3600))["rows"][1]
    d = row.get("test_difference") or row["difference"]
    return [
        text
        for metric in ("recall_at_1", "map_at_r")
        for text in (f"{100 * d[metric]:+.1f}", f"{100 * d[metric + '_standard_error']:.1f}")
    ]
