"""Tests `azimuth losers`, which lists and restores the writes in the conflict log, on hand-written log files.

A merge adds a former primary's unreplicated writes to the current primary, and saves the values that it does not keep
in the conflict log. A unit is the set of log lines from one transaction. The tests cover units, filters and --restore,
and compare the patterns of --key with those of KEYS.
"""
# load: 25 s, 30 % of a core
import atexit
import base64
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import tempfile

import harness
import resp
from harness import only_azimuth


def line(key, value="v", **fields):
    return {"time": "2026-01-31T00:00:00Z", "merge": "m1", "side": "loser", "database": 0, "key": key,
            "type": "string", "field": "", "value": base64.b64encode(value.encode()).decode(),
            "offset": 1, "reason": "superseded", **fields}


def folder_with(newer, older=()):
    folder = tempfile.mkdtemp(dir=harness.directory())
    for name, lines in (("losers.jsonl", newer), ("losers.1.jsonl", older)):
        with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
            file.writelines((each if isinstance(each, str) else json.dumps(each)) + "\n" for each in lines)
    return folder


def losers(stage, folder, *options, code=0):
    done = subprocess.run([stage.binary, "losers", "--data-dir", folder, *options], timeout=60,
                          capture_output=True, check=False)
    assert done.returncode == code, done
    return done


def listed(stage, folder, *options):
    return [json.loads(each)["key"] for each in losers(stage, folder, "--json", *options).stdout.splitlines()]


def commands(*texts):
    return b"".join(resp.encode(text.split()) for text in texts)


def scattered():
    """Returns a folder with a conflict log in which the lines of one transaction (unit) are scattered.

    Unit 1 of the merge m1 spans both files and two databases. The merge m2 has an unrelated unit 1.
    """
    return folder_with(
        older=[line("a", unit=1), line("single")],
        newer=[line("x", unit=2), line("b", unit=1, database=3, reason="refused", time="2026-02-01T00:00:00Z"),
               line("other", unit=1, merge="m2"), line("c", unit=1, database=3), line("last", database=3)])


@only_azimuth
def a_unit_is_listed_at_its_first_line(stage):
    folder = scattered()
    assert listed(stage, folder) == ["a", "b", "c", "single", "x", "other", "last"]
    lines = losers(stage, folder).stdout.decode().splitlines()
    assert lines[0] == "2026-01-31T00:00:00Z merge=m1 unit=1 reason=superseded db=0 key=a type=string value=v"
    assert lines[3] == "2026-01-31T00:00:00Z merge=m1 reason=superseded db=0 key=single type=string value=v"


@only_azimuth
def one_matching_line_brings_its_unit(stage):
    folder = scattered()
    for options in (["--key", "c"], ["--reason", "refused"], ["--since", "2026-02"], ["--unit", "1", "--merge", "m1"]):
        assert listed(stage, folder, *options) == ["a", "b", "c"], options
    assert listed(stage, folder, "--since", "2026-02-01T02:00+02:00") == ["a", "b", "c"]
    assert listed(stage, folder, "--since", "1h30m") == []
    assert b"in the future" in losers(stage, folder, "--since", "2999").stderr
    assert listed(stage, folder, "--db", "3") == ["a", "b", "c", "last"]
    assert listed(stage, folder, "--key", "[!a-c]ther") == ["other"]
    assert listed(stage, folder, "--key", "a", "--db", "3") == []
    for wrong in ("0", "-1", "4294967296", "x"):
        losers(stage, folder, "--merge", "m1", "--unit", wrong, code=2)
    for mistake in (["--unit", "1"], ["--since", "12/27/2026"], ["--since", "24"], ["--reason", "lost"]):
        assert mistake[0].encode() in losers(stage, folder, "--restore", *mistake, code=2).stderr


@only_azimuth
def a_unit_is_restored_in_one_transaction(stage):
    folder = scattered()
    assert losers(stage, folder, "--restore", "--db", "3").stdout == commands(
        "SELECT 0", "MULTI", "SET a v", "SELECT 3", "SET b v", "SET c v", "EXEC",
        "SELECT 3", "SET last v")
    redis = stage.redis()
    with stage.azimuth(redis).connect() as client:
        client.send_raw(losers(stage, folder, "--restore").stdout + commands("ECHO end"))
        while (reply := client.read()) != b"end":
            assert not isinstance(reply, resp.RespError), reply
    with redis.connect() as client:
        assert sorted(client.cmd("KEYS", "*")) == [b"a", b"other", b"single", b"x"]
        client.cmd("SELECT", 3)
        assert sorted(client.cmd("KEYS", "*")) == [b"b", b"c", b"last"]


@only_azimuth
def an_unknown_database_holds_back_the_whole_unit(stage):
    folder = folder_with([line("a", unit=1), line("b", unit=1, database=None), line("c"),
                          line("nothing to restore", unit=2, database=None, reason="not-carried")])
    done = losers(stage, folder, "--restore", code=1)
    assert done.stdout == commands("SELECT 0", "SET c v")
    assert re.fullmatch(rb".*losers.jsonl:2: skipped: its database is not known.*--db\n", done.stderr), done
    assert losers(stage, folder, "--restore", "--db", "5").stdout == commands(
        "SELECT 0", "MULTI", "SET a v", "SELECT 5", "SET b v", "EXEC")


@only_azimuth
def a_damaged_line_is_reported_once(stage):
    done = losers(stage, folder_with([line("a", unit=1), '{"time":', line("b", unit=1)]), code=1)
    assert re.findall(rb"key=(\w+)", done.stdout) == [b"a", b"b"]
    assert re.fullmatch(rb".*losers.jsonl:2: skipped: the line is damaged\n", done.stderr), done


@only_azimuth
def a_line_with_a_wrong_number_or_deep_nesting_is_damaged(stage):
    nested = '{"time":' + "[" * 200_000 + "]" * 200_000 + ',"key":"nested"}'
    wrong = [line("a", database=2**32 + 3), line("b", database=3e71), line("c", unit=-1), line("d", offset=0.5), nested]
    done = losers(stage, folder_with([*wrong, line("whole")]), "--restore", code=1)
    assert done.stdout == commands("SELECT 0", "SET whole v")
    assert done.stderr.count(b"the line is damaged") == len(wrong), done


@only_azimuth
def inherited_lines_are_restored_only_on_demand(stage):
    folder = folder_with([line("a", reason="inherited", database=None), line("b"),
                          line("c", reason="inherited", unit=1)])
    assert listed(stage, folder) == ["a", "b", "c"]
    done = losers(stage, folder, "--restore")
    assert done.stdout == commands("SELECT 0", "SET b v")
    assert b"left out 2 lines" in done.stderr, done
    assert not losers(stage, folder, "--restore", "--key", "b").stderr
    done = losers(stage, folder, "--restore", "--reason", "inherited", "--db", "0")
    assert done.stdout == commands("SELECT 0", "SET a v", "MULTI", "SET c v", "EXEC")
    assert not done.stderr


@only_azimuth
def a_renamed_reason_has_both_names(stage):
    folder = folder_with([line("a", reason="unacknowledged"), line("b"), line("c", reason="quorum-listeners")])
    for name in ("unacknowledged", "quorum-listeners"):
        assert listed(stage, folder, "--reason", name) == ["a", "c"]


@only_azimuth
def a_line_is_also_selected_by_its_reason_in_release_0_6(stage):
    folder = folder_with([line("a", reason="unmerged", formerly="unverified"), line("b", reason="unmerged"),
                          line("c", reason="unmerged", formerly="excluded"), line("d", reason="unverified")])
    for name, keys in (("unverified", ["a", "d"]), ("excluded", ["c"]), ("unmerged", ["a", "b", "c"])):
        assert listed(stage, folder, "--reason", name) == keys


@only_azimuth
def restoring_marks_the_open_writes_where_it_can(stage):
    lines = [line("a", reason="unmerged"), line("replaced"), line("b", reason="unmerged")]
    folder = folder_with(lines)
    if os.geteuid() == 0:
        # The node must be able to open what a command under sudo has created.
        folder = shutil.copytree(folder, tempfile.mkdtemp(dir="/tmp"), dirs_exist_ok=True)
        atexit.register(shutil.rmtree, folder)
        for name in ("", "losers.jsonl"):
            os.chown(os.path.join(folder, name), 65534, 65534)
    for _ in range(2):
        assert not losers(stage, folder, "--restore", "--key", "[ar]*").stderr
    ledger = pathlib.Path(folder, "losers.settled")
    # Release 0.6.0 never applies a write that is `refused`, and ignores the last word.
    assert re.fullmatch(r"\nrefused \d+ restored\n", ledger.read_text())
    assert ledger.stat().st_uid == os.stat(folder).st_uid
    assert listed(stage, folder, "--open") == ["a", "b"]

    folder = folder_with(lines)
    os.symlink("missing/file", os.path.join(folder, "losers.settled"))
    done = losers(stage, folder, "--restore", "--key", "a")
    assert done.stdout == commands("SELECT 0", "SET a v") and b"Dismiss what you restore" in done.stderr, done


@only_azimuth
def memory_does_not_grow_with_the_values(stage):
    if stage.slow:
        raise harness.Skipped("a sanitizer holds freed memory back")
    folder = folder_with([line("k", "v" * 2**19, unit=1)] * 64)
    with subprocess.Popen([stage.binary, "losers", "--data-dir", folder, "--restore"],
                          stdout=subprocess.PIPE) as process:
        # Read all but the last 2 MiB. The process then blocks on the pipe, so its peak memory can still be read.
        process.stdout.read(30 * 2**20)
        peak_kib = harness.memory_kib(process.pid, "VmHWM")
        assert process.stdout.read().endswith(commands("EXEC"))
    assert peak_kib < 24 * 1024, peak_kib


@only_azimuth
def patterns_match_as_in_keys(stage):
    rng = random.Random(1)
    keys = sorted({"".join(rng.choices("aaabbc[]^-\\*?!\0", k=rng.randint(1, 4))) for _ in range(400)})
    folder = folder_with([line(key) for key in keys])
    pieces = ["a", "b", "c", "*", "*", "*", "?", "[", "[", "[^", "]", "]", "-", "a-c", "\\", "^", "!"]
    with stage.redis().connect() as client:
        client.pipeline(*[["SET", key, "v"] for key in keys])
        for _ in range(300):
            pattern = "".join(rng.choices(pieces, k=rng.randint(1, 6))).replace("[!", "[a!")
            expected = sorted(key.decode() for key in client.cmd("KEYS", pattern))
            assert listed(stage, folder, "--key=" + pattern) == expected, pattern


if __name__ == "__main__":
    harness.run(__doc__)
