# Trains: ResNet-50 on CUB-200-2011 with the proxy anchor loss and Metrix at embedding level.
# Reproduces: proxy anchor, "+embed", in the paper's table for CUB (Metrix, ICLR 2022).
# Score: R@1 70.4, R@2 81.1, R@4 87.9 published; not yet reproduced here.
# Command: metrix train recipes/cub/proxy_anchor_metrix_embed.yaml --data DIR
extends: ../base/cub.yaml
name: cub_proxy_anchor_metrix_embed
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: embed, pairs: positive_negative}
schedule: {every_epochs: 10, factor: 0.5}
train: {epochs: 100}
