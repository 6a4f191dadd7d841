# Trains: ResNet-50 on SOP with the contrastive loss over a cross-batch memory.
# Reproduces: the figure of cross-batch memory (XBM, CVPR 2020) on SOP with this model.
# Score: R@1 80.6 published; not yet reproduced here.
# Time: about 5 days on two cores, by estimate (docs/datasets.md).
# Command: metrix train recipes/sop/contrastive_xbm.yaml --data DIR
#
# We know only the published score of this experiment, not its settings. Batch, learning rate and
# schedule are those of the other contrastive recipes. The size of the memory (one embedding for
# each training image) and its start after 1000 steps are our choice and untested.
extends: ../base/sop.yaml
name: sop_contrastive_xbm
model: {batchnorm: frozen}
loss: {form: contrastive, params: {margin: 0.5}}
memory: {size: 59551, start_step: 1000}
optimizer: {lr: 3e-5}
schedule: {every_epochs: 10, factor: 0.25, head_only_epochs: 5}
train: {epochs: 60}
