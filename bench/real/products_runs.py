"""The runs of products.py, by the titles of their tables."""

from dataclasses import dataclass, replace
from pathlib import Path

import products_time

HERE = Path(__file__).parent
LIMITED = "loss.form=multi_similarity_limited"  # a loss of the program in limited/


@dataclass(frozen=True)
class Run:
    name: str
    recipe: str
    data: str  # a table in TABLES, or a pack in OUT
    settings: str = ""
    seeds: int = 1

    def changed(self, name: str, settings: str) -> "Run":
        return replace(self, name=name, settings=f"{self.settings} {settings}")

    def with_each_seed(self) -> list["Run"]:
        first = replace(self, seeds=1)
        return [first, *(first.changed(f"{self.name}-s{seed}", f"seed={seed}") for seed in range(2, self.seeds + 1))]


@dataclass(frozen=True)
class Peer:
    """A script of bench/peers that prints its own scores."""

    name: str
    script: str
    table: str  # in TABLES
    arguments: str = ""


def head_search(name: str, table: str) -> list[Run]:
    default = Run(name, "features", table, "data.size=84")
    return [default.changed(f"{name}-small", "loss.form=multi_similarity batch.classes=16 batch.images=4"), default]


def other_searches(small: Run, default: Run) -> list[Run]:
    changes = {
        "ms": "loss.form=multi_similarity",
        "ema": "optimizer.ema_decay=0.99 optimizer.lr=2e-3",
        "256": "batch.classes=256 train.steps=150 optimizer.lr=2e-3",
        "512": "batch.classes=512 train.steps=60 train.eval_every_steps=15 optimizer.lr=3e-3",
    }
    return [default, small, *(default.changed(f"{default.name}-{name}", settings) for name, settings in changes.items())]


def batches(small: Run, classes: int) -> list[Run]:
    """Returns a small batch and 16 times that, with multi-similarity and with SupCon."""
    large = small.changed(small.name.replace("small", "large"), f"batch.classes={classes}")
    return [small, large, *(run.changed(f"{run.name}-supcon", "loss.form=supcon") for run in (small, large))]


def remedies(small: Run, large: Run, small_supcon: Run, supcon: Run) -> list[Run]:
    gamma = large.changed(f"{large.name}-gamma20", "loss.params.gamma=20")
    limited = large.changed(f"{large.name}-limited", LIMITED)
    mixed = [run.changed(f"{run.name}-mix", "mix.level=embed") for run in (large, gamma, limited, supcon)]
    halved = [run.changed(f"{run.name}-half", "optimizer.lr=2e-3") for run in (small, large, supcon)]
    doubled = supcon.changed(f"{supcon.name}-rate", "optimizer.lr=8e-3")
    temperatures = [supcon.changed(f"{supcon.name}-t{t}", f"loss.params.temperature=0.{t}") for t in ("05", "15")]
    return [small, small_supcon, large, gamma, limited, supcon, *mixed, *halved, doubled, *temperatures]


def paper(loss: str, seeds: int = 1) -> list[Run]:
    """Returns two rows of the paper's SOP table: without mixup, and with feature mixup."""
    settings = f"{RESNET} data.size=48 train.eval_every_epochs=0"
    return [Run(f"fifth-{loss}_{row}", f"sop/{loss}_{row}", "fifth.csv", settings, seeds) for row in ("baseline", "metrix_feature")]


SCRATCH = str(HERE / "scaling/products.yaml")
SHORT = "data.size=48 train.epochs=4 train.eval_every_epochs=0"
RESNET = "model.arch=resnet18 model.pretrained=microsoft/resnet-18 data.layout=auto data.resize=55"
FROZEN_NORM = "model.batchnorm=frozen batch.shards=0"
SLOW_TRUNK = "optimizer.trunk_lr_scale=0.1"
PAPER = Run("gap-paper", "sop/multi_similarity_baseline", "validation.csv", f"{RESNET} {SHORT} schedule.every_epochs=2")
ONE_SHARD = PAPER.changed("gap-shard", "batch.shards=1")
FROZEN = ONE_SHARD.changed("gap-frozen", f"model.batchnorm=frozen {SLOW_TRUNK}")
CROPS = FROZEN.changed("gap-crops", "data.augment.scale=[0.3,1]")
SUPCON = CROPS.changed("gap-supcon", "loss.form=supcon")
HEAD = Run("gap-head", "finetune", "validation.csv", f"model.pretrained=microsoft/resnet-18 {SHORT} batch.images=4")
SCHEDULE = HEAD.changed("gap-schedule", "model.head=linear model.search=none")
PROXY_ANCHOR = paper("proxy_anchor")
CONTRASTIVE = paper("contrastive")
A1 = "model.pretrained=timm/resnet18.a1_in1k"
PAIRS = Run("images-2", "finetune", "validation.csv", f"{A1} {SHORT}")
FINETUNE = PAIRS.changed("images-4", "batch.images=4")
HALF_TIME = "train.epochs=5 optimizer.trunk_lr_scale=0.02"
DINO = Run("dino-5-k2-rate2", "finetune", "validation.csv", f"data.size=42 train.eval_every_epochs=0 {HALF_TIME}")
DINO_TEST = Run("dino-test", "finetune", "test.csv", f"data.size={products_time.PIXELS}")
DINO_PEOPLE = Run("dino-people-10", "finetune", "people8.csv", "data.size=42 data.width=28 train.eval_every_epochs=0")
DINO_FEW = Run("dino-few", "finetune", "people-few.csv", DINO_PEOPLE.settings)
TUNED = Run("tuned", "finetune", "test.csv", f"{A1} data.size=32 batch.epoch=images train.epochs=19 train.eval_every_epochs=0")
TUNED_BATCHES = [TUNED.changed("tuned-small", "batch.classes=16"), TUNED.changed("tuned-large", "batch.classes=256 batch.shards=1")]
AGAINST_TIME = "Fine-tuning DINOv2, on the test products"

# Each run is compared with the first of its table.
TABLES = {
    "The head search, on the test products": head_search("search-test", "test.csv"),
    "The head search, on the validation products": other_searches(*head_search("search-validation", "validation.csv")),
    "The head search, on Market-1501": head_search("search-people", "people8.csv"),
    "The paper's table, multi-similarity": paper("multi_similarity", seeds=3),
    "The paper's table, proxy anchor": [*PROXY_ANCHOR, PROXY_ANCHOR[0].changed("fifth-proxy_anchor_frozen", f"{FROZEN_NORM} {SLOW_TRUNK}")],
    "The paper's table, contrastive": CONTRASTIVE,
    "The paper's table, contrastive with frozen batch norm": [
        CONTRASTIVE[0].changed("fifth-contrastive_frozen", FROZEN_NORM),
        CONTRASTIVE[1],
    ],
    "From the paper's recipe to the defaults": [PAPER, ONE_SHARD, FROZEN, CROPS, SUPCON, SCHEDULE, HEAD, FINETUNE],
    "Images per class, with a ResNet-18": [FINETUNE, PAIRS],
    "Fine-tuning DINOv2, on the validation products": [
        DINO,
        DINO.changed("dino-5-k4-rate2", "batch.images=4"),
        DINO.changed("dino-5-k2-rate1", "optimizer.trunk_lr_scale=0.01"),
    ],
    AGAINST_TIME: [DINO_TEST.changed("dino-test-10", "batch.images=4"), DINO_TEST, DINO_TEST.changed("dino-test-5", HALF_TIME)],
    "Fine-tuning DINOv2, on Market-1501": [
        DINO_PEOPLE,
        DINO_PEOPLE.changed("dino-people", HALF_TIME),
        DINO_PEOPLE.changed("dino-people-rate4", "train.epochs=5 optimizer.trunk_lr_scale=0.04"),
    ],
    "Fine-tuning DINOv2, on few images of Market-1501": [
        DINO_FEW.changed("dino-few-10", "batch.images=4"),
        DINO_FEW,
        DINO_FEW.changed("dino-few-5", HALF_TIME),
        DINO_FEW.changed("dino-few-batch32", f"{HALF_TIME} batch.classes=16"),
    ],
    "A large batch, on the validation products": remedies(*batches(Run("scratch-small", SCRATCH, "validation.pack"), 512)),
    "A large batch, on the test products": batches(Run("test-scratch-small", SCRATCH, "test.pack", "train.epochs=40"), 512),
    "A large batch, on Market-1501": batches(Run("market-small", str(HERE / "scaling/market.yaml"), "market.pack", "train.epochs=24"), 256),
    "A large batch in fine-tuning, on the test products": [
        *TUNED_BATCHES,
        *(run.changed(f"{run.name}-ms", "loss.form=multi_similarity") for run in TUNED_BATCHES),
    ],
}

PEERS = {
    "The paper's table, multi-similarity in PyTorch, seed 1": Peer("fifth-peer", "paper_pml.py", "fifth.csv"),
    "The paper's table, multi-similarity in PyTorch, seed 2": Peer("fifth-peer-s2", "paper_pml.py", "fifth.csv", "--seed=2"),
    "The paper's table, multi-similarity in PyTorch, seed 3": Peer("fifth-peer-s3", "paper_pml.py", "fifth.csv", "--seed=3"),
    "The paper's table, proxy anchor in PyTorch": Peer("fifth-peer-proxy_anchor", "paper_pml.py", "fifth.csv", "--loss=proxy_anchor"),
    "The paper's table, the losses of both programs on one batch": Peer("lockstep", "lockstep_pml.py", "fifth.csv"),
    "Fine-tuning DINOv2, on Cars196 in PyTorch": Peer("tokens", "fewer_tokens_pml.py", "cars.csv"),
}
