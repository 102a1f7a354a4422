#!/usr/bin/env bash
# Gradescope runs this script once, as root, when it builds the autograder's image.
# Ubuntu 22.04 has Python 3.10, and its package python3.11 is a release candidate. So uv installs the Python that raftkafka needs.
set -euo pipefail

cd "${AUTOGRADER_DIR:-/autograder}"
source source/settings.sh

if ! python3 -m pip --version; then
    apt-get update
    DEBIAN_FRONTEND=noninteractive apt-get install --yes python3-pip
fi
python3 -m pip install --upgrade --only-binary :all: --target installer uv

export UV_PYTHON_INSTALL_DIR="$PWD/python" UV_NO_CACHE=1
installer/bin/uv venv --clear --managed-python --python "$python_version" venv
installer/bin/uv pip install --python venv/bin/python --only-binary :all: --requirement source/requirements.txt
echo "$PWD/source/lib" >"venv/lib/python$python_version/site-packages/raftkafka.pth"

# Each submission starts from this image. The command compiles the grader for them, and fails the build if the grader cannot start.
unset PYTHONDONTWRITEBYTECODE
venv/bin/python -P -m raftkafka.cli.main lab list
