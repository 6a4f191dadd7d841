#!/usr/bin/env python3
"""Trains a head on the kept features of a published network in PyTorch, with and without Metrix, several seeds at once.

It is what `metrix train` does with `model.features: keep`, written from the formulas, and quick enough to try many
settings. Images are folders of classes below DIR/train and DIR/test, or all in DIR; then the first half is for training.
A folder in the layout of Stanford Online Products will do, too.

    pip install torch timm transformers pillow
    python3 bench/peers/kept.py facebook/dinov2-small DIR --loss contrastive multi_similarity --mix embed feature

For each loss it prints Recall@1 and MAP@R without mixing, and how much mixing changes them: mean and standard
deviation over seeds that train on the same batches.

With --trunk, all layers are trained, as by recipes/finetune.yaml, and one seed after the other:

    python3 bench/peers/kept.py facebook/dinov2-small DIR --trunk 0.01 --size 56 --resize 56 --classes 8 --steps 60 --seeds 3
"""

import argparse
import copy
import functools
import json
import os

import icons_train as twin
import numpy as np
import timm
import torch
import torch.nn.functional as F
import transformers
from PIL import Image

BATCH = 32  # images that go through the network at once


def images_of(folder: str) -> list[tuple[str, str, bool]]:
    """Path and class of every image, and whether it is for testing."""
    sop = os.path.join(folder, "Stanford_Online_Products")
    if os.path.isdir(sop):
        found = []
        for split in ("train", "test"):
            with open(os.path.join(sop, f"Ebay_{split}.txt")) as lines:
                rows = [line.split() for line in lines][1:]
            found += [(os.path.join(sop, path), f"{split}/{label}", split == "test") for _, label, _, path in rows]
        return found
    roots = [os.path.join(folder, split) for split in ("train", "test")]
    if not os.path.isdir(roots[0]):
        roots = [folder]
    classes = [(root, name) for root in roots for name in sorted(os.listdir(root))]
    training = len(os.listdir(roots[0])) // (3 - len(roots))
    return [(os.path.join(root, name, image), name, k >= training)
            for k, (root, name) in enumerate(classes) for image in sorted(os.listdir(os.path.join(root, name)))]


class Trunk(torch.nn.Module):
    """The pooled features of a network of timm, or the class tokens of one of transformers. Batch norm stands still."""

    def __init__(self, name: str, precision: str) -> None:
        super().__init__()
        self.precision = precision
        if name.startswith("timm/"):
            self.network = timm.create_model(f"hf_hub:{name}", pretrained=True, num_classes=0).to(memory_format=torch.channels_last)
            self.width = self.network.num_features
        else:
            self.network = transformers.AutoModel.from_pretrained(name)
            self.width = self.network.config.hidden_size
        self.eval()

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        with torch.autocast("cpu", dtype=torch.bfloat16, enabled=self.precision == "bf16"):
            y = self.network(x)
        return (y if isinstance(y, torch.Tensor) else y.last_hidden_state[:, 0]).float()


published = functools.cache(Trunk)


@torch.no_grad()
def features_of(network: Trunk, paths: list[str], cfg: argparse.Namespace) -> torch.Tensor:
    rows = []
    for i in range(0, len(paths), BATCH):
        views = [twin.eval_view(Image.open(path).convert("RGB"), cfg) for path in paths[i : i + BATCH]]
        rows.append(network(torch.from_numpy(np.stack(views))))
    return torch.cat(rows)


class Heads(torch.nn.Module):
    """A head for each seed: features + a linear layer that is 0 at first, or an orthogonal one to fewer dimensions."""

    def __init__(self, seeds: int, width: int, dim: int) -> None:
        super().__init__()
        self.residual = dim == 0
        if self.residual:
            weight = torch.zeros(seeds, width, width)
        else:
            weight = torch.stack([torch.nn.init.orthogonal_(torch.empty(dim, width)).T for _ in range(seeds)])
        self.weight = torch.nn.Parameter(weight.contiguous())
        self.bias = torch.nn.Parameter(torch.zeros(seeds, 1, weight.shape[2]))

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        """Embeddings before they get unit length."""
        return x @ self.weight + self.bias + (x if self.residual else 0)


def mixes(similar: torch.Tensor, gram: torch.Tensor, length: torch.Tensor, own: torch.Tensor, other: torch.Tensor,
          lam: torch.Tensor, hardest: int) -> torch.Tensor:
    """The similarity of every anchor to the mixes of its own rows with its negatives. With lengths of 1 embeddings are
    mixed, otherwise features: the head is linear."""
    seeds, anchors, _ = similar.shape
    first = own.nonzero()[:, 2].view(seeds, anchors, -1)
    if hardest:
        second = similar.detach().masked_fill(~other, -9).topk(hardest, -1).indices
    else:
        second = other.nonzero()[:, 2].view(seeds, anchors, -1)
    seed = torch.arange(seeds)[:, None, None]
    of_first, of_second = lam * length[seed, first][..., None], (1 - lam) * length[seed, second][..., None, :]
    pairs = gram[seed[..., None], first[..., None], second[..., None, :]]
    squared = of_first**2 + of_second**2 + 2 * of_first * of_second * pairs
    s = of_first * similar.gather(2, first)[..., None] + of_second * similar.gather(2, second)[..., None, :]
    return (s / squared.clamp(min=1e-6).sqrt()).flatten(2)


def mixed_images(pixels: torch.Tensor, gram: torch.Tensor, same: torch.Tensor, lam: torch.Tensor) -> torch.Tensor:
    """Each image of a batch mixed with its hardest negative."""
    return lam * pixels + (1 - lam) * pixels[gram.detach().masked_fill(same, -9).argmax(-1)]


def train_all_layers(paths: np.ndarray, labels: np.ndarray, test: np.ndarray, cfg: argparse.Namespace) -> np.ndarray:
    """Recall@1 and MAP@R of each seed on the test classes, one seed after the other, each with a network of its own."""
    one = argparse.Namespace(**{**vars(cfg), "seeds": 1})
    return np.concatenate([train(None, labels, test, one, paths, seed) for seed in range(cfg.seed, cfg.seed + cfg.seeds)])


def train(x: torch.Tensor | None, labels: np.ndarray, test: np.ndarray, cfg: argparse.Namespace,
          paths: np.ndarray | None = None, seed: int = 1) -> np.ndarray:
    """Recall@1 and MAP@R of each seed on the test classes. Without features x, all layers are trained on the images."""
    batches, draws = np.random.RandomState(seed), np.random.RandomState(seed + 1)
    torch.manual_seed(seed)
    seeds, images, measure = cfg.seeds, 4, twin.LOSSES[cfg.loss]
    network = copy.deepcopy(published(cfg.network, cfg.precision)) if x is None else None
    members = [np.flatnonzero(labels == c) for c in np.unique(labels[~test])]
    members = [m for m in members if len(m) > 1][: cfg.train or None]
    cfg.classes = min(cfg.classes, len(members))
    heads = Heads(seeds, network.width if network else x.shape[1], cfg.dim)
    decay = 1e-4 if cfg.dim or network else 1.0
    groups = [{"params": [heads.weight], "weight_decay": decay}, {"params": [heads.bias], "weight_decay": 0}]
    if network:
        groups.append({"params": network.parameters(), "weight_decay": decay, "lr": cfg.trunk * cfg.lr})
    if cfg.loss == "proxy_anchor":
        proxies = torch.randn(seeds, len(members), heads.weight.shape[2]) * (2 / len(members)) ** 0.5
        proxies.requires_grad_()
        groups.append({"params": [proxies], "weight_decay": 1e-4, "lr": cfg.proxies * cfg.lr})
    optimizer = torch.optim.AdamW(groups, lr=cfg.lr, fused=True)
    schedule = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, cfg.steps) if network else None
    rows = torch.arange(cfg.classes).repeat_interleave(images)
    same, itself = (rows[:, None] == rows).expand(seeds, -1, -1), torch.eye(len(rows), dtype=torch.bool).expand(seeds, -1, -1)
    for _ in range(cfg.steps):
        chosen = np.stack([batches.permutation(len(members))[: cfg.classes] for _ in range(seeds)])
        batch = np.stack([np.concatenate([draw(members[c], images, batches) for c in row]) for row in chosen])
        if network:
            views = [twin.train_view(Image.open(path).convert("RGB"), cfg, batches) for path in paths[batch[0]]]
            pixels = torch.from_numpy(np.stack(views))
            features = network(pixels)[None]
        else:
            features = x[torch.from_numpy(batch)]
        raw = heads(features)
        embedded = F.normalize(raw, dim=-1)
        gram = embedded @ embedded.transpose(1, 2)
        similar, own, other = gram, same & ~itself, ~same
        if cfg.loss == "proxy_anchor":
            similar = F.normalize(proxies, dim=-1) @ embedded.transpose(1, 2)
            own = torch.arange(len(members))[None, :, None] == torch.from_numpy(chosen).repeat_interleave(images, 1)[:, None]
            other = ~own
        anchors = similar.shape[1]
        # Seeds are rows of their own: the losses are sums over rows.
        loss = measure(similar.flatten(0, 1), own.float().flatten(0, 1), other.float().flatten(0, 1), anchors, cfg)
        if cfg.mix != "none":
            if cfg.loss == "proxy_anchor":
                present = torch.from_numpy(np.sort(chosen, 1))[..., None].expand(-1, -1, len(rows))
                similar, own, other = (m.gather(1, present) for m in (similar, own, other))
            elif draws.randint(2):
                own = itself
            lam = torch.from_numpy(draws.beta(2, 2, (seeds, 1, 1, 1))).float()
            length = raw.norm(dim=-1) if cfg.mix == "feature" else torch.ones(raw.shape[:2])
            if cfg.mix == "input":
                mixed = F.normalize(heads(network(mixed_images(pixels, gram[0], same[0], lam))[None]), dim=-1)[0]
                asking = F.normalize(proxies, dim=-1)[0, np.sort(chosen[0])] if cfg.loss == "proxy_anchor" else embedded[0]
                s = (asking @ mixed.T)[own[0]].view(len(asking), -1)
            else:
                s = mixes(similar, gram, length, own, other, lam, 1 if cfg.mix == "feature" else 0).flatten(0, 1)
            share = lam.flatten().repeat_interleave(similar.shape[1])[:, None].expand_as(s)
            loss = loss + cfg.weight * measure(s, share, 1 - share, anchors, cfg)
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        if schedule:
            schedule.step()
    return score(heads, features_of(network, paths[test], cfg) if network else x[torch.from_numpy(test)], labels[test])


def draw(members: np.ndarray, count: int, rng: np.random.RandomState) -> np.ndarray:
    return members[rng.permutation(len(members))[:count]] if len(members) >= count else members[rng.randint(len(members), size=count)]


@torch.no_grad()
def score(heads: Heads, x: torch.Tensor, labels: np.ndarray) -> np.ndarray:
    embedded = F.normalize(heads(x), dim=-1)
    found = []
    for rows in embedded:
        result = twin.evaluate(lambda views: views, rows, labels, argparse.Namespace(recall=[1]))
        found.append([100 * result["recall@1"], 100 * result["map@r"]])
    return np.array(found)


def record(scores: np.ndarray, untouched: np.ndarray, cfg: argparse.Namespace) -> np.ndarray:
    """Writes the scores of each seed as `metrix train --json` does, if --out asks for it, and returns them."""
    def evaluation(recall: float, precision: float) -> dict:
        return {"metrics": {"recall": [{"value": recall / 100}], "map_at_r": precision / 100}}

    for seed, final in enumerate(scores if cfg.out else [], cfg.seed):
        with open(f"{cfg.out}-{cfg.loss}-{cfg.mix}-{seed}.json", "w") as file:
            json.dump({"untrained": evaluation(*untouched), "final": evaluation(*final)}, file)
    return scores


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("network")
    parser.add_argument("folder")
    parser.add_argument("--size", type=int, default=112, help="side of the images, by default %(default)s")
    parser.add_argument("--resize", type=int, default=112)
    parser.add_argument("--loss", nargs="+", default=["multi_similarity"], choices=twin.LOSSES)
    parser.add_argument("--mix", nargs="*", default=["embed"], choices=["embed", "feature", "input"])
    parser.add_argument("--weight", type=float, default=0.4, help="weight of the mixed loss, by default %(default)s")
    parser.add_argument("--dim", type=int, default=0, help="of the embedding; 0 adds a correction to the features")
    parser.add_argument("--train", type=int, default=0, help="how many training classes to use; 0 for all")
    parser.add_argument("--trunk", type=float, default=0, help="train all layers, the trunk at this share of the learning rate")
    parser.add_argument("--classes", type=int, default=16, help="of a batch, 4 images each")
    parser.add_argument("--steps", type=int, default=300)
    parser.add_argument("--lr", type=float, default=1e-3)
    parser.add_argument("--seeds", type=int, default=5)
    parser.add_argument("--seed", type=int, default=1, help="the first one, with --trunk")
    parser.add_argument("--proxies", type=float, default=10, help="factor of their learning rate, by default %(default)s")
    parser.add_argument("--precision", default="f32", choices=["f32", "bf16"], help="of the trunk")
    parser.add_argument("--out", help="write each result to OUT-LOSS-LEVEL-SEED.json, for mixing_table.py")
    cfg = parser.parse_args()
    if "input" in cfg.mix and not cfg.trunk:
        parser.error("kept features have no images to mix; --mix input needs --trunk")
    cfg.mean, cfg.std = (twin.SETTINGS[key][0] for key in ("mean", "std"))
    cfg.scale, cfg.ratio, cfg.flip, cfg.color = [0.8, 1.0], [0.9, 1.11], 0.0, 0.0  # of --trunk
    cfg.beta, cfg.gamma, cfg.alpha, cfg.delta, cfg.margin, cfg.reduction = 2.0, 50.0, 32.0, 0.1, 0.5, "paper"
    torch.set_num_threads(1)
    paths, names, test = zip(*images_of(cfg.folder))
    paths, labels, test = np.array(paths), np.unique(names, return_inverse=True)[1], np.array(test)
    needed = test | (not cfg.trunk)
    x = features_of(published(cfg.network, cfg.precision), paths[needed], cfg)
    untouched = score(Heads(1, x.shape[1], 0), x[torch.from_numpy(test[needed])], labels[test])[0]
    run = functools.partial(train_all_layers, paths) if cfg.trunk else functools.partial(train, x)
    print("untouched: R@1 %.1f, MAP@R %.1f" % tuple(untouched))
    levels = cfg.mix
    for cfg.loss in list(cfg.loss):
        cfg.mix = "none"
        plain = record(run(labels, test, cfg), untouched, cfg)
        print("%s: R@1 %.1f, MAP@R %.1f" % (cfg.loss, *plain.mean(0)), flush=True)
        for cfg.mix in levels:
            change = record(run(labels, test, cfg), untouched, cfg) - plain
            mean, deviation = change.mean(0), change.std(0, ddof=min(cfg.seeds - 1, 1))
            print("  %s: R@1 %+.1f ± %.1f, MAP@R %+.1f ± %.1f" % (cfg.mix, mean[0], deviation[0], mean[1], deviation[1]), flush=True)


if __name__ == "__main__":
    main()
