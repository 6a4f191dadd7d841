# conv4 from scratch on Omniglot at 16 pixels. The other recipes from scratch extend this one.
name: scaling
data:
  size: 16
  resize: 16
  refit: "no"
  augment: {scale: [0.8, 1], ratio: [0.9, 1.11], flip: 0}
model: {arch: conv4, dim: 128, norm: batch, width: 32}
loss: {form: multi_similarity, shards: 2}
mix: {level: none}
batch: {classes: 16, images: 4, shards: 1, epoch: images}
optimizer: {name: adamw, lr: 8e-3}
schedule: {name: cosine, warmup_epochs: 1.5, min_lr: 1e-5}
train: {epochs: 15, eval_every_epochs: 0}
eval: {recall: [1]}
engine: {threads: 1}
