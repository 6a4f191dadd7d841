# Trains: ResNet-50 on CUB-200-2011 with the proxy anchor loss and Metrix at input level.
# Reproduces: proxy anchor, "+input", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 70.5, R@2 81.2, R@4 87.8 published; not yet reproduced here.
# Command: metrix train recipes/cub/proxy_anchor_metrix_input.yaml --data DIR
extends: ../base/cub.yaml
name: cub_proxy_anchor_metrix_input
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: input, pairs: positive_negative, hardest: 1}
schedule: {every_epochs: 10, factor: 0.5}
train: {epochs: 100}
