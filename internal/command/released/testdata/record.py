"""record.py PROGRAMS COMMIT: lets a release write small files of every kind that it has. record.sh starts it."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys

import images
from recorder import COUNTS, ENGINE, RESULT, ROOT, SCORES, Recorder, exists, finished, last_step, pruned, result, task

# These are the releases in their order. Each stores a finished and an unfinished run, and what these methods write.
RELEASES = {
    "4c8ddad": "scores raft_data exports indexes packs sweep run_with_state",  # began version 1 of all files
    "23867ca": "raft_data head indexes packs run_with_state",  # began the feature cache
    "dfd3364f": "head exports packs",  # began pack 2 and exported folders
    "69067ec2": "scores head unfinished_stages",  # began recipe 2, split.json and the cache of single images
    "5a81cdeb": "scores packs sweep",  # began recipe 3, pack 3 and queries.json
    "721e107d": "head",  # began recipe 4
    "317c5d8a": "exports",  # began recipe 5 and descriptions in exports
    "d106fdd0": "scores head threshold",  # began amendments, analyses and notes
    "b7d18421": "indexes",  # began recipe 6 and columns of indexes
    "52bb12f5": "packs parts",  # began recipe 7, pack 4 and parts
    "8277fd2b": "parts",  # began recipe 8 and committed parts
    "27e6690d": "raft_data run_in_bucket",  # began recipe 9, steps.pending and checksums of raft data
    "fdb87a04": "unfinished_stages",  # began recipe 10
    "b267416d": "sweep",  # began recipe 11
    "5461cd47": """scores raft_data head exports indexes packs sweep unfinished_stages threshold parts
        awkward_runs runs_on_doubtful_data killed_run""",  # began recipe 12
}

# The smallest transformer has a third of the parameters of the smallest convolutional network.
TINY = """\
name: tiny
seed: 3
data: {size: 16, resize: 16, augment: {scale: [0.9, 1], flip: 0}}
model: {arch: vit4, width: 8, dim: 8}
loss: {form: multi_similarity}
mix: {level: none}
optimizer: {lr: 0.005}
batch: {classes: 4, images: 2, shards: 1}
train: {steps: 40, eval_every_epochs: 0, checkpoint_every_steps: 20, keep: 1}
eval: {recall: [1, 2]}
workers: 1
engine: {name: gorgonia, isa: sse41, threads: 1}
"""

PHOTOS = "../images/photos"
HERE = "/proc/self/cwd"  # This is an absolute path of the release's folder, wherever the test unpacks that.
CHECKPOINT = "checkpoints/step-*[0-9]/manifest.json"


def settings(*pairs: str) -> list[str]:
    return [word for pair in pairs for word in ("--set", pair)]


def tiny(data: str, *pairs: str) -> list[str]:
    return ["train", "tiny.yaml", "--data", f"../images/{data}", *settings(*pairs)]


def pretrained(recipe: str, data: str, *pairs: str) -> list[str]:
    """Returns the command for a built-in recipe, with the first run as its pretrained model."""
    small = settings("model.pretrained=run", "engine.name=gorgonia", "engine.isa=sse41", "engine.threads=1")
    small += settings("batch.classes=4", "batch.images=2", "batch.shards=1", "train.keep=1", "workers=1")
    return ["train", recipe, "--data", f"../images/{data}", *small, *settings(*pairs)]


def head_search(data: str, *pairs: str) -> list[str]:
    return pretrained("features", data, "train.steps=20", "train.eval_every_steps=10", *pairs)


def fine_tuning(data: str, *pairs: str) -> list[str]:
    return pretrained("finetune", data, "train.epochs=4", *pairs)


class Release(Recorder):
    def __init__(self, programs: pathlib.Path, commit: str) -> None:
        super().__init__(programs / commit / "metrix", keeps_bits=commit == "5461cd47")
        self.programs = programs
        self.commit = commit

    def since(self, commit: str) -> bool:
        return list(RELEASES).index(self.commit) >= list(RELEASES).index(commit)

    def without_refit(self) -> list[str]:
        return ["data.refit=no"] if self.since("69067ec2") else []

    def runs(self) -> None:
        self.run(*tiny("photos"), "--out", "run")
        self.finished_run("run", tiny("photos"))
        half = tiny("photos", *self.without_refit())
        self.stop("half", half, CHECKPOINT)
        self.unfinished_run("half", half)

    def scores(self) -> None:
        stored = result("run", RESULT)
        test = pruned(stored.get("test") or stored["best"]["metrics"], SCORES)
        command = ["eval", "run/best", PHOTOS, "--split", "test", "--json", *ENGINE]
        self.note("scores of run", command, prints={"metrics": test}, tolerance=0.03)
        rows = [{"runs": [{"parameter_hash": stored["parameter_hash"]}]}, {}]
        self.note("comparison", ["compare", "run", "half", "--page", "new.html", "--json"], prints={"rows": rows})

    def raft_data(self) -> None:
        self.note("raft data", [], raft={"folder": "run/coordinator", "run": "tiny", "step": 40})

    def head(self) -> None:
        self.run(*head_search("photos"), "--out", "head")
        self.finished_run("head", head_search("photos"))

    def unfinished_stages(self) -> None:
        """Stops a head search and a refit."""
        search = head_search("shoots", "data.layout=folder")
        self.stop("searching", search, "steps.jsonl")
        self.unfinished_run("searching", search)
        self.stop("refitting", tiny("photos", "seed=4"), "refit/" + CHECKPOINT)
        self.unfinished_run("refitting", tiny("photos", "seed=4"), "refitting/refit")

    def sweep(self) -> None:
        """Stops a sweep in its second row."""
        command = ["sweep", *tiny("photos", *self.without_refit())[1:], "--grid", "optimizer.lr=0.005,0.002"]
        command += ["--out", "sweep", "--seeds", "1"]
        for _ in range(10):
            shutil.rmtree("sweep", ignore_errors=True)
            self.interrupt(command, lambda: len(list(pathlib.Path().glob("sweep/*/checkpoints"))) > 1)
            rows = sorted((str(p.parent) for p in pathlib.Path().glob("sweep/*/recipe.yaml")), key=finished)
            if [finished(row) for row in rows] == [False, True]:
                break
        else:
            raise RuntimeError("the sweep could not be stopped in its second row")
        unfinished, done = rows
        files = {f"{done}/result.json": result(done, RESULT), f"{unfinished}/result.json": result(done, COUNTS)}
        table = {"rows": [{"finished": 1, "failed": 0}] * 2}
        self.note("sweep", [*command, "--json"], prints=table, files=files)

    def exports(self) -> None:
        model = "head" if exists("head") else "run"
        self.run("export", "--checkpoint", model, "--format", "safetensors", "--output", "model.safetensors")
        if self.since("317c5d8a"):  # Earlier files do not describe their model.
            self.embeddings("exported file", "model.safetensors")
        else:
            described = tiny("photos", "model.pretrained=model.safetensors", "train.steps=1", *self.without_refit())
            self.note("exported file", [*described, "--out", "new", "--dry-run"])
        if self.since("dfd3364f"):
            self.run("export", "--checkpoint", "run", "--format", "huggingface", "--output", "exported")
            self.embeddings("exported folder", "exported")
        export = ["export", "run", "--out", "new.safetensors"]
        self.embeddings("new export", "new.safetensors", source="run", before=[export])

    def indexes(self) -> None:
        for index in ("photos.npy", "photos.parquet"):
            self.run("embed", "run", PHOTOS, "--out", index, *ENGINE)
            self.search(f"index {index}", "run", index)
        if self.since("23867ca"):
            update = ["embed", "run", PHOTOS, "--out", "photos.npy", "--update", *ENGINE]
            self.search("updated index", "run", "photos.npy", before=[update])
        if self.since("b7d18421"):
            self.run("embed", "run", "../images/shop.csv", "--out", "shop.parquet", *ENGINE)
            self.search("index with columns", "run", "shop.parquet")

    def threshold(self) -> None:
        shutil.copytree("head", "calibrated")
        self.run("embed", "calibrated", PHOTOS, "--out", "calibrated.npy", *ENGINE)
        self.run("eval", "calibrated", "../images/shoots", "--index", "calibrated.npy", "--calibrate", *ENGINE)
        if not exists("calibrated/**/amendment.json"):
            raise RuntimeError("no threshold was stored")
        self.search("threshold", "calibrated", "calibrated.npy")

    def packs(self) -> None:
        if self.since("5a81cdeb"):  # Earlier packs are all raw.
            self.run("data", "pack", "../images/given", "pack")
            self.embeddings("pack", "run", "pack", before=[["data", "verify", "pack"]])
        self.run("data", "pack", "../images/given", "raw-pack", "--side", "0")
        self.embeddings("raw pack", "run", "raw-pack")

    def parts(self) -> None:
        """Lets two tasks write a pack and an index, and one of two tasks begin others."""
        shutil.copytree("../images/given", "given")  # Parts are continued only from the same path.
        pack, index = ["data", "pack", PHOTOS], ["embed", "run", f"{HERE}/given", *ENGINE, "--out"]
        for rank in (0, 1):
            self.run(*pack, "parts", variables=task(rank))
            self.run(*index, "parts.parquet", variables=task(rank))
        self.embeddings("pack in parts", "run", "parts")
        self.search("index in parts", "run", "parts.parquet")
        for name, command in (("half-parts", pack), ("half-parts.parquet", index)):
            self.stop_parts(name, [*command, name])
            whole = name.removeprefix("half-")
            model = next(check for check in reversed(self.checks) if whole in check["command"])
            same = [name if word == whole else word for word in model["command"]]
            self.checks.append(model | {"name": f"unfinished {name}", "before": [[*command, name]], "command": same})

    def stop_parts(self, folder: str, command: list[str]) -> None:
        for _ in range(20):
            shutil.rmtree(folder, ignore_errors=True)
            self.interrupt(command, lambda: exists(f"{folder}/part-*"), signal.SIGKILL, task(0))
            complete = exists(f"{folder}/_manifest.json") or exists(f"{folder}/pack.json")
            if exists(f"{folder}/part-*") and not complete:
                return
        raise RuntimeError(f"{folder} could not be left unfinished")

    def run_in_bucket(self) -> None:
        """Kills a run in an object store once its step log has lines in steps.pending."""
        command = tiny("photos", "data.refit=no", "train.steps=900", "train.checkpoint_every_steps=50")
        command += ["--out", f"file://{HERE}/bucket"]
        pending = "bucket/steps.pending/[0-9]*"
        self.interrupt(command, lambda: exists(pending) and last_step("bucket") >= 750, signal.SIGKILL)
        if finished("bucket") or not exists(pending):
            raise RuntimeError("the run in the bucket has no pending steps")
        self.unfinished_run("bucket", command[:-2], out=command[-1])

    def awkward_runs(self) -> None:
        """Stores runs that lack some of their decisions, as 0.7.0 leaves them under an old version."""
        for run, commit in (("legacy-1", "4c8ddad"), ("legacy-2", "23867ca")):
            first = Recorder(self.programs / commit / "metrix", keeps_bits=False)
            first.stop(run, tiny("photos"), CHECKPOINT)
            self.run(*tiny("photos"), "--out", run, "--resume")
            self.finished_run(run, tiny("photos"))
            self.run("export", run, "--out", f"{run}.safetensors")
            self.embeddings(f"export of {run}", f"{run}.safetensors")
        self.answer("comparison of legacy runs", ["compare", "legacy-1", "legacy-2"], {"parameter_hash", "mean"}, 1e-9)
        self.keeps_bits = False
        for run, version, data, more in (
            ("version-1", 1, "copies", []),
            ("version-2", 2, "copies", ["data.validation=0.3"]),
            ("version-5", 5, "catalogue", []),
        ):
            command = tiny(data, "data.refit=no", *more)
            self.stop(run, [*command, *settings(f"version={version}")], CHECKPOINT)
            self.unfinished_run(run, command)
        pathlib.Path("version-1/split.json").unlink(missing_ok=True)
        scores = ["eval", "version-5", "../images/catalogue", "--split", "test", *ENGINE]
        self.answer("scores of version-5", scores, SCORES, 0.03)
        self.keeps_bits = True

    def runs_on_doubtful_data(self) -> None:
        """Stops runs on datasets that later releases read or split otherwise, or refuse."""
        for run, command in (
            ("left-out", tiny("left-out.csv", "data.refit=no")),
            ("barcodes", tiny("barcodes.csv", "data.refit=no")),
            ("shoots", tiny("shoots", "data.refit=no")),
            ("near-copies", fine_tuning("near-copies")),
            ("given-test", fine_tuning("given")),
        ):
            self.stop(run, command, CHECKPOINT)
            self.unfinished_run(run, command)

    def run_with_state(self) -> None:
        """Stops a run whose checkpoint has proxies, a cross-batch memory and, if the release has that, an EMA."""
        command = tiny("photos", "loss.form=proxy_anchor", "memory.size=48", "mix.level=embed")
        if self.since("23867ca"):
            command += settings("optimizer.average=0.9")
        self.stop("stateful", command, CHECKPOINT)
        self.unfinished_run("stateful", command)

    def killed_run(self) -> None:
        """Kills a run of two workers with a convolutional network, proxies, mixup and an EMA."""
        command = tiny("photos", "data.refit=no", "model.arch=conv4", "loss.form=proxy_anchor", "mix.level=embed")
        command += settings("optimizer.ema_decay=0.9", "batch.shards=2", "workers=2")
        self.stop("killed", command, CHECKPOINT, signal.SIGKILL)
        self.unfinished_run("killed", command)

    def record(self) -> None:
        pathlib.Path("tiny.yaml").write_text(TINY)
        for folder in ("expected", "cache"):
            pathlib.Path(folder).mkdir()
        self.runs()
        for kind in RELEASES[self.commit].split():
            getattr(self, kind)()
        for thumbnails in pathlib.Path().glob("**/neighbours.json"):  # One of them shows the format.
            if thumbnails.parent != pathlib.Path("run"):
                thumbnails.unlink()
        pathlib.Path("checks.json").write_text(json.dumps(self.checks, indent=1))


def archive(name: str, target: pathlib.Path) -> None:
    """Stores a folder without the files that no command reads."""
    unread = [f"--exclude={pattern}" for pattern in ("report.html", "logs", "events.out.*", "table.png", "table.svg")]
    owner = ["--owner=0", "--group=0", "--numeric-owner"]
    tar = ["tar", "--create", "--sort=name", "--hard-dereference", *owner, *unread, "-C", str(ROOT / name), "."]
    files = subprocess.run(tar, check=True, stdout=subprocess.PIPE).stdout
    subprocess.run(["zstd", "-q", "-f", "-19", "--long=24", "-o", target], input=files, check=True)
    target.chmod(0o644)


def main() -> None:
    programs, name = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
    here = pathlib.Path(__file__).resolve().parent
    (ROOT / "images").mkdir(parents=True)
    try:
        if name == "images":
            images.write(ROOT / "images")
        else:
            subprocess.run(["tar", "--zstd", "-xf", here / "images.tar.zst", "-C", ROOT / "images"], check=True)
            (ROOT / name).mkdir()
            os.chdir(ROOT / name)
            Release(programs, name).record()
        archive(name, here / f"{name}.tar.zst")
    finally:
        shutil.rmtree(ROOT)


if __name__ == "__main__":
    main()
