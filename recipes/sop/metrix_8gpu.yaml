# Trains: multi_similarity_metrix_feature.yaml on 8 GPUs, with a batch of 1000 for 100 epochs.
# Command: metrix train recipes/sop/metrix_8gpu.yaml --data DIR --devices 8
#
# The hyperparameters follow the batch size (docs/guides/scaling.md), which is untested on SOP.
# Images are mixed within their shard, so that no feature map leaves its GPU. A shard must then
# hold whole classes, whose labels live batch norm would leak, so a pretrained backbone's is frozen.
extends: multi_similarity_metrix_feature.yaml
name: sop_metrix_8gpu
mix: {partners: shard}
batch: {classes: 200, shards: 8}
optimizer: {lr: 6e-4, lr_batch_size: 100}
schedule: {warmup_epochs: 5, head_only_statistics: running}
train: {epochs: 100, checkpoint_every_steps: 295} # a checkpoint every five epochs
