"""Checks the structure of proxy/: which folder may include which, which code may do I/O, which operations are reserved
for one file, and how large files and classes may be. The include rules also apply to health/.

The rules do no I/O. Each takes a file's path, relative to the repository, and its text, and yields (line, finding).
"""
import re

# The subfolders of each parent folder, in dependency order. A folder may include only from folders to its left.
LINES = {
    "health": ["base", "gossip", "impairment", "redis", "replication", "leadership", "config", "merge",
               "history", "operations", "following", "shards"],
    "proxy": ["base", "rest", "net", "redis", "peer", "data", "command", "shards", "front", "merge",
              "group", "backup", "live", "control", "tools", "setup", "cli"],
    "proxy/control": ["system", "reload", "redis", "dns", "admin"],
}
# Files allowed directly in a parent folder. They may include from all of its subfolders.
ON_TOP = re.compile(r"proxy/(?:main\.cpp|cli\.h|cli\.cpp|control/[^/]+)")

# Matches the consensus core and the files with the types that it builds on. These files may include each other, but no
# other file of health/leadership or health/replication.
CORE = re.compile(r"health/leadership/(?:consensus/"
                  r"|(?:choice|era|group_state|leadership_messages|leadership_types|loaded_data|removals)\.)")
# COMMANDS is the header whose methods change the consensus state, and only files that match FACADE may include it. All
# other files get read-only access, through consensus_state.h.
COMMANDS = "health/leadership/consensus/consensus.h"
FACADE = re.compile(r"health/leadership/(?:consensus/.+|leadership\.h)")

# Matches the headers that proxy/redis must not include, because that folder is tested and simulated without sockets.
# <sys/uio.h> is allowed on purpose, since iovec only describes memory.
SOCKET_HEADER = re.compile(r"proxy/net/|uv[./]|hiredis/|openssl/|netinet/|arpa/|net/"
                           r"|(?:sys/)?(?:socket|un|e?poll|select|ioctl|netdb|unistd|fcntl)\.h")

# These folders of proxy/ must do all I/O through proxy/net and proxy/base/event_loop.h, so that the I/O layer can be
# replaced in one place. OWN_IO matches the direct uses of libuv and sockets that are forbidden in them.
DATA_PATH = ("data", "command", "shards", "front")
OWN_IO = re.compile(r"\b(?:uv|UV)_\w+|<(?:uv|netinet/\w+|arpa/\w+|sys/(?:socket|epoll|timerfd|ioctl))\.h>"
                    r"|\b(?:connect_to|accept_from|listen_on|hearing_of|[gs]etsockopt)(?=\()"
                    r"|(?<![\w:])::(?:send|recv)\w*")

# Operations that only one file may perform, as (code pattern, that file, advice for other files).
ONE_PLACE = [
    (r"\bwait(?:\.\w+_\b|\s*=(?!=))|\bexchange\([\w.>-]*\bwait,", "proxy/data/clients/parking.h",
     "changes a client's wait: call park() or unpark()"),
    (r"\bresuming = true", "proxy/data/clients/parking.cpp", "wakes a client: call Parking::wake()"),
    (r"(?:\.|->)move_to\(|(?<!void )(?<!::)\brequeue\(", "proxy/data/recovery/reroute.cpp",
     "moves a request: call reroute()"),
]

FILE_LINES_MAX = 500
PUBLIC_METHODS_MAX = 40
DATA_MEMBERS_MAX = 25
EXCUSE = "Large because"

CLASS_HEAD = re.compile(r"\b(enum\s+)?(class|struct)\s+(?:alignas\([^)]*\)\s*|\[\[.*?\]\]\s*)?"
                        r"([\w:]+)(?:\s+final)?\s*(?::[^;{}()]*)?\{")


def without_comments_and_strings(text):
    def blank(match):
        return "\n" * match[0].count("\n") + ('""' if match[0][0] in "\"'R" else " ")
    return re.sub(r'R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|(?<!\w)\'(?:\\.|[^\'\\\n])\'|//[^\n]*|/\*.*?\*/',
                  blank, text, flags=re.S)


def rank(parent, path):
    """Returns the index in LINES[parent] of the subfolder that contains the file. A file that matches ON_TOP ranks
    after all subfolders. Returns None for any other file."""
    if ".." in path:
        return None
    folders = LINES[parent]
    part = path.removeprefix(parent + "/").split("/")[0]
    if part in folders:
        return folders.index(part)
    return len(folders) if ON_TOP.fullmatch(path) else None


def direction(path, text):
    includes = [(number, include[1]) for number, line in enumerate(text.splitlines(), 1)
                if (include := re.match(r'\s*#\s*include\s*["<]([^">]+)', line))]
    for parent, folders in LINES.items():
        if not path.startswith(parent + "/"):
            continue
        order, own = " <- ".join(folders), rank(parent, path)
        if own is None:
            yield 1, f"is in none of {parent}'s folders ({order}); a new one needs a place in tests/tidy/proxy_rules.py"
            continue
        for number, name in includes:
            if name.startswith(parent + "/") and (rank(parent, name) is None or rank(parent, name) > own):
                yield number, f"includes {name} against the direction ({order})"
    for number, name in includes:
        if path.startswith("proxy/redis/") and SOCKET_HEADER.match(name):
            yield number, f"proxy/redis works without sockets and the event loop, but includes {name}"
        if CORE.match(path) and name.startswith(("health/leadership/", "health/replication/")) and not CORE.match(name):
            yield number, f"the core of leadership knows no policy, but includes {name}"
        if name == COMMANDS and not FACADE.fullmatch(path):
            yield number, "only Leadership gives the core commands: include consensus_state.h"


def own_io(path, text):
    if path.split("/")[1] in DATA_PATH:
        for number, line in enumerate(without_comments_and_strings(text).splitlines(), 1):
            if found := OWN_IO.search(line):
                yield number, f"the data path uses neither libuv nor a socket by itself, but names {found[0]}"


def one_place(path, text):
    if path.split("/")[1] in DATA_PATH:
        for number, line in enumerate(without_comments_and_strings(text).splitlines(), 1):
            for pattern, place, what in ONE_PLACE:
                if path != place and re.search(pattern, line):
                    yield number, f"{what} ({place})"


def outline(code, start):
    """Returns the class body that begins at offset `start`, reduced to its declarations. The text inside all brackets
    is dropped, and so are template arguments."""
    kept, depth = "", 0
    for letter in code[start:]:
        depth -= letter in ")}]"
        if depth < 0:
            break
        if depth == 0:
            kept += letter
        depth += letter in "({["
    kept = re.sub(r"\boperator\b[^(]*", "operator", kept).replace("alignas()", "")
    removed = True
    while removed:
        kept, removed = re.subn(r"(?<=\w)<[^<>;]*>|\btemplate <[^<>;]*>", "", kept)
    # Finally, remove the constructors' member initialiser lists.
    return re.sub(r"\(\)\s*:(?:\s*[\w:]+(?:\(\)|\{\}),?)+", "()", kept)


def count_members(name, body, public):
    """Returns the numbers of public methods and of data members in `body`, a result of outline(). `public` says whether
    members are public by default, as in a struct. Constructors, destructors and static data do not count."""
    methods = data = 0
    for statement in re.split(r";|(?<=\{\})(?!,)", body):
        *labels, statement = re.split(r"\b(public|protected|private):", statement)
        if labels:
            public = labels[-1] == "public"
        words = re.findall(r"\w+", statement)
        if not words or words[0] in ("using", "typedef", "friend", "static_assert", "enum", "class", "struct"):
            continue
        method = re.match(r"[^=(]*?(\w+)\(", statement)
        if method:
            methods += public and method[1] != name and words[-1] not in ("delete", "default")
        elif "static" not in words:
            data += 1 + statement.count(",")
    return methods, data


def classes(text):
    """Yields (line, name, number of public methods, number of data members) for each class and struct in `text`, which
    must have been formatted by clang-format."""
    code = re.sub(r"^#.*", "", without_comments_and_strings(text), flags=re.M)
    for head in CLASS_HEAD.finditer(code):
        if not head[1]:
            name = head[3].split("::")[-1]
            counts = count_members(name, outline(code, head.end()), public=head[2] == "struct")
            yield code.count("\n", 0, head.start()) + 1, name, *counts


def is_one_class(text):
    """Returns whether the file implements a single class. That is so if all functions outside the anonymous namespace
    are methods of one class, and the anonymous namespace takes up less than half of the file."""
    rest = without_comments_and_strings(re.sub(r"^namespace \{$.*?^\}  // namespace$", "", text, flags=re.M | re.S))
    owners = {head[1] for head in re.finditer(r"^(?:[\w\[][^(\n=]*?)??(?:(\w+)::)?~?\w+\(", rest, re.M)}
    return len(owners) == 1 and None not in owners and rest.count("\n") * 2 > text.count("\n")


def size(path, text):
    opening = re.match(r"(?://.*\n)*", text)[0].replace("//", " ")
    if re.search(EXCUSE + r" \S", " ".join(opening.split())):
        return
    lines = [line for line in text.splitlines() if not line.lstrip().startswith("//")]
    measures = [(1, "the file", len(lines), "lines", FILE_LINES_MAX)]
    if path.endswith(".cpp") and is_one_class(text):
        measures = []
    for line, name, methods, data in classes(text):
        measures += [(line, name, methods, "public methods", PUBLIC_METHODS_MAX),
                     (line, name, data, "data members", DATA_MEMBERS_MAX)]
    for line, name, count, unit, most in measures:
        if count > most:
            yield line, (f"{name} has {count} {unit}, more than {most}: split it, or say "
                         f"\"{EXCUSE} ...\" in the file's opening comment")


def findings(path, text):
    rules = (direction, own_io, one_place, size) if path.startswith("proxy/") else (direction,)
    return [finding for rule in rules for finding in rule(path, text)]
