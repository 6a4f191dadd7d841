# What the recipes in recipes/sop have in common (Stanford Online Products).
extends: resnet50.yaml
data: {layout: sop}
train: {checkpoint_every_steps: 595} # an epoch
eval: {recall: [1, 10, 100, 1000]}
