import json
import os
import random
import re
import shutil
import signal
from pathlib import Path

import numpy
import pandas
import psutil
import pytest

import metrixml
from metrixml._run import StepLog

ENDLESS = """
def ready(record):
    if record["step"] == 3:
        print()
metrixml.train("recipe.yaml", data="photos", out="run", train__steps=10**6, callback=ready, progress=False)
"""


def test_results_are_those_of_the_command(command, capfd):
    records = []
    run = metrixml.train(
        "recipe.yaml",
        data="photos",
        workers=2,
        callback=records.append,
        progress=False,
        seed=numpy.int64(3),
        optimizer__lr=1e-05,
        eval__recall=(1, 3),
        mix__level="embed",
    )
    assert capfd.readouterr() == ("", "")
    settings = ["--set=seed=3", "--set=optimizer.lr=1e-5", "--set=eval.recall=[1,3]", "--set=mix.level=embed"]
    want = json.loads(command("train", "recipe.yaml", "--data=photos", "--out=cli", "--workers=2", "--json", *settings))
    assert run.path == Path("runs/tiny").absolute()
    assert run.result["parameter_hash"] == want["parameter_hash"]
    assert (run.path / "recipe.yaml").read_text() == Path("cli/recipe.yaml").read_text()
    assert run.scores["recall_at_3"] == want["test"]["recall"][1]["value"]
    assert run.scores["map_at_r"] == want["test"]["map_at_r"]
    assert records == run.history
    assert [r["step"] for r in records if "loss" in r] == list(range(1, 13))
    assert [r["step"] for r in records if "recall_at_1" in r] == [0, 6, 12]
    assert metrixml.Run("cli").scores == run.scores


def test_a_dataframe_is_a_table(command):
    files = sorted(Path("photos").glob("*/*"))
    frame = pandas.DataFrame({"path": files, "label": [f'{f.parent.name}, "x"' for f in files]}, index=range(7, 47))
    frame.loc[7, "label"] = None
    run = metrixml.train("recipe.yaml", data=frame)
    frame.to_csv("table.csv", index=False)
    want = json.loads(command("train", "recipe.yaml", "--data=table.csv", "--json"))
    assert run.result["parameter_hash"] == want["parameter_hash"]
    with pytest.raises(ValueError, match="column 'path'"):
        metrixml.train(frame.rename(columns={"path": "file"}))


def test_errors_have_the_message_of_metrix():
    with pytest.raises(metrixml.MetrixError, match="lrr"):
        metrixml.train("recipe.yaml", data="photos", optimizer__lrr=1)
    with pytest.raises(metrixml.MetrixError, match="--no-such-folder"):
        metrixml.train("--no-such-folder")
    with pytest.raises(metrixml.MetrixError, match="no finished run"):
        metrixml.Run("photos")
    with pytest.raises(ValueError, match="local folder"):
        metrixml.train("photos", out="s3://bucket/run")


def saved_step():
    return max(int(p.parent.name.split("-")[1]) for p in Path("run/checkpoints").glob("step-*/manifest.json"))


def test_an_interrupt_saves_a_checkpoint_from_which_the_same_run_continues(script):
    child = script(ENDLESS.replace("train__steps", "schedule__name='constant', train__steps"))
    child.send_signal(signal.SIGINT)
    assert child.wait(300) == -signal.SIGINT  # how Python ends after an uncaught KeyboardInterrupt
    assert saved_step() >= 3
    same = {"data": "photos", "schedule__name": "constant", "train__steps": saved_step() + 2}
    records = []
    resumed = metrixml.train("recipe.yaml", out="run", resume=True, callback=records.append, **same)
    assert resumed.result["parameter_hash"] == metrixml.train("recipe.yaml", **same).result["parameter_hash"]
    assert [r["step"] for r in records if "loss" in r] == list(range(1, same["train__steps"] + 1))


def test_resuming_a_finished_run_warns_and_checks_the_images():
    options = {"data": "own", "out": "run", "train__steps": 2, "progress": False}
    shutil.copytree("photos", "own")
    metrixml.train("recipe.yaml", **options)
    with pytest.warns(UserWarning, match="Nothing was trained"):
        metrixml.train("recipe.yaml", resume=True, **options)
    shutil.copy("own/café 0/a.jpg", "own/café 0/b.jpg")
    with pytest.raises(metrixml.MetrixError, match="1 image was replaced"):
        metrixml.train("recipe.yaml", resume=True, **options)


def test_an_exception_of_the_callback_saves_a_checkpoint():
    def callback(record):
        if record["step"] == 2:
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        metrixml.train("recipe.yaml", data="photos", out="run", train__steps=10**6, callback=callback)
    assert saved_step() >= 2


def assert_all_end(processes):
    assert processes
    for _ in range(120):
        _, processes = psutil.wait_procs(processes, 1)
        processes = [p for p in processes if p.status() != psutil.STATUS_ZOMBIE]  # a container's init may not reap them
        if not processes:
            return
    for process in processes:
        process.kill()
    pytest.fail(f"left behind: {processes}")


def test_training_ends_with_a_killed_interpreter(script):
    child = script(ENDLESS)
    processes = psutil.Process(child.pid).children(recursive=True)
    child.kill()
    assert_all_end(processes)
    assert saved_step() >= 3


def test_the_server_ends_with_a_killed_interpreter_that_has_forked(script, run):
    child = script(
        f"import os, signal\nm = metrixml.load({str(run.path)!r})\nif not os.fork(): print()\nsignal.pause()"
    )
    server, fork = sorted(psutil.Process(child.pid).children(), key=lambda p: p.name() != "metrix")
    child.kill()
    try:
        assert_all_end([server])
    finally:
        fork.kill()


def test_a_terminal_gets_a_progress_bar(monkeypatch, capsys):
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    shown = ""

    def callback(record):
        nonlocal shown
        shown += capsys.readouterr().err
        assert record["step"] < 10_000, shown
        if re.search(r"\r[^\n]*\d+ of 1000000 steps", shown):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        metrixml.train("recipe.yaml", data="photos", train__steps=10**6, callback=callback)


@pytest.mark.parametrize("seed", range(20))
def test_each_step_is_read_once_however_the_log_is_cut_and_damaged(seed):
    rng = random.Random(seed)
    log, steps, lines = StepLog("."), [], []
    junk = [b"[1]", b'{"step":null}', b'{"step":99,"loss":7}', b'{"step":1e999}', b"\0\xff", b""]
    while len(lines) < 40:
        if rng.random() < 0.1:
            del lines[-rng.randint(1, 3) :]
        line = {
            "step": len(lines) + 1,
            "loss": {"total": 1},
            "images_per_second": rng.randrange(10 ** rng.randint(1, 9)),
        }
        lines.append(rng.choice(junk) + b"\n" + json.dumps(line).encode() + b"\n")
        for text in b"".join(lines)[: -rng.randint(1, 9)], b"".join(lines):
            Path("new").write_bytes(text)
            os.replace("new", "steps.jsonl")
            steps += [r["step"] for r in log.read()]
    assert steps == list(range(1, 41))


def test_a_run_whose_refit_is_pending_is_not_finished(run, tmp_path):
    (tmp_path / "result.json").write_text(json.dumps({**run.result, "finished": False, "pending": "refit"}))
    with pytest.raises(metrixml.MetrixError, match="refit is pending"):
        metrixml.Run(tmp_path)


def test_whole_labels_stay_whole_beside_a_missing_one():
    table = metrixml._train.dataset(pandas.DataFrame({"path": ["a", "b", "c"], "label": [7, None, 7.5]}))
    assert [line.split(",")[-1] for line in Path(table).read_text().splitlines()] == ["label", "7", "", "7.5"]
