# Trains: ResNet-18 on half of Cars196 with the contrastive loss and embedding mixup.
# Reproduces: a row of the paper's table for Cars (Metrix, ICLR 2022), at a smaller scale.
# Command: metrix train recipes/cars_half/contrastive_embed.yaml --data DIR/cars.csv
extends: contrastive.yaml
name: cars_half_contrastive_embed
mix: {level: embed}
