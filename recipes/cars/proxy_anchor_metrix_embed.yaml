# Trains: ResNet-50 on Cars196 with the proxy anchor loss and Metrix at embedding level.
# Reproduces: proxy anchor, "+embed", in the paper's table for Cars (Metrix, ICLR 2022).
# Score: R@1 88.9, R@2 93.3, R@4 96.4 published; not yet reproduced here.
# Command: metrix train recipes/cars/proxy_anchor_metrix_embed.yaml --data DIR
extends: ../base/cars.yaml
name: cars_proxy_anchor_metrix_embed
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: embed, pairs: positive_negative}
schedule: {every_epochs: 5, factor: 0.5}
train: {epochs: 60}
