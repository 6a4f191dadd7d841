# What the recipes in recipes/cars have in common (Cars196).
extends: resnet50.yaml
data: {layout: cars}
model: {batchnorm: frozen}
batch: {shards: 0} # with frozen batch norm, the hardware decides
optimizer: {lr: 1e-4}
schedule: {head_only_epochs: 5}
train: {checkpoint_every_steps: 80} # an epoch
eval: {recall: [1, 2, 4, 8]}
