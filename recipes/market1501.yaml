# Trains: DINOv2 ViT-S/14 for person re-identification on Market-1501, at 126 x 56 pixels.
# Command: metrix train recipes/market1501.yaml --data DIR
#
# Model and loss were chosen with data.validation 0.1. The schedule is what fits into an hour.
name: market1501
seed: 1
data:
  layout: market
  size: 126
  width: 56
  resize: 126
  fit: squeeze
  filter: bilinear
  augment: {scale: [0.85, 1], ratio: [0.45, 0.55], flip: 0.5}
model: {pretrained: facebook/dinov2-small, pool: class, head: none, features: train}
loss: {form: supcon, params: {temperature: 0.05}}
mix: {level: none}
batch: {classes: 16, images: 4, shards: 2}
optimizer: {name: adamw, lr: 8e-5, trunk_lr_scale: 1, weight_decay: 0.05, clip_norm: 1}
schedule: {name: cosine, warmup_epochs: 0.25}
train: {epochs: 6, eval_every_epochs: 0, checkpoint_every_steps: 200}
eval: {recall: [1, 5, 10]}
