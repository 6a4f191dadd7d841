# What bench/ddp.sh trains. It adds the data.
name: ddp
model: {arch: resnet50, dim: 512, norm: batch, batchnorm: live}
loss: {form: multi_similarity}
mix: {level: embed, weight: 0.4}
batch: {classes: 10, images: 4}
optimizer: {name: adamw, lr: 1e-4}
train: {eval_every_epochs: 0}
engine: {name: onednn}
