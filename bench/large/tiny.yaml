# A network so small that everything else shows in the time and memory of a run.
name: tiny
data: {size: 16, resize: 16, augment: {scale: [0.9, 1], flip: 0}}
model: {arch: conv4, width: 8, dim: 512}
train: {eval_every_epochs: 0}
engine: {name: onednn, threads: 1}
