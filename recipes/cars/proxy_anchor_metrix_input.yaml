# Trains: ResNet-50 on Cars196 with the proxy anchor loss and Metrix at input level.
# Reproduces: proxy anchor, "+input", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 88.2, R@2 93.2, R@4 96.2 published; not yet reproduced here.
# Command: metrix train recipes/cars/proxy_anchor_metrix_input.yaml --data DIR
extends: ../base/cars.yaml
name: cars_proxy_anchor_metrix_input
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: input, pairs: positive_negative, hardest: 1}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
