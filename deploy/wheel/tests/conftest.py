"""Tests of the installed wheel. scripts/wheel-check.sh runs them outside the checkout."""

import random
import select
import subprocess
import sys

import psutil
import pytest
from PIL import Image

import metrixml

RECIPE = """
name: tiny
data: {size: 32, resize: 36, protocol: halves}
model: {arch: conv4, width: 16, dim: 16}
batch: {classes: 4, images: 2, shards: 2}
train: {steps: 12, eval_every_epochs: 0, eval_every_steps: 6}
"""


@pytest.fixture(scope="session")
def project(tmp_path_factory):
    """A folder with recipe.yaml, and photos of 10 classes as JPEG and PNG files."""
    folder = tmp_path_factory.mktemp("project")
    (folder / "recipe.yaml").write_text(RECIPE)
    noise = random.Random(1)
    for label in range(10):
        place = folder / "photos" / f"café {label}"
        place.mkdir(parents=True)
        base = Image.frombytes("RGB", (4, 4), noise.randbytes(48)).resize((56, 44))
        for name in "a.jpg", "b.jpg", "c.png", "d.png":
            Image.blend(base, Image.frombytes("RGB", base.size, noise.randbytes(56 * 44 * 3)), 0.5).save(place / name)
    return folder


@pytest.fixture(autouse=True)
def workspace(project, tmp_path, monkeypatch):
    """Each test has its own working directory, and leaves no metrix process."""
    for name in "recipe.yaml", "photos":
        (tmp_path / name).symlink_to(project / name)
    monkeypatch.chdir(tmp_path)
    yield
    assert not [p.cmdline() for p in psutil.Process().children(recursive=True) if p.name() == "metrix"]


@pytest.fixture(scope="session")
def run(project):
    return metrixml.train(project / "recipe.yaml", data=project / "photos", out=project / "run")


@pytest.fixture
def command():
    """Runs the console script, and returns its output."""
    return lambda *args: subprocess.check_output([f"{sys.prefix}/bin/metrix", *map(str, args)], text=True, timeout=600)


@pytest.fixture
def script():
    """Starts an interpreter, and returns it once it has printed a line."""
    started = []

    def start(code):
        child = subprocess.Popen([sys.executable, "-u", "-c", f"import metrixml\n{code}"], stdout=subprocess.PIPE)
        started.append(child)
        assert select.select([child.stdout], [], [], 300)[0] and child.stdout.readline()
        return child

    yield start
    for child in started:
        child.kill()
        child.wait()
        child.stdout.close()
