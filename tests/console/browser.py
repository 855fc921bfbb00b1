"""Drives headless Chromium through the DevTools protocol, over a pair of pipes."""

import base64
import json
import os
import re
import select
import subprocess

from chaos.support.checks import Failed, check
from chaos.support.processes import stop
from chaos.support.waiting import wait_until

REPLY_S = 120
MARGIN = 8  # Pixels around the picture of one element.


class Browser:
    """One tab. `problems` collects script errors and violations of the content security policy, and `urls` all requests."""

    def __init__(self, directory):
        (commands, self.commands), (self.replies, replies) = os.pipe(), os.pipe()
        flags = [
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            "--no-first-run",
            "--disable-background-networking",
            "--remote-debugging-pipe",
            f"--user-data-dir={directory}",
        ]
        # Chromium reads commands from descriptor 3 and writes to descriptor 4.
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >/dev/null', "sh", *flags],
            stdin=commands,
            stdout=replies,
            stderr=subprocess.DEVNULL,
        )
        os.close(commands)
        os.close(replies)
        self.input, self.serial, self.session = b"", 0, None
        self.problems, self.urls = [], []

    def __enter__(self):
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in "Runtime", "Log", "Network":
            self.call(f"{domain}.enable")
        self.call("Security.setIgnoreCertificateErrors", ignore=True)  # A test makes its own authority.
        return self

    def __exit__(self, *_):
        stop(self.process)

    def _send(self, command):
        os.write(self.commands, json.dumps(command).encode() + b"\0")

    def _receive(self):
        while b"\0" not in self.input:
            check(select.select([self.replies], [], [], REPLY_S)[0], "Chromium responds")
            data = os.read(self.replies, 1 << 20)
            check(data, "Chromium has exited")
            self.input += data
        text, self.input = self.input.split(b"\0", 1)
        return json.loads(text)

    def _on_event(self, method, details):
        if method == "Network.requestWillBeSent":
            self.urls.append(details["request"]["url"])
        elif method in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled"):
            self.problems.append(details)
        elif (
            method == "Log.entryAdded"
            and details["entry"]["level"] == "error"
            and details["entry"]["source"] != "network"
        ):
            self.problems.append(details["entry"]["text"])

    def call(self, method, **parameters):
        self.serial += 1
        command = {"id": self.serial, "method": method, "params": parameters}
        self._send(command | ({"sessionId": self.session} if self.session else {}))
        while (message := self._receive()).get("id") != self.serial:
            self._on_event(message.get("method"), message.get("params"))
        check("error" not in message, f"{method}: {message}")
        return message["result"]

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        check("exceptionDetails" not in result, f"{expression}: {result}")
        return result["result"].get("value")

    def open(self, url):
        self.call("Page.navigate", url=url)

    def reload(self):
        """Reload the page. The old one is emptied first, so that no check can mistake it for the new one."""
        self.evaluate("document.body.hidden = true")
        self.call("Page.reload")

    def press_enter(self):
        for kind, text in ("keyDown", "\r"), ("keyUp", ""):
            self.call("Input.dispatchKeyEvent", type=kind, key="Enter", windowsVirtualKeyCode=13, text=text)

    def text(self, selector):
        """Return the text of an element, or "" if the element is missing or invisible."""
        return self.evaluate(
            f"(e => e?.checkVisibility() ? e.innerText : '')(document.querySelector({json.dumps(selector)}))"
        )

    def wait_for(self, selector, expected):
        def is_shown():
            check(not self.problems, f"the page has errors: {self.problems}")
            try:
                return expected in self.text(selector)
            except Failed as failure:
                if not re.search("navigated|no such frame", str(failure)):
                    raise
                return False  # The page is being reloaded.

        wait_until(is_shown, lambda: f"{selector} shows {expected!r}, not {self.text(selector)!r}", 120)

    def click(self, selector):
        self.evaluate(f"document.querySelector({json.dumps(selector)}).click()")

    def submit(self, form, **values):
        for name, value in values.items():
            self.evaluate(f"document.querySelector('{form} [name={name}]').value = {json.dumps(value)}")
        self.click(f"{form} button")

    def screenshot(self, path, width=1360, theme="light", selector=None, above=None):
        """Save a PNG file of the whole page, of the element `selector`, or of the page above the element `above`."""

        def resize(height):
            self.call(
                "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
            )
            self.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": theme}])
        resize(800)
        resize(self.evaluate("document.documentElement.scrollHeight"))
        check(self.evaluate("document.documentElement.scrollWidth") <= width, f"the page fits into {width} pixels")
        part = {}
        if selector or above:
            x, y, wide, high = self.evaluate(
                "(box => [box.x + scrollX, box.y + scrollY, box.width, box.height])("
                f"document.querySelector({json.dumps(selector or above)}).getBoundingClientRect())"
            )
            box = (x - MARGIN, y - MARGIN, wide + 2 * MARGIN, high + 2 * MARGIN) if selector else (0, 0, width, y - 1)
            part = {"clip": dict(zip(("x", "y", "width", "height"), map(round, box)), scale=1)}
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot", **part)["data"]))
