# Trains: ResNet-50 on Cars196 with the contrastive loss, without mixup.
# Reproduces: contrastive, baseline, in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 81.6, R@2 88.2, R@4 92.7 published; not yet reproduced here.
# Command: metrix train recipes/cars/contrastive_baseline.yaml --data DIR
extends: ../base/cars.yaml
name: cars_contrastive_baseline
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
