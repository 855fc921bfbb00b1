// The panels that show what each user consumes and what each database holds.

import { bar, byId, element, fill, table } from "./dom.js";
import * as format from "./format.js";

const RATE_MS = 10000; // Other nodes report once a second, so a rate needs a longer time than one poll.
const USERS_SHOWN = 50;

let samples = []; // { time, users } of the recent polls, oldest first. `users` is a Map by name.

const number = (...children) => element("td.number", ...children);
const heading = (text, title) => ["th.number", Object.assign(element("span", text), { title })];

// ---- Users ----

export function addUsageSample({ users }) {
  const time = performance.now();

  samples = [...samples.filter((sample, i) => (samples[i + 1]?.time ?? time) > time - RATE_MS),
             { time, users: new Map(users.map((user) => [user.name, user])) }];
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

function drawDatabases({ databases, used_memory: used }) {
  const row = (database, db) => {
    const link = element("button", `Database ${db}`);
    link.dataset.db = db;
    return element("tr",
      element("td", link),
      number(format.integer(database.keys)),
      number(format.percent(database.keys > 0 ? (100 * database.expires) / database.keys : null)),
      number(format.bytes(database.bytes), bar(database.bytes / used)));
  };

  fill(byId("databases"), [table("table", [
    ["th", "Database"], ["th.number", "Keys"], ["th.number", "With TTL"], heading("Size", "Of the keys and values, without replicas and compression"),
  ], databases.flatMap((database, db) => (db === 0 || database.keys > 0 ? [row(database, db)] : [])))]);
  databases.forEach(({ keys }, db) => {
    fill(byId("database").options[db], [new Text(`Database ${db}${keys > 0 ? ` · ${format.compact(keys)} ${keys === 1 ? "key" : "keys"}` : ""}`)]);
  });
}

export function drawUsage(activity) {
  drawUsers(activity);
  drawDatabases(activity);
}
