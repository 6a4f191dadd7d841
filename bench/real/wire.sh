#!/usr/bin/env bash
# R@1 with train.wire exact and byte, over three seeds: conv4 from scratch on Omniglot, and a pretrained
# ResNet-18 that is fine-tuned on the products. About 25 core minutes; a second call resumes it.
#
#   bench/real/wire.sh OMNIGLOT PRODUCTS
#
# OMNIGLOT holds images_background and images_evaluation. PRODUCTS is the table of products_prepare.py.
set -eu
omniglot=$(cd "$1" && pwd) products=$2 metrix=${METRIX:-bin/metrix} out=${OUT:-bench/out/wire}
recipes=$(dirname "$0")/scaling
mkdir -p "$out"

# rows FOLDER SPLIT lists the images of Omniglot's characters.
rows() {
    local character
    for character in "$omniglot/$1"/*/*/; do
        printf "%s,${character#"$omniglot"/},$2\n" "$character"*.png
    done
}

# compare RECIPE DATA SETTINGS... trains both wires.
compare() {
    "$metrix" sweep "$recipes/$1.yaml" --data "$2" --out "$out/$1" --seeds 3 --grid train.wire=exact,byte "${@:3}"
}

{ echo path,label,split && rows images_background train && rows images_evaluation test; } >"$out/omniglot.csv"
[ -f "$out/omniglot.pack/pack.json" ] || "$metrix" data pack "$out/omniglot.csv" "$out/omniglot.pack" --side 20
compare omniglot "$out/omniglot.pack" --set train.epochs=6 --set batch.shards=8
[ -f "$out/products.pack/pack.json" ] || "$metrix" data pack "$products" "$out/products.pack" --side 32 --decoder turbo
compare finetune "$out/products.pack" --set data.size=48 --set data.resize=48 --set 'data.augment.ratio=[0.6, 0.74]' \
    --set batch.classes=32 --set batch.images=2 --set batch.shards=4 --set train.epochs=2
