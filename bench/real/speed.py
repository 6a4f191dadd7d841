"""Times `metrix train finetune` with its defaults beside PyTorch's fastest mode, in alternating rounds.

    python bench/real/speed.py GROCERY [--rounds 2] [--threads 2] [--only resnet18-64] [--eager] [--autocast] [--set KEY=VALUE]

GROCERY is a clone of github.com/marcusklasson/GroceryStoreDataset. Run it in the checkout, after `make build`, on Linux. Its Python needs
torch, timm and pytorch-metric-learning, and PyTorch gets tcmalloc (apt-get install libtcmalloc-minimal4).
PyTorch takes the faster of f32 and autocast, and is timed with and without torch.compile. Compiling takes minutes for each model.
The output is the first table of docs/reference/performance.md. metrix decodes and augments JPEG files, while PyTorch loads nothing.
Start-up and evaluations are not timed.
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
from dataclasses import dataclass
from pathlib import Path

METRIX = os.environ.get("METRIX", "bin/metrix")
PEER = Path(__file__).parent.parent / "peers" / "finetune_step.py"
BATCH, TRAINING_CLASSES, TEST_IMAGES, PATIENCE_SECONDS = 64, 78, 4, 3600


@dataclass(frozen=True)
class Work:
    pretrained: str
    architecture: str  # in timm
    pixels: int
    steps: int


WORKS = {
    "resnet18-64": Work("timm/resnet18.a1_in1k", "resnet18", 64, 30),
    "resnet18-224": Work("timm/resnet18.a1_in1k", "resnet18", 224, 4),
    "resnet50-224": Work("timm/resnet50.a1_in1k", "resnet50", 224, 2),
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
                first = wait_for_step(train, out, 1)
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


def peer(work: Work, threads: int, flags: list[str]) -> Speed:
    command = [sys.executable, str(PEER), work.architecture, str(work.pixels), str(work.steps), str(threads), *flags]
    allocator = {"LD_PRELOAD": "libtcmalloc_minimal.so.4", "THP_MEM_ALLOC_ENABLE": "1"}
    return Speed(*map(float, subprocess.check_output(command, env=os.environ | allocator, start_new_session=True).split()))


def best(rounds: list[Speed]) -> Speed:
    """Other processes can only slow a round down."""
    return Speed(max(s.per_second for s in rounds), max(s.per_cpu_second for s in rounds), min(s.mib for s in rounds))


def fastest_flags(work: Work, threads: int) -> list[str]:
    """Returns the flags of the precision in which eager PyTorch is faster."""
    if "avx512_bf16" not in Path("/proc/cpuinfo").read_text():
        return []
    return max([[], ["--autocast"]], key=lambda flags: peer(work, threads, flags).per_second)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("grocery", type=Path)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--only", nargs="+", choices=WORKS, default=list(WORKS))
    parser.add_argument("--eager", action="store_true", help="leave out torch.compile")
    parser.add_argument("--autocast", action="store_true", help="give PyTorch autocast without trying f32")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="change a key of metrix's recipe")
    options = parser.parse_args()
    print("| work | PyTorch's mode | metrix, images/s | PyTorch | ratio | metrix, images per CPU s | PyTorch | ratio | metrix, MiB | PyTorch |")
    with tempfile.TemporaryDirectory() as folder:
        table = Path(folder) / "grocery.csv"
        write_table(options.grocery, table)
        for name in options.only:
            work = WORKS[name]
            eager = ["--autocast"] if options.autocast else fastest_flags(work, options.threads)
            modes = [eager] if options.eager else [eager, [*eager, "--compile"]]
            mine: list[Speed] = []
            theirs: list[list[Speed]] = [[] for _ in modes]
            for _ in range(options.rounds):
                mine.append(ours(work, table, options.threads, options.set))
                for flags, rounds in zip(modes, theirs):
                    rounds.append(peer(work, options.threads, flags))
            for flags, rounds in zip(modes, theirs):
                a, b = best(mine), best(rounds)
                pairs = ((a.per_second, b.per_second), (a.per_cpu_second, b.per_cpu_second))
                cells = " | ".join(f"{x:.1f} | {y:.1f} | {x / y:.2f}" for x, y in pairs)
                print(f"| {name} | {' '.join(flags) or 'f32'} | {cells} | {a.mib:.0f} | {b.mib:.0f} |", flush=True)


if __name__ == "__main__":
    main()
