# Trains: ResNet-50 on SOP with the proxy anchor loss and Metrix at input level.
# Reproduces: proxy anchor, "+input", in the paper's table for SOP (Metrix, ICLR 2022).
# Score: R@1 79.8, R@10 91.4, R@100 96.5 published; not yet reproduced here.
# Command: metrix train recipes/sop/proxy_anchor_metrix_input.yaml --data DIR
extends: ../base/sop.yaml
name: sop_proxy_anchor_metrix_input
loss: {form: proxy_anchor, params: {alpha: 32, delta: 0.1}}
mix: {level: input, pairs: positive_negative, hardest: 1}
optimizer: {lr: 6e-4}
schedule: {every_epochs: 20, factor: 0.25, head_only_epochs: 1}
train: {epochs: 60}
