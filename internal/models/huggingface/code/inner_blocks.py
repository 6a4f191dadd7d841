"""Registers the timm architecture metrix_inner_blocks: a backbone whose head also takes the means of some inner blocks."""

from functools import cache
from typing import Any

import timm
import torch
from timm.models import load_pretrained, register_model


class InnerBlocks:
    """Replaces the methods of a backbone of timm. They belong to the class, so that a copy or a replica uses its own weights."""

    def forward_features(self: Any, pixels: torch.Tensor) -> torch.Tensor:
        """Returns the pooled features of the backbone, followed by the means."""
        last, inner = self.backbone_class.forward_intermediates(self, pixels, indices=self.inner_indices)
        pooled = self.backbone_class.forward_head(self, last, pre_logits=True)
        tokens = [x.flatten(2).mT for x in inner]
        if hasattr(self, "inner_norm"):
            tokens = [norm(x) for norm, x in zip([*self.inner_norm, self.norm], tokens)]
        return torch.cat([pooled, *(x.mean(1) for x in tokens)], dim=1)

    def forward_intermediates(self: Any, x: torch.Tensor, *args: Any, **kwargs: Any) -> Any:
        """Returns the features that the head takes, from a second forward pass, and the backbone's hidden states."""
        result = self.backbone_class.forward_intermediates(self, x, *args, **kwargs)
        return (self.forward_features(x), result[1]) if isinstance(result, tuple) else result

    def forward_head(self: Any, features: torch.Tensor, pre_logits: bool = False) -> torch.Tensor:
        return features if pre_logits else self.embedding_head(features)

    def forward(self, pixels: torch.Tensor) -> torch.Tensor:
        return self.forward_head(self.forward_features(pixels))

    def __reduce__(self: Any) -> tuple[Any, ...]:
        """Lets pickle rebuild the class, which it cannot import."""
        return empty_model, (self.backbone_class,), self.__dict__


@cache
def with_inner_blocks(backbone_class: Any) -> Any:
    return type(backbone_class.__name__, (InnerBlocks, backbone_class), {"backbone_class": backbone_class})


def empty_model(backbone_class: Any) -> Any:
    return object.__new__(with_inner_blocks(backbone_class))


@register_model
def metrix_inner_blocks(
    backbone: str, indices: list[int], in_features: int, out_features: int, pretrained: bool = False, **args: Any
) -> torch.nn.Module:
    cfg = args.pop("pretrained_cfg", None)
    headless = args.pop("num_classes", None) == 0
    model = timm.create_model(backbone, num_classes=0, **args)
    if hasattr(model, "blocks"):  # a vision transformer
        norms = [torch.nn.LayerNorm(model.embed_dim, eps=model.norm.eps) for _ in indices[:-1]]
        model.inner_norm = torch.nn.ModuleList(norms)
    model.embedding_head = torch.nn.Identity() if headless else torch.nn.Linear(in_features, out_features)
    model.num_classes = 0 if headless else out_features
    model.inner_indices = indices
    model.__class__ = with_inner_blocks(model.__class__)
    if cfg:
        model.pretrained_cfg = model.default_cfg = cfg
    if pretrained:
        load_pretrained(model, num_classes=model.num_classes, cache_dir=args.get("cache_dir"))
    return model
