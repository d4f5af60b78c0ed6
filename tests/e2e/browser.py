"""Headless Chromium with one tab, driven by the DevTools protocol over a pair of pipes."""
import base64
import json
import os
import select
import shutil
import signal
import tempfile

import harness
from harness import Late, in_time, spawn, wait_until

FLAGS = """--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-sync
    --disable-component-update --disable-extensions --disable-dev-shm-usage --no-proxy-server --hide-scrollbars
    --disable-lcd-text --font-render-hinting=none --remote-debugging-pipe""".split()
FLAGS.append("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "ArrowLeft": 37, "ArrowDown": 40}


def program():
    return shutil.which("chromium") or shutil.which("chromium-browser")


class Browser:
    def __init__(self):
        home = tempfile.mkdtemp(prefix="chromium-", dir=harness.directory())
        (its_input, self.commands), (self.replies, its_output) = os.pipe(), os.pipe()
        flags = FLAGS + [f"--user-data-dir={home}"] + (["--no-sandbox"] if os.geteuid() == 0 else [])
        with open(os.path.join(home, "log"), "wb") as log:
            with_pipes = ["bash", "-c", f'exec "$@" 3<&{its_input} 4>&{its_output}', "bash"]
            self.process = spawn([*with_pipes, program(), *flags, "about:blank"],
                                 log, stdout=log, pass_fds=(its_input, its_output),
                                 env={**os.environ, "HOME": home, "TMPDIR": home})
        os.close(its_input)
        os.close(its_output)
        self.unread, self.number, self.session = b"", 0, {}
        self.faults = []  # Collects uncaught JavaScript exceptions, and violations of the content security policy.
        tab = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **tab)
        self.call("Runtime.enable")
        self.call("Log.enable")

    def call(self, method, **params):
        self.number += 1
        command = {"id": self.number, "method": method, "params": params, **self.session}
        os.write(self.commands, json.dumps(command).encode() + b"\0")
        while (message := self._receive()).get("id") != self.number:
            blocked = message.get("params", {}).get("entry", {}).get("source") == "security"
            if blocked or message.get("method") == "Runtime.exceptionThrown":
                self.faults.append(message["params"])
        assert "error" not in message, (method, message)
        return message["result"]

    def _receive(self):
        while b"\0" not in self.unread:
            in_time(select.select([self.replies], [], [], 120)[0], "Chromium answers")
            piece = os.read(self.replies, 1 << 20)
            assert piece, "Chromium has ended"
            self.unread += piece
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def open(self, url):
        self.resize(1200, 800)
        self.call("Page.navigate", url=url)

    def resize(self, width, height):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def prefer(self, scheme):
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def value(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def count(self, selector):
        return self.value(f"document.querySelectorAll({json.dumps(selector)}).length")

    def text(self, selector):
        elements = f"[...document.querySelectorAll({json.dumps(selector)})]"
        return self.value(elements + ".map(each => each.textContent).join('\\n')")

    def wait(self, condition, what):
        try:
            return wait_until(condition, 60, what)
        except Late:
            print(self.value("document.body.innerText"), self.faults, flush=True)
            raise

    def wait_text(self, selector, text):
        self.wait(lambda: text in self.text(selector), f"{text!r} in {selector}")

    def press(self, *keys):
        for key in keys:
            for kind in ("keyDown", "keyUp"):
                self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=KEY_CODES[key],
                          text="\r" if key == "Enter" else "")

    def tab_to(self, selector):
        """Moves the focus to an element with the Tab key, as a keyboard user would."""
        for _ in range(40):
            if self.value(f"document.activeElement.matches({json.dumps(selector)})"):
                return
            self.press("Tab")
        raise AssertionError(f"the Tab key does not reach {selector}")

    def screenshot(self, path):
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        picture = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip={**size, "scale": 1})
        with open(path, "wb") as file:
            file.write(base64.b64decode(picture["data"]))

    def close(self):
        # Chromium has a process group of its own, so this kills its renderer processes too.
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
