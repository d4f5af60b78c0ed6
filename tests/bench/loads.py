"""The loads and their sizes. Data only: a new load is one row."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Load:
    name: str
    title: str
    clients: int
    pipeline: int
    value_bytes: int
    rate_guess: int  # requests/s, from which hot.py sizes its runs


LOADS = [
    Load("p1", "P=1", 50, 1, 3, 60_000),
    Load("p16", "P=16", 50, 16, 3, 400_000),
    Load("p64", "P=64", 50, 64, 3, 600_000),
    Load("10k", "10 KiB, P=1", 50, 1, 10_240, 40_000),
    Load("10k-p16", "10 KiB, P=16", 50, 16, 10_240, 60_000),
    Load("c1000", "c=1000, P=1", 1000, 1, 3, 50_000),
    Load("1m", "1 MiB, c=4", 4, 1, 1 << 20, 800),
]
BY_NAME = {load.name: load for load in LOADS}
COMMANDS = ("SET", "GET")  # in this order: GET reads the value that SET left
COUNTED = ("p1", "p16")  # the loads whose system calls and instructions are counted

IDLE_CLIENTS = 10_000
PACE_RATE = 20_000  # requests/s
PACE_CLIENTS = 50
