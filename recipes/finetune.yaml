# Trains: all layers of a model on images of your own. `metrix train FOLDER --from
#   runs/NAME` takes this recipe to go on from a run, such as one that `metrix train FOLDER` has
#   made.
# Command: metrix train recipes/finetune.yaml --data DIR
name: finetune
data: {fit: auto, augment: {scale: [0.3, 1]}} # elongated images are squeezed
model:
  pretrained: facebook/dinov2-small
  head: residual
  batchnorm: frozen
  search: auto # whitening initialises the head, and is a candidate for the final head
loss: {form: supcon}
optimizer: {lr_batch_size: 64} # another batch size scales the learning rate
schedule: {name: cosine, warmup_epochs: 1}
train: {epochs: 10, eval_every_epochs: 1}
eval: {recall: [1, 2, 4, 8]}
