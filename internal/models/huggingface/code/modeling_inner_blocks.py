"""The classes of transformers for a model with inner blocks. They are its wrappers of timm, with the architecture registered."""

from transformers import TimmWrapperForImageClassification, TimmWrapperModel

from .inner_blocks import metrix_inner_blocks  # noqa: F401 (the import registers it)


class InnerBlocksModel(TimmWrapperModel):
    """Gives the features that the head takes."""


class InnerBlocksForImageClassification(TimmWrapperForImageClassification):
    """Gives the embeddings as its logits, before they are normalised."""
