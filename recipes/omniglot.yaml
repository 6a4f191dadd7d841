# Trains: a small convolutional network from scratch on Omniglot's handwritten characters, and
#   tests it with the 20 official one-shot runs (20-way, within an alphabet).
# Command: metrix train recipes/omniglot.yaml --data DIR
name: omniglot
seed: 1
data:
  size: 32
  resize: 32
  augment: {scale: [0.8, 1], ratio: [0.9, 1.11], flip: 0}
model: {arch: conv4, dim: 128, norm: group, width: 32}
loss: {form: multi_similarity}
mix: {level: none}
batch: {classes: 16, images: 4, shards: 2}
optimizer: {name: adamw, lr: 2e-3}
schedule: {name: cosine, warmup_epochs: 3, min_lr: 1e-5}
train: {steps: 1500, eval_every_epochs: 0}
eval: {recall: [1, 2, 4, 8]}
