"""Compiles tally_module.c, a small Redis module for tests."""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))

import harness  # noqa: E402


def compile_module() -> str:
    module = os.path.join(harness.directory(), "tally.so")
    source = pathlib.Path(__file__).with_name("tally_module.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", module, source], check=True, timeout=60)
    return module
