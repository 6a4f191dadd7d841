# Trains: ResNet-50 on Cars196 with the proxy anchor loss and Metrix at feature level.
# Reproduces: proxy anchor, "+feature", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 89.1, R@2 93.6, R@4 96.7 published; not yet reproduced here.
# Command: metrix train recipes/cars/proxy_anchor_metrix_feature.yaml --data DIR
extends: ../base/cars.yaml
name: cars_proxy_anchor_metrix_feature
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: feature, pairs: positive_negative, hardest: 0}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
