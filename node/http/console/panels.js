// The panels that show /status.json (`status`) and the result of RF.ACTIVITY (`activity`).

import { badge, bar, byId, element, fill, legendItem, memberColor, swatch } from "./dom.js";
import * as format from "./format.js";

// These alerts concern only the node that raises them, so /status.json lacks those of other nodes.
const LOCAL_ALERTS = ["corruption", "needs_recovery", "certificate_expiry"];
const VISIBLE_ROWS = 9; // The table of nodes scrolls beyond that.

const sum = (values) => values.reduce((total, value) => total + (value ?? 0), 0);
const reportsByName = (activity) => new Map(activity.nodes.map((node) => [node.name, node]));
const localAlerts = (report) => (report?.alerts ?? []).filter((kind) => LOCAL_ALERTS.includes(kind));
const isDown = (member) => !member.live && member.weight > 0; // A router stores nothing.

export const requestRate = (sample) => sample.reads + sample.writes + sample.transactions;

// ---- Health ----

// Return [tone, title, explanation]. The verdict is that of `ringfort status`, so that the two agree. Only the
// alerts that other nodes keep to themselves can make it worse.
function verdict(status, alerts) {
  const share = (count) => `${format.integer(count)} of ${format.plural(status.map.length, "partition")}`;
  const [own, reason] = status.verdict.split(/; (.*)/);
  const state = alerts.length > 0 && ["healthy", "rebalancing", "catching up"].includes(own) ? "needs attention" : own;
  const lacking = status.members.filter((member) => member.writes_lacking > 0)
    .map(({ name, writes_lacking: count }) => `${name} lacks ${format.plural(count, "write")}`).join(", ");
  const [tone, text] = {
    "not serving": ["bad", `${status.node} is ${status.waiting}.`],
    "regional only": ["bad", `Requests with the scope region work here. Others fail for ${share(status.partitions_without_quorum)}.`],
    unavailable: ["bad", `Requests fail for the keys of ${share(status.partitions_without_quorum)}.`],
    degraded: ["warning", `All keys are available, but a replica is missing for ${share(status.partitions_under_replicated)}.`],
    "needs attention": ["warning", "Every partition has a quorum."],
    rebalancing: ["moving", "All keys are available while partitions move to their new replicas."],
    "catching up": ["moving", lacking ? `${lacking} that other replicas have.` : `Some replicas on ${status.node} may lack recent writes.`],
    healthy: ["good", "Every partition has all of its replicas."],
  }[state] ?? ["bad", `${reason}.`];

  return [tone, state[0].toUpperCase() + state.slice(1), text];
}

export function alertItem({ kind, text }) {
  const parts = text.split("`").map((part, i) => (i % 2 === 1 ? element("code", part) : part));
  return element("li", badge("", kind.replaceAll("_", " ")), " ", ...parts);
}

function drawHealth(status, activity) {
  const others = activity.nodes.filter((node) => node.name !== status.node);
  const alerts = [
    ...status.alerts,
    ...others.flatMap((node) => localAlerts(node).map((kind) => ({ kind, text: `run \`ringfort status\` on ${node.name}` }))),
  ];
  const [tone, title, text] = verdict(status, alerts);

  document.title = `${title} · ${status.cluster} · Ringfort`;
  byId("health").className = `card ${tone}`;
  fill(byId("health-title"), [new Text(title)]);
  byId("health-text").textContent = text;
  fill(byId("alerts"), alerts.map(alertItem));
}

// Replace the verdict, while the node gives none.
export function drawUnknownHealth() {
  document.title = "Unknown · Ringfort";
  byId("health").className = "card unknown";
  fill(byId("health-title"), [new Text("Unknown")]);
  byId("health-text").textContent = "The console cannot get the state of the cluster from its node. Another node may still serve.";
  fill(byId("alerts"), []);
}

function drawTiles(status, activity) {
  const tile = (tone, title, value, note) =>
    element(`div.card.tile.${tone}`, element("h2", title), element("strong", value), element("small", note));
  const last = activity.history.at(-1);
  const live = status.members.filter((member) => member.live).length;
  const { partitions_under_replicated: degraded, partitions_without_quorum: unavailable } = status;
  const ofAll = `of ${format.plural(status.map.length, "partition")}`;
  const keys = sum(activity.databases.map((database) => database.keys));

  fill(byId("tiles"), [
    tile(status.members.some(isDown) ? "bad" : "", "Live nodes", `${live} of ${status.members.length}`,
         `N ${status.n} · R ${status.r} · W ${status.w}`),
    tile(degraded > 0 ? "warning" : "", "Under-replicated", format.integer(degraded), ofAll),
    tile(unavailable > 0 ? "bad" : "", "Unavailable", format.integer(unavailable), ofAll),
    tile("", "Requests per second", format.integer(requestRate(last)),
         `${format.integer(last.rejected + last.uncertain + last.client_errors)} errors per second`),
    tile("", "Latency, p99", format.latency(last.p99_us || null), `median ${format.latency(last.p50_us || null)}`),
    tile("", "Keys", format.compact(keys), `${format.bytes(sum(activity.nodes.map((node) => node.disk_used_bytes)))} on all disks`),
  ]);
}

// ---- Regions ----

// The status lists the regions only if there are several.
function drawRegions({ regions = [], members, node }) {
  const indexes = new Map(members.map((member, i) => [member.name, i]));
  const memberItem = (name) => legendItem(members[indexes.get(name)].live ? memberColor(indexes.get(name)) : "line", name);
  const lag = ({ local, lag_writes: writes, lag_ms: ms }) => (local ? `The region of ${node}`
    : writes === 0 ? "Up to date" : `${ms < 1000 ? "Less than 1 s" : `At most ${format.duration(ms)}`} behind · ${format.plural(writes, "write")} unconfirmed`);
  const card = (region) => element("div.card",
    element("header", element("h2", `Region ${region.name} `, element("small", region.replicas === null ? "" : format.plural(region.replicas, "replica"))),
            badge({ reachable: "good", degraded: "warning" }[region.state] ?? "bad", region.state)),
    element("p", lag(region)),
    element("div.legend", `${region.members_live} of ${region.members.length} live`, ...region.members.map(memberItem)));

  byId("regions").hidden = regions.length === 0;
  fill(byId("regions"), regions.map(card));
}

// ---- Nodes ----

function stateBadges(member, report) {
  const state = member.state === "self" ? "live" : member.state;
  const tones = { live: "good", joining: "moving", leaving: "moving" };
  const isHidden = !member.live && state in tones; // The state does not say that the member is down.

  return [
    badge(member.live ? tones[state] ?? "warning" : "bad", isHidden ? `${state}, down` : state),
    ...(member.weight === 0 ? [badge("", "router")] : []),
    ...(member.live && !report ? [badge("warning", "no report")] : []),
    ...(state === "live" && report?.ready === false ? [badge("warning", "not ready")] : []),
    ...[...member.symptoms ?? [], ...localAlerts(report)].map((kind) => badge("bad", kind.replaceAll("_", " "))),
    element("small", format.duration(member.live ? report?.uptime_ms ?? member.since_ms : member.since_ms)),
  ];
}

// Return the report of a host. Its members share one file system, so the free space is not a sum.
function hostReport(reports) {
  const of = (name, combine) => {
    const values = reports.map((report) => report?.[name]).filter((value) => value !== undefined && value !== null);
    return [name, values.length > 0 ? combine(values) : undefined];
  };
  const sums = ["keys", "disk_used_bytes", "cpu_percent", "memory_bytes", "requests", "connections", "hints_pending", "read_repairs",
                "sibling_reads", "sibling_refusals", "errors", "client_errors"];
  const maxima = ["disk_free_bytes", "p99_us", "sync_us", "siblings_read_max"];
  return Object.fromEntries([...sums.map((name) => of(name, sum)), ...maxima.map((name) => of(name, (values) => Math.max(...values)))]);
}

// Return the port that the members of a host share, which precedes their own.
function sharedAddress(members) {
  const member = members.find(({ client }) => client !== "-");
  const distance = 1 + Number(member?.name.split("+")[1] ?? 0);
  return member?.client.replace(/\d+$/, (port) => port - distance) ?? "-";
}

// When the table cannot show all members at once, each of them also gets a square in its rack.
function drawRacks(members, isWell) {
  const square = (member) => Object.assign(swatch(isWell(member) ? "good-fill" : member.live ? "warning-fill" : "bad"),
                                           { title: `${member.name}: ${member.state}` });
  const rack = (name) => {
    const own = members.filter((member) => member.rack === name);
    const live = own.filter((member) => member.live).length;
    return element("div", element("p", element("b", name === "" ? "No rack " : `Rack ${name} `), element("small", `${live} of ${own.length} live`)),
                   ...own.map(square));
  };

  fill(byId("racks"), members.length > VISIBLE_ROWS ? [...new Set(members.map((member) => member.rack))].sort().map(rack) : []);
}

function siblingNotes(report) {
  return [
    ...(report?.siblings_read_max > 0 ? [` up to ${report.siblings_read_max}`] : []),
    ...(report?.sibling_refusals > 0 ? [` ${format.compact(report.sibling_refusals)} refused`] : []),
  ].join();
}

function drawNodes(status, activity) {
  const reports = reportsByName(activity);
  const allKeys = sum(activity.nodes.map((node) => node.keys));
  const number = (...children) => element("td.number", ...children);
  const colorOf = (member) => swatch(memberColor(status.members.indexOf(member)));
  const row = (kind, title, badges, report, partitions) => {
    const { keys, disk_used_bytes: used, disk_free_bytes: free, requests, p99_us: p99, connections } = report ?? {};
    return element(`tr.${kind}`,
      element("td", ...title),
      element("td", ...badges),
      number(format.integer(keys), bar(keys / allKeys)),
      number(format.bytes(used), bar(used / (used + free))),
      number(format.bytes(free)),
      number(format.percent(report?.cpu_percent)),
      number(format.bytes(report?.memory_bytes)),
      number(format.integer(partitions)),
      number(format.integer(requests)),
      number(format.latency(p99 || null)),
      number(format.integer(connections)),
      number(format.integer(report?.hints_pending)),
      number(format.integer(report?.read_repairs)),
      number(format.compact(report?.sibling_reads), element("small", siblingNotes(report))),
      number(format.latency(report?.sync_us || null)),
      number(format.compact(report?.errors), element("small", report?.client_errors > 0 ? ` ${format.compact(report.client_errors)} other` : "")));
  };
  const memberRow = (member, kind) => row(kind,
    [colorOf(member), element("b", member.name), element("small", `${member.client} ${member.rack}`)],
    stateBadges(member, reports.get(member.name)), reports.get(member.name), member.partitions);
  const isWell = (member) => {
    const report = reports.get(member.name);
    return ["live", "self"].includes(member.state) && report !== undefined && report.ready !== false && localAlerts(report).length === 0
      && member.symptoms === undefined;
  };
  // A host has one row, and below it those of its members that need attention.
  const hostRows = (members) => {
    const [{ host, rack }] = members;
    const live = members.filter((member) => member.live).length;
    const tone = members.every(isWell) ? "good" : live > 0 ? "warning" : "bad";
    return [
      row("host", [...members.slice(0, 8).map(colorOf), element("b", host), element("small", `${sharedAddress(members)} ${rack}`)],
          [badge(tone, `${live} of ${members.length} live`)], hostReport(members.map(({ name }) => reports.get(name))),
          sum(members.map((member) => member.partitions))),
      ...members.filter((member) => !isWell(member)).map((member) => memberRow(member, "instance")),
    ];
  };
  const hosts = [...new Set(status.members.map((member) => member.host))]
    .map((host) => status.members.filter((member) => member.host === host));

  // Hosts that need attention come first, so that they are visible in a large cluster.
  const rank = (members) => members.every((member) => member.live) + members.every(isWell);

  drawRacks(status.members, isWell);
  fill(byId("nodes"), hosts.sort((a, b) => rank(a) - rank(b))
    .flatMap((members) => (members.length > 1 ? hostRows(members) : [memberRow(members[0], "")])));
  byId("nodes-note").textContent = `As seen by ${status.node}`;
  byId("backup").textContent = status.last_backup_ms === null ? "No backup yet" : `Last backup ${format.time(status.last_backup_ms)}`;
}

// ---- Transfers ----

// For each member that receives partitions, how many it will have. A partition that has just arrived is
// briefly neither incoming nor held, so this is the largest sum that has been seen.
let totals = new Map();

function remaining(ms) {
  return ms === null || ms === undefined ? "remaining time unknown" : `about ${format.duration(ms)} remaining`;
}

function drawTransfers(status, activity) {
  const isMoving = status.copies_left + status.partitions_moving > 0;
  const partitions = new Map(status.members.map((member) => [member.name, member.partitions]));
  const row = (name, text, left, total) => element(`div.transfer.${status.paused ? "warning" : "moving"}`,
    element("p", element("span", element("b", name), ` ${text}`), element("small", `${format.integer(total - left)} of ${format.plural(total, "partition")}`)),
    bar(1 - left / total));
  const receiving = status.members.filter((member) => member.partitions_incoming > 0);
  const behind = activity.nodes.filter((node) => node.partitions_behind > 0 && !receiving.some(({ name }) => name === node.name));
  const waits = status.handoff_waits ? `: ${status.handoff_waits}` : "";
  const copies = receiving.length > 0 ? "" : `${format.plural(status.copies_left, "replica")} to copy · `; // A row has its own total.
  const eta = status.paused ? "paused" : remaining(status.copies_eta_s === null ? null : status.copies_eta_s * 1000) + waits;
  const pause = byId("pause");

  totals = new Map(receiving.map(({ name, partitions: held, partitions_incoming: left }) => [name, Math.max(held + left, totals.get(name) ?? 0)]));
  fill(byId("transfers"), [
    ...receiving.map(({ name, partitions_incoming: left }) => row(name, "is receiving partitions", left, totals.get(name))),
    ...behind.map(({ name, partitions_behind: left, catch_up_eta_ms: ms }) =>
      row(name, `is catching up, ${remaining(ms || null)}`, left, Math.max(left, partitions.get(name) ?? 0))),
  ]);
  byId("transfers-summary").textContent = isMoving ? copies + eta
    : status.paused ? "Paused" : behind.length > 0 ? "" : "No partitions are moving";
  pause.hidden = !isMoving && !status.paused;
  pause.value = status.paused ? "resume" : "pause";
  pause.textContent = status.paused ? "Resume" : "Pause";
}

// ---- Hot keys and events ----

function hotKeyName(key) {
  if (key.key_hex === undefined) {
    return element("span.key.empty", "Hidden by your ACL");
  }
  const name = format.beginning(format.escapeBinary, format.fromHex(key.key_hex), key.key_size);
  const database = element("small", key.db > 0 ? `db ${key.db} ` : "");
  if (2 * key.key_size > key.key_hex.length) {
    return element("span.key", database, name); // The rest of the name is unknown.
  }
  const button = element("button.key", database, name || '""');
  Object.assign(button.dataset, { key: name, db: key.db });
  button.title = name;
  return button;
}

function drawHotKeys({ hot_keys: keys }) {
  const rows = keys.map((key) =>
    element("li", element("p", hotKeyName(key), format.integer(key.requests)), bar(key.requests / keys[0].requests)));

  fill(byId("hot-keys"), rows.length > 0 ? rows : [element("li.empty", "No key stands out.")]);
}

function drawEvents({ events }) {
  const rows = events.map((event) => element(`li.${{ error: "bad", warning: "warning" }[event.level] ?? ""}`,
    element("time.muted", format.time(event.time_ms)), element("span.swatch"), element("span", event.text),
    element("small", event.nodes > 1 ? `on ${event.nodes} nodes` : `on ${event.node}`)));

  fill(byId("events"), rows.length > 0 ? rows : [element("li.empty", "Nothing has happened yet.")]);
}

// ---- Slow requests ----

function slowRequestRow([, seconds, us, words, client, details, node, user, db]) {
  const waits = [...format.decode(details).matchAll(/(?:^| )(queue|replica|disk|execution)_us=(\d+)/g)].slice(-4)
    .filter(([, , part]) => part > 0).map(([, cause, part]) => `${cause} ${format.latency(Number(part))}`);

  return element("tr",
    element("td", format.time(seconds * 1000)),
    element("td.number", format.latency(us)),
    element("td.command", db > 0 ? element("small.database", `db ${db}`) : "", element("code", words.map(format.escapeText).join(" "))),
    element("td", element("small", waits.join(" · "))),
    element("td", format.escapeBinary(node)),
    element("td.user", format.escapeBinary(user)),
    element("td", element("small", format.escapeBinary(client))));
}

// `slowlog` is the reply of RF.SLOWLOG, or the error that has prevented reading it.
export function drawSlowlog(slowlog) {
  const requests = Array.isArray(slowlog) ? slowlog : [];

  byId("slowlog-empty").textContent = requests.length > 0 ? "" : slowlog.message ?? "No request has been slow.";
  byId("slowlog-table").hidden = requests.length === 0;
  fill(byId("slowlog-rows"), requests.map(slowRequestRow));
}

export function drawPanels(status, activity) {
  byId("identity").textContent = `Cluster ${status.cluster} · node ${status.node} · version ${status.version}`;
  drawHealth(status, activity);
  drawTiles(status, activity);
  drawRegions(status);
  drawNodes(status, activity);
  drawTransfers(status, activity);
  drawHotKeys(activity);
  drawEvents(activity);
}
