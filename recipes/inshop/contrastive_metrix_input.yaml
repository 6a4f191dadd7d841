# Trains: ResNet-50 on In-Shop with the contrastive loss and Metrix at input level.
# Reproduces: contrastive, "+input", in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 87.7, R@10 95.9, R@20 96.5 published; not yet reproduced here.
# Command: metrix train recipes/inshop/contrastive_metrix_input.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_contrastive_metrix_input
model: {batchnorm: frozen}
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: input, hardest: 1}
batch: {shards: 0} # with frozen batch norm, the hardware decides
optimizer: {lr: 1e-4}
schedule: {every_epochs: 10, factor: 0.25, head_only_epochs: 5}
train: {epochs: 60}
