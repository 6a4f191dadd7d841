# Trains: ResNet-50 on CUB-200-2011 with the proxy anchor loss and Metrix at feature level.
# Reproduces: proxy anchor, "+feature", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 71.0, R@2 81.8, R@4 88.2 published; not yet reproduced here.
# Command: metrix train recipes/cub/proxy_anchor_metrix_feature.yaml --data DIR
extends: ../base/cub.yaml
name: cub_proxy_anchor_metrix_feature
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: feature, pairs: positive_negative, hardest: 0}
schedule: {every_epochs: 10, factor: 0.5}
train: {epochs: 100}
