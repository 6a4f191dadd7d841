"""Times `metrix train finetune` with its defaults beside PyTorch's fastest mode, in alternating rounds.

    python bench/real/speed.py GROCERY [--rounds 5] [--threads 2] [--only resnet18-64] [--eager] [--autocast] [--set KEY=VALUE]

GROCERY is a clone of github.com/marcusklasson/GroceryStoreDataset. Run it in the checkout, after `make build`, on Linux. Its Python needs
torch, timm and pytorch-metric-learning, and PyTorch gets tcmalloc (apt-get install libtcmalloc-minimal4).
PyTorch is timed in f32 and with autocast, each with and without torch.compile. Compiling takes minutes for each model.
The output is the first table of docs/reference/performance.md. metrix decodes and augments JPEG files, while PyTorch loads nothing.
Start-up, the first two steps and evaluations are not timed. Speeds are the medians of the rounds, and a ratio is the median of the rounds' ratios.
"""

import argparse
import contextlib
import csv
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from statistics import median

METRIX = os.environ.get("METRIX", "bin/metrix")
PEER = Path(__file__).parent.parent / "peers" / "finetune_step.py"
BATCH, TRAINING_CLASSES, TEST_IMAGES, WARM_STEPS, PATIENCE_SECONDS = 64, 78, 4, 2, 3600


@dataclass(frozen=True)
class Work:
    pretrained: str
    architecture: str  # in timm
    pixels: int
    steps: int


WORKS = {
    "resnet18-64": Work("timm/resnet18.a1_in1k", "resnet18", 64, 30),
    "resnet18-224": Work("timm/resnet18.a1_in1k", "resnet18", 224, 6),
    "resnet50-224": Work("timm/resnet50.a1_in1k", "resnet50", 224, 3),
    "dinov2-224": Work("facebook/dinov2-small", "vit_small_patch14_dinov2", 224, 2),
}


@dataclass(frozen=True)
class Speed:
    per_second: float
    per_cpu_second: float
    mib: float


def write_table(clone: Path, table: Path) -> None:
    """Lists the training photographs. A few of the last classes are the test split, so that evaluations take no time."""
    root = clone.resolve() / "dataset"
    rows: list[tuple[str, int, str]] = []
    tested: dict[int, int] = {}
    for line in (root / "train.txt").read_text().splitlines():
        path, text = line.split(", ")[:2]
        label = int(text)
        if label < TRAINING_CLASSES:
            rows.append((str(root / path), label, "train"))
        elif tested.get(label, 0) < TEST_IMAGES:
            tested[label] = tested.get(label, 0) + 1
            rows.append((str(root / path), label, "test"))
    with table.open("w", newline="") as file:
        csv.writer(file).writerows([("path", "label", "split"), *rows])


def usage(session: int) -> tuple[float, float]:
    """Returns the CPU seconds and the summed peak MiB of the processes of a session."""
    ticks, kib = 0, 0
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):  # it has ended
            fields = (process / "stat").read_text().rpartition(")")[2].split()
            if int(fields[3]) == session:
                kib += int((process / "status").read_text().split("VmHWM:")[1].split()[0])
                ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK"), kib / 1024


def wait_for_step(train: "subprocess.Popen[bytes]", out: Path, least: int) -> int:
    """Returns the number of the latest step, as soon as it has reached a number."""
    steps, deadline = out / "steps.jsonl", time.monotonic() + PATIENCE_SECONDS
    while train.poll() is None and time.monotonic() < deadline:
        lines = steps.read_text().split("\n")[:-1] if steps.is_file() else []
        step = int(json.loads(lines[-1])["step"]) if lines else 0
        if step >= least:
            return step
        time.sleep(0.02)
    sys.exit(f"metrix has not reached step {least}")


def ours(work: Work, table: Path, threads: int, further: list[str]) -> Speed:
    settings = [f"model.pretrained={work.pretrained}", f"data.size={work.pixels}", f"engine.threads={threads}"]
    settings.append("model.search=none")  # the initial whitening is part of the start-up
    settings += further
    with tempfile.TemporaryDirectory() as folder:
        out = Path(folder) / "run"
        command = [METRIX, "train", "finetune", f"--data={table}", f"--out={out}", *(f"--set={s}" for s in settings)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True) as train:
            try:
                first = wait_for_step(train, out, WARM_STEPS)
                Path(f"/proc/{train.pid}/clear_refs").write_text("5")  # its own peak, the speed probe, was before its workers began
                wall, (cpu, _) = time.perf_counter(), usage(train.pid)
                images = BATCH * (wait_for_step(train, out, first + work.steps) - first)
                seconds, (cpu_after, mib) = time.perf_counter() - wall, usage(train.pid)
            finally:
                stop(train)
    return Speed(images / seconds, images / (cpu_after - cpu), mib)


def stop(train: "subprocess.Popen[bytes]") -> None:
    """Ends a run and its workers without a last checkpoint."""
    workers = [pid for tasks in Path(f"/proc/{train.pid}/task").glob("*/children") for pid in tasks.read_text().split()]
    for pid in (train.pid, *map(int, workers)):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


@contextlib.contextmanager
def peer(work: Work, threads: int, flags: list[str]) -> Iterator[Callable[[], Speed]]:
    """Starts PyTorch once for all rounds, and yields a function that times one. The process is idle in between."""
    command = [sys.executable, str(PEER), work.architecture, str(work.pixels), str(work.steps), str(threads), *flags]
    allocator = {"LD_PRELOAD": "libtcmalloc_minimal.so.4", "THP_MEM_ALLOC_ENABLE": "1"}
    with subprocess.Popen(command, env=os.environ | allocator, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def answer() -> str:
            assert process.stdout is not None
            return process.stdout.readline() or sys.exit("PyTorch has ended; see its error above")

        def time_round() -> Speed:
            print(file=process.stdin, flush=True)
            return Speed(*map(float, answer().split()))

        answer()
        yield time_round


def peer_modes(eager_only: bool, autocast_only: bool) -> list[list[str]]:
    """Returns the flags of each mode of PyTorch that is timed."""
    precisions: list[list[str]] = [] if autocast_only else [[]]
    if autocast_only or "avx512_bf16" in Path("/proc/cpuinfo").read_text():
        precisions.append(["--autocast"])
    return precisions if eager_only else precisions + [[*flags, "--compile"] for flags in precisions]


def cells(mine: list[Speed], theirs: list[Speed]) -> list[str]:
    """Compares the rounds of metrix with those of one mode of PyTorch. Rounds that followed each other met the most similar load."""
    ratios = [a.per_second / b.per_second for a, b in zip(mine, theirs)]
    per_cpu_ratio = median(a.per_cpu_second / b.per_cpu_second for a, b in zip(mine, theirs))
    return [
        *(f"{median(s.per_second for s in rounds):.1f}" for rounds in (mine, theirs)),
        *(f"{ratio:.2f}" for ratio in (median(ratios), min(ratios), max(ratios), per_cpu_ratio)),
        *(f"{max(s.mib for s in rounds):.0f}" for rounds in (mine, theirs)),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grocery", type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--only", nargs="+", choices=WORKS, default=list(WORKS))
    parser.add_argument("--eager", action="store_true", help="leave out torch.compile")
    parser.add_argument("--autocast", action="store_true", help="give PyTorch autocast without trying f32")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="change a key of metrix's recipe")
    options = parser.parse_args()
    modes = peer_modes(options.eager, options.autocast)
    print("| work | PyTorch's mode | metrix, images/s | PyTorch | ratio | lowest | highest | ratio per CPU second | metrix, MiB | PyTorch |")
    with tempfile.TemporaryDirectory() as folder:
        table = Path(folder) / "grocery.csv"
        write_table(options.grocery, table)
        for name in options.only:
            work = WORKS[name]
            mine: list[Speed] = []
            theirs: list[list[Speed]] = [[] for _ in modes]
            with contextlib.ExitStack() as processes:
                timers = [processes.enter_context(peer(work, options.threads, flags)) for flags in modes]
                for _ in range(options.rounds):
                    mine.append(ours(work, table, options.threads, options.set))
                    for time_round, rounds in zip(timers, theirs):
                        rounds.append(time_round())
            for flags, rounds in zip(modes, theirs):
                print("|", " | ".join([name, " ".join(flags) or "f32", *cells(mine, rounds)]), "|", flush=True)


if __name__ == "__main__":
    main()
