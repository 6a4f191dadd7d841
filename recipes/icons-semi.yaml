# Trains: a small convolutional network from scratch on the icons of recipes/icons.yaml, with
#   labels for 10 % of the images only (docs/concepts/semi.md).
# Command: metrix train recipes/icons-semi.yaml --data DIR
name: icons-semi
seed: 1
data:
  size: 32
  resize: 32
  augment: {scale: [0.7, 1], ratio: [0.87, 1.15], flip: 0, color: 0.2}
model: {arch: conv4, dim: 128, norm: group, width: 16}
loss: {form: contrastive, params: {margin: 0.5}, reduction: nonzero}
semi: {labelled: 0.1, unlabelled: 64, weight: 0.2}
batch: {classes: 16, images: 2, shards: 8}
optimizer: {name: adamw, lr: 2e-3, weight_decay: 1e-4, clip_value: 10}
schedule: {name: cosine, warmup_epochs: 4, min_lr: 1e-5}
train: {steps: 400, eval_every_epochs: 0, keep: 1}
eval: {recall: [1, 2, 4, 8]}
workers: 2
