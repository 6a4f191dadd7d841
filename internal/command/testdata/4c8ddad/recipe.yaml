name: tiny
seed: 3
data: {store: 24, size: 16, resize: 18, augment: {scale: [0.5, 1], color: 0.2}}
model: {arch: conv4, width: 8, dim: 16, norm: group}
loss: {form: proxy_anchor}
mix: {level: embed}
memory: {size: 48}
batch: {classes: 6, images: 3, shards: 3}
train: {steps: 20, eval_every_epochs: 0, checkpoint_every_steps: 10, keep: 1}
eval: {recall: [1, 2, 4, 8]}
workers: 2
engine: {name: gorgonia, isa: sse41}
