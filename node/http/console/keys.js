// The list of keys: those that match a pattern, or the largest.
//
// The address says what the view shows, as in #keys?db=3&pattern=user:*&key=user:1. A control only
// changes the address, so a reload, a link and the Back button need no code of their own.

import { read, readAll } from "./api.js";
import { bar, button, byId, element, failure, placeholder, replaceKeepingFocus, table, typeBadge } from "./dom.js";
import * as format from "./format.js";
import { closeKey, openKey, retryKey } from "./inspector.js";
import { newSearch, noMatch, patternOf, searchPage, searchPager } from "./search.js";

const DATABASES = 16;
const CURSOR_END = 2n ** 46n;
const NAME_SHOWN = 200;
const DESCRIBED_BYTES = 256 * 1024;

const form = byId("search");
const database = byId("database");
let serial = 0; // Of the latest request for a list. The work for an earlier one stops.
let shown = {}; // The parts of the address for which the `list` and the `key` were loaded.
let retry = null; // Loads the list again, after a temporary failure.

// ---- Drawing ----

// `key` has a name, and a type, size and TTL as far as the user may read them.
function keyRow(key, sizeMax) {
  const name = format.beginning(format.escapeBinary, key.name.slice(0, NAME_SHOWN), key.name.length);
  const row = element("tr",
    element("td.name", Object.assign(element("button.key", name || '""'), { type: "button", title: name })),
    element("td", key.type === undefined ? "–" : typeBadge(key.type)),
    element("td.number.muted", key.ttl < 0 ? "" : format.ttl(key.ttl)),
    element("td.number", format.bytes(key.size), sizeMax === undefined ? "" : bar(key.size / sizeMax)));

  row.dataset.key = format.escapeBinary(key.name);
  row.addEventListener("click", () => go({ key: row.dataset.key }, "key"));
  return row;
}

function markOpenKey() {
  const { key } = address();

  for (const row of byId("key-list").querySelectorAll("tbody tr")) {
    row.classList.toggle("selected", row.dataset.key === key);
  }
}

function keyTable(keys, sizeMax) {
  return table("table.rows", [["th", "Key"], ["th", "Type"], ["th.number", "TTL"], ["th.number", "Size"]],
               keys.map((key) => keyRow(key, sizeMax)));
}

// Show the result of `load`, which is the list and its footer, unless a later request has begun.
async function show(load) {
  const own = ++serial;

  retry = null;
  byId("browser").ariaBusy = true;
  const result = await load(() => own === serial).catch((error) => error);
  if (own === serial) {
    const [content, ...footer] = result instanceof Error ? [failure(result)] : result;
    retry = result.isTemporary ? () => show(load) : null;
    byId("browser").ariaBusy = false;
    byId("key-list").replaceChildren(content);
    byId("key-list").scrollTop = 0;
    replaceKeepingFocus(byId("key-pages"), footer);
    markOpenKey();
  }
}

// ---- Browsing ----

// Return the keys with these names. Long names need several requests, because a body has a limit.
async function describe(db, names) {
  if (names.length > 1 && names.reduce((size, name) => size + name.length, 0) > DESCRIBED_BYTES) {
    return [...await describe(db, names.slice(0, names.length >> 1)), ...await describe(db, names.slice(names.length >> 1))];
  }
  const replies = await readAll(db, names.flatMap((name) => [["TYPE", name], ["PTTL", name], ["MEMORY", "USAGE", name]]));
  return names.map((name, i) => {
    const [type, ttl, size] = replies.slice(3 * i, 3 * i + 3).map((reply) => (reply instanceof Error ? undefined : reply));
    return { name, type: type && format.decode(type), ttl, size };
  });
}

function nothingFound(search) {
  if (!search.isDone) {
    return placeholder("No match yet", "The search has paused, because it reads every key of the database.");
  }
  return search.filter.length === 0 ? placeholder("No keys", `Database ${search.db} has no key that you may read.`) : noMatch("key");
}

function browse(search, first) {
  show(async (isCurrent) => {
    const matches = await searchPage(search, first, isCurrent);
    const keys = isCurrent() ? await describe(search.db, matches.map(([name]) => name)) : [];
    const searched = format.percent(Number((100n * (BigInt(search.cursor) % CURSOR_END)) / CURSOR_END));

    return [keys.length > 0 ? keyTable(keys) : nothingFound(search),
            ...searchPager(search, first, "key", `${searched} searched`, (other) => browse(search, other))];
  });
}

// ---- The largest keys ----

function listLargest(db) {
  show(async () => {
    const keys = (await read(db, "RF.LARGEST")).map(([name, type, size, ttl]) => ({ name, type: format.decode(type), size, ttl }));
    return [
      keys.length > 0 ? keyTable(keys, keys[0].size)
        : placeholder("No large keys are known yet", "Scrubbing finds them as it verifies the disks, by default once a day. To scrub a node now, run ",
                      element("code", "ringfort repair"), "."),
      element("span.muted", "Keys from the last scrub, with their current sizes"),
      button("button", "Refresh", () => listLargest(db)),
    ];
  });
}

// ---- The address ----

const DEFAULTS = { db: "0", list: "browse", pattern: "", type: "", key: undefined };

function address() {
  const given = { ...DEFAULTS, ...Object.fromEntries(new URLSearchParams(location.hash.replace(/^[^?]*/, ""))) };
  return [...database.options].some(({ value }) => value === given.db) ? given : { ...given, db: DEFAULTS.db };
}

// Change parts of the address. `pane` is "list" or "key", and is loaded even if its parts stay the same.
function go(changes, pane) {
  const query = String(new URLSearchParams(Object.entries({ ...address(), ...changes }).filter(([name, value]) => value !== DEFAULTS[name])));

  location.hash = query === "" ? "keys" : `keys?${query}`;
  shown[pane] = undefined;
  showKeys();
}

function loadList({ db, list, pattern, type }) {
  database.value = db;
  form.elements.pattern.value = pattern;
  form.elements.type.value = type;
  form.hidden = list === "largest";
  for (const choice of byId("lists").children) {
    choice.ariaPressed = choice.value === list;
  }
  if (list === "largest") {
    listLargest(db);
  } else {
    browse(newSearch(db, ["SCAN"], [...(pattern ? ["MATCH", patternOf(pattern)] : []), ...(type ? ["TYPE", type] : [])]), 0);
  }
}

// Load each pane that does not show what the address says.
export function showKeys() {
  const { db, list, pattern, type, key } = address();
  const before = shown;

  shown = { list: JSON.stringify([db, list, pattern, type]), key: JSON.stringify([db, key]) };
  byId("keys-link").hash = location.hash.startsWith("#keys") ? location.hash : "keys";
  if (shown.list !== before.list) {
    loadList({ db, list, pattern, type });
  }
  if (shown.key !== before.key) {
    markOpenKey();
    if (key === undefined) {
      closeKey();
    } else {
      openKey(db, format.unescapeBinary(key));
    }
  }
}

// Load each pane that shows a temporary failure.
export function retryKeys() {
  retry?.();
  retryKey();
}

// Remove all data from the page, when the user changes.
export function clearKeys() {
  serial++;
  shown = {};
  retry = null;
  byId("key-list").replaceChildren();
  byId("key-pages").replaceChildren();
  closeKey();
}

// ---- Controls ----

const filter = () => ({ pattern: form.elements.pattern.value, type: form.elements.type.value });

database.append(...Array.from({ length: DATABASES }, (_, db) => new Option(`Database ${db}`, db)));
database.addEventListener("change", () => go({ ...filter(), db: database.value, key: undefined }, "list"));
form.elements.type.addEventListener("change", () => go(filter(), "list"));
byId("lists").addEventListener("click", ({ target }) => target.value && go({ list: target.value }, "list"));

form.addEventListener("submit", (event) => {
  event.preventDefault();
  go(filter(), "list");
});

byId("inspect").addEventListener("submit", (event) => {
  event.preventDefault();
  go({ key: event.target.key.value }, "key");
});

// A button of the overview names a database, and may name a key.
byId("console").addEventListener("click", ({ target }) => {
  const { db, key } = target.closest("button[data-db]")?.dataset ?? {};
  if (db !== undefined) {
    shown = {};
    go({ db, key }, "key");
  }
});
