# Trains: ResNet-50 on Cars196 with the contrastive loss and Metrix at input level.
# Reproduces: contrastive, "+input", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 82.9, R@2 89.3, R@4 93.7 published; not yet reproduced here.
# Command: metrix train recipes/cars/contrastive_metrix_input.yaml --data DIR
extends: ../base/cars.yaml
name: cars_contrastive_metrix_input
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
mix: {level: input, hardest: 1}
schedule: {every_epochs: 10, factor: 0.1}
train: {epochs: 60}
