"""Drives headless Firefox through WebDriver BiDi. This needs the packages firefox-esr and python3-websocket."""

import base64
import json
import pathlib
import re

from chaos.support.checks import check
from chaos.support.processes import read_text, spawn, stop
from chaos.support.waiting import wait_until
from tests.console.browser import REPLY_S, Browser

ENTER = "\ue007"


class Firefox(Browser):
    """A Browser whose screenshots always show the whole page, in the light theme."""

    def __init__(self, directory):
        pathlib.Path(directory).mkdir()
        self.log = f"{directory}.log"
        self.process = spawn(
            ["firefox-esr", "--headless", "--no-remote", "--profile", directory, "--remote-debugging-port=0"], self.log
        )
        self.socket, self.serial, self.session, self.context = None, 0, None, None
        self.problems, self.urls = [], []

    def __enter__(self):
        import websocket  # The tests in Chromium do not need this package.

        address = wait_until(lambda: re.search(r"ws://\S+", read_text(self.log)), "Firefox listens", REPLY_S)[0]
        self.socket = websocket.create_connection(f"{address}/session", REPLY_S, suppress_origin=True)
        self.call("session.new", capabilities={"alwaysMatch": {"acceptInsecureCerts": True}})
        self.context = self.call("browsingContext.create", type="tab")["context"]
        self.call("session.subscribe", events=["log.entryAdded", "network.beforeRequestSent"], contexts=[self.context])
        return self

    def __exit__(self, *_):
        self.socket.close()
        stop(self.process)

    def _send(self, command):
        self.socket.send(json.dumps(command))

    def _receive(self):
        return json.loads(self.socket.recv())

    def _on_event(self, method, details):
        if method == "network.beforeRequestSent":
            self.urls.append(details["request"]["url"])
        elif method == "log.entryAdded":
            self.problems.append(details["text"])

    def evaluate(self, expression):
        def value_of(remote):
            return list(map(value_of, remote["value"])) if remote["type"] == "array" else remote.get("value")

        result = self.call(
            "script.evaluate", expression=expression, target={"context": self.context}, awaitPromise=True
        )
        check(result["type"] == "success", f"{expression}: {result}")
        return value_of(result["result"])

    def open(self, url):
        self.call("browsingContext.navigate", context=self.context, url=url, wait="complete")

    def reload(self):
        self.call("browsingContext.reload", context=self.context, wait="complete")

    def press_enter(self):
        keys = [{"type": kind, "value": ENTER} for kind in ("keyDown", "keyUp")]
        self.call(
            "input.performActions", context=self.context, actions=[{"type": "key", "id": "keys", "actions": keys}]
        )

    def screenshot(self, path, width=1360, **_):
        self.call("browsingContext.setViewport", context=self.context, viewport={"width": width, "height": 800})
        self.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")
        check(self.evaluate("document.documentElement.scrollWidth") <= width, f"the page fits into {width} pixels")
        picture = self.call("browsingContext.captureScreenshot", context=self.context, origin="document")
        path.write_bytes(base64.b64decode(picture["data"]))
