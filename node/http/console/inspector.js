// Shows one key: its value, its siblings and its replicas.

import { post } from "./api.js";
import { badge, byId, element, failure, placeholder, replaceKeepingFocus } from "./dom.js";
import * as format from "./format.js";
import { valuePage } from "./value.js";

let opened = null; // { db, name } of the key that is shown. A response for another key is dropped.
let serial = 0; // Of the latest request for a page.
let retries = {}; // What loads the `page` and the `replicas` again, after a temporary failure.

// The timestamp of a version that a transaction has written can be two seconds too early. That of a
// counter belongs to the value that it adds to.
const written = ({ timestamp, approximate, kind }) =>
  (timestamp === 0 || kind === "counter" ? "at an unknown time" : `${approximate ? "about " : ""}${format.time(timestamp)}`);

function replicaRows(replica) {
  const state = replica.response === "read" ? badge("good", "responded")
    : badge("bad", replica.response === "unreadable" ? "unreadable" : replica.live ? "no response" : "down");
  const versions = replica.versions.map((version) =>
    [element("code", version.dot), version.kind, format.bytes(version.bytes), written(version), format.ttl(version.ttl_ms)]);

  if (versions.length === 0) {
    versions.push([element("span.empty", replica.response === "read" ? "No version" : ""), "", "", "", ""]);
  }
  return versions.map((cells, i) => {
    const head = i === 0 ? [element("b", replica.member), state] : ["", ""];
    return element("tr", ...[...head, ...cells].map((cell) => element("td", cell)));
  });
}

function replicas(placement) {
  const responded = placement.replicas.filter((replica) => replica.response === "read");
  const states = new Set(responded.map((replica) => replica.versions.map((version) => version.dot).sort().join()));
  const headings = ["Replica", "State", "Version", "Type", "Record", "Written", "TTL"].map((text) => element("th", text));

  return [
    element("h3", "Replicas ", element("small", `of slot ${placement.slot} in partition ${placement.partition}, at ${format.clock(Date.now())} `),
            responded.length < 2 ? "" : states.size === 1 ? badge("good", "agree") : badge("warning", "differ")),
    element("div.scroll", element("table", element("tr", ...headings), ...placement.replicas.flatMap(replicaRows))),
  ];
}

function sibling(version) {
  const shown = format.bytesOfMember(version, "value");

  return element("div.sibling", element("small", `${version.dot} · ${format.bytes(version.value_size)} · written ${written(version)}`),
                 element("code", format.beginning(format.escapeText, shown, version.value_size)));
}

function siblings({ siblings: versions = [], more = 0 } = {}) {
  return versions.length < 2 ? [] : [element("h3", more > 0 ? `${versions.length} of ${versions.length + more} siblings` : `${versions.length} siblings`), ...versions.map(sibling)];
}

async function showPage(key, page) {
  const own = ++serial;

  retries.page = null;
  byId("inspection").ariaBusy = true;
  const result = await valuePage(key, page, (other) => showPage(key, other), () => own === serial).catch((error) => error);
  if (own === serial) {
    retries.page = result.isTemporary ? () => showPage(key, page) : null;
    byId("inspection").ariaBusy = false;
    replaceKeepingFocus(byId("value"), result instanceof Error ? [failure(result)] : result);
  }
}

// A user who may not see the replicas still sees the value.
async function showReplicas(key) {
  retries.replicas = null;
  const result = await post(`console/api/key?db=${key.db}`, format.toHex(key.name)).catch((error) => error);
  if (key === opened) {
    const content = !(result instanceof Error) ? [...siblings(result.values), ...replicas(result.placement)]
      : result.status === 403 ? [] : [element("h3", "Replicas"), element("p.error", result.message)];
    retries.replicas = result.isTemporary ? () => showReplicas(key) : null;
    byId("replicas").replaceChildren(...content);
  }
}

export function retryKey() {
  retries.page?.();
  retries.replicas?.();
}

// Show the key with the bytes `name`.
export function openKey(db, name) {
  opened = { db, name };
  byId("inspect").key.value = format.escapeBinary(name);
  byId("replicas").replaceChildren();
  showPage(opened, { first: 0 });
  showReplicas(opened);
}

export function closeKey() {
  opened = null;
  serial++;
  retries = {};
  byId("inspect").key.value = "";
  byId("inspection").ariaBusy = false;
  byId("value").replaceChildren(placeholder("No key is open", "Choose a key from the list, or enter its name."));
  byId("replicas").replaceChildren();
}

closeKey();
