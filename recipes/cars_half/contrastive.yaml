# Trains: ResNet-18 on half of Cars196 with the contrastive loss and no mixup.
# Reproduces: a row of the paper's table for Cars (Metrix, ICLR 2022), at a smaller scale.
# Command: metrix train recipes/cars_half/contrastive.yaml --data DIR/cars.csv
extends: ../base/cars_half.yaml
name: cars_half_contrastive
loss: {form: contrastive_euclidean, params: {margin: 0.5}}
