"""Turns measurements into rows, and rows into text and Markdown."""

from loads import BY_NAME, COUNTED, PACE_RATE
from machine import NOISE_SHARE, ratio_text
from targets import ORDER

NONE = "-"


def cpu_text(value):
    """Three digits that matter, whatever the size."""
    return f"{value:.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def load_rows(result):
    """One row a target, printed as soon as a load is through."""
    rows = []
    for name in ORDER:
        if not result.has(name):
            continue
        rate = result.median(name, "rate")
        redis_cpu = cpu_text(result.median(name, "redis_cpu"))
        if name == "direct":
            rows.append([result.load.title, name, f"{rate:,.0f}", NONE, NONE, redis_cpu])
            continue
        rows.append([result.load.title, name, f"{rate:,.0f}",
                     ratio_text(result.against(name, "direct", "rate")),
                     cpu_text(result.median(name, "cpu")), redis_cpu])
    return rows


LOAD_HEADER = ["load", "target", "requests/s", "ratio (interval)", "CPU s/M", "Redis s/M"]
LOAD_WIDTHS = [13, 11, 12, 20, 8, 9]


def text_row(cells, widths):
    return "  ".join(str(c).ljust(w) for c, w in zip(cells, widths)).rstrip()


def _pair(result, name):
    if not result.has(name):
        return NONE
    ratio = result.against(name, "direct", "rate")[0]
    return f"{cpu_text(result.median(name, 'cpu'))} / {ratio:.2f}"


def main_table(results):
    """Each proxy as "CPU s/M / ratio to direct"."""
    rows = [["load (GET and SET)", "direct, requests/s", *ORDER[1:]]]
    for r in results:
        rows.append([r.load.title + (" (noisy)" if r.noisy() else ""),
                     f"{r.median('direct', 'rate'):,.0f}", *(_pair(r, name) for name in ORDER[1:])])
    return rows


def rest_table(extras):
    """Everything but CPU and throughput; leaves out what was not measured."""
    rows = [["measure", *ORDER]]

    def add(label, cells):
        if cells:
            rows.append([label, *(cells.get(name, NONE) for name in ORDER)])

    for part, label, form in (("syscalls", "system calls", ".3f"), ("instructions", "user-space instructions", ",.0f")):
        for load in COUNTED:
            add(f"{label} per request, {BY_NAME[load].title}",
                {name: f"{count:{form}}" for (name, of), count in extras.get(part, {}).items() if of == load})
    idle, pace = extras.get("idle", {}), extras.get("pace", {})
    add("KiB per idle client", {name: f"{kib:.2f}" for name, (kib, *_) in idle.items()})
    add("Redis connections that these added", {name: after - before for name, (_, before, after, _) in idle.items()})
    add("peak RSS in these loads, MiB", {name: f"{mib:.1f}" for name, mib in extras.get("peak_rss_mib", {}).items()})
    noisy = any(found["strangers"] > NOISE_SHARE for found in pace.values())
    add(f"p50 / p99 ms at {PACE_RATE:,} requests/s" + " (noisy)" * noisy,
        {name: f"{found['p50_ms']:.2f} / {found['p99_ms']:.2f}" for name, found in pace.items()})
    return rows


def markdown_table(rows):
    lines = ["| " + " | ".join(rows[0]) + " |", "|" + " --- |" * len(rows[0])]
    lines += ["| " + " | ".join(str(c) for c in row) + " |" for row in rows[1:]]
    return "\n".join(lines)


def markdown(command, facts, note, results, extras):
    """The whole report, as it goes into results.md."""
    parts = [f"Made by `{command}` on {facts['processor']}, Linux {facts['kernel']}, "
             f"redis {facts['redis']}, nutcracker {facts['nutcracker']}, "
             f"haproxy {facts['haproxy']}. {note}"]
    if results:
        parts.append("Each proxy: CPU seconds per million requests / throughput against redis "
                     "directly.\n\n" + markdown_table(main_table(results)))
    rest = rest_table(extras)
    if len(rest) > 1:
        parts.append(markdown_table(rest))
    return "\n\n".join(parts) + "\n"
