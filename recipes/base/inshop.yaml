# What the recipes in recipes/inshop have in common (In-Shop Clothes Retrieval).
extends: resnet50.yaml
data: {layout: inshop}
train: {checkpoint_every_steps: 258} # an epoch
eval: {recall: [1, 10, 20, 30, 40]}
