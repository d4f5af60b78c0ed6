#!/usr/bin/python3
"""Tests that with ccache, one clone of the repository reuses the object files of another clone, and never gets a stale
object file."""
# load: 20 s, 75 % of a core
# checks: release
import os
import shutil
import tempfile
from pathlib import Path

from common import REPOSITORY, run, skip
import harness
from harness import Stage, test

UNIT = "CMakeFiles/azimuth_router.dir/Unity/unity_router_cxx.cxx.o"
STATUS_PAGE = "CMakeFiles/azimuth_proxy.dir/proxy/live/assets.cpp.o"


class Clone:
    """A copy of the sources, configured with CMake. Its folder router/ holds only a tiny sample, so that the object
    file UNIT compiles quickly."""

    def __init__(self, preset: str, name: str = "clone") -> None:
        self.root = Path(tempfile.mkdtemp(dir=harness.directory()), name)
        self.build = self.root / "build" / preset
        shutil.copytree(REPOSITORY, self.root, ignore=shutil.ignore_patterns(".*", "build", "corpus", "router"))
        (self.root / "router").mkdir()
        self.write("router/sample.h", '#define WORD "first word"')
        self.write("router/sample.cpp", '#include "router/sample.h"\nconst char* sample() { return __FILE__ WORD; }')
        run("cmake", "--preset", preset, "-DAZIMUTH_TESTS=OFF", cwd=self.root)

    def write(self, name: str, text: str) -> None:
        (self.root / name).write_text(text + "\n")

    def compile(self, target: str) -> bytes:
        run("ninja", "-C", self.build, target, env={**os.environ, "CCACHE_DIR": f"{harness.directory()}/ccache",
                                                    "CCACHE_STATSLOG": str(self.build / "ccache.log")})
        return (self.build / target).read_bytes()

    def follows_its_header(self) -> bool:
        self.write("router/sample.h", '#define WORD "second word"')
        return b"second word" in self.compile(UNIT)

    def has_hit(self) -> bool:
        return "_cache_hit" in (self.build / "ccache.log").read_text()


@test
def a_second_clone_reuses_an_object_and_still_follows_its_own_headers(_: Stage) -> None:
    for preset in ("release", "dev"):
        first, second = Clone(preset), Clone(preset)
        assert first.compile(UNIT) == second.compile(UNIT), preset
        assert second.has_hit() and not first.has_hit(), preset
        assert second.follows_its_header(), preset


@test
def a_clone_with_a_space_in_its_path_misleads_no_other(_: Stage) -> None:
    # No other test uses the preset tsan, so the clone with the space is the first to put this object into the cache.
    clones = [Clone("tsan", "a clone"), Clone("tsan")]
    for clone in clones:
        clone.compile(UNIT)
    assert all(clone.follows_its_header() for clone in reversed(clones))


@test
def an_edit_of_the_status_page_is_compiled_in(_: Stage) -> None:
    """The status page's files are embedded by the assembler, so ccache does not see them change. It must therefore not
    cache the object file that embeds them."""
    clone = Clone("release")
    clone.compile(STATUS_PAGE)
    clone.write("proxy/live/web/style.css", "/* an edited style */")
    assert b"an edited style" in clone.compile(STATUS_PAGE)


if __name__ == "__main__":
    if not shutil.which("ccache"):
        skip("ccache is not installed")
    harness.run(__doc__)
