import http.client
import json
import multiprocessing
import os
import pickle
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import numpy
import psutil
import pytest
from PIL import Image

import metrixml


@pytest.fixture
def model(run):
    with metrixml.load(run) as model:
        yield model


def server():
    (process,) = [p for p in psutil.Process().children() if p.name() == "metrix"]
    return process


def test_embeddings_are_those_of_the_command(run, model, command):
    command("embed", run.path, "photos", "--out=cli.npy")
    with open("cli.npy", "rb") as file:
        want = numpy.load(file)
        files = [Path("photos", p) for p in json.loads(numpy.load(file).tobytes())["paths"]]
    got = model.embed(iter(files * 11))  # several requests
    assert got.dtype == numpy.float32 and got.tobytes() == numpy.tile(want, (11, 1)).tobytes()
    assert model.embed([files[5].read_bytes()]).tobytes() == want[5].tobytes()
    assert numpy.load(model.index("photos", "own.npy")).tobytes() == want.tobytes()
    assert model.embed([]).shape == (0, 16)


def test_an_array_is_embedded_as_its_pil_image(model):
    with Image.open("photos/café 0/c.png") as image:
        image.load()
    translucent = image.convert("RGBA")
    translucent.putalpha(100)
    for variant in [image.convert("RGB"), image.convert("L"), translucent]:
        array = numpy.asarray(variant)
        want = model.embed([variant])
        assert model.embed([array]).tobytes() == want.tobytes()
        assert model.embed([numpy.asfortranarray(array)]).tobytes() == want.tobytes()
        assert model.embed(numpy.stack([array, array])).tobytes() == numpy.tile(want, (2, 1)).tobytes()
    rgb = numpy.asarray(image.convert("RGB"))
    with pytest.raises(TypeError, match="list of images"):
        model.embed(rgb)
    with pytest.raises(ValueError, match="height x width x channels"):
        model.embed([rgb.transpose(2, 0, 1)])


def test_a_pil_image_is_embedded_as_its_lossless_file(model):
    with Image.open("photos/café 0/c.png") as image:
        image.load()
    translucent = image.convert("RGBA")
    translucent.putalpha(100)
    for i, variant in enumerate([image, translucent, image.convert("L"), image.convert("P")]):
        variant.save(f"{i}.png")
        assert numpy.array_equal(*model.embed([variant, f"{i}.png"])), variant.mode
    exif = Image.Exif()
    exif[0x0112] = 6
    image.save("turned.webp", lossless=True, exif=exif)
    with Image.open("turned.webp") as turned:
        opened, file, upright = model.embed([turned, "turned.webp", image])
    assert numpy.array_equal(opened, file) and not numpy.array_equal(opened, upright)


def test_search_is_that_of_the_command(run, model, command):
    query = "photos/café 3/a.jpg"
    hits = model.search(query, model.index("photos", "all.npy"), top=4)
    (want,) = json.loads(command("search", run.path, "--index=all.npy", query, "--top=4", "--json"))["results"]
    assert hits == want["hits"] and hits.prediction == want["prediction"]
    assert hits[0]["path"] == "café 3/a.jpg"
    assert model.search("photos/café 3/a.jpg", "all.npy", threshold=0.25).prediction["threshold"] == 0.25
    shutil.copytree("photos/café 4", "few")
    assert len(model.search(query, model.index("few", "few.parquet"))) == 4


def test_filters_and_groups_are_those_of_the_command(run, model, command):
    rows = [f"photos/café {c}/a.jpg,café {c},00{c % 2}" for c in range(6)]
    Path("shop.csv").write_text("\n".join(["path,label,size", *rows, ""]), encoding="utf-8")
    query, index = "photos/café 3/a.jpg", model.index("shop.csv", "shop.npy")
    hits = model.search(query, index, classes=["café 1", "café 2", "café 3"], filter={"size": "001"}, group_by="size")
    wish = ["--class=café 1", "--class=café 2", "--class=café 3", "--filter=size=001", "--group-by=size"]
    (want,) = json.loads(command("search", run.path, "--index=shop.npy", query, *wish, "--json"))["results"]
    assert hits == want["hits"] and hits.prediction == want["prediction"]
    assert [(hit["label"], hit["columns"]) for hit in hits] == [("café 3", {"size": "001"})]
    with pytest.raises(TypeError, match="compared as text"):
        model.search(query, index, filter={"size": 1})
    with pytest.raises(ValueError, match="classes is empty"):
        model.search(query, index, classes=[])
    with pytest.raises(metrixml.MetrixError, match="no column"):
        model.search(query, index, filter={"colour": "red"})


def test_a_calibrated_threshold_reaches_searches_and_copies(run):
    shutil.copytree(run.path, "copy")
    with metrixml.load("copy") as model:
        index = model.index("photos", "all.npy")
        scores = model.evaluate("photos", index, calibrate=True, threshold=0.875)
        assert scores["accuracy"]["of"] == 20  # The model was fitted on the other half.
        threshold = scores["errors"]["threshold"]
        assert model.search("photos/café 3/a.jpg", index).prediction["threshold"] == threshold
        shutil.rmtree("copy")
        assert model.evaluate("photos", index)["errors"] == scores["errors"]
        with pytest.raises(metrixml.MetrixError, match="cannot be stored"):
            model.evaluate("photos", index, calibrate=True)


def test_images_that_the_model_was_fitted_on_are_scored_only_on_request(run):
    for label in range(3):
        shutil.copytree(f"photos/café {label}", f"fitted/café {label}")
    with metrixml.load(run.path) as model:
        index = model.index("photos", "all.npy")
        with pytest.raises(metrixml.MetrixError, match="fitted on every query"):
            model.evaluate("fitted", index)
        assert model.evaluate("fitted", index, split="all")["accuracy"]["of"] == 12


def test_a_model_in_a_bucket_has_its_stored_threshold(run, command, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    shutil.copytree(run.path, "bucket/run")
    address = f"file://{tmp_path}/bucket"
    command("embed", f"{address}/run", "photos", "--out", "all.npy")
    command("eval", f"{address}/run", "photos", "--index", "all.npy", "--calibrate", "--threshold", 0.875)
    with metrixml.load(f"{address}/run") as model:
        index = model.index("photos", f"{address}/all.npy")
        assert model.search("photos/café 3/a.jpg", index).prediction["threshold"] == 0.875
        assert model.evaluate("photos", index)["threshold_source"]["from"] == "calibration"


def test_bad_input_is_named_and_leaves_the_model_usable(model):
    good = "photos/café 0/a.jpg"
    with pytest.raises(metrixml.MetrixError, match=r"^recipe\.yaml cannot be used"):
        model.embed([good] * 130 + ["recipe.yaml", good])
    with pytest.raises(metrixml.MetrixError, match=r"recipe\.yaml"):
        model.search(good, "recipe.yaml")
    with pytest.raises(FileNotFoundError):
        model.embed(["missing.jpg"])
    with pytest.raises(TypeError, match="list of images"):
        model.embed("photos")
    with pytest.raises(TypeError, match="index 1 is an array of float64"):
        model.embed([good, numpy.zeros((8, 8, 3))])
    assert model.embed([good]).shape == (1, 16)
    model.close()
    with pytest.raises(ValueError, match="closed"):
        model.embed([good])


def test_the_server_is_closed_to_other_users(run, monkeypatch):
    for name, value in ("METRIX_LISTEN", ":0"), ("METRIX_TOKEN", "known"), ("METRIX_INDEX", "missing.npy"):
        monkeypatch.setenv(name, value)
    with metrixml.load(run):
        (address,) = [c.laddr for c in server().net_connections() if c.status == "LISTEN"]
        assert address.ip == "127.0.0.1"
        assert server().environ()["METRIX_TOKEN"] not in " ".join(server().cmdline())
        for headers in {}, {"Authorization": "Bearer known"}:
            connection = http.client.HTTPConnection(*address, timeout=60)
            connection.request("GET", "/v1/models", headers=headers)
            assert connection.getresponse().status == 401
            connection.close()


def test_a_forgotten_model_ends_its_server(run):
    model = metrixml.load(run)
    process = server()
    del model
    assert not process.is_running()


def test_export_is_that_of_the_command(run, model, command):
    command("export", run.path, "--out=cli.onnx")
    assert model.export("own.onnx").read_bytes() == Path("cli.onnx").read_bytes()
    with pytest.raises(metrixml.MetrixError, match="force"):
        model.export("own.onnx")
    model.export("own.onnx", force=True)


@pytest.mark.parametrize("orientation", [3, 6])
def test_a_pil_tiff_is_rotated_once(model, orientation):
    with Image.open("photos/café 0/c.png") as image:
        image.save("turned.tif", tiffinfo={0x0112: orientation})
    with Image.open("turned.tif") as image:
        assert model.embed([image]).tobytes() == model.embed(["turned.tif"]).tobytes()


def test_a_damaged_pil_image_is_named(model):
    Path("cut.png").write_bytes(Path("photos/café 0/c.png").read_bytes()[:500])
    with Image.open("cut.png") as image, pytest.raises(OSError, match="cut.png cannot be decoded"):
        model.embed([image])


def test_a_pickled_model_embeds_alike(model):
    with pickle.loads(pickle.dumps(model)) as copy:
        assert copy.embed(["photos/café 0/c.png"]).tobytes() == model.embed(["photos/café 0/c.png"]).tobytes()


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # of a fork with threads
def test_a_process_that_forks_while_a_thread_embeds_can_embed(model):
    entered, leave = threading.Event(), threading.Event()

    def held_back():
        entered.set()
        leave.wait(60)
        yield from ()

    def embed_in_child():
        model.embed(["photos/café 0/c.png"])
        model.close()

    thread = threading.Thread(target=model.embed, args=(held_back(),))
    thread.start()
    assert entered.wait(60)
    child = multiprocessing.get_context("fork").Process(target=embed_in_child)
    child.start()
    leave.set()
    thread.join()
    child.join(60)
    child.kill()
    assert child.exitcode == 0


def test_a_model_and_its_pickle_keep_their_weights_when_the_run_goes_on():
    image = "photos/café 0/c.png"
    options = {"data": "photos", "out": "own", "train__keep": 1, "schedule__name": "constant"}
    metrixml.train("recipe.yaml", train__steps=2, **options)
    with metrixml.load("own/checkpoints") as model:
        before, pickled = model.embed([image]).tobytes(), pickle.dumps(model)
        exported = model.export("before.safetensors").read_bytes()
        metrixml.train("recipe.yaml", train__steps=6, resume=True, **options)
        with metrixml.load("own/checkpoints") as later:
            assert later.embed([image]).tobytes() != before
        assert model.search(image, model.index("photos", "own.npy"))[0]["similarity"] == pytest.approx(1, abs=1e-5)
        assert model.embed([image]).tobytes() == before
        assert model.export("after.safetensors").read_bytes() == exported
    Path("own").rename("elsewhere")
    with pickle.loads(pickled) as copy:
        assert copy.embed([image]).tobytes() == before


def test_an_index_in_parts_is_searched_and_updated(model, run):
    shutil.copytree("photos", "own")
    embed = [f"{sys.prefix}/bin/metrix", "embed", run, "own", "--out", "parts.parquet"]
    tasks = [subprocess.Popen(embed, env=os.environ | {"RANK": rank, "WORLD_SIZE": "2"}) for rank in "01"]
    assert [task.wait(timeout=600) for task in tasks] == [0, 0]
    assert Path("parts.parquet").is_dir()
    query = "photos/café 3/a.jpg"
    assert model.search(query, "parts.parquet") == model.search(query, model.index("own", "file.npy"))
    assert model.search(query, "parts.parquet")[0]["path"] == "café 3/a.jpg"

    Path("own/café 3/a.jpg").unlink()
    assert model.search(query, model.index("own", "parts.parquet"))[0]["path"] != "café 3/a.jpg"


def test_an_index_loses_many_images_only_on_request(model):
    shutil.copytree("photos", "shrinking")
    rows = len(numpy.load(model.index("shrinking", "shrinking.npy")))
    for folder in sorted(Path("shrinking").iterdir())[1:]:
        shutil.rmtree(folder)
    with metrixml.load(model.export("other.safetensors"), fit="squeeze") as other:
        with pytest.raises(metrixml.MetrixError, match="remove=True"):
            other.index("shrinking", "shrinking.npy", force=True)
        assert len(numpy.load("shrinking.npy")) == rows
        left = len(numpy.load(other.index("shrinking", "shrinking.npy", remove=True)))
        assert left < rows / 2
        for number in range(11):
            Path(f"shrinking/cut{number}.png").write_bytes(b"cut")
        with pytest.raises(metrixml.MetrixError, match="cannot be read"):
            other.index("shrinking", "shrinking.npy")
        assert len(numpy.load(other.index("shrinking", "shrinking.npy", skip_broken=True))) == left


def test_a_fit_holds_for_embed_only_if_the_model_was_loaded_with_it(model):
    exported, image = model.export("model.safetensors"), "photos/café 0/c.png"
    with metrixml.load(exported, fit="squeeze") as squeezing, metrixml.load(exported) as cropping:
        index = squeezing.index("photos", "squeezed.npy")
        assert (numpy.load(index) == squeezing.embed([image])).all(1).any()
        before = cropping.embed([image])
        assert cropping.search(image, index)[0]["similarity"] == pytest.approx(1, abs=1e-5)
        with pytest.warns(UserWarning, match="another fit"):
            assert cropping.embed([image]).tobytes() == before.tobytes()


def test_compare_has_the_verdict_of_the_command(run, command):
    copy = shutil.copytree(run, "copy")
    table = metrixml.compare(run, copy)
    assert table["rows"][1]["comparison"]["verdict"] == "level"
    assert table == json.loads(command("compare", run.path, copy, "--json"))
