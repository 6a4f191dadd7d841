#!/usr/bin/env bash
# How many wrong labels metrix audit finds: the table of docs/guides/search.md. Gives 5 % of the images of a set in the SOP
# layout the label of another class of their split, trains on that, and audits it with the network that came out.
# Prints, for lists of several lengths, the share of wrong labels among the listed images (precision), the share of
# all wrong labels that are listed (recall), and how often the class that the image looks like is the true one.
#
#   bench/audit.sh DIR [SEEDS]        default 3 seeds, a minute each on two cores; DIR holds Ebay_train.txt
set -eu

[ $# -ge 1 ] || { sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2; exit 2; }
data=$(cd "$1" && pwd) seeds=${2:-3}
root=$(cd "$(dirname "$0")/.." && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

for seed in $(seq "$seeds"); do
    # The fourth column is the true class.
    awk -v seed="$seed" -v root="$data" '
        BEGIN { srand(seed); print "path,label,split,true" }
        FNR == 1 { first = n + 1; split_of = FILENAME ~ /train/ ? "train" : "test"; next }
        { n++; path[n] = $4; class[n] = $2; part[n] = split_of; from[split_of] = first; to[split_of] = n }
        END {
            for (i = 1; i <= n; i++) {
                label = class[i]
                if (rand() < 0.05)
                    while (label == class[i]) label = class[from[part[i]] + int(rand() * (to[part[i]] - from[part[i]] + 1))]
                print root "/" path[i] "," label "," part[i] "," class[i]
            }
        }' "$data/Ebay_train.txt" "$data/Ebay_test.txt" >"$tmp/noisy-$seed.csv"
    "$root/bin/metrix" train "$root/recipes/icons.yaml" --data "$tmp/noisy-$seed.csv" --out "$tmp/run-$seed" \
        --set "seed=$seed" --set train.epochs=40 --set model.width=32 >&2
    "$root/bin/metrix" audit "$tmp/noisy-$seed.csv" --checkpoint "$tmp/run-$seed" --out "$tmp/audit-$seed" --worst 500 >&2
    awk -F, 'FNR == NR { true_class[$1] = $4; if ($2 != $4) wrong++; next }
        $4 != "" && FNR > 1 { print $6, $4 != true_class[$1], $5 == true_class[$1], wrong }' \
        "$tmp/noisy-$seed.csv" "$tmp/audit-$seed/clean.csv" | sort -rn |
        awk '{ found += $2; right += $2 * $3 }
            NR == 25 || NR == 50 || NR == 125 || NR == 250 || NR == 500 { print NR, found / NR, found / $4, right / found }' >>"$tmp/results"
done
awk '{ n[$1]++; p[$1] += $2; r[$1] += $3; c[$1] += $4 }
    END { for (k in n) printf "%4d listed: precision %.2f, recall %.2f, right class %.2f\n", k, p[k] / n[k], r[k] / n[k], c[k] / n[k] }' "$tmp/results" | sort -n
