"""A headless Chromium that shows a node's console."""

import base64
import json
import os
import pathlib
import shutil

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

from cluster import wait_until

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
         "--disable-background-networking", "--disable-component-update", "--no-proxy-server",
         "--disable-dev-shm-usage", "--hide-scrollbars", "--lang=en-US",
         # Chromium itself looks up hosts of its vendor. No name may leave this machine.
         "--host-resolver-rules=MAP seshat.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def is_installed():
    return bool(shutil.which("chromium") and shutil.which("chromedriver"))


class Browser:
    """A context manager: leaves no process behind."""

    def __init__(self):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in FLAGS + ["--no-sandbox"] * (os.geteuid() == 0):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")),
                                       options=options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def emulate(self, width=1400, scheme="light"):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def open(self, node, host="127.0.0.1"):
        self.driver.get(f"http://{host}:{node.admin_port}/")
        self.wait_for("#identity", f"Node {node.id}")

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def find(self, selector):
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map(e => e.innerText)",
                        selector)

    def text(self, selector):
        return "\n".join(self.texts(selector))

    def wait_for(self, selector, text):
        try:
            wait_until(lambda: text in self.text(selector), 10, f"{text!r} in {selector}")
        except AssertionError as error:
            log = [entry["message"] for entry in self.driver.get_log("browser")]
            raise AssertionError(f"{error}; it has {self.text(selector)!r}; log: {log}") from None

    def log_in(self, user, password):
        self.find("#user").clear()
        self.find("#user").send_keys(user)
        self.find("#password").send_keys(password + "\n")

    def go_to(self, page):
        self.find(f"nav [href='#{page}']").click()
        wait_until(self.find(f"#page-{page}").is_displayed, 10, f"the page {page}")

    def search(self, pattern, db=0):
        for selector, text in [("#db", str(db)), ("#pattern", pattern + "\n")]:
            self.find(selector).clear()
            self.find(selector).send_keys(text)

    def open_key(self, name):
        self.search(name)
        self.wait_for("#matches a", name)
        self.find("#matches a").click()

    def take_errors(self):
        """What the page has logged since the last call, except for failed requests for data."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["source"] != "network" or "status of 404" in entry["message"]]

    def take_requests(self):
        """The URLs that the page has requested since the last call."""
        events = [json.loads(entry["message"])["message"]
                  for entry in self.driver.get_log("performance")]
        return [event["params"]["request"]["url"] for event in events
                if event["method"] == "Network.requestWillBeSent"]

    def save_picture(self, path):
        """Of the whole page."""
        width, height = self.run("return [innerWidth, document.body.scrollHeight]")
        picture = self.driver.execute_cdp_cmd("Page.captureScreenshot", {
            "captureBeyondViewport": True,
            "clip": {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}})
        pathlib.Path(path).write_bytes(base64.b64decode(picture["data"]))
