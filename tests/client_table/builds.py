"""Builds a service with one version of its library, into a folder of its own in build/client_table."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from tests.client_table.cases import LIBRARIES, Client
from tests.jepsen_like.buggy_services.runner import ROOT, MissingToolchain, is_outdated, require

BUILD = ROOT / "build" / "client_table"
_COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"


def build(client: Client) -> None:
    """Builds a client's service, unless its build is up to date. Raises `MissingToolchain` or `subprocess.CalledProcessError`."""
    target = _build_folder(client)
    stamp = target / "built"
    if not any(is_outdated(stamp, source) for source in client.folder.iterdir() if source.is_file()):
        return
    print(f"Building {client.library} {client.version}.", flush=True)
    target.mkdir(parents=True, exist_ok=True)
    builders = {"python": _build_python, "go": _build_go, "node": _build_node, "java": _build_java}
    builders[LIBRARIES[client.library].toolchain](client, target)
    stamp.touch()


def environment(client: Client) -> dict[str, str]:
    """Returns the environment in which the command of the service's `chaos.toml` runs this client."""
    target = _build_folder(client)
    return {
        **os.environ,
        "MODE": client.mode,
        "PATH": os.pathsep.join([str(target / "bin"), os.environ["PATH"]]),
        "NODE_PATH": str(target / "node_modules"),
        "CLASSPATH": os.pathsep.join([str(target / "classes"), str(target / "lib" / "*")]),
    }


def _build_folder(client: Client) -> Path:
    return BUILD / f"{client.library}-{client.version}"


def _is_before(client: Client, major: int, minor: int) -> bool:
    """Returns whether the version is an earlier release. A branch or a commit counts as new."""
    release = re.match(r"(\d+)\.(\d+)", client.version)
    return release is not None and (int(release[1]), int(release[2])) < (major, minor)


def _build_python(client: Client, target: Path) -> None:
    has_only_old_wheels = client.library == "confluent-kafka" and _is_before(client, 2, 3)
    subprocess.run([_python_3_9() if has_only_old_wheels else sys.executable, "-m", "venv", target], check=True)
    requirement = f"{LIBRARIES[client.library].package}=={client.version}"
    subprocess.run([target / "bin" / "python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", requirement], check=True)


def _python_3_9() -> str | Path:
    # The python3.9 on the PATH may be a shim of pyenv, which fails unless that version is selected.
    if (program := shutil.which("python3.9")) and subprocess.run([program, "--version"], capture_output=True).returncode == 0:
        return program
    if shutil.which("pyenv"):
        programs = subprocess.run(["pyenv", "whence", "--path", "python3.9"], capture_output=True, text=True).stdout.splitlines()
        if programs:
            return programs[-1]
    raise MissingToolchain("python3.9 is neither on the PATH nor installed with pyenv")


def _build_go(client: Client, target: Path) -> None:
    require("go")
    package = LIBRARIES[client.library].package
    module = "github.com/Shopify/sarama" if client.library == "sarama" and _is_before(client, 1, 40) else package
    (target / "main.go").write_text((client.folder / "main.go").read_text().replace(package, module))
    version = f"v{client.version}" if re.match(r"\d+\.", client.version) else client.version
    (target / "go.mod").write_text(f"module copy-service\n\ngo 1.22\n\nrequire {module} {version}\n")
    subprocess.run(["go", "build", "-mod=mod", "-buildvcs=false", "-o", "bin/copy-service"], cwd=target, check=True)


def _build_node(client: Client, target: Path) -> None:
    require("node", "npm")
    (target / "package.json").write_text('{"private": true}\n')
    requirement = f"{LIBRARIES[client.library].package}@{client.version}"
    subprocess.run(
        ["npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--loglevel=error", requirement], cwd=target, check=True
    )


def _build_java(client: Client, target: Path) -> None:
    require("java", "javac", "mvn")
    shutil.copy(client.folder / "pom.xml", target)
    properties = [f"-Dkafka.version={client.version}", "-DoutputDirectory=lib"]
    subprocess.run(["mvn", "--batch-mode", "--quiet", _COPY_DEPENDENCIES, *properties], cwd=target, check=True)
    subprocess.run(["javac", "-proc:none", "-cp", "lib/*", "-d", "classes", client.folder / "Copy.java"], cwd=target, check=True)
