# Trains: ResNet-50 on In-Shop with the contrastive loss, without mixup.
# Reproduces: contrastive, baseline, in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 86.4, R@10 94.7, R@20 96.2 published; not yet reproduced here.
# Command: metrix train recipes/inshop/contrastive_baseline.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_contrastive_baseline
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
optimizer: {lr: 3e-5}
schedule: {every_epochs: 5, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
