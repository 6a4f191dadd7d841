"""Makes a wheel of the folder that scripts/release.sh has filled, beside that folder, and prints its path.

usage: build.py VERSION GLIBC FOLDER, where GLIBC is the oldest version with which the programs run
"""

import base64
import hashlib
import os
import platform
import re
import sys
import zipfile
from pathlib import Path

NAME = "metrixml"
PROGRAMS = ["metrix", "coordinator", "worker"]
GPU_PACKAGES = Path(__file__).parents[1] / "gpu-packages.txt"


def python_version(version: str) -> str:
    """Writes a release, or what git describe says, as PEP 440 wants it."""
    for name, short in ("alpha", "a"), ("beta", "b"), ("rc", "rc"):
        if early := re.match(rf"(\d+\.\d+\.\d+)-{name}\.?(\d*)(.*)", version, re.IGNORECASE):
            version = f"{early[1]}{short}{int(early[2] or 0)}{early[3]}"
    release = re.match(r"\d+\.\d+\.\d+((a|b|rc)\d+)?", version)
    local = ".".join(re.findall(r"[a-z0-9]+", version[release.end() if release else 0 :].lower()))
    return (release[0] if release else "0.0.0") + (f"+{local}" if local else "")


def description(readme: str, repository: str, version: str) -> str:
    """Makes the README's relative links and images work on PyPI. Without the repository's URL, they are left out."""
    tree = f"v{version}" if "+" not in version else "HEAD"
    if repository:
        readme = re.sub(r'src="(?!https?:)', f'src="{repository}/raw/{tree}/', readme)
        return re.sub(r"\]\((?!https?:)", f"]({repository}/blob/{tree}/", readme)
    readme = re.sub(r"<img [^>]*>|<sub>.*</sub>", "", readme)
    return re.sub(r"\[([^\]]*)\]\((?!https?:)[^)]*\)", r"\1", readme)


def metadata(version: str, readme: str) -> str:
    repository = os.environ.get("REPOSITORY_URL", "").rstrip("/")
    lines = [
        "Metadata-Version: 2.1",
        f"Name: {NAME}",
        f"Version: {version}",
        "Summary: Distributed deep metric learning: the programs of metrix, with oneDNN, and their Python API",
        "License: Apache-2.0",
        "Requires-Python: >=3.14",
        "Requires-Dist: numpy>=1.21",
        "Description-Content-Type: text/markdown",
    ]
    if repository:
        lines.append(f"Project-URL: Repository, {repository}")
    pins = re.findall(r"^(cuda\d+) (\S+)", GPU_PACKAGES.read_text("utf-8"), re.MULTILINE)
    lines += [f"Provides-Extra: {extra}" for extra in dict(pins)]
    lines += [f'Requires-Dist: {package}; extra == "{extra}"' for extra, package in pins]
    return "\n".join([*lines, "", description(readme, repository, version)])


def build(version: str, glibc: str, folder: Path) -> Path:
    machine = "aarch64" if folder.name.endswith("-arm64") else platform.machine()  # arm64 may be cross-compiled
    tag = f"py3-none-manylinux_{glibc.replace('.', '_')}_{machine}"
    info = f"{NAME}-{version}.dist-info"
    scripts = "".join(f"{p} = {NAME}:{p}\n" for p in PROGRAMS)
    package = Path(__file__).parent / NAME
    files = {f"{NAME}/{p.name}": p.read_bytes() for p in [*sorted(package.glob("*.py")), package / "py.typed"]}
    files |= {f"{NAME}/bin/{p.name}": p.read_bytes() for p in sorted((folder / "bin").iterdir())}
    files[f"{NAME}/CHANGELOG.md"] = (folder / "CHANGELOG.md").read_bytes()
    files[f"{info}/licenses/LICENSE"] = (folder / "LICENSE").read_bytes()
    files |= {f"{info}/{p.relative_to(folder)}": p.read_bytes() for p in sorted(folder.glob("licenses/**/*")) if p.is_file()}
    files[f"{info}/METADATA"] = metadata(version, (folder / "README.md").read_text("utf-8")).encode()
    files[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: metrix\nRoot-Is-Purelib: false\nTag: {tag}\n".encode()
    files[f"{info}/entry_points.txt"] = f"[console_scripts]\n{scripts}".encode()
    record = ""
    for name, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{name},sha256={digest},{len(content)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    path = folder.parent / f"{NAME}-{version}-{tag}.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for name, content in files.items():
            entry = zipfile.ZipInfo(name)  # without a date, so that the same files make the same wheel
            entry.external_attr = (0o100755 if name.startswith(f"{NAME}/bin/") else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return path


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    print(build(python_version(sys.argv[1]), sys.argv[2], Path(sys.argv[3])))
