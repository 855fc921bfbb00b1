// The panels that show what each user consumes and what each database holds.

import { bar, byId, element, fill, table } from "./dom.js";
import * as format from "./format.js";

const RATE_MS = 10000; // Other nodes report once a second, so a rate needs a longer time than one poll.
const USERS_SHOWN = 50;

let samples = []; // { time, users, databases } of the recent polls, oldest first. `users` is a Map by name.

const number = (...children) => element("td.number", ...children);
const heading = (text, title) => ["th.number", Object.assign(element("span", text), { title })];

// ---- Users ----

export function addUsageSample({ users, databases }) {
  const time = performance.now();

  samples = [...samples.filter((sample, i) => (samples[i + 1]?.time ?? time) > time - RATE_MS),
             { time, databases, users: new Map(users.map((user) => [user.name, user])) }];
}

// Return the growth of a user's counters per second. There is none after only one poll, or if the
// counters have been reset.
function ratesOf(user) {
  const [first, last] = [samples[0], samples.at(-1)];
  const before = first.users.get(user.name);
  const rate = (name) => (1000 * (user[name] - (before?.[name] ?? 0))) / (last.time - first.time);

  return first === last || rate("requests") < 0 ? {}
    : Object.fromEntries(["requests", "usec", "queued_usec", "bytes_received", "bytes_sent"].map((name) => [name, rate(name)]));
}

function drawUsers({ users }) {
  const rows = users.map((user) => ({ user, rates: ratesOf(user) }))
    .sort((a, b) => (b.rates.usec ?? 0) - (a.rates.usec ?? 0) || b.user.usec - a.user.usec);
  const allUs = rows.reduce((total, { rates }) => total + (rates.usec ?? 0), 0);
  const row = ({ user, rates }) => {
    const share = allUs > 0 && rates.usec !== undefined ? rates.usec / allUs : null;
    const mean = (us) => format.latency(rates.requests > 0 ? us / rates.requests : null);
    return element("tr",
      element("td.user", element("b", user.name)),
      number(format.integer(rates.requests)),
      number(format.percent(share === null ? null : 100 * share), bar(share)),
      number(mean(rates.usec)),
      number(mean(rates.queued_usec)),
      number(format.bytes(rates.bytes_received)),
      number(format.bytes(rates.bytes_sent)));
  };

  fill(byId("users"), [table("table", [
    ["th", "User"], heading("Requests/s", "In the last ten seconds"), heading("Time", "The share of the time that all requests have run"),
    heading("Run", "The mean time from the start of a request until its reply"), heading("Queued", "The mean wait of a request before its start"),
    heading("In/s", "Bytes of requests"), heading("Out/s", "Bytes of replies and messages"),
  ], rows.slice(0, USERS_SHOWN).map(row))]);
}

// ---- Databases ----

function evictions(database, db) {
  const [first, last] = [samples[0], samples.at(-1)];
  const rate = (1000 * (database.evicted - first.databases[db].evicted)) / (last.time - first.time);

  return number(format.integer(database.evicted), rate > 0 ? element("small", ` ${format.compact(rate)}/s`) : "");
}

// A bar shows how much of the database's limit is used, or else of the cluster's limit or size.
function drawDatabases({ databases, used_memory: used, maxmemory }) {
  const row = (database, db) => {
    const link = element("button", `Database ${db}`);
    const isFull = database.policy === "noeviction" &&
      ((database.maxmemory > 0 && database.bytes >= database.maxmemory) || (maxmemory > 0 && used >= maxmemory));
    link.dataset.db = db;
    return element(isFull ? "tr.warning" : "tr",
      element("td", link),
      Object.assign(number(format.integer(database.keys)), { title: `${format.integer(database.expires)} with a TTL` }),
      number(format.bytes(database.bytes), bar(Math.min(1, database.bytes / (database.maxmemory || maxmemory || used)))),
      number(format.bytes(database.maxmemory || null)),
      element("td.muted", database.policy),
      evictions(database, db));
  };
  const isShown = (database, db) => db === 0 || database.keys + database.maxmemory + database.evicted > 0;

  byId("databases-note").textContent = maxmemory > 0 ? `${format.bytes(used)} of ${format.bytes(maxmemory)} used` : `${format.bytes(used)}, no overall limit`;
  fill(byId("databases"), [table("table", [
    ["th", "Database"], ["th.number", "Keys"], heading("Size", "Of the keys and values, without replicas and compression"),
    heading("Limit", "The database's own maxmemory"), ["th", "Policy"], heading("Evicted", "Keys that any node has evicted, as far as this node has heard"),
  ], databases.flatMap((database, db) => (isShown(database, db) ? [row(database, db)] : [])))]);
  databases.forEach(({ keys }, db) => {
    fill(byId("database").options[db], [new Text(`Database ${db}${keys > 0 ? ` · ${format.compact(keys)} ${keys === 1 ? "key" : "keys"}` : ""}`)]);
  });
}

export function drawUsage(activity) {
  drawUsers(activity);
  drawDatabases(activity);
}
