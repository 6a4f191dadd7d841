# Trains: a ViT-S/16 that DINO has pretrained, on In-Shop with the multi-similarity loss.
# Reproduces: no published run. OML's zoo has the same trunk, trained with hard triplets.
# Score: R@1 92.1 published for OML's; not yet measured here.
# Time: not yet measured; docs/reference/performance.md has the speed of a ViT-S/16.
# Command: metrix train recipes/inshop/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: inshop_vit_s16
data: {layout: inshop}
train: {checkpoint_every_steps: 125} # an epoch
eval: {recall: [1, 10, 20, 30, 40]}
