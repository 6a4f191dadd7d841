# The training that bench/link.py times; link_ddp.py is the same in PyTorch.
name: link
data: {size: 64, resize: 64}
model: {arch: resnet18, dim: 512, norm: batch, batchnorm: live}
loss: {form: multi_similarity}
mix: {level: none}
batch: {images: 4}
optimizer: {name: adamw, lr: 1e-4, lr_batch_size: 0}
train: {eval_every_epochs: 0}
engine: {name: onednn}
