"""Records twelve steps of seven built-in recipes in PyTorch, for trajectories_test.go. Run it in the checkout, after `make build`:

    METRIX_ONEDNN_SHIM=$PWD/bin/libmetrix_onednn.so python internal/train/step/testdata/record_trajectories.py > internal/train/step/testdata/trajectories.json

The test gives the initial weights, the pixels, the labels and the draws of mixup. Everything else is written here from the sources that
the recipes name, and nothing is read from a recipe. The loops take over two differences that the recipes list: biases and norms have no
weight decay, and XBM's loss differs by terms without a gradient. The mixed losses are the formulas of the Metrix paper.

Rounding errors grow from step to step, so each tolerance comes from controls. These are the same loop on pixels with a relative
noise of NOISE. Most of their error comes from the rare steps in which a ReLU or a maximum decides otherwise, which can happen to any
recipe on another processor. So a quantity has one tolerance: MARGIN times its largest error in any step of any recipe's controls.
"""

import json
import math
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor

NOISE = 1e-6
CONTROLS = 16
MARGIN = 3
STEPS_PER_EPOCH = 2
SIDE = 16

Digests = dict[str, list[list[float]]]


@dataclass
class Batch:
    pixels: Tensor
    labels: Tensor
    mix_lambda: float
    mixes_anchors: bool  # with negatives, in place of their positives


def unit(x: Tensor) -> Tensor:
    return F.normalize(x, dim=-1)


def pairs(labels: Tensor) -> tuple[Tensor, Tensor]:
    """Returns the masks of positives and of negatives."""
    same = labels[:, None] == labels
    return same & ~torch.eye(len(labels), dtype=torch.bool), ~same


def log1p_sum_exp(x: Tensor, mask: Tensor) -> Tensor:
    return torch.logsumexp(F.pad(x.masked_fill(~mask, -math.inf), (0, 1)), 1)


def nonzero_mean(x: Tensor) -> Tensor:
    return x.sum() / (x > 0).sum().clamp(min=1)


class Training:
    """conv4 with live batch norm, and what the Metrix paper's code trains it with (billpsomas/metrix at b679703)."""

    head_only_epochs = 1
    base_rate = 6e-4
    proxy_rate = 100.0
    decay = 1e-4
    clip_value: float | None = 10

    def __init__(self, state: dict[str, Tensor]) -> None:
        self.state = {name: tensor.clone() for name, tensor in state.items()}
        self.weights = {name: tensor for name, tensor in self.state.items() if kind_of(name, tensor) != "statistics"}
        groups = [{"params": [w], "name": name, "weight_decay": self.decay * (w.dim() > 1)} for name, w in self.weights.items()]
        self.optimizer = self.new_optimizer(groups)
        self.steps = 0

    def new_optimizer(self, groups: list[dict[str, Any]]) -> torch.optim.Optimizer:
        return torch.optim.Adam(groups)

    def rate(self) -> float:
        return self.base_rate * 0.25 ** (self.steps // STEPS_PER_EPOCH // 4)

    def block(self, x: Tensor, number: int, stride: int = 1) -> Tensor:
        mean, variance, weight, bias = (self.state[f"norm{number}.{name}"] for name in ("running_mean", "running_var", "weight", "bias"))
        return F.batch_norm(F.conv2d(x, self.state[f"conv{number}.weight"], None, stride, 1), mean, variance, weight, bias, training=True)

    def backbone(self, x: Tensor) -> Tensor:
        x = F.max_pool2d(self.block(x, 1).relu(), 2)
        x = self.block(self.block(x, 2, 2).relu(), 3, 2).relu()
        return (x + self.block(x, 4)).relu()

    def linear(self, x: Tensor) -> Tensor:
        return F.linear(x, self.state["embedding.weight"], self.state["embedding.bias"])

    def head(self, maps: Tensor) -> Tensor:
        return unit(self.linear(maps.mean((2, 3)) + F.adaptive_max_pool2d(maps, 1).flatten(1)))

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        raise NotImplementedError

    def step(self, batch: Batch) -> float:
        head_only = self.steps < self.head_only_epochs * STEPS_PER_EPOCH
        for group in self.optimizer.param_groups:
            weight = group["params"][0]
            group["lr"] = self.rate() * (self.proxy_rate if group["name"] == "proxies" else 1)
            weight.requires_grad_(not head_only or kind_of(group["name"], weight) in ("head", "proxies"))
            weight.grad = None
        loss = self.loss(self.backbone(batch.pixels), batch)
        torch.autograd.backward(loss)
        if self.clip_value:
            torch.nn.utils.clip_grad_value_(self.weights.values(), self.clip_value)
        self.optimizer.step()
        self.steps += 1
        return loss.item()


class Contrastive(Training):
    head_only_epochs = 2
    base_rate = 3e-5

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        embeddings = self.head(maps)
        distances = torch.cdist(embeddings, embeddings, compute_mode="donot_use_mm_for_euclid_dist")
        positives, negatives = pairs(batch.labels)
        return nonzero_mean(distances[positives]) + nonzero_mean((0.5 - distances[negatives]).relu())


class MultiSimilarity(Training):
    def terms(self, s: Tensor, positives: Tensor, negatives: Tensor, weights: tuple[float, float] = (1, 1)) -> Tensor:
        pull = log1p_sum_exp(17.97 * (0.77 - s) + math.log(weights[0]), positives) / 17.97
        push = log1p_sum_exp(75.66 * (s - 0.77) + math.log(weights[1]), negatives) / 75.66
        return (pull + push).mean()

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        embeddings = self.head(maps)
        s = embeddings @ embeddings.T
        positives, negatives = pairs(batch.labels)
        hard_positives = positives & (s - 0.39 < s.masked_fill(~negatives, -2).amax(1, True))
        hard_negatives = negatives & (s + 0.39 > s.masked_fill(~positives, 2).amin(1, True))
        return self.terms(s, hard_positives, hard_negatives)


class EmbeddingMixup(MultiSimilarity):
    def mixes(self, maps: Tensor, share: float) -> Tensor:
        """Element [i, j] is the embedding of the mix of image i, which has the share, and image j."""
        embeddings = self.head(maps)
        return unit(share * embeddings[:, None] + (1 - share) * embeddings)

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        size, share = len(maps), batch.mix_lambda
        positives, negatives = pairs(batch.labels)
        firsts = torch.arange(size)[:, None] if batch.mixes_anchors else positives.nonzero()[:, 1].view(size, -1)
        s = torch.einsum("ad,afnd->afn", self.head(maps), self.mixes(maps, share)[firsts])
        used = negatives[:, None].expand_as(s).flatten(1)
        return super().loss(maps, batch) + 0.4 * self.terms(s.flatten(1), used, used, (share, 1 - share))


class FeatureMixup(EmbeddingMixup):
    def mixes(self, maps: Tensor, share: float) -> Tensor:
        mixed = share * maps[:, None] + (1 - share) * maps
        return self.head(mixed.flatten(0, 1)).view(len(maps), len(maps), -1)


class ProxyAnchor(Training):
    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        s = unit(self.state["proxies"]) @ self.head(maps).T
        own = torch.arange(len(s))[:, None] == batch.labels
        return log1p_sum_exp(32 * (0.1 - s), own).sum() / own.any(1).sum() + log1p_sum_exp(32 * (s + 0.1), ~own).mean()


class NormSoftmax(Training):
    """azgo14/classification_metric_learning at 6c90cec, without its reset of the momentum, as the recipe lists."""

    proxy_rate = 1
    clip_value = None

    def new_optimizer(self, groups: list[dict[str, Any]]) -> torch.optim.Optimizer:
        return torch.optim.SGD(groups, momentum=0.9)

    def rate(self) -> float:
        return 0.01 if self.steps < 4 * STEPS_PER_EPOCH else 0.001

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        embeddings = unit(F.layer_norm(maps.mean((2, 3)), maps.shape[1:2]))
        return F.cross_entropy(embeddings @ unit(self.state["proxies"]).T / 0.05, batch.labels)


class XBM(Training):
    """msight-tech/research-xbm at 223ecdc. The memory begins in step 3, and has four batches with the present one."""

    head_only_epochs = 0
    decay = 5e-4
    clip_value = None
    memory: tuple[tuple[Tensor, Tensor], ...] = ()

    def rate(self) -> float:
        return 1e-4 if self.steps < 9 else 1e-5

    def loss(self, maps: Tensor, batch: Batch) -> Tensor:
        embeddings = unit(self.linear(F.adaptive_max_pool2d(maps, 1).flatten(1)))

        def against(rows: Tensor, labels: Tensor) -> Tensor:
            s, same = embeddings @ rows.T, batch.labels[:, None] == labels
            return (-s[same & (s < 1 - 1e-5)].sum() + (s[~same] - 0.5).relu().sum()) / len(s)

        loss = against(embeddings, batch.labels)
        if self.steps < 3:
            return loss
        self.memory = (*self.memory, (embeddings.detach(), batch.labels))[-4:]
        remembered = against(torch.cat([rows for rows, _ in self.memory]), torch.cat([labels for _, labels in self.memory]))
        return loss + remembered - 0.5 * loss.detach()


TRAININGS: dict[str, type[Training]] = {
    "contrastive_baseline": Contrastive,
    "multi_similarity_baseline": MultiSimilarity,
    "proxy_anchor_baseline": ProxyAnchor,
    "multi_similarity_metrix_embed": EmbeddingMixup,
    "multi_similarity_metrix_feature": FeatureMixup,
    "normsoftmax": NormSoftmax,
    "contrastive_xbm": XBM,
}


def kind_of(name: str, tensor: Tensor) -> str:
    if name == "proxies":
        return name
    if "running" in name:
        return "statistics"
    if name.startswith("embedding."):
        return "head"
    return "norms" if tensor.dim() == 1 else "convolutions"


def by_kind(state: dict[str, Tensor]) -> dict[str, Tensor]:
    kinds: dict[str, list[Tensor]] = {}
    for name, tensor in state.items():
        kinds.setdefault(kind_of(name, tensor), []).append(tensor.detach().flatten())
    return {kind: torch.cat(tensors).double() for kind, tensors in kinds.items()}


def projected(update: Tensor) -> list[float]:
    """Is that of trajectories_test.go."""
    frequencies = 0.37 + 0.35 * torch.arange(8, dtype=torch.float64)
    return (torch.cos(frequencies[:, None] * torch.arange(len(update))) @ update).tolist()


def read_inputs(path: Path) -> tuple[dict[str, Tensor], list[Batch]]:
    layout = json.loads(path.with_suffix(".json").read_text())
    floats = torch.frombuffer(bytearray(path.with_suffix(".f32").read_bytes()), dtype=torch.float32)
    shapes = {tensor["Name"]: tensor["Shape"] for tensor in layout["Params"] + layout["Buffers"]}
    if layout["Proxies"][0]:
        shapes["proxies"] = layout["Proxies"]
    sizes = [math.prod(shape) for shape in shapes.values()]
    state = {name: values.view(shapes[name]) for name, values in zip(shapes, floats[: sum(sizes)].split(sizes), strict=True)}
    pixels = floats[sum(sizes) :].view(len(layout["Steps"]), -1, 3, SIDE, SIDE)
    return state, [Batch(x, torch.tensor(s["Labels"]), s["Lambda"], s["MixesAnchors"]) for x, s in zip(pixels, layout["Steps"], strict=True)]


def train(training: Training, batches: list[Batch], noise: float) -> Digests:
    digests: Digests = {}
    for batch in batches:
        before = by_kind(training.state)
        pixels = batch.pixels * (1 + noise * torch.randn_like(batch.pixels))
        digests.setdefault("loss", []).append([training.step(Batch(pixels, batch.labels, batch.mix_lambda, batch.mixes_anchors))])
        for kind, after in by_kind(training.state).items():
            digests.setdefault(kind, []).append(projected(after - before[kind]))
    return digests


def largest_error(want: list[list[float]], got: list[list[float]]) -> float:
    return max(math.dist(w, g) / math.hypot(*w) for w, g in zip(want, got, strict=True) if any(w))


def record(training: type[Training], path: Path, errors: dict[str, float]) -> Digests:
    """Returns the digests of a recipe, and raises the errors to those of its controls."""
    state, batches = read_inputs(path)
    torch.manual_seed(1)
    digests = train(training(state), batches, 0)
    for _ in range(CONTROLS):
        for name, control in train(training(state), batches, NOISE).items():
            errors[name] = max(errors.get(name, 0), largest_error(digests[name], control))
    return {name: [[float(f"{x:.7g}") for x in digest] for digest in steps] for name, steps in digests.items()}


def main() -> None:
    torch.set_num_threads(1)
    errors: dict[str, float] = {}
    with tempfile.TemporaryDirectory() as folder:
        command = ["go", "test", "./internal/train/step", "-count=1", "-run=TestTheInputsOfTheTrajectories", "-args", f"-inputs={folder}"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=1200)
        lines = [f'"sop/{name}": {json.dumps(record(training, Path(folder, name), errors))}' for name, training in TRAININGS.items()]
    tolerances = {name: float(f"{MARGIN * error:.2g}") for name, error in errors.items()}
    print('{"Tolerances": ' + json.dumps(tolerances) + ', "Recipes": {\n' + ",\n".join(lines) + "\n}}")


if __name__ == "__main__":
    main()
