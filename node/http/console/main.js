// The entry point of the console: polling, the login, the pause button and the theme.

import * as api from "./api.js";
import { drawCharts } from "./charts.js";
import { byId } from "./dom.js";
import * as format from "./format.js";
import "./inspector.js";
import { drawPanels, drawSlowlog, requestRate } from "./panels.js";
import { drawRing } from "./ring.js";
import "./trace.js";

const POLL_MS = 2000;
const HISTORY_S = 900;
const OVERLAP_S = 10; // Each poll repeats this much history, in case a node had not reported.
const PAUSE_ATTEMPTS = 40;

let latest = null; // { status, activity, ring, slowlog, time } from the last successful poll.
let history = [];

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function draw() {
  if (latest !== null && !byId("console").hidden) {
    drawPanels(latest.status, latest.activity);
    drawSlowlog(latest.status, latest.slowlog);
    drawRing(latest.status, latest.ring);
    drawCharts(history, Number(byId("range").value));
  }
}

// ---- Polling ----

// A node's history disappears with the node, so the fuller of two samples for one time is kept.
function mergeHistory(samples) {
  const byTime = new Map(history.map((sample) => [sample.time_ms, sample]));
  const end = samples.at(-1).time_ms;

  for (const sample of samples) {
    const known = byTime.get(sample.time_ms);
    if (known === undefined || requestRate(sample) >= requestRate(known)) {
      byTime.set(sample.time_ms, sample);
    }
  }
  history = [...byTime.values()]
    .filter((sample) => sample.time_ms <= end && sample.time_ms >= end - HISTORY_S * 1000)
    .sort((a, b) => a.time_ms - b.time_ms);
}

async function fetchState() {
  const missing = latest === null ? HISTORY_S : Math.ceil(Math.abs(Date.now() - latest.time) / 1000) + OVERLAP_S;
  const status = await api.get("status.json");
  const activity = await api.get(`console/api/activity?seconds=${Math.min(missing, HISTORY_S)}`);
  const isSameRing = latest?.ring.configuration === status.configuration && status.partitions_moving === 0;
  const ring = isSameRing ? latest.ring : await api.get("console/api/ring");
  // A refused request is not repeated, because each would count as an error and appear in ACL LOG.
  const slowlog = latest?.slowlog.status === 403 ? latest.slowlog : await api.get("console/api/slowlog").catch((error) => error);

  latest = { status, activity, ring, slowlog, time: Date.now() };
  mergeHistory(activity.history);
}

function show(view, problem = "") {
  byId("login").hidden = view !== "login";
  byId("console").hidden = byId("range").hidden = view !== "console";
  byId("console").classList.toggle("stale", problem !== "");
  byId("logout").hidden = !api.hasCredentials();
  byId("problem").hidden = problem === "";
  byId("problem").textContent = problem;
}

function showFailure(error) {
  // A user without permission may have another account, even if the default user needs no password.
  if (error.status === 401 || error.message.startsWith("NOPERM")) {
    const reason = error.status === 401 ? "The user name or the password is wrong." : error.message;
    byId("login-error").textContent = api.hasCredentials() ? reason : "";
    api.clearCredentials();
    latest = null;
    byId("inspection").replaceChildren();
    byId("timeline").replaceChildren();
    document.title = "Log in · Ringfort";
    show("login");
    byId("login").password.focus();
  } else if (latest === null) {
    show("nothing", error.message);
  } else {
    document.title = "Disconnected · Ringfort";
    show("console", `${error.message} These figures are from ${format.time(latest.time)}.`);
  }
}

// An error in drawing is shown too. It must not end the polling and leave "Healthy" on the screen.
async function refresh() {
  try {
    await fetchState();
    show("console");
    draw();
  } catch (error) {
    showFailure(error);
  }
}

// A hidden tab does not poll, so the nodes exchange reports only while somebody is watching.
async function poll() {
  for (;;) {
    const next = sleep(POLL_MS);
    if (!document.hidden && byId("login").hidden) {
      await refresh();
    }
    await next;
  }
}

// ---- Controls ----

byId("login").addEventListener("submit", (event) => {
  event.preventDefault();
  api.setCredentials(event.target.user.value, event.target.password.value);
  event.target.password.value = "";
  refresh();
});

byId("logout").addEventListener("click", () => {
  api.clearCredentials();
  location.reload();
});

// The node answers 202 until the members have agreed on the change.
async function submitChange(action) {
  for (let attempt = 0; attempt < PAUSE_ATTEMPTS; attempt++) {
    if ((await api.request("POST", `console/api/${action}`)).status !== 202) {
      return;
    }
    await sleep(250);
  }
  throw new Error("The members have not agreed on the change yet.");
}

byId("pause").addEventListener("click", async ({ target: button }) => {
  button.disabled = true;
  byId("pause-error").textContent = await submitChange(button.value).then(() => "", (error) => error.message);
  await refresh();
  button.disabled = false;
});

// The theme follows the system until the user chooses one.
const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

function applyTheme() {
  const theme = localStorage.getItem("ringfort-theme") ?? (systemIsDark.matches ? "dark" : "light");
  document.documentElement.className = theme;
  byId("theme").value = theme === "dark" ? "light" : "dark";
  byId("theme").textContent = theme === "dark" ? "Light" : "Dark";
  draw();
}

byId("theme").addEventListener("click", ({ target: button }) => {
  localStorage.setItem("ringfort-theme", button.value);
  applyTheme();
});

systemIsDark.addEventListener("change", applyTheme);
byId("range").addEventListener("change", draw);
applyTheme();
poll();
