# Trains: multi_similarity_metrix_feature.yaml on 32 GPUs, with a batch of 4000.
# Reproduces: no published run. The hyperparameters follow the batch size as in the recipe for
#   8 GPUs, which is untested on SOP. The trunk keeps the paper's learning rate. That recipe also
#   says how to try SupCon.
# Score: not yet measured; the paper has R@1 81.0 with a batch of 100.
# Time: docs/guides/scaling.md has an estimate.
# Command: metrix train recipes/sop/metrix_32gpu.yaml --data DIR --devices 8 --tasks 4
#   --out SHARED, on each of four machines (docs/guides/cluster.md)
extends: metrix_8gpu.yaml
name: sop_metrix_32gpu
batch: {classes: 800, shards: 32}
train: {checkpoint_every_steps: 140} # ten epochs
