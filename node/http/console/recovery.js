// The view that shows backups, flushes that can be undone, and consumers of changes.

import * as api from "./api.js";
import { badge, byId, element, fill, table } from "./dom.js";
import * as format from "./format.js";
import { alertItem } from "./panels.js";

const POLL_MS = 5000; // Each of the two commands costs one message for each member.
const COMMANDS = { cursors: ["RF.CHANGES", "LIST"], flushes: ["RF.FLUSHED", "SUMMARY"] };

let replies = {}; // For each of the commands, its latest reply or its error.
let fetchedAt = -Infinity;

const number = (...children) => element("td.number", ...children);
const heading = (text, title) => ["th.number", Object.assign(element("span", text), { title })];

export function clearRecovery() {
  replies = {};
  fetchedAt = -Infinity;
  for (const id of ["holds", "flushes", "consumers"]) {
    byId(id).replaceChildren();
  }
}

// A refused command is not repeated, because each would count as an error and appear in ACL LOG.
export async function fetchRecovery() {
  if (performance.now() - fetchedAt < POLL_MS) {
    return;
  }
  const names = Object.keys(COMMANDS).filter((name) => replies[name]?.status !== 403);

  fetchedAt = performance.now();
  const fetched = await api.readAll(0, names.map((name) => COMMANDS[name])).catch((error) => names.map(() => error));
  names.forEach((name, i) => (replies[name] = fetched[i]));
}

// Show the rows that `rowsOf` makes of a reply, or else why there are none.
function drawList(id, reply, headings, rowsOf, ...whenEmpty) {
  const rows = Array.isArray(reply) ? rowsOf(reply) : [];

  fill(byId(id), [rows.length > 0 ? table("table", headings, rows)
    : reply === undefined ? element("p.empty", "Loading…")
    : Array.isArray(reply) ? element("p.empty", ...whenEmpty)
    : element(reply.status === 403 ? "p.empty" : "p.error", reply.message)]);
}

// ---- Backups and consumers ----

function drawBackups(status, activity) {
  const fact = (title, ...value) => element("div", element("dt", title), element("dd", ...value));
  const { last_backup_ms: backupMs } = status;
  const nowMs = activity.history.at(-1).time_ms; // The clock of the browser may be wrong.
  const open = activity.nodes.filter((node) => node.snapshots > 0);

  fill(byId("backup-facts"), [
    backupMs === null ? fact("Latest backup", "None yet")
      : fact("Latest backup", `${format.duration(Math.max(0, nowMs - backupMs))} ago`, element("small", format.time(backupMs))),
    open.length === 0 ? fact("Open snapshots", "None")
      : fact("Open snapshots", format.integer(Math.max(...open.map((node) => node.snapshots))), element("small", `on ${format.plural(open.length, "node")}`)),
  ]);
  fill(byId("backup-alerts"), status.alerts.filter(({ kind }) => kind.startsWith("backup")).map(alertItem));
}

function drawCursors(id, kind, title, ...whenEmpty) {
  const row = ([name, , lag, whole, ageMs]) => element("tr",
    element("td.command", Object.assign(element("code", format.escapeBinary(name)), { title: format.escapeBinary(name) })),
    number(lag + whole === 0 ? badge("good", "up to date") : format.plural(lag, "write")),
    number(whole > 0 ? badge("warning", format.plural(whole, "partition")) : "–"),
    number(format.duration(ageMs)));

  drawList(id, replies.cursors, [
    ["th", title], heading("Lag", "The writes that it has not read yet"), heading("To read whole", "The partitions for which the log of changes does not suffice"),
    heading("Age", "Of its oldest position. The nodes keep the log for at most log-hold-max-age-s."),
  ], (cursors) => cursors.filter((cursor) => format.decode(cursor[1]) === kind).map(row), ...whenEmpty);
}

// ---- Flushes ----

// Return the options with which a subcommand reaches the node that has served the page.
function addressOptions({ members }) {
  const self = members.find((member) => member.self);
  const [, host, port] = (self.client === "-" ? self.cluster_client : self.client).match(/^\[?([\w.:-]+?)\]?:(\d+)$/) ?? [];

  return host === undefined ? "" : `-h ${["0.0.0.0", "::"].includes(host) ? location.hostname.replace(/[[\]]/g, "") : host} -p ${port} `;
}

function drawFlushes(status) {
  const row = ([id, db, timeMs, keys, size, leftMs]) => element("tr",
    element("td", format.time(timeMs)),
    element("td", element("b", db < 0 ? "FLUSHALL" : `FLUSHDB ${db}`)),
    number(format.integer(keys)),
    number(format.bytes(size)),
    number(leftMs > 0 ? format.duration(leftMs) : badge("warning", "ending")),
    element("td.undo", element("code", `ringfort undo-flush ${addressOptions(status)}${format.escapeBinary(id)}`)));

  drawList("flushes", replies.flushes, [
    ["th", "Time"], ["th", "Command"], heading("Keys", "An estimate of the keys that it has deleted"), heading("Disk", "On all nodes together"),
    heading("Time left", "Until the first node gives it up, after flush-undo-s"), ["th.undo", "To undo it"],
  ], (flushes) => flushes.map(row), "No flushed keys are kept.");
}

export function drawRecovery(status, activity) {
  drawBackups(status, activity);
  drawCursors("holds", "backup", "Hold of a backup", "No backup holds the log of changes for its next increment.");
  drawFlushes(status);
  drawCursors("consumers", "consumer", "Consumer", "There is no consumer that your user may see.");
}
