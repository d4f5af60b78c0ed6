#!/usr/bin/python3
"""Shows that each linter passes a good file and fails a bad one, and that a missing linter is a failure.

Also shows that a cached pass of clang-tidy (a "verdict") is reused only if the input is exactly the same.
"""
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import verdicts
from lint_test import MODULES, REPOSITORY, lint


class WithEmptyCache(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, AZIMUTH_CACHE=str(self.scratch / "cache")))


class Linters(WithEmptyCache):
    def passes(self, linter: str, suffix: str, *texts: str) -> bool:
        MODULES.mkdir(parents=True, exist_ok=True)
        # The samples are written inside the repository, because eslint ignores files outside it.
        with tempfile.TemporaryDirectory(dir=MODULES) as folder:
            files = [Path(folder, f"sample{number}{suffix}") for number in range(len(texts))]
            for path, text in zip(files, texts):
                path.write_text(text + "\n")
            return lint(linter, files)

    def tells_apart(self, linter: str, suffix: str, good: str, bad: str) -> None:
        self.assertTrue(self.passes(linter, suffix, good))
        self.assertFalse(self.passes(linter, suffix, bad))

    def test_flake8(self) -> None:
        self.tells_apart("flake8", ".py", "print(1)", "print(one)")

    def test_mypy(self) -> None:
        typed = "def one() -> int:\n    return 1"
        self.tells_apart("mypy", ".py", typed, typed + ".5")
        self.assertFalse(self.passes("mypy", ".py", typed + "\ndef untyped(): pass"))

    def test_shellcheck(self) -> None:
        self.tells_apart("shellcheck", "", '#!/bin/sh\nls "$1"', "#!/bin/sh\nls $1")

    def test_eslint(self) -> None:
        self.tells_apart("eslint", ".mjs", "process.exit();", "document.close();")

    def test_tsc(self) -> None:
        self.tells_apart("tsc", ".js", "/** @param {Card} card */ (card) => card.id;", "(card) => card.id;")

    def test_the_status_page_keeps_to_es2022(self) -> None:
        self.tells_apart("eslint", ".js", "/a/u.test('a');", "/a/v.test('a');")
        self.tells_apart("tsc", ".js", "[1].at(0);", "[1].toSorted();")

    def test_clang_format(self) -> None:
        self.tells_apart("clang-format", ".h", "int* none;", "int  * none;")

    def test_clang_tidy(self) -> None:
        self.tells_apart("clang-tidy", ".cpp", "int* none = nullptr;", "int* none = 0;")
        self.assertFalse(self.passes("clang-tidy", ".cpp", "no C++"))

    def test_the_analyzer_reads_files_whose_names_clash(self) -> None:
        for start in ("int main()", "static int clash()"):
            good, bad = (f"{start} {{ int n = {n}; return 1 / n; }}" for n in (1, 0))
            self.assertTrue(self.passes("clang-tidy", ".cpp", good, good))
            self.assertFalse(self.passes("clang-tidy", ".cpp", good, bad))

    def test_a_missing_linter_fails(self) -> None:
        with mock.patch.dict(os.environ, PATH=str(MODULES)):
            self.assertFalse(self.passes("shellcheck", ".sh", "#!/bin/sh"))


class Verdicts(WithEmptyCache):
    def test_none_is_kept_for_an_input_that_changed_while_it_was_linted(self) -> None:
        self.assertTrue(verdicts.is_clean("sample", mock.Mock(side_effect=[b"before", b"after"]), lambda: True))
        self.assertFalse(verdicts.folder().exists())

    def test_their_number_is_bounded(self) -> None:
        with mock.patch.object(verdicts, "VERDICTS_MAX", 2):
            for text in (b"a", b"b", b"c"):
                verdicts.is_clean("sample", lambda: text, lambda: True)
        self.assertEqual(len(os.listdir(verdicts.folder())), 2)

    def test_a_cache_that_cannot_be_written_fails_nothing(self) -> None:
        (self.scratch / "cache").write_text("not a folder")
        self.assertTrue(verdicts.is_clean("sample", lambda: b"a", lambda: True))


class VerdictsOfClangTidy(WithEmptyCache):
    """Each test begins with a tiny project that has two translation units, "product" and "tests". Both have just passed
    clang-tidy, so their results are in the cache."""

    def setUp(self) -> None:
        super().setUp()
        self.root = self.scratch / "clone"
        shutil.copytree(REPOSITORY / "tests/tidy", self.root / "tests/tidy")
        (self.root / "tests/e2e").symlink_to(REPOSITORY / "tests/e2e")
        for name, text in {".clang-tidy": "Checks: -*,modernize-use-nullptr",
                           "tests/tidy/lint_exempt.txt": "exempt.h",
                           "exempt.h": "#pragma once\n#include <system.h>\nint* old = 0;",
                           "../system.h": "using Number = int;",
                           "product.cpp": '#include "exempt.h"\nNumber zero = 0;\nint* none = 0;  // NOLINT',
                           "tests/sample.cpp": "int one = 1;"}.items():
            (self.root / name).write_text(text + "\n")
        os.environ["CPLUS_INCLUDE_PATH"] = str(self.scratch)
        self.expect(clean=True, reused=[])

    def expect(self, clean: bool, reused: list[str]) -> None:
        done = subprocess.run([sys.executable, self.root / "tests/tidy/lint_test.py", "--only", "clang-tidy"],
                              stdout=subprocess.PIPE, text=True)
        self.assertIn("clang-tidy: ok" if clean else "clang-tidy: FAILED", done.stdout)
        self.assertEqual([unit for unit in ("product", "tests") if f"{unit}: unchanged" in done.stdout], reused)

    def edit(self, name: str, old: str, new: str) -> None:
        (self.root / name).write_text((self.root / name).read_text().replace(old, new))

    def test_another_clone_reuses_them(self) -> None:
        self.root = self.root.rename(self.scratch / "another clone")
        self.expect(clean=True, reused=["product", "tests"])

    def test_a_comment_counts_and_a_finding_is_never_kept(self) -> None:
        self.edit("product.cpp", "NOLINT", "no more")
        for _ in range(2):
            self.expect(clean=False, reused=["tests"])

    def test_a_header_of_the_system_counts(self) -> None:
        self.edit("../system.h", "int", "int*")
        self.expect(clean=False, reused=["tests"])

    def test_the_exempt_list_counts(self) -> None:
        self.edit("tests/tidy/lint_exempt.txt", "exempt.h", "# none")
        self.expect(clean=False, reused=["tests"])

    def test_the_configuration_and_the_options_count(self) -> None:
        for name, old, new in ((".clang-tidy", "-*,", "-*,modernize-use-override,"),
                               ("tests/tidy/lint_test.py", "c++23", "c++20"),
                               ("tests/tidy/lint_test.py", "--header-filter=.*", "--header-filter=.+")):
            self.edit(name, old, new)
            self.expect(clean=True, reused=[])

    def test_an_upgrade_of_clang_tidy_counts(self) -> None:
        real = Path(str(shutil.which("clang-tidy-22"))).resolve()
        (self.scratch / "clang++").symlink_to(real.with_name("clang++"))
        (self.scratch / "clang-tidy-22").write_text("#!/bin/sh\ntrue\n")
        (self.scratch / "clang-tidy-22").chmod(0o755)
        os.environ["PATH"] = f"{self.scratch}:{os.environ['PATH']}"
        self.expect(clean=True, reused=[])
        self.expect(clean=True, reused=["product", "tests"])
        self.edit("../clang-tidy-22", "true", "false")
        self.expect(clean=False, reused=[])


if __name__ == "__main__":
    unittest.main()
