#!/usr/bin/python3
"""Shows that each linter passes a good file and fails a bad one, and that a missing linter is a failure."""
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from lint_test import MODULES, lint


class Linters(unittest.TestCase):
    def passes(self, linter: str, suffix: str, *texts: str) -> bool:
        MODULES.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=MODULES) as folder:  # eslint reads nothing outside the repository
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


if __name__ == "__main__":
    unittest.main()
