# Trains: a head on the cached features of a pretrained DINOv2 ViT-S/14, on images of your own.
#   Validation chooses among whitening, a trained head, both and Metrix. `metrix train FOLDER`
#   takes this recipe.
# Command: metrix train recipes/features.yaml --data DIR
name: features
data: {fit: auto} # elongated images are squeezed
model: {pretrained: facebook/dinov2-small, head: residual, features: cached, search: auto}
mix: {level: none}
optimizer: {weight_decay: 1}
schedule: {name: constant, warmup_epochs: 0}
train: {steps: 300, eval_every_epochs: 0, eval_every_steps: 50}
eval: {recall: [1, 2, 4, 8]}
