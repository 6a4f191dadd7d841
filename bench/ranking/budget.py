"""Hours of the SOP tables on H100s, and the share in which the GPUs compute. An estimate: these tables have not run on a GPU.

    python3 bench/ranking/budget.py

A run is a list of phases, each with its least time, its core seconds and its GPU seconds. The runs of a sweep share all
cores fairly. The GPUs' rates are the dry run's. README.md has the source of each cost of the host, none with a margin.
"""

from dataclasses import dataclass, replace

TEST_IMAGES = 60502
FLOPS = 135e12  # of an H100 over a whole step in bf16
RANKING_FLOPS = 20e12
RESNET50, DILATED_RESNET50, VIT_S, VIT_B = 4.087e9, 5.34e9, 4.6e9, 17.56e9  # multiplications for an image

# Seconds of a core.
START, COMPILATION, REPORT = 8.0, 22.0, 4.4
SHARD, GPU_IN_STEP = 9e-3, 4.5e-3  # launching a shard, and the rest of a step for each GPU
CHECKPOINT = 0.1
AROUND_EVALUATION = 1.0  # whatever the number of images
HOST_RANKING = 27.0  # of 512 dimensions

# The share of HOST_RANKING that is left beside a GPU, with the engine's calls, and the threads that do it for each GPU.
TRAINED_RANKING, UNTRAINED_RANKING = 0.038, 0.074
RANKING_THREADS = 3

# Seconds that the GPUs wait for.
ALL_REDUCE = 1.2e-3
LEAST_FORWARD = 0.05e-3  # of an image, since its launches take that long


@dataclass(frozen=True)
class Host:
    """What an evaluation costs the host."""

    upload: float  # seconds for an image, which its GPU waits for
    image: float  # seconds of a core for it
    gpus_rank: bool
    shares_cores: bool


LAST_RELEASE = Host(upload=0.14e-3, image=1.16e-3, gpus_rank=False, shares_cores=False)
NOW = Host(upload=0.03e-3, image=1.0e-3, gpus_rank=True, shares_cores=True)


@dataclass(frozen=True)
class Row:
    """A run of a table."""

    name: str
    multiplications: float
    steps: int
    batch: int
    shards: int
    evaluations: int
    dim: int
    checkpoints: int
    passes: float = 1  # for each image, with mixed images and recomputed activations
    head_only: float = 0  # share of the steps
    load: float = 0.66e-3  # seconds of a core for a training image
    gpus: int = 1


PAPER = [
    Row(f"{loss}_{mix}", RESNET50, 35700, 100, 1, 13, 512, 60, 2 if mix == "input" else 1, head_only_epochs / 60)
    for loss, head_only_epochs in (("contrastive", 5), ("multi_similarity", 1), ("proxy_anchor", 1))
    for mix in ("baseline", "input", "feature", "embed")
]
PUBLISHED = [
    Row("proxy_anchor_metrix_feature", RESNET50, 35700, 100, 1, 13, 512, 60, head_only=1 / 60),
    Row("oml_vit_s16", VIT_S, 35400, 576, 12, 101, 384, 100, load=0.71e-3),
    Row("hyp_vit_s16", VIT_S, 5000, 900, 15, 2, 128, 50, load=0.71e-3),
    Row("recall_at_k", RESNET50, 605, 4000, 100, 12, 512, 60, passes=1.33),
    Row("recall_at_k_vit_b16", VIT_B, 605, 4000, 100, 12, 512, 210, passes=1.33),
    Row("normsoftmax", RESNET50, 24614, 75, 1, 8, 2048, 31, head_only=1 / 31),
    Row("roadmap", DILATED_RESNET50, 66000, 128, 2, 21, 512, 100, load=0.75e-3),
    Row("contrastive_xbm", RESNET50, 35000, 64, 1, 36, 128, 35),
    Row("proxy_nca_pp", DILATED_RESNET50, 26350, 192, 2, 18, 2048, 170, head_only=5 / 85, load=0.75e-3),
    Row("smooth_ap", RESNET50, 66000, 128, 2, 21, 512, 100),
]
# What `metrix sweep published/sop --set model.pretrained= --set engine.name=xla --parallel 8 --dry-run` plans.
WIDTHS = {"oml_vit_s16": 3, "recall_at_k_vit_b16": 2}


@dataclass(frozen=True)
class Phase:
    least: float  # seconds with any number of cores
    cores: float  # seconds, summed over the cores
    gpus: float = 0  # seconds, summed over the GPUs


def serial(seconds: float) -> Phase:
    return Phase(seconds, seconds)


def training(row: Row, steps: float) -> Phase:
    passes = row.passes * (1 - 2 / 3 * row.head_only)
    compute = 3 * 2 * row.multiplications / FLOPS * row.batch * passes
    launch = SHARD * row.shards * passes + GPU_IN_STEP * row.gpus
    step = max(compute / row.gpus + (ALL_REDUCE if row.gpus > 1 else 0), launch / row.gpus)
    checkpoints = CHECKPOINT * row.checkpoints / row.evaluations
    return Phase(steps * step + checkpoints, steps * (launch + row.batch * row.load), steps * compute)


def evaluation(row: Row, host: Host, first: bool) -> list[Phase]:
    forward = 2 * row.multiplications / FLOPS
    image = (host.upload + max(forward, LEAST_FORWARD)) / row.gpus
    phases = [Phase(TEST_IMAGES * image, TEST_IMAGES * host.image, TEST_IMAGES * forward)]
    alone = HOST_RANKING * (1 + 0.025 * row.dim) / (1 + 0.025 * 512)
    if host.gpus_rank:  # their own time for that does not count as busy
        on_gpus = TEST_IMAGES**2 * 2 * row.dim / RANKING_FLOPS
        beside = alone * (UNTRAINED_RANKING if first else TRAINED_RANKING)
        phases.append(Phase((on_gpus + beside / RANKING_THREADS) / row.gpus, beside))
    else:
        phases.append(Phase(0.01, alone))
    return [*phases, serial(AROUND_EVALUATION)]


def phases_of(row: Row, host: Host, compiles: bool = True) -> list[Phase]:
    phases = [serial(START + (COMPILATION if compiles else 0))]
    for i in range(row.evaluations):
        phases.append(training(row, row.steps / (row.evaluations - 1) if i > 0 else 0))
        phases += evaluation(row, host, first=i == 0)
    return [*phases, serial(REPORT)]


def fair(wishes: list[float], supply: float) -> list[float]:
    """Divides a supply evenly, but gives nobody more than they wish."""
    got = [0.0] * len(wishes)
    for served, i in enumerate(sorted(range(len(wishes)), key=wishes.__getitem__)):
        got[i] = min(wishes[i], supply / (len(wishes) - served))
        supply -= got[i]
    return got


@dataclass
class Run:
    gpus: int
    phases: list[Phase]
    left: float = 1  # share of the first phase

    def wish(self) -> float:
        """The cores with which its phase takes its least time."""
        return max(1e-9, self.phases[0].cores) / self.phases[0].least

    def advance(self, share: float) -> None:
        self.left -= share
        if self.left < 1e-9:
            self.left = 1
            self.phases.pop(0)


def sweep(rows: list[Row], gpus: int, cores_per_gpu: int, host: Host) -> tuple[float, float]:
    """Returns the hours and the busy share. The longest runs begin first, each as soon as it has its GPUs."""
    queue = sorted(rows, key=lambda row: -sum(phase.least for phase in phases_of(row, host)))
    running: list[Run] = []
    now = work = 0.0
    while queue or running:
        while queue and queue[0].gpus <= gpus - sum(run.gpus for run in running):
            begun = len(rows) - len(queue)
            compiles = rows is not PAPER or begun < max(gpus, 4)  # the paper's later rows find their programs cached
            row = queue.pop(0)
            running.append(Run(row.gpus, phases_of(row, host, compiles)))
            work += sum(phase.gpus for phase in running[-1].phases)
        most = [cores_per_gpu * (gpus if host.shares_cores else run.gpus) for run in running]
        cores = fair([min(limit, run.wish()) for limit, run in zip(most, running)], gpus * cores_per_gpu)
        speeds = [got / max(1e-9, run.phases[0].cores) for got, run in zip(cores, running)]
        seconds = min(run.left / speed for speed, run in zip(speeds, running))
        now += seconds
        for speed, run in zip(speeds, running):
            run.advance(seconds * speed)
        running = [run for run in running if run.phases]
    return now / 3600, work / gpus / now


def main() -> None:
    wide = [replace(row, gpus=WIDTHS.get(row.name, 1)) for row in PUBLISHED]
    print("| table | GPUs | cores per GPU | hours | busy, % | hours of 0.6.0 | busy in 0.6.0, % |")
    print("|---|---|---|---|---|---|---|")
    for name, before, rows, gpus in (
        ("paper/sop", PAPER, PAPER, 1),
        ("paper/sop", PAPER, PAPER, 8),
        ("published/sop", PUBLISHED, PUBLISHED, 1),
        ("published/sop", PUBLISHED, wide, 8),
    ):
        for cores in 8, 2:
            both = sweep(rows, gpus, cores, NOW), sweep(before, gpus, cores, LAST_RELEASE)
            cells = " | ".join(f"{hours:.2f} | {100 * busy:.1f}" for hours, busy in both)
            print(f"| `{name}` | {gpus} | {cores} | {cells} |")


if __name__ == "__main__":
    main()
