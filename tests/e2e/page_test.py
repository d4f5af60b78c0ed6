"""Tests the status page in Chromium. `--screenshots DIR` saves pictures of the page in the light and dark themes."""
# load: 55 s, 25 % of a core
import atexit
import contextlib
import functools
import json
import os
import re
import subprocess
import sys
import urllib.parse

import browser
import harness
from followed import Follower, ask, group
from harness import needs, only_azimuth
from live import PASSWORD, Traffic, cluster_in, document
from node import Node
from pki import Authority
from sharded import Sharded

HOSTILE = '</script><img src=x onerror="document.title=1"> \'&amp; שלום \u202e'


@functools.cache
def chromium():
    page = browser.Browser()
    atexit.register(page.close)
    return page


@contextlib.contextmanager
def page_at(port, login=""):
    page = chromium()
    page.faults.clear()
    page.open(f"http://{login}127.0.0.1:{port}/")
    try:
        page.wait_text("#charts", "Writes")
        yield page
        assert not page.faults, page.faults
    finally:
        page.open("about:blank")


def set_hidden(page, hidden):
    page.value(f"Object.defineProperty(document, 'hidden', {{value: {int(hidden)}, configurable: true}});"
               "document.dispatchEvent(new Event('visibilitychange'))")


def photograph(stage, page, name):
    if not stage.options.screenshots:
        return
    os.makedirs(stage.options.screenshots, exist_ok=True)
    set_hidden(page, True)  # a hidden page stops updating, so both pictures show the same moment
    for scheme in ("dark", "light"):
        page.prefer(scheme)
        page.screenshot(os.path.join(stage.options.screenshots, f"{name}-{scheme}.png"))
    set_hidden(page, False)


def card(node):
    return f'[data-node="{node.id}"]'


def assert_fits_a_phone(stage, page, name):
    page.resize(360, 740)
    page.wait(lambda: page.value("document.documentElement.scrollWidth") <= 360, "nothing is wider than the screen")
    photograph(stage, page, name)
    page.resize(1200, 800)


@only_azimuth
@needs((6, 2))
def a_replica_shows_the_cluster_lag_and_a_failover(stage):
    with cluster_in(stage, "abc") as cluster:
        primary = cluster.wait_whole()
        viewer, slow = [node for node in cluster.nodes if node is not primary]
        with Traffic(cluster.nodes), page_at(viewer.admin_port) as page:
            page.value("window.sameLoad = true")
            if stage.options.screenshots:
                harness.wait_until(lambda: len(document(viewer, "history")["writes"]) >= 14, 120, "full charts")
                page.value("document.querySelector('#spans button').click()")
            page.wait_text("h1.good", f"{primary.id} is the primary")
            page.wait_text(card(slow), "% here")
            page.wait_text(card(slow), "zstd")
            page.wait_text(card(primary), "100% at the primary")
            page.wait(lambda: (page.count(".zone"), page.count("#streams path")) == (3, 2), "three zones, two streams")
            assert page.count("#switch[hidden]") == 1
            photograph(stage, page, "quiet")
            page.value("document.getElementById('all-events').click()")

            with slow.redis.connect() as redis:
                redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE")
                cluster.write(primary, "large", "x" * 200_000)
                page.wait_text("#verdict", f"{slow.id} is lagging")
                page.wait_text("#events", "Writes are slowed")
                photograph(stage, page, "lagging")
                redis.cmd("CLIENT", "UNPAUSE")
            page.wait_text("#verdict", "2 replicas in sync")

            # Kill azimuth before its Redis. Otherwise azimuth would see its Redis die and start an election, and the
            # page would not show that the primary's lease has expired.
            primary.kill()
            primary.redis.kill()
            page.wait_text(card(primary) + ".bad", "down")
            photograph(stage, page, "failover")
            successor = cluster.wait_primary(but=primary)
            page.wait_text("h1.warning", f"{successor.id} is the primary")
            page.wait_text("#events", f"{successor.id} became the primary")
            page.wait_text("#events", f"as {primary.id} stopped answering")
            photograph(stage, page, "after-failover")

            viewer.kill()
            page.wait_text(".stale #offline", "Out of date")
            photograph(stage, page, "out-of-date")
            viewer.start()
            page.wait(lambda: page.count(".stale, #offline *") == 0, "up to date again")
            assert page.value("window.sameLoad")


@only_azimuth
def the_durability_releases_backup_and_certificates_are_shown(stage):
    def run(*words):
        return subprocess.run([stage.binary, *words, "--addr", f"127.0.0.1:{viewer.admin_port}"], timeout=120,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True).stdout

    with cluster_in(stage, "abc") as cluster:
        primary = cluster.wait_whole()
        viewer, odd = [node for node in cluster.nodes if node is not primary]
        with page_at(viewer.admin_port) as page:
            page.wait_text("#setup", "writes do not wait for the replicas")
            page.wait_text("#setup", "none known")
            for node in cluster.nodes:
                page.wait_text(card(node), f"azimuth {node.status()['version']}")
            assert "Certificates" not in page.text("#setup")

            run("config", "set", "durability", "quorum")
            run("backup", os.path.join(harness.directory(), "shown.rdb"))
            page.wait_text("#setup", "writes wait for the replicas")
            page.wait_text("#setup", "just now")
            assert "Durability: quorum. Last backup: " in run("top", "--once")

            identity = Authority(harness.directory()).issue()
            odd.kill()
            odd.more_text = (f'[[listen]]\naddress = "127.0.0.1:{harness.free_port()}"\ndurability = "async"\n'
                             f'tls_cert_file = "{identity.cert}"\ntls_key_file = "{identity.key}"\n')
            odd.start()
            page.wait_text("#setup", f"async at {odd.id}; quorum at")
            page.wait_text("#setup", f"listen.1 at {odd.id} expires first")
            page.wait_text(card(odd), "in sync")
            photograph(stage, page, "setup")
            assert_fits_a_phone(stage, page, "setup-phone")


def assert_shows_weeks(page, changes):
    """Repeats the real changes over three weeks, and hands them to the page in place of the node's."""
    day_ms, now = 86_400_000, changes[0]["at"]
    spread = [{**changes[i % 2], "at": now - days * day_ms} for i, days in enumerate((1, 2, 5, 6, 11, 14, 21))]
    state = json.dumps({"changes": spread, "now": {"now": now}, "clockShift": 0})
    counts = page.value(f"""import('./live/changes.js').then(({{showChanges}}) => {{
        const seen = () => ['#changes li', '.term'].map((each) => document.querySelectorAll(each).length);
        showChanges({state});
        const folded = seen();
        document.getElementById('all-changes').click();
        return [folded, seen(), document.querySelector('.band .axis span').textContent];
    }})""")
    assert counts == [[6, 6], [7, 7], "Primaries of the last 21 days"], counts


def assert_keeps_the_last_resort_open(page, now):
    """Hands the page the real outage with other findings before it, and then without them."""
    outage = next(each for each in now["notices"] if each["last_resort"])
    other = {**outage, "last_resort": ""}
    states = [{**now, "notices": [other] * before + [outage, other]} for before in (2, 0, 1, 0)]
    kept = page.value(f"""import('./live/verdict.js').then(({{showVerdict}}) => {json.dumps(states)}.map((each) => {{
        showVerdict(each);
        return [document.activeElement.matches('.last-resort[open] summary'),
                document.querySelectorAll('#verdict .notice').length];
    }}))""")
    assert kept == [[True, len(each["notices"])] for each in states], kept


@only_azimuth
def the_history_and_an_outage_read_at_once(stage):
    with cluster_in(stage, "abc", text="lease_ms = 3000") as cluster:
        first = cluster.wait_whole()
        cluster.switch_over(first)
        second = cluster.wait_whole()
        with page_at(first.admin_port) as page:
            page.wait_text("#changes li.good", f"switchover from {first.id} to {second.id}")
            assert "failover" not in page.text("main")

            harness.freeze(second.process)
            page.wait_text("#changes li.warning", f"failover from {second.id}")
            page.wait_text("#verdict .warning", f"until {second.id} returns")
            # No member is elected before the lease ends, so a shorter figure would lack a part of the pause.
            pause = re.search(r"([\d.]+) s", page.text("#changes li.warning .pause"))
            assert pause and float(pause[1]) > 2, page.text("#changes")
            assert page.count(".term") >= 3
            photograph(stage, page, "history")
            assert_fits_a_phone(stage, page, "history-phone")
            assert_shows_weeks(page, document(first, "changes"))

            lost = [node for node in cluster.nodes if node is not first]
            for node in lost:
                node.kill()
            page.wait_text("h1.bad", "Clients are not served")
            page.wait_text(".step", f"Start azimuth at {lost[0].id} and {lost[1].id}")
            page.wait_text(".last-resort code", "azimuth member lost")
            shown = page.value("document.body.innerText")
            assert not re.search(r"`|force|member lost|epoch|\blease", shown), shown
            assert not [each for each in document(first, "events") if "_" in each["name"] and each["name"] in shown]
            photograph(stage, page, "outage")
            assert_fits_a_phone(stage, page, "outage-phone")
            page.resize(360, 740)
            bottom = "document.querySelector('.last-resort')?.getBoundingClientRect().bottom < innerHeight"
            page.wait(lambda: page.value(bottom), "the advice fits on the first screen")

            page.tab_to(".last-resort summary")
            page.press("Enter")
            page.value("document.querySelector('h1').id = 'until-the-next-refresh'")
            page.wait(lambda: not page.count("#until-the-next-refresh"), "a refresh")
            assert "azimuth member lost" in page.value("document.body.innerText")
            assert_fits_a_phone(stage, page, "last-resort-phone")
            assert_keeps_the_last_resort_open(page, document(first, "now"))


@only_azimuth
@needs((6, 2))
def regions_show_their_round_trip_and_lag(stage):
    with cluster_in(stage, "ab", members=2) as cluster:
        cluster.wait_whole()
        reader = cluster.add("far1", voter=False)
        reader.region, reader.zone = "ap-south-1", "ap-south-1a"
        reader.start()
        primary = cluster.wait_whole()
        with page_at(primary.admin_port) as page, reader.redis.connect() as redis:
            page.wait_text("#zones", "Primary region")
            page.wait_text(".region", "Round trip")
            redis.cmd("CLIENT", "PAUSE", 120_000, "WRITE")
            cluster.write(primary, "large", "x" * 200_000)
            page.wait_text(".region", "Lag ")
            photograph(stage, page, "regions")
            assert_fits_a_phone(stage, page, "regions-phone")
            assert not [line for line in primary.events("writes_slowed") if "far1" in line]


@only_azimuth
def a_sidecar_with_a_password_switches_over_by_keyboard(stage):
    with cluster_in(stage, "abbc", witnesses=1) as cluster:
        cluster.lead_by("a1")
        others = list(cluster.nodes)
        sidecar = cluster.add("s1", member=False)
        sidecar.region, sidecar.zone, sidecar.admin_text = "eu-west-1", "eu-west-1a", f'password = "{PASSWORD}"'
        sidecar.start()
        with Traffic([sidecar]), page_at(sidecar.admin_port, f"me:{urllib.parse.quote(PASSWORD)}@") as page:
            page.wait_text(card(sidecar), "Reads answered")
            page.wait_text('[data-node="w1"]', "voting")
            page.wait_text("#verdict", "2 replicas in sync")
            photograph(stage, page, "sidecar")
            assert_fits_a_phone(stage, page, "phone")

            # The switchover is retried, because on a busy machine the chosen replica may briefly be unfit to take over.
            def switched():
                page.press("Escape")
                page.tab_to("#switch")
                page.press("Enter", "End")
                chosen = page.value("document.getElementById('successor').value")
                page.tab_to("#confirm")
                page.press("Enter")
                page.wait(lambda: page.count("#outcome.good, #outcome.bad"), "an outcome")
                return page.count("#outcome.good") and chosen
            chosen = page.wait(switched, "a switchover")
            photograph(stage, page, "switchover")
            assert cluster.wait_primary(among=others).id == chosen
            page.wait_text("h1", f"{chosen} is the primary")


@only_azimuth
def a_single_redis_is_shown_to_everybody_and_after_a_sleep(stage):
    redis = stage.redis()
    node = Node(stage, redis)
    with Traffic([node]), page_at(node.admin_port()) as page:
        page.wait_text("h1.good", "Redis is up")
        page.wait_text("#zones", "100% at the primary")
        photograph(stage, page, "single")
        loaded = page.value("performance.getEntries()"
                            ".filter(each => each.initiatorType && each.initiatorType != 'fetch')"
                            ".map(each => [new URL(each.name).port, each.decodedBodySize])")
        assert {port for port, _ in loaded} == {str(node.admin_port())}, loaded
        assert sum(size for _, size in loaded) < 100_000, loaded

        colors = set()
        for scheme in ("dark", "light"):
            page.prefer(scheme)
            colors.add(page.value("getComputedStyle(document.body).backgroundColor"))
        assert len(colors) == 2
        spoken = [(each["role"]["value"], each.get("name", {}).get("value"))
                  for each in page.call("Accessibility.getFullAXTree")["nodes"] if not each["ignored"]]
        assert ("heading", redis.endpoint) in spoken and ("slider", "Writes over time") in spoken, spoken
        assert all(name for role, name in spoken if role in ("button", "link", "slider", "image", "region")), spoken
        page.tab_to(".plot")
        page.press("ArrowLeft")
        page.wait(lambda: " at " in page.value("document.activeElement.ariaValueText"), "a past value")

        set_hidden(page, True)
        redis.kill()
        page.value("{ const real = Date.now; Date.now = () => real() + 86_400_000; }")
        set_hidden(page, False)
        page.wait_text("body:not(.stale) h1.bad", "Redis is down")
        page.wait_text("#events", "n1 lost Redis")
        age_ms = "Date.now() - Date.parse(document.querySelector('time').dateTime)"
        page.wait(lambda: abs(page.value(age_ms)) < 3_600_000, "times by the browser's clock")
    node.stop()


@only_azimuth
def a_followed_group_is_shown_through_its_failover(stage):
    first, second = group(stage, 2)
    node = Follower(stage, nodes=[first], near=[second])
    with Traffic([node]), page_at(node.admin_port()) as page:
        page.wait_text("h1.good", f"{first.endpoint} is the primary")
        page.wait_text(f'[data-node="{second.endpoint}"]', f"from {first.endpoint}")
        page.wait_text('[data-node="n1"]', "Reads answered")
        assert page.count(".zone") == 2
        photograph(stage, page, "following")
        first.kill()
        page.wait_text(f'[data-node="{first.endpoint}"].bad', "down")
        assert ask(second, "REPLICAOF", "NO", "ONE") == "OK"
        for place in ("h1", "#events"):
            page.wait_text(place, f"{second.endpoint} is the primary")


@only_azimuth
def a_redis_cluster_is_shown_by_shard(stage):
    site = Sharded(stage)
    last = site.cluster.primaries[2]
    with page_at(site.front.admin_port) as page:
        page.wait_text("h1.good", "3 shards serve all slots")
        page.wait_text(".zone:last-child", "Shard 2")
        page.wait_text(f'[data-node="{last.endpoint}"]', "-16383")
        photograph(stage, page, "shards")
        last.kill()
        page.wait_text(f'[data-node="{last.endpoint}"].bad', "unavailable")
        page.wait_text("h1.bad", "Not all slots are served")


@only_azimuth
def what_users_chose_stays_text(stage):
    node = Node(stage, stage.redis(), extra=("--redis", f"unix:/nonexistent/{HOSTILE}"))
    with page_at(node.admin_port()) as page:
        for place in ("#verdict", "h4"):
            page.wait_text(place, HOSTILE[:-1])
        assert page.count("img") == 1 and page.value("document.title") == "n1 · azimuth"
        assert "\u202e" not in page.text("main")
        assert_fits_a_phone(stage, page, "odd-names")
    node.stop()


if __name__ == "__main__":
    if not browser.program():
        print("skipped: Chromium is not installed")
        sys.exit(harness.SKIP)
    harness.run(__doc__, lambda parser: parser.add_argument("--screenshots", metavar="DIR"))
