# Trains: ResNet-18 on half of Cars196 with the multi-similarity loss and feature mixup.
# Reproduces: a row of the paper's table for Cars (Metrix, ICLR 2022), at a smaller scale.
# Command: metrix train recipes/cars_half/multi_similarity_feature.yaml --data DIR/cars.csv
extends: multi_similarity.yaml
name: cars_half_multi_similarity_feature
mix: {level: feature}
