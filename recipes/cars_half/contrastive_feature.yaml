# Trains: ResNet-18 on half of Cars196 with the contrastive loss and feature mixup.
# Reproduces: a row of the paper's table for Cars (Metrix, ICLR 2022), at a smaller scale.
# Command: metrix train recipes/cars_half/contrastive_feature.yaml --data DIR/cars.csv
extends: contrastive.yaml
name: cars_half_contrastive_feature
mix: {level: feature}
