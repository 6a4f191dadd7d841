# Trains: a ViT-S/16 that DINO has pretrained, on SOP with the multi-similarity loss.
# Reproduces: no published run. OML's zoo has the same trunk, trained with hard triplets.
# Score: R@1 86.6 published for OML's; not yet measured here.
# Time: not yet measured; docs/reference/performance.md has the speed of a ViT-S/16.
# Command: metrix train recipes/sop/vit_s16.yaml --data DIR
extends: ../base/vit_s16.yaml
name: sop_vit_s16
data: {layout: sop}
train: {checkpoint_every_steps: 354} # an epoch
eval: {recall: [1, 10, 100, 1000]}
