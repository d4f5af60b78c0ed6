"""Checks the merged data of the applications in applications.py against a list of properties (I3, I10 and I11 in
session/invariants.md). It shares no code with azimuth.

The conflict log says which of the loser's writes the merge has discarded. The result must equal the winner's data with
all of the loser's other writes applied.

The loser is the side of a split whose writes are merged, and the winner is the side that they are merged into. The fork
is the last state that both share. A write is "filed" if it goes to the conflict log instead of being merged. A unit is
a transaction or a script.
"""
import collections
import dataclasses
import functools
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from applications import Act, Application, Applications, Cell, Data, Effect, Key

NOT_RESTORED = ("renumbered", "not-carried", "finished")
REMOVALS = ("take", "edit", "trim")


class Line(NamedTuple):
    """An entry of the conflict log from which one of the loser's values can be restored."""
    cell: Cell
    value: int
    increment: int
    unit: int | None


@dataclasses.dataclass
class Case:
    """One application's writes, its data in each of the four snapshots, and its entries in the conflict log."""
    application: Application
    fork: Data
    loser: Data
    winner: Data
    result: Data
    lines: list[Line]

    @functools.cached_property
    def ours(self) -> list[tuple[Act, Effect]]:
        return [(act, effect) for act in self.application.acts["loser"] for effect in act.effects]

    @functools.cached_property
    def theirs(self) -> list[tuple[Act, Effect]]:
        return [(act, effect) for act in self.application.acts["winner"] for effect in act.effects]

    @functools.cached_property
    def cells(self) -> set[Cell]:
        return {*self.fork, *self.loser, *self.winner, *self.result}

    def hows(self, cell: Cell) -> set[str]:
        return {effect.how for _, effect in self.ours + self.theirs if covers(effect, cell)} - {"ttl"}

    @functools.cached_property
    def authors(self) -> dict[Cell, Act]:
        """Maps each of the loser's final values to the Act that wrote it."""
        last = {(effect.key, effect.part): (act, effect) for act, effect in self.ours}
        return {cell: act for cell, (act, effect) in last.items()
                if effect.how in ("put", "push") and effect.value and self.loser[cell]}

    def filings(self, act: Act) -> list[set[int | None]]:
        """Returns one set for each value that `act` wrote and that the loser still had at the end. The set holds the
        unit numbers of the conflict log's entries for that value, and is empty if the log does not have the value."""
        return [{line.unit for line in self.lines if line[:2] == (cell, self.loser[cell])}
                for cell, author in self.authors.items() if author is act]

    def fate(self, act: Act) -> str:
        filings = self.filings(act)
        return "filed" if any(filings) else "merged" if filings else "unknown"


def covers(effect: Effect, cell: Cell) -> bool:
    return effect.key == cell[0] and (effect.part == cell[1] or None in (effect.part, cell[1]))


def collide(ours: Effect, theirs: Effect) -> bool:
    """Returns whether the two writes conflict: both change the same key, field or member, and at least one sets or
    deletes it. Expiries and TTL changes never count."""
    hows = {ours.how, theirs.how}
    return covers(ours, (theirs.key, theirs.part)) and "put" in hows and not hows & {"ttl", "expire"}


def meet(ours: Effect, theirs: Effect) -> bool:
    """Returns whether the winner's write `theirs` gives a merge any reason to discard the loser's write `ours`."""
    return ours.key == theirs.key and (
        collide(ours, theirs) or any(each.how == "put" and not each.part for each in (ours, theirs))
        or (ours == theirs and ours.how == "push")
        or ours.how in ("edit", "trim", "expire") or (ours.how == "take" and theirs.how in REMOVALS))


def may_overwrite(act: Act, rivals: list[tuple[Act, Effect]]) -> bool:
    """Returns whether the loser's `act` may overwrite the winner's writes `rivals`. For that, `act` must be later than
    all of them, and must not be a unit (a transaction or script). Also, no unit of the winner may have written the
    value, unless a single write has replaced the value since."""
    protected = False
    for rival, effect in rivals:
        protected = rival.is_unit or (protected and effect.how != "put")
    return not (act.is_unit or protected) and all(act.turn > rival.turn for rival, _ in rivals)


def possible(case: Case, cell: Cell) -> set[int]:
    """Returns the values that `cell` may have after the loser's unfiled writes are applied to the winner's value."""
    values = {case.winner[cell]}
    rivals = [(act, each) for act, each in case.theirs if covers(each, cell) and each.how not in ("ttl", "trim")]
    builds_on_filed = was_put = False
    for act, effect in case.ours:
        if not covers(effect, cell) or effect.how == "ttl":
            continue
        fate = case.fate(act)
        if effect.how == "put":
            builds_on_filed, was_put = fate == "filed" and act.is_unit, True
        if fate == "filed":
            continue
        if effect.how in ("trim", "expire"):
            values |= set() if rivals or (effect.how == "trim" and case.loser[cell]) else {0}
            continue
        after = {effect.value} if effect.how == "put" else {value + effect.value for value in values}
        overwrites = any(was_put or collide(effect, rival) for _, rival in rivals)
        if builds_on_filed or (overwrites and not may_overwrite(act, rivals)):
            values &= after if fate == "merged" else values
            continue
        if overwrites:
            rivals, after = [], after if effect.how == "put" else {case.loser[cell]}
        values = after if fate == "merged" else values | after
    return values


# --- the properties: each yields what is wrong ---------------------------------------------------

def invariants_hold(case: Case) -> Iterator[object]:
    assert case.application.holds(case.loser) and case.application.holds(case.winner), describe(case)
    if not case.application.holds(case.result):
        yield type(case.application).__name__


def values_are_the_winners_with_what_is_not_filed(case: Case) -> Iterator[object]:
    """This property implies that no unit is merged in part, nothing is both merged and filed, and the winner's writes
    stay."""
    for cell in case.cells:
        if case.result[cell] not in (values := possible(case, cell)):
            yield cell, case.result[cell], "is none of", values


def units_in_conflict_are_filed(case: Case) -> Iterator[object]:
    for act, ours in case.ours:
        if act.is_unit and any(collide(ours, theirs) for _, theirs in case.theirs) and case.fate(act) == "merged":
            yield ours


def units_are_filed_under_one_number(case: Case) -> Iterator[object]:
    for act in case.application.acts["loser"]:
        if act.is_unit and case.fate(act) == "filed":
            counters = [{line.unit for line in case.lines if line.cell == (key, part)}
                        for _, key, part, _ in act.effects if case.hows((key, part)) == {"add"}]
            if not set.intersection(*case.filings(act), *counters) - {None}:
                yield act.commands


def increments_are_merged_or_filed_once(case: Case) -> Iterator[object]:
    for cell in case.cells:
        filed = sum(line.increment for line in case.lines if line.cell == cell)
        if case.hows(cell) == {"add"} and case.result[cell] + filed != added_up(case, cell):
            yield cell


def later_increments_go_with_a_filed_unit(case: Case) -> Iterator[object]:
    filed = set()
    for act, (_, key, part, _) in case.ours:
        if act.is_unit and case.hows((key, part)) == {"add"}:
            if case.fate(act) == "filed":
                filed.add((key, part))
            elif case.fate(act) == "merged" and (key, part) in filed:
                yield act.commands


def sides_that_do_not_meet_are_merged_completely(case: Case) -> Iterator[object]:
    if not any(meet(ours, theirs) for _, ours in case.ours for _, theirs in case.theirs):
        yield from case.lines
        yield from (cell for cell in case.cells if case.result[cell] != added_up(case, cell))


def finished_work_stays_finished(case: Case) -> Iterator[object]:
    """Yields the items that the loser had removed, such as finished jobs, but that are wrongly back after the merge. An
    item from before the split may come back, but only if a transaction or script went to the conflict log."""
    no_unit_is_filed = all(line.unit is None for line in case.lines)
    for cell in case.cells:
        if case.result[cell] and not case.loser[cell] and not case.hows(cell) & {"add", "trim"}:
            if not case.winner[cell] or (no_unit_is_filed and case.hows(cell) == {"take"}):
                yield cell


def added_up(case: Case, cell: Cell) -> int:
    return case.winner[cell] + case.loser[cell] - case.fork[cell]


# --- results that the judge must not accept ------------------------------------------------------

def _result(make: Callable[[Case, Cell], int], **more: Any) -> Callable[[Case], Case]:
    return lambda case: dataclasses.replace(case, result=Data({cell: make(case, cell) for cell in case.cells}), **more)


def _lines(make: Callable[[Case], list[Line]]) -> Callable[[Case], Case]:
    return lambda case: dataclasses.replace(case, lines=make(case))


def _losers_where(how: str) -> Callable[[Case], Case]:
    return _result(lambda case, cell: (case.loser if how in case.hows(cell) else case.result)[cell])


def _pushes_return(case: Case) -> Case:
    pushed = Data((effect.key, effect.part) for _, effect in case.ours if effect.how == "push")
    return dataclasses.replace(case, result=Data({**pushed, **case.result}))


# Maps each property to functions that corrupt a correct result on purpose. check_units() verifies that the property
# detects each of these corruptions.
MISTAKES: dict[Callable[[Case], Iterator[object]], dict[str, Callable[[Case], Case]]] = {
    invariants_hold: {
        "keys are merged one by one":
            _result(lambda case, cell: (case.loser if case.winner[cell] == case.fork[cell] else case.winner)[cell])},
    values_are_the_winners_with_what_is_not_filed: {
        "a filed unit's increments are merged": _result(
            lambda case, cell: added_up(case, cell) if case.hows(cell) == {"add"} else case.result[cell]),
        "a merged unit's pops are left out": _result(
            lambda case, cell: (case.winner if case.hows(cell) == {"take"} else case.result)[cell]),
        "a trim takes the winner's pushes": _losers_where("trim"),
        "an expiry takes the winner's writes": _losers_where("expire"),
        "units are dropped without a line": _lines(lambda case: []),
        "what is merged is filed, too": _lines(
            lambda case: case.lines + [Line(cell, case.loser[cell], 0, 1) for cell in case.authors])},
    units_in_conflict_are_filed: {"equal values are no conflict": _result(added_up, lines=[])},
    units_are_filed_under_one_number: {
        "lines have no number": _lines(lambda case: [line._replace(unit=None) for line in case.lines]),
        "each line has its own": _lines(lambda case: [line._replace(unit=at) for at, line in enumerate(case.lines)])},
    increments_are_merged_or_filed_once: {"lines are doubled": _lines(lambda case: case.lines * 2)},
    later_increments_go_with_a_filed_unit: {
        "only the first unit is filed": _lines(lambda case: [
            line for line in case.lines if line.unit == min(each.unit or 0 for each in case.lines)])},
    sides_that_do_not_meet_are_merged_completely: {
        "the tail is dropped": _result(lambda case, cell: case.winner[cell])},
    finished_work_stays_finished: {"all that was pushed is merged": _pushes_return},
}


def line_of(line: dict[str, Any]) -> Line | None:
    kind, value = line["type"], line["value"]
    if line["side"] != "loser" or line["reason"] in NOT_RESTORED or kind in ("none", "ttl"):
        return None
    if kind == "stream" and b"XADD" not in value.upper():
        return None
    part = value.split()[-1].decode() if kind in ("list", "stream") else line["field"] or ""
    number = 0 if value is None else 1 if kind in ("list", "stream", "set") else int(value)
    return Line((Key(line["database"], line["key"]), part), number, int(line.get("increment", 0)), line.get("unit"))


def describe(case: Case) -> str:
    def brief(words: Any) -> str:
        return " ".join(f"{word.name}@{word.database}" if isinstance(word, Key) else str(word) for word in words)

    acts = sorted(((act, side) for side in ("loser", "winner") for act in case.application.acts[side]),
                  key=lambda each: each[0].turn)
    states = (case.fork, case.loser, case.winner, case.result)
    return "\n  ".join([
        *(f"{side}: {'; '.join(map(brief, act.commands))}" for act, side in acts),
        "at the fork, the loser, the winner, and in the result:",
        *(f"  {brief(cell)}: {values}" for cell in sorted(case.cells)
          if len(set(values := [state[cell] for state in states])) > 1),
        *(f"filed: {brief(line.cell)} = {line.value} ({line.increment:+}), unit {line.unit}" for line in case.lines)])


def check_units(applications: Applications, snapshots: list[dict[int, Data]], losers: list[dict[str, Any]]) -> None:
    """Checks each application's merge result. `snapshots` are those of the fork, the loser, the winner and the result.
    `losers` has the lines of the conflict log."""
    refused = [line for line in losers if line["reason"] == "refused"]
    assert not refused, refused[0]
    lines = collections.defaultdict(list)
    for line in filter(None, (line_of(line) for line in losers if line["key"] != "poke")):
        lines[int(line.cell[0].name.split(":")[0])].append(line)
    fork, loser, winner, result = snapshots
    cases = [Case(each, fork[at], loser[at], winner[at], result[at], lines[at])
             for at, each in enumerate(applications.all)]
    wrong = [(f"{type(case.application).__name__}: {check.__name__}", fault, case)
             for case in sorted(cases, key=lambda case: len(case.ours + case.theirs))
             for check in MISTAKES if (fault := next(check(case), None))]
    shortest = {title: f"{title}: {fault}\n  {describe(case)}" for title, fault, case in reversed(wrong)}
    assert not wrong, "\n".join([str(collections.Counter(title for title, _, _ in wrong)), *shortest.values()])
    fates = [case.fate(act) for case in cases for act in case.application.acts["loser"] if act.is_unit]
    print(f"       units: {dict(collections.Counter(fates))}", flush=True)
    for check, mistakes in MISTAKES.items():
        for name, spoil in mistakes.items():
            assert any(any(check(spoil(case))) for case in cases), f"the judge misses: {name}"
