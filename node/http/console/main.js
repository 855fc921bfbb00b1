// The entry point of the console: polling, the views, the login, the pause button and the theme.

import * as api from "./api.js";
import { drawCharts } from "./charts.js";
import { byId } from "./dom.js";
import * as format from "./format.js";
import { clearKeys, retryKeys, showKeys } from "./keys.js";
import { drawLinks } from "./links.js";
import { drawPanels, drawSlowlog, drawUnknownHealth, requestRate } from "./panels.js";
import { clearRecovery, drawRecovery, fetchRecovery } from "./recovery.js";
import { drawRing } from "./ring.js";
import "./trace.js";
import { addUsageSample, drawUsage } from "./usage.js";

const POLL_MS = 2000;
const HISTORY_S = 900;
const OVERLAP_S = 10; // Each poll repeats this much history, in case a node had not reported.
const PAUSE_ATTEMPTS = 40;

let latest = null; // { status, activity, ring, slowlog, time } from the last successful poll.
let history = [];
let hasOverview = true; // False for a user who may only browse keys.

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const viewOf = (hash) => hash.match(/^#(keys|recovery)(\?|$)/)?.[1] ?? "overview";
const chosenView = () => viewOf(location.hash);

function draw() {
  if (latest === null) {
    return;
  }
  drawPanels(latest.status, latest.activity); // This also sets the title and the header.
  if (!byId("problem").hidden) {
    drawUnknownHealth();
  }
  drawUsage(latest.activity);
  if (!byId("console").hidden) {
    drawLinks(latest.status);
    drawSlowlog(latest.slowlog);
    drawRing(latest.status, latest.ring);
    drawCharts(history, Number(byId("range").value));
  }
  if (!byId("recovery-view").hidden) {
    drawRecovery(latest.status, latest.activity);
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
  const slowlog = latest?.slowlog.status === 403 ? latest.slowlog
    : await api.read(0, "RF.SLOWLOG", ...(byId("slowlog-order").value === "slowest" ? ["SLOWEST"] : [])).catch((error) => error);

  latest = { status, activity, ring, slowlog, time: Date.now() };
  mergeHistory(activity.history);
  addUsageSample(activity);
  if (chosenView() === "recovery") {
    await fetchRecovery();
  }
}

// `state` is "login", "nothing" or "console".
function show(state, problem = "") {
  const view = state !== "console" ? state : hasOverview ? chosenView() : "keys";

  byId("login").hidden = view !== "login";
  byId("console").hidden = byId("range").hidden = view !== "overview";
  byId("data").hidden = view !== "keys";
  byId("recovery-view").hidden = view !== "recovery";
  byId("views").hidden = state !== "console" || !hasOverview;
  for (const link of byId("views").children) {
    link.ariaCurrent = viewOf(link.hash) === view ? "page" : null;
  }
  for (const id of ["console", "recovery-view"]) {
    byId(id).classList.toggle("stale", problem !== "");
  }
  byId("logout").hidden = !api.hasCredentials();
  byId("problem").hidden = problem === "";
  byId("problem").textContent = problem;
  if (view === "keys") {
    showKeys();
  }
}

function showLogin() {
  byId("login-error").textContent = api.hasCredentials() ? "The user name or the password is wrong." : "";
  api.clearCredentials();
  latest = null;
  hasOverview = true;
  clearKeys();
  clearRecovery();
  byId("timeline").replaceChildren();
  document.title = "Log in · Ringfort";
  show("login");
  byId("login").password.focus();
}

function showFailure(error) {
  const isDenied = error.message.startsWith("NOPERM");

  if (isDenied && api.hasCredentials()) {
    hasOverview = false;
    byId("identity").textContent = "Your user may not see the state of the cluster.";
    document.title = "Keys · Ringfort";
    show("console");
  } else if (isDenied) { // The default user may need no password, but lack permission.
    showLogin();
  } else if (latest === null) {
    show("nothing", error.message);
  } else {
    drawUnknownHealth();
    show("console", `${error.message} These figures are from ${format.time(latest.time)}.`);
  }
}

// An error in drawing is shown too. It must not end the polling and leave "Healthy" on the screen.
async function refresh() {
  const hadCredentials = api.hasCredentials();

  try {
    await fetchState();
    if (api.hasCredentials() === hadCredentials) { // Otherwise the node has refused them meanwhile.
      show("console");
      draw();
    }
  } catch (error) {
    if (error.status !== 401) { // That one has already led to the login form.
      showFailure(error);
    }
  }
}

// A hidden tab does not poll, so the nodes exchange reports only while somebody is watching.
async function poll() {
  for (;;) {
    const next = sleep(POLL_MS);
    if (!document.hidden && byId("login").hidden && hasOverview) {
      await refresh();
    }
    if (!document.hidden && !byId("data").hidden) {
      retryKeys();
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

addEventListener("unauthorized", showLogin);

addEventListener("hashchange", ({ oldURL }) => {
  if (!byId("views").hidden || !hasOverview) {
    show("console", byId("problem").textContent);
    draw();
  }
  if (viewOf(new URL(oldURL).hash) !== chosenView()) {
    scrollTo(0, 0);
  }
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
byId("slowlog-order").addEventListener("change", refresh);
applyTheme();
poll();
