# What the recipes of the paper's experiments have in common: ResNet-50 with 512 dimensions and the
# losses and settings of the code that the paper's authors published (github.com/billpsomas/metrix).
# Mixup follows the formulas of the paper (docs/concepts/method.md). As in that code, the best model
# is chosen by the test classes; set data.validation to choose it by others.
seed: 1
data:
  size: 224
  resize: 256
  fit: crop
  filter: bilinear
  augment: {scale: [0.08, 1], ratio: [0.75, 1.3333333333333333], flip: 0.5, color: 0}
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
model:
  arch: resnet50
  pretrained: timm/resnet50.tv_in1k
  dim: 512
  head: linear
  norm: batch
  batchnorm: live
loss: {proxy_init: random}
mix: {weight: 0.4, alpha: 2, pairs: both, per: step}
batch: {classes: 20, images: 5, shards: 4, epoch: images} # a sweep of a table takes one shard
optimizer:
  name: adam
  weight_decay: 1e-4
  betas: [0.9, 0.999]
  trunk_lr_scale: 1
  proxy_lr_scale: 100
  clip_value: 10
schedule: {name: step, warmup_epochs: 0, head_only_statistics: batch}
train: {eval_every_epochs: 5, keep: 3}
eval: {select_on_test: "yes"}
