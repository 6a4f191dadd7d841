# Trains: ResNet-18 on half of Cars196 with the multi-similarity loss and no mixup.
# Reproduces: a row of the paper's table for Cars (Metrix, ICLR 2022), at a smaller scale.
# Command: metrix train recipes/cars_half/multi_similarity.yaml --data DIR/cars.csv
extends: ../base/cars_half.yaml
name: cars_half_multi_similarity
loss:
  form: multi_similarity
  params: {beta: 17.97, gamma: 75.66, margin: 0.77, miner: 1, epsilon: 0.39}
