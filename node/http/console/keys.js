// The list of keys: those that match a pattern, or the largest.

import { read, readAll } from "./api.js";
import { bar, button, byId, element, failure, placeholder, table, typeBadge } from "./dom.js";
import * as format from "./format.js";
import { closeKey, openKey } from "./inspector.js";

const PAGE_KEYS = 50;
const SCAN_COUNT_FIRST = 500;
const SCAN_COUNT_MAX = 50000;
const SEARCH_MS = 3000; // A search stops after this time, until the user continues it.
const CURSOR_END = 2n ** 46n;
const NAME_SHOWN = 200;
const DESCRIBED_BYTES = 256 * 1024;

const form = byId("search");
const database = byId("database");
let list = "browse";
let serial = 0; // Of the latest request for a list. The work for an earlier one stops.
let isLoaded = false;

// ---- Drawing ----

// `key` has a name, and a type, size and TTL as far as the user may read them.
function keyRow(db, key, sizeMax) {
  const name = format.escapeBinary(key.name.slice(0, NAME_SHOWN)) + (key.name.length > NAME_SHOWN ? "…" : "");
  const row = element("tr",
    element("td.name", Object.assign(element("button.key", name || '""'), { type: "button", title: name })),
    element("td", key.type === undefined ? "–" : typeBadge(key.type)),
    element("td.number.muted", key.ttl < 0 ? "" : format.ttl(key.ttl)),
    element("td.number", format.bytes(key.size), sizeMax === undefined ? "" : bar(key.size / sizeMax)));

  row.addEventListener("click", () => {
    byId("key-list").querySelector(".selected")?.classList.remove("selected");
    row.classList.add("selected");
    openKey(db, key.name);
  });
  return row;
}

function keyTable(db, keys, sizeMax) {
  return table("table.rows", [["th", "Key"], ["th", "Type"], ["th.number", "TTL"], ["th.number", "Size"]],
               keys.map((key) => keyRow(db, key, sizeMax)));
}

// Show the result of `load`, which is the list and its footer, unless a later request has begun.
async function show(load) {
  const own = ++serial;

  isLoaded = true;
  byId("browser").ariaBusy = true;
  const [content, ...footer] = await load(() => own === serial).catch((error) => [failure(error)]);
  if (own === serial) {
    byId("browser").ariaBusy = false;
    byId("key-list").replaceChildren(content);
    byId("key-list").scrollTop = 0;
    byId("key-pages").replaceChildren(...footer);
  }
}

// ---- Browsing ----

// Return the bytes of a pattern. A byte that is written as \xNN matches only itself.
const patternOf = (text) => format.unescapeBinary((text || "*").replace(/\\x[0-9a-fA-F]{2}/g, "\\x5c$&"));

// Scan until `search` has `wanted` names. COUNT is the number of keys that a call examines, so it
// grows while few of them match.
async function scan(search, wanted, isCurrent) {
  const deadline = Date.now() + SEARCH_MS;

  while (search.names.length < wanted && !search.isDone && Date.now() < deadline && isCurrent()) {
    const reply = await read(search.db, "SCAN", search.cursor, "COUNT", search.count, ...search.filter).catch((error) => {
      if (error.status !== 413 || search.count === PAGE_KEYS) {
        throw error;
      }
    });
    if (reply === undefined) { // The names are very long.
      search.count = search.countMax = PAGE_KEYS;
    } else if (isCurrent()) {
      search.cursor = format.decode(reply[0]);
      search.isDone = search.cursor === "0";
      search.names = search.names.concat(reply[1]);
      search.count = reply[1].length < PAGE_KEYS / 2 ? Math.min(4 * search.count, search.countMax) : search.count;
    }
  }
}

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

const collator = new Intl.Collator("en", { numeric: true });
const byName = (a, b) => collator.compare(...[a, b].map((name) => format.decode(name.slice(0, NAME_SHOWN))));

function nothingFound(search) {
  if (!search.isDone) {
    return placeholder("No match yet", "The search has paused, because it reads every key of the database.");
  }
  return search.filter.length === 0 ? placeholder("No keys", `Database ${search.db} has no key that you may read.`)
    : placeholder("No key matches", "A pattern must match the whole name. * stands for any text, and ? for one byte.");
}

function browse(search, first) {
  show(async (isCurrent) => {
    await scan(search, first + PAGE_KEYS + 1, isCurrent);
    if (first === 0 && search.isDone) {
      search.names.sort(byName); // A longer list stays in the order of the scan, from page to page.
    }
    const names = search.names.slice(first, first + PAGE_KEYS).sort(byName);
    const keys = isCurrent() ? await describe(search.db, names) : [];
    const end = first + names.length;
    const isPaused = !search.isDone && names.length < PAGE_KEYS;
    const searched = format.percent(Number((100n * (BigInt(search.cursor) % CURSOR_END)) / CURSOR_END));
    const range = names.length === 0 ? "" : `${format.integer(first + 1)}–${format.integer(end)}`;

    return [
      keys.length > 0 ? keyTable(search.db, keys) : nothingFound(search),
      element("span.muted", search.isDone ? range && `${range} of ${format.plural(search.names.length, "key")}`
        : isPaused ? `${range}${range && " · "}${searched} searched` : `${range} of more than ${format.integer(end)} keys`),
      button("button.previous", "Previous", () => browse(search, first - PAGE_KEYS), first > 0),
      isPaused ? button("button.next", "Search further", () => browse(search, first))
        : button("button.next", "Next", () => browse(search, end), end < search.names.length || !search.isDone),
    ];
  });
}

function startSearch() {
  const { pattern: { value: pattern }, type: { value: type } } = form.elements;
  const filter = [...(pattern ? ["MATCH", patternOf(pattern)] : []), ...(type ? ["TYPE", type] : [])];

  browse({ db: database.value, filter, cursor: "0", count: SCAN_COUNT_FIRST, countMax: SCAN_COUNT_MAX, names: [], isDone: false }, 0);
}

// ---- The largest keys ----

function listLargest() {
  const db = database.value;

  show(async () => {
    const keys = (await read(db, "RF.LARGEST")).map(([name, type, size, ttl]) => ({ name, type: format.decode(type), size, ttl }));
    return [
      keys.length > 0 ? keyTable(db, keys, keys[0].size)
        : placeholder("No large keys are known yet", "Scrubbing finds them as it verifies the disks, by default once a day. To scrub a node now, run ",
                      element("code", "ringfort repair"), "."),
      element("span.muted", "Keys from the last scrub, with their current sizes"),
      button("button", "Refresh", listLargest),
    ];
  });
}

// ---- Controls ----

function load() {
  form.hidden = list !== "browse";
  for (const choice of byId("lists").children) {
    choice.ariaPressed = choice.value === list;
  }
  (list === "browse" ? startSearch : listLargest)();
}

// Load the list when the view is first shown.
export function showKeys() {
  if (!isLoaded) {
    load();
  }
}

// Remove all data from the page, when the user changes.
export function clearKeys() {
  serial++;
  isLoaded = false;
  byId("key-list").replaceChildren();
  byId("key-pages").replaceChildren();
  closeKey();
}

// Change to this view with a database, and open the key `name` if there is one.
function goToKeys(db, name) {
  database.value = db;
  location.hash = "keys";
  load();
  if (name === undefined) {
    closeKey();
  } else {
    openKey(db, name);
  }
}

database.append(...Array.from({ length: 16 }, (_, db) => new Option(`Database ${db}`, db)));
database.addEventListener("change", () => goToKeys(database.value));
form.elements.type.addEventListener("change", load);

form.addEventListener("submit", (event) => {
  event.preventDefault();
  load();
});

byId("lists").addEventListener("click", ({ target }) => {
  list = target.value ?? list;
  load();
});

byId("inspect").addEventListener("submit", (event) => {
  event.preventDefault();
  byId("key-list").querySelector(".selected")?.classList.remove("selected");
  openKey(database.value, format.unescapeBinary(event.target.key.value));
});

// A button of the overview names a database, and may name a key.
byId("console").addEventListener("click", ({ target }) => {
  const { db, key } = target.closest("button[data-db]")?.dataset ?? {};
  if (db !== undefined) {
    goToKeys(db, key === undefined ? undefined : format.unescapeBinary(key));
  }
});
