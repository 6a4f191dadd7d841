# Trains: multi_similarity_metrix_feature.yaml on 8 GPUs, with a batch of 1000 for 100 epochs.
# Reproduces: no published run. Each GPU has a shard of 125 images, about the paper's batch of 100.
#   The hyperparameters follow the batch size (docs/guides/scaling.md), which is untested on SOP. The trunk
#   keeps the paper's learning rate, and each class draws its own lambda. Each image is mixed with
#   all negatives of its shard, so that no feature map leaves its GPU.
#   Whether SupCon beats multi-similarity at a large batch depends on the data (docs/guides/scaling.md). To
#   compare them on SOP, add --set loss.form=supcon --set mix.level=embed.
# Score: not yet measured; the paper has R@1 81.0 with a batch of 100.
# Time: docs/guides/scaling.md has an estimate.
# Command: metrix train recipes/sop/metrix_8gpu.yaml --data DIR --devices 8
extends: multi_similarity_metrix_feature.yaml
name: sop_metrix_8gpu
mix: {partners: shard}
batch: {classes: 200, shards: 8}
optimizer: {lr: 6e-4, lr_batch_size: 100}
schedule: {warmup_epochs: 5}
train: {epochs: 100, checkpoint_every_steps: 295} # a checkpoint every five epochs
