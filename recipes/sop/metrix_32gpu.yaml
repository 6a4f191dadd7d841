# Trains: multi_similarity_metrix_feature.yaml on 32 GPUs, with a batch of 4000.
# Command: metrix train recipes/sop/metrix_32gpu.yaml --data DIR --devices 8 --tasks 4
#   --out SHARED, on each of four machines (docs/guides/cluster.md)
extends: metrix_8gpu.yaml
name: sop_metrix_32gpu
batch: {classes: 800, shards: 32}
train: {checkpoint_every_steps: 140} # ten epochs
