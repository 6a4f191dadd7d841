"""Time and memory of feature mixup with all negatives, against no mixup: ResNet-50 at 224 pixels, a batch of 100, two threads.

    python3 bench/large/allnegatives.py WORK [STEPS] [KEY=VALUE ...]

It runs cars/contrastive_metrix_feature, whose loss and 20 shards cost most, on generated images. A step's time is the
mean of the run.
"""

import json
import shutil
import sys
from pathlib import Path

from measure import METRIX, run


def main() -> None:
    work, steps = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else 6
    work.mkdir(parents=True, exist_ok=True)
    settings = ["model.pretrained=", "model.batchnorm=frozen", "schedule.head_only_epochs=0", "engine.threads=2"]
    settings += ["data.layout=auto", "data.synth.classes=20", "data.synth.test_classes=2", f"train.steps={steps}"]
    print("| mixup | step, s | CPU time of the run, s | peak memory, MiB |\n|---|---|---|---|")
    for level in "none", "feature":
        out = work / level
        shutil.rmtree(out, ignore_errors=True)
        flags = [f"--set={s}" for s in [*settings, f"mix.level={level}", *sys.argv[3:]]]
        cost = run(work / f"{level}.log", METRIX, "train", "cars/contrastive_metrix_feature", "--out", out, *flags)
        seconds = json.loads((out / "result.json").read_text())["train_seconds"] / steps
        print(f"| {level} | {seconds:.2f} | {cost.core_seconds:.1f} | {cost.mib} |", flush=True)


if __name__ == "__main__":
    main()
