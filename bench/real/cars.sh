#!/usr/bin/env bash
# The paper's comparison of mixup on half of Cars196: trains the recipes in recipes/cars_half, and prints the test scores after the
# last step with the parameter hashes. Repeat the command to resume it. Needs Python with Pillow.
#
#   bench/real/cars.sh CLONE [SEEDS]      CLONE is one of github.com/fmejbah/car_dataset1; SEEDS defaults to 1;
#                                         RECIPES="contrastive ..." runs fewer
set -eu
seeds=${2:-1} metrix=${METRIX:-bin/metrix} out=${OUT:-bench/out/cars}
[ -f "$out/data/cars.csv" ] || python3 "$(dirname "$0")/cars_prepare.py" "$1" "$out/data"
recipes=()
for name in ${RECIPES:-contrastive contrastive_feature contrastive_embed multi_similarity multi_similarity_feature}; do
    recipes+=("cars_half/$name")
done
"$metrix" sweep "${recipes[@]}" --data "$out/data/cars.csv" --seeds "$seeds" --out "$out/runs"
python3 - "$out/runs/table.json" <<'PYTHON'
import json, sys
print("| recipe | seed | R@1 | MAP@R | parameter hash |\n|---|---|---|---|---|")
for row in json.load(open(sys.argv[1]))["rows"]:
    for run in row["runs"]:
        scores = run["final"]
        print(f"| {row['name']} | {run['seed']} | {100 * scores['recall'][0]['value']:.1f} | {100 * scores['map_at_r']:.1f} | {run['parameter_hash'][:16]} |")
PYTHON
