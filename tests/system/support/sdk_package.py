"""Packages the SDK's crates, and makes a crate outside the workspace that depends on them."""

import json
import re
import shutil
import tarfile
import tomllib

from .cargo import cargo
from .paths import ROOT, TARGET
from .processes import run


def publishable():
    """Returns the metadata of each crate that may be published, by its name."""
    found = json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1", cwd=ROOT))
    return {it["name"]: it for it in found["packages"] if it["publish"] != []}


def needed():
    """Returns the names of the SDK and of our crates that a user builds with it."""
    tree = run("cargo", "tree", "--locked", "--package=seamlog", "--features=otlp",
               "--edges=normal,build", "--prefix=none", cwd=ROOT)
    return {line.split()[0] for line in tree.splitlines() if f"({ROOT}/" in line}


def unpack(folder):
    """Packages the crates, unpacks them in `folder`, and returns their folders by their names."""
    crates = publishable()
    flags = " ".join(f"--package={it}" for it in crates)
    output = cargo(f"package --allow-dirty --no-verify {flags}")
    assert not re.findall(r"(?m)^warning(?!.*spurious network).*", output)
    folders = {name: folder / f"{name}-{it['version']}" for name, it in crates.items()}
    for it in folders.values():
        with tarfile.open(TARGET / f"package/{it.name}.crate") as archive:
            archive.extractall(folder)
    return folders


def application(folder):
    """Makes a crate in `folder` whose programs are the packaged examples. Returns its manifest."""
    crates = unpack(folder)
    sdk = tomllib.loads((crates["seamlog"] / "Cargo.toml").read_text())
    root = folder / "application"
    shutil.copytree(crates["seamlog"] / "examples", root / "src/bin")
    shutil.copy(ROOT / "Cargo.lock", root)
    code = "".join(it.read_text() for it in root.rglob("*.rs"))
    lines = ["[package]", 'name = "application"', 'edition = "2024"', "[dependencies]",
             f'seamlog = "{sdk["package"]["version"]}"']
    for name, spec in (sdk["dependencies"] | sdk["dev-dependencies"]).items():
        if name not in crates and re.search(rf"\b{name.replace('-', '_')}::", code):
            lines += [f"{name}.{key} = {json.dumps(value)}" for key, value in spec.items()]
    lines += ["[patch.crates-io]", *(f'{name}.path = "{path}"' for name, path in crates.items())]
    (root / "Cargo.toml").write_text("\n".join(lines))
    return root / "Cargo.toml"
