# Trains: vit_s16.yaml with Metrix at feature level on 32 GPUs, with a batch of 4096.
# Command: metrix train recipes/sop/metrix_vit_s16_32gpu.yaml --data DIR --devices 8 --tasks 4
#   --out SHARED, on each of four machines (docs/guides/cluster.md)
extends: vit_s16.yaml
name: sop_metrix_vit_s16_32gpu
mix: {level: feature, weight: 0.4, hardest: 0, partners: shard}
batch: {classes: 1024, images: 4, micro: 0, shards: 32} # tensor cores want a multiple of 8 images
optimizer: {lr: 1e-3, lr_batch_size: 192}
schedule: {warmup_epochs: 5}
train: {epochs: 100, eval_every_epochs: 5, checkpoint_every_steps: 120} # about ten epochs
