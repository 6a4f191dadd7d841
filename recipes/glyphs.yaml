# Trains: a small convolutional network from scratch on Chinese characters in 34 fonts
#   (bench/peers/glyphs.py makes the dataset): 60 characters for training, 1 000 others for
#   testing, 8 images each, 190 epochs. First without mixup, then with embeddings mixed as
#   published.
# Command: metrix train recipes/glyphs.yaml --data DIR
name: glyphs
seed: 1
data:
  size: 32
  resize: 32
  augment: {scale: [0.8, 1], ratio: [0.9, 1.11], flip: 0, color: 0}
model: {arch: conv4, dim: 128, norm: group, width: 16}
loss: {form: multi_similarity, params: {beta: 2, gamma: 50, margin: 0.5}}
mix: {level: embed, weight: 0.4, alpha: 2, pairs: both, per: step}
batch: {classes: 16, images: 4, shards: 8}
optimizer: {name: adamw, lr: 2e-3, weight_decay: 1e-4, clip_value: 10}
schedule: {name: cosine, warmup_epochs: 3, min_lr: 1e-5}
train: {epochs: 190, eval_every_epochs: 0, keep: 1}
eval: {recall: [1, 2, 4, 8]}
compare: without_mixing
workers: 2
