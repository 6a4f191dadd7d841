#!/usr/bin/env python3
"""Records what small vision transformers of timm and of Hugging Face's transformers compute with given weights.

    python3 -m venv ~/vit && ~/vit/bin/pip install torch timm transformers
    ~/vit/bin/python bench/peers/vit_golden.py files > internal/models/weights/testdata/transformers.json
    ~/vit/bin/python bench/peers/vit_golden.py families > internal/models/weights/testdata/families.json
    ~/vit/bin/python bench/peers/vit_golden.py steps > internal/engine/enginetest/testdata/vit4.json

The first file holds the names and shapes of the tensors that each package writes, or the authors of DINOv2 do, and
the class token behind the last norm for two images. The second does it for the features that the makers of CLIP, SigLIP,
DINOv3 and ConvNeXt take, of unit length. The third holds three training steps in double precision, as
resnet50_golden.py records them. Weights and images follow its formula of their place.
"""

import json
import math
import sys
import tempfile

import timm
import torch
import transformers
from safetensors.torch import load_file, save_file
from timm.layers import resample_abs_pos_embed
from timm.models.vision_transformer import VisionTransformer, checkpoint_filter_fn

from resnet50_cpu import multi_similarity
from resnet50_golden import digest, start, uniform


def values(shapes):
    """Weights of a file: scales near 1, shifts near 0, and matrices that keep the size of what they multiply."""
    offset, out = 0, {}
    for name, shape in shapes.items():
        count = math.prod(shape)
        u = torch.from_numpy(uniform(offset, count)).float().reshape(shape)
        if len(shape) > 1:
            u = u * math.sqrt(3 / math.prod(shape[1:]))
        elif name.endswith(("weight", "gamma", "lambda1")):
            u = 1 + 0.2 * u
        else:
            u = 0.1 * u
        out[name], offset = u, offset + count
    return out


def images(side):
    return torch.from_numpy(1.7 * uniform(1 << 31, 2 * 3 * side * side)).float().reshape(2, 3, side, side)


def record(name, arch, side, registers, shapes, output):
    return {
        "name": name, "arch": arch, "side": side, "registers": registers,
        "tensors": [{"name": n, "shape": list(s)} for n, s in shapes.items()],
        "output": [round(v, 7) for v in output.detach().reshape(-1).tolist()],
    }


def shapes_of(state):
    return {n: tuple(t.shape) for n, t in state.items()}


SMALL = dict(embed_dim=24, num_heads=3, num_classes=0)
DINOV2 = dict(SMALL, patch_size=14, depth=12, init_values=1.0, reg_tokens=3, no_embed_class=True)


def timm_dino():
    net = VisionTransformer(img_size=24, patch_size=8, depth=4, **SMALL).eval()
    shapes = shapes_of(net.state_dict())
    net.load_state_dict(values(shapes))
    return record("timm", "vit4", 24, 0, shapes, net(images(24)))


def timm_registers():
    """Positions of 5 x 5 patches for an image of 2 x 2."""
    shapes = shapes_of(VisionTransformer(img_size=70, **DINOV2).state_dict())
    state = values(shapes)
    state["pos_embed"] = resample_abs_pos_embed(state["pos_embed"], new_size=(2, 2), num_prefix_tokens=0)
    net = VisionTransformer(img_size=28, **DINOV2).eval()
    net.load_state_dict(state)
    return record("timm with registers", "vit_s14", 28, 3, shapes, net(images(28)))


def dinov2():
    """The names of DINOv2's authors, which timm converts."""
    net = VisionTransformer(img_size=28, **DINOV2).eval()
    shapes = shapes_of(net.state_dict())
    shapes = {{"reg_token": "register_tokens"}.get(n, n): s for n, s in shapes.items()}
    shapes["pos_embed"], shapes["mask_token"] = (1, 5, 24), (1, 24)
    net.load_state_dict(checkpoint_filter_fn(values(shapes), net))
    return record("DINOv2's authors", "vit_s14", 28, 3, shapes, net(images(28)))


def hugging_face(name, arch, side, registers, net):
    with tempfile.TemporaryDirectory() as folder:
        net.save_pretrained(folder)
        shapes = shapes_of(load_file(folder + "/model.safetensors"))
        save_file(values(shapes), folder + "/model.safetensors", {"format": "pt"})
        net = type(net).from_pretrained(folder).eval()
    return record(name, arch, side, registers, shapes, net(images(side)).last_hidden_state[:, 0])


def files():
    sizes = dict(hidden_size=24, num_attention_heads=3)
    vit = transformers.ViTConfig(num_hidden_layers=4, intermediate_size=96, image_size=24, patch_size=8, **sizes)
    v2 = transformers.Dinov2WithRegistersConfig(num_hidden_layers=12, image_size=28, patch_size=14, num_register_tokens=3, **sizes)
    return {
        "timm": timm.__version__, "transformers": transformers.__version__,
        "files": [
            timm_dino(), timm_registers(), dinov2(),
            hugging_face("Hugging Face's ViT", "vit4", 24, 0, transformers.ViTModel(vit)),
            hugging_face("Hugging Face's DINOv2", "vit_s14", 28, 3, transformers.Dinov2WithRegistersModel(v2)),
        ],
    }


def family(name, arch, side, registers, net, features):
    """A network of any package, whose features are what it gives for images."""
    shapes = shapes_of(net.state_dict())
    if isinstance(net, transformers.PreTrainedModel):
        with tempfile.TemporaryDirectory() as folder:
            net.save_pretrained(folder)
            shapes = shapes_of(load_file(folder + "/model.safetensors"))
            save_file(published(shapes), folder + "/model.safetensors", {"format": "pt"})
            net = type(net).from_pretrained(folder).eval()
    else:
        net.load_state_dict(published(shapes))
    with torch.no_grad():
        return record(name, arch, side, registers, shapes, torch.nn.functional.normalize(features(net.eval(), images(side))))


def published(shapes):
    """DINOv3 has no biases of queries and values but zeros."""
    dinov3 = any("register_tokens" in n for n in shapes)
    return {n: t * 0 if dinov3 and n.endswith(("q_proj.bias", "v_proj.bias")) else t for n, t in values(shapes).items()}


def families():
    sizes = dict(hidden_size=24, num_attention_heads=3, num_hidden_layers=12, intermediate_size=96)
    texts = dict(sizes, num_hidden_layers=1, vocab_size=2, bos_token_id=0, eos_token_id=1, pad_token_id=0)
    clip = transformers.CLIPConfig(vision_config=dict(sizes, image_size=64), text_config=texts, projection_dim=16)
    siglip = transformers.SiglipVisionConfig(image_size=48, patch_size=16, **sizes)
    dinov3 = transformers.DINOv3ViTConfig(image_size=48, num_register_tokens=3, **sizes)
    convnext = transformers.ConvNextConfig(hidden_sizes=[8, 16, 32, 64], depths=[3, 3, 9, 3])
    eva = timm.create_model("vit_small_patch16_dinov3", embed_dim=24, num_heads=3, img_size=48, global_pool="token")
    pooled = lambda net, x: net(x).pooler_output  # noqa: E731
    plain = lambda net, x: net(x)  # noqa: E731
    return {
        "timm": timm.__version__, "transformers": transformers.__version__,
        "files": [
            family("Hugging Face's CLIP", "clip_b32", 64, 0, transformers.CLIPModel(clip), lambda net, x: net.get_image_features(x).pooler_output),
            family("Hugging Face's SigLIP", "siglip_b16", 48, 0, transformers.SiglipVisionModel(siglip), pooled),
            family("Hugging Face's DINOv3", "dinov3_s16", 48, 3, transformers.DINOv3ViTModel(dinov3), pooled),
            family("Hugging Face's ConvNeXt", "convnext_tiny", 64, 0, transformers.ConvNextModel(convnext), pooled),
            family("timm's DINOv3", "dinov3_s16", 48, 4, eva, plain),
            family("timm's ConvNeXt", "convnext_tiny", 64, 0, timm.create_model("convnext_tiny", dims=[8, 16, 32, 64], num_classes=0), plain),
        ],
    }


def steps():
    rows, side, dim = 4, 24, 6
    net = VisionTransformer(img_size=side, patch_size=8, depth=4, **SMALL).double()
    net.embedding = torch.nn.Linear(24, dim).double()
    params = dict(net.named_parameters())
    first = ["patch_embed.proj.weight", "patch_embed.proj.bias", "cls_token", "pos_embed"]
    params = {n: params[n] for n in first} | params  # the order of package model
    offset = 0
    with torch.no_grad():
        for name, p in params.items():
            scale = "norm" in name and name.endswith("weight")
            p.copy_(start("bn.weight" if scale else "bias", p.shape, offset))
            offset += p.numel()
    x = torch.from_numpy((1.7 * uniform(1 << 31, rows * 3 * side * side)).astype("float32").astype("float64"))
    labels = torch.arange(rows) // 2
    same = labels[:, None] == labels[None, :]
    opt = torch.optim.AdamW(params.values(), lr=1e-3, weight_decay=0.01)
    before = [p.detach().clone() for p in params.values()]
    out = {"torch": torch.__version__, "losses": []}
    for step in range(3):
        opt.zero_grad()
        y = torch.nn.functional.normalize(net.embedding(net(x.reshape(rows, 3, side, side))))
        loss = multi_similarity(y @ y.t(), same & ~torch.eye(rows, dtype=torch.bool), ~same).mean()
        loss.backward()
        out["losses"].append(loss.item())
        if step == 0:
            out["embeddings"] = [round(v, 9) for v in y.detach().reshape(-1).tolist()]
            out["gradients"] = digest([p.grad for p in params.values()], 1 << 32)
        opt.step()
    out["changes"] = digest([p - q for p, q in zip(params.values(), before)], 1 << 33)
    return out


if __name__ == "__main__":
    torch.manual_seed(1)
    json.dump({"files": files, "families": families, "steps": steps}[sys.argv[1]](), sys.stdout)
    print()
