# Trains: ResNet-50 on CUB-200-2011 with the contrastive loss, without mixup.
# Reproduces: contrastive, baseline, in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 64.7, R@2 75.9, R@4 84.6 published; not yet reproduced here.
# Command: metrix train recipes/cub/contrastive_baseline.yaml --data DIR
extends: ../base/cub.yaml
name: cub_contrastive_baseline
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
