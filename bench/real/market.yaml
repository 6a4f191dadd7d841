# A ResNet-18 on Market-1501 in a short schedule, to compare kinds of mixup (docs/reference/results.md).
name: market-short
seed: 1
data:
  layout: market
  size: 128
  width: 64
  resize: 128
  fit: squeeze
  filter: bilinear
  augment: {scale: [0.75, 1], ratio: [0.42, 0.6], flip: 0.5}
model: {pretrained: timm/resnet18.a1_in1k, pool: mean, head: none, batchnorm: live}
loss: {form: multi_similarity}
mix: {level: none}
batch: {classes: 16, images: 4, shards: 1}
optimizer: {name: adamw, lr: 3e-3, weight_decay: 0.05}
schedule: {name: cosine, warmup_epochs: 0.5}
train: {epochs: 14, steps: 300, eval_every_epochs: 0, checkpoint_every_steps: 500}
eval: {recall: [1, 5, 10]}
