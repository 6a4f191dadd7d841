"""The runs of products.py, by the titles of their tables."""

from dataclasses import dataclass, replace
from pathlib import Path

import products_time

HERE = Path(__file__).parent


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


def enlarged(small: Run, settings: str) -> list[Run]:
    """Returns a small batch of multi-similarity, and a large one with and without grouped negatives."""
    large = small.changed(small.name.replace("small", "large"), settings)
    return [small, large, large.changed(f"{large.name}-ungrouped", "loss.group_classes=0")]


def batches(small: Run, classes: int) -> list[Run]:
    """Returns a small batch and 16 times that, with multi-similarity and, for one seed, with SupCon."""
    runs = enlarged(small, f"batch.classes={classes}")
    return [*runs, *(replace(run.changed(f"{run.name}-supcon", "loss.form=supcon"), seeds=1) for run in runs[:2])]


def paper(loss: str, seeds: int = 1) -> list[Run]:
    """Returns two rows of the paper's SOP table: without mixup, and with feature mixup."""
    settings = f"{RESNET} data.size=48 train.eval_every_epochs=0"
    return [Run(f"fifth-{loss}_{row}", f"sop/{loss}_{row}", "fifth.csv", settings, seeds) for row in ("baseline", "metrix_feature")]


SCRATCH = str(HERE / "scaling/products.yaml")
RESNET = "model.arch=resnet18 model.pretrained=microsoft/resnet-18 data.layout=auto data.resize=55"
FROZEN_NORM = "model.batchnorm=frozen batch.shards=0"
CONTRASTIVE = paper("contrastive")
A1 = "model.pretrained=timm/resnet18.a1_in1k"
DINO_TEST = Run("dino-test", "finetune", "test.csv", f"data.size={products_time.PIXELS}")
TUNED = Run("tuned", "finetune", "test.csv", f"{A1} data.size=32 batch.epoch=images train.epochs=19 train.eval_every_epochs=0")
TUNED_BATCHES = [TUNED.changed("tuned-small", "batch.classes=16"), TUNED.changed("tuned-large", "batch.classes=256 batch.shards=1")]
TUNED_MS = replace(TUNED_BATCHES[0].changed("tuned-small-ms", "loss.form=multi_similarity"), seeds=3)
PAPER_LOSS = " ".join(f"loss.params.{value}" for value in ("beta=17.97", "gamma=75.66", "margin=0.77", "miner=1", "epsilon=0.39"))
PAPER_BATCH = "batch.classes=20 batch.images=5 optimizer.lr_batch_size=100"
PAPER_SMALL = Run("paper-small", SCRATCH, "test.pack", f"train.epochs=40 mix.level=embed {PAPER_LOSS} {PAPER_BATCH}")
LABELLED = Run("labelled", "finetune", "unlabelled.csv", f"{A1} data.size=32 train.epochs=5 train.eval_every_epochs=0")
AGAINST_TIME = "Fine-tuning DINOv2, on the test products"

# Each run is compared with the first of its table.
TABLES = {
    "The paper's table, multi-similarity": paper("multi_similarity", seeds=3),
    "The paper's table, proxy anchor": paper("proxy_anchor"),
    "The paper's table, contrastive": CONTRASTIVE,
    "The paper's table, contrastive with frozen batch norm": [
        CONTRASTIVE[0].changed("fifth-contrastive_frozen", FROZEN_NORM),
        CONTRASTIVE[1],
    ],
    AGAINST_TIME: [DINO_TEST],
    "A large batch, on the test products": batches(Run("test-scratch-small", SCRATCH, "test.pack", "train.epochs=40", seeds=3), 512),
    "A large batch with the paper's loss and mixup, on the test products": enlarged(PAPER_SMALL, "batch.classes=200"),
    "A large batch, on Market-1501": batches(Run("market-small", str(HERE / "scaling/market.yaml"), "market.pack", "train.epochs=24"), 256),
    "A large batch in fine-tuning, on the test products": [
        *enlarged(TUNED_MS, "batch.classes=256 batch.shards=1"),
        *TUNED_BATCHES,
    ],
    "Unlabelled images, on the test products": [LABELLED, LABELLED.changed("unlabelled", "semi.unlabelled=32")],
}

PEERS = {
    "The paper's table, multi-similarity in PyTorch, seed 1": Peer("fifth-peer", "paper_pml.py", "fifth.csv"),
    "The paper's table, multi-similarity in PyTorch, seed 2": Peer("fifth-peer-s2", "paper_pml.py", "fifth.csv", "--seed=2"),
    "The paper's table, multi-similarity in PyTorch, seed 3": Peer("fifth-peer-s3", "paper_pml.py", "fifth.csv", "--seed=3"),
    "The paper's table, proxy anchor in PyTorch": Peer("fifth-peer-proxy_anchor", "paper_pml.py", "fifth.csv", "--loss=proxy_anchor"),
}
