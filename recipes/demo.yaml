# Trains: a small convolutional network from scratch on characters that do not exist, each written
#   by many hands: 24 for training, 400 others for testing. First without mixup, then with Metrix.
# Command: metrix train recipes/demo.yaml
name: demo
seed: 1
data:
  synth: {kind: characters, classes: 24, test_classes: 400, images: 8, side: 64, seed: 1}
  size: 32
  resize: 32
  augment: {scale: [0.8, 1], ratio: [0.9, 1.11], flip: 0, color: 0}
model: {arch: conv4, dim: 128, norm: group, width: 16}
loss: {form: multi_similarity, params: {beta: 2, gamma: 50, margin: 0.5}}
mix: {level: embed, weight: 1, alpha: 2, pairs: both, per: step}
batch: {classes: 16, images: 4, shards: 8}
optimizer: {name: adamw, lr: 2e-3, weight_decay: 1e-4, clip_value: 10}
schedule: {name: cosine, warmup_epochs: 3, min_lr: 1e-5}
train: {epochs: 250, eval_every_epochs: 50, keep: 2}
eval: {recall: [1, 2, 4, 8]}
compare: without_mixing
workers: 2
