// Shows the replicas and the siblings of one key.

import { get } from "./api.js";
import { badge, byId, element } from "./dom.js";
import * as format from "./format.js";

const form = byId("inspect");
let serial = 0; // Of the latest inspection. The response to an earlier one is dropped.

const ttl = (ms) => (ms < 0 ? "none" : format.duration(ms));

// The timestamp of a version that a transaction has written can be two seconds too early. That of a
// counter belongs to the value that it adds to.
const written = ({ timestamp, approximate, kind }) =>
  (timestamp === 0 || kind === "counter" ? "at an unknown time" : `${approximate ? "about " : ""}${format.time(timestamp)}`);

function replicaRows(replica) {
  const state = replica.response === "read" ? badge("good", "responded")
    : badge("bad", replica.response === "unreadable" ? "unreadable" : replica.live ? "no response" : "down");
  const versions = replica.versions.map((version) =>
    [element("code", version.dot), version.kind, format.bytes(version.bytes), written(version), ttl(version.ttl_ms)]);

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
  const headings = ["Replica", "State", "Version", "Type", "Size", "Written", "TTL"].map((text) => element("th", text));

  return [
    element("h3", "Replicas ", element("small", `of slot ${placement.slot} in partition ${placement.partition}, at ${format.clock(Date.now())} `),
            responded.length < 2 ? "" : states.size === 1 ? badge("good", "agree") : badge("warning", "differ")),
    element("div.scroll", element("table", element("tr", ...headings), ...placement.replicas.flatMap(replicaRows))),
  ];
}

function preview(version, note) {
  const shown = format.bytesOfMember(version, "value");

  return element("div.sibling", element("small", note),
                 element("code", format.escapeBinary(shown) + (shown.length < version.value_size ? "…" : "")));
}

function sibling(version) {
  return preview(version, `${version.dot} · ${format.bytes(version.value_size)} · written ${written(version)}`);
}

function values({ values: read, paged, values_error: error }) {
  if (paged !== undefined) {
    return [element("h3", "Value"), preview(paged, `${format.bytes(paged.value_size)} · stored as pages`)];
  }
  if (read === undefined) {
    const reason = error.startsWith("WRONGTYPE") ? "Only the values of strings are shown." : `The value was not read: ${error}`;
    return [element("h3", "Value"), element("p.empty", reason)];
  }
  if (read.siblings.length === 0) {
    return [element("h3", "Value"), element("p.empty", "The key does not exist.")];
  }
  return [element("h3", read.siblings.length === 1 ? "Value" : `${read.siblings.length} siblings`), ...read.siblings.map(sibling)];
}

async function inspect() {
  const own = ++serial;
  const query = new URLSearchParams({ hex: format.toHex(format.unescapeBinary(form.key.value)), db: form.db.value });
  const content = await get(`console/api/key?${query}`).then(
    (key) => [...replicas(key.placement), ...values(key)],
    (error) => [element("p.error", error.message)]);

  if (own === serial) {
    byId("inspection").replaceChildren(...content);
  }
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  inspect();
});

byId("hot-keys").addEventListener("click", (event) => {
  const button = event.target.closest("button");
  if (button !== null) {
    form.key.value = button.dataset.key;
    form.db.value = button.dataset.db;
    form.key.focus();
    inspect();
  }
});
