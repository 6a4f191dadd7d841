# What Partial FC costs on real images: a small network from scratch on the 751 identities of Market-1501.
#
#   metrix sweep bench/large/partialfc.yaml --data Market-1501-v15.09.15 --seeds 2 --grid loss.sample_rate=0,0.1
name: partialfc
data: {size: 64, width: 32, resize: 64, fit: squeeze, augment: {scale: [0.8, 1], ratio: [0.42, 0.6]}}
model: {arch: conv4, width: 16, dim: 128, norm: batch}
loss: {form: arcface, params: {scale: 16, margin: 0.1}}
batch: {classes: 32, images: 2, shards: 1}
optimizer: {name: adamw, lr: 4e-3}
schedule: {name: cosine, warmup_epochs: 0}
train: {steps: 1500, eval_every_epochs: 0}
eval: {recall: [1, 5, 10]}
engine: {threads: 1}
