# The base of the runs in runs.txt. It states little, so that their hashes also depend on each version's defaults.
name: tiny
data: {size: 16, resize: 18, store: 24, decoder: go}
batch: {classes: 4, images: 2}
train: {steps: 4, eval_every_epochs: 0}
engine: {name: onednn, precision: f32, isa: avx2, threads: 1}
