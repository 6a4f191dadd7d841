# Trains: ResNet-50 on In-Shop with the proxy anchor loss and Metrix at input level.
# Reproduces: proxy anchor, "+input", in the paper's table for In-Shop (Metrix, ICLR 2022).
# Score: R@1 90.9, R@10 98.1, R@20 98.4 published; not yet reproduced here.
# Command: metrix train recipes/inshop/proxy_anchor_metrix_input.yaml --data DIR
extends: ../base/inshop.yaml
name: inshop_proxy_anchor_metrix_input
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: input, pairs: positive_negative, hardest: 1}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
