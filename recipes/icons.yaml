# Trains: a small convolutional network from scratch on real images: icons of freedesktop themes
#   in the SOP layout, at 32 px, 200 classes for training, 200 others for testing, 6 images each.
#   The images are not distributed.
# Command: metrix train recipes/icons.yaml --data DIR
name: icons
seed: 1
data:
  size: 32
  resize: 32
  # "Go left" and "go right" are different classes, so images are not flipped.
  augment: {scale: [0.7, 1], ratio: [0.87, 1.15], flip: 0, color: 0.2}
model: {arch: conv4, dim: 128, norm: group, width: 16}
loss: {form: multi_similarity, params: {beta: 2, gamma: 50, margin: 0.5}}
mix: {level: embed, weight: 0.4, alpha: 2, pairs: both, per: step}
batch: {classes: 16, images: 4, shards: 8}
optimizer: {name: adamw, lr: 2e-3, weight_decay: 1e-4, clip_value: 10, proxy_lr_scale: 10}
schedule: {name: cosine, warmup_epochs: 1, min_lr: 1e-5}
train: {epochs: 20, eval_every_epochs: 10, keep: 2}
eval: {recall: [1, 2, 4, 8]}
workers: 2
