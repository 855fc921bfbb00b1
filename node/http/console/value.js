// Shows the type, size and TTL of a key, and one page of its value.

import { read, readAll } from "./api.js";
import { button, element, failure, placeholder, table, typeBadge } from "./dom.js";
import * as format from "./format.js";
import { newSearch, noMatch, patternOf, searchPage, searchPager } from "./search.js";

const PAGE_ELEMENTS = 50;
const PAGE_BYTES = 16384;
const CELL_SHOWN = 300;
const PEEK_BYTES = 65536; // The most that RF.PEEK returns.
const JSON_BYTES_MAX = 4 * 1024 * 1024;
const LEAD_BYTES = 3; // A page of a string is read with so many earlier bytes, for a character that begins there.

// A text of RF.PEEK is its bytes, or an array of its beginning and its size.
const bytesOf = (text) => (Array.isArray(text) ? text[0] : text);
const sizeOf = (text) => (Array.isArray(text) ? text[1] : text.length);
const exactly = (size) => format.plural(size, "byte");

// Return a text for a row of a table, or at its full length for a row that has been expanded.
function textOf(text, isExpanded) {
  const shown = bytesOf(text).slice(0, isExpanded ? PEEK_BYTES : CELL_SHOWN);
  const isCut = shown.length < sizeOf(text);
  const content = format.beginning(format.escapeText, shown, sizeOf(text));

  return [element("code", isExpanded ? format.indentJson(shown) ?? content : content.replace(/\r?\n/g, "↵")),
          isCut && isExpanded ? element("small", `The first ${format.integer(shown.length)} of ${exactly(sizeOf(text))}`) : ""];
}

function textCell(text, isExpanded, spec = "td.text") {
  return element(spec, ...textOf(text, isExpanded));
}

function fieldsCell(texts, isExpanded) {
  const omitted = typeof texts.at(-1) === "number" ? texts.at(-1) : 0;
  const parts = texts.slice(0, omitted > 0 ? -1 : undefined)
    .map((text, i) => element(i % 2 === 0 ? "span.field" : "span", ...textOf(text, isExpanded)));
  return element("td.text.fields", ...parts, omitted > 0 ? element("small", `${format.plural(Math.ceil(omitted / 2), "more field")}`) : "");
}

const numberCell = (text) => element("td.number.muted", text);
const sizeCell = (text) => numberCell(format.bytes(sizeOf(text)));

// For each type: what its length counts, its columns, and the cells of an element. A type that can
// be searched has the command for that, and the number of texts that it returns for each element.
const TYPES = {
  string: { unit: "byte" },
  hash: {
    unit: "field",
    scan: ["HSCAN", 2],
    isUnordered: true,
    headings: [["th", "Field"], ["th", "Value"], ["th.number", "TTL"], ["th.number", "Size"]],
    cells: ([field, value, ttl], rank, isExpanded) =>
      [textCell(field, isExpanded, "td.text.short"), textCell(value, isExpanded), numberCell(ttl === undefined ? "" : format.ttl(ttl)), sizeCell(value)],
  },
  list: {
    unit: "element",
    headings: [["th.number", "Index"], ["th", "Element"], ["th.number", "Size"]],
    cells: ([value], rank, isExpanded) => [numberCell(format.integer(rank)), textCell(value, isExpanded), sizeCell(value)],
  },
  set: {
    unit: "member",
    scan: ["SSCAN", 1],
    isUnordered: true,
    headings: [["th", "Member"], ["th.number", "Size"]],
    cells: ([member], rank, isExpanded) => [textCell(member, isExpanded), sizeCell(member)],
  },
  zset: {
    unit: "member",
    scan: ["ZSCAN", 2],
    headings: [["th.number", "Rank"], ["th", "Member"], ["th.number", "Score"]],
    cells: ([member, score], rank, isExpanded) =>
      [numberCell(format.integer(rank)), textCell(member, isExpanded), element("td.number", format.decode(score))],
  },
  stream: {
    unit: "entry",
    units: "entries",
    headings: [["th", "ID"], ["th", "Fields"]],
    cells: ([id, ...texts], rank, isExpanded) => [element("td", element("code", format.decode(id))), fieldsCell(texts, isExpanded)],
  },
};

const peek = (key, first, count) => ["RF.PEEK", key.type, key.name, first, count];
const pageSize = (key) => (key.type === "string" ? PAGE_BYTES : PAGE_ELEMENTS);

// ---- Collections ----

// A click expands a row. A text that the page has shortened is then read again by itself, with
// more of its bytes. The element may have moved, so the result must begin like the original.
function elementRow(key, item, rank) {
  const { cells } = TYPES[key.type];
  const row = Object.assign(element("tr", ...cells(item, rank, false)), { tabIndex: 0 });
  const startsAlike = (other) => format.toHex(bytesOf(other[0])).startsWith(format.toHex(bytesOf(item[0])));
  const toggle = async () => {
    const isExpanded = row.classList.toggle("expanded");
    if (isExpanded && (item.some(Array.isArray) || (key.type === "stream" && typeof item.at(-1) === "number"))) {
      const [reply] = await readAll(key.db, [peek(key, rank, 1)]).catch(() => []);
      item = [reply?.[1]?.[0]].find((other) => other !== undefined && startsAlike(other)) ?? item;
    }
    row.replaceChildren(...cells(item, rank, row.classList.contains("expanded")));
  };

  row.addEventListener("click", () => getSelection().isCollapsed && toggle());
  row.addEventListener("keydown", (event) => event.key === "Enter" && toggle());
  return row;
}

function elementTable(key, items, first, length) {
  const { headings, isUnordered } = TYPES[key.type];
  const ranked = items.map((item, i) => ({ item, rank: first + i, name: format.decode(bytesOf(item[0])) }));

  if (isUnordered && length <= PAGE_ELEMENTS) {
    ranked.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  }
  return element("div.scroll", table("table.rows", headings, ranked.map(({ item, rank }) => elementRow(key, item, rank))));
}

function searchForm(key, pattern, go) {
  const { unit, scan: [command, width] } = TYPES[key.type];
  const input = Object.assign(element("input.pattern"), { type: "search", value: pattern, ariaLabel: `Find a ${unit}`, spellcheck: false,
                                                          placeholder: `Find a ${unit} by name or pattern` });
  const form = element("form.find", input, element("button.find", "Find"));

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const search = input.value === "" ? undefined : newSearch(key.db, [command, key.name], ["MATCH", patternOf(input.value)], width);
    go({ first: 0, pattern: input.value, search });
  });
  return form;
}

// A match has neither a rank nor a TTL, which a null shows as unknown.
async function matchesView(key, page, go, isCurrent) {
  const { unit, headings } = TYPES[key.type];
  const rows = (await searchPage(page.search, page.first, isCurrent)).map((match) => elementRow(key, [...match, null], null));

  return [
    rows.length > 0 ? element("div.scroll", table("table.rows", headings, rows))
      : page.search.isDone ? noMatch(unit) : placeholder("No match yet", `The search has paused, because it reads every ${unit}.`),
    element("footer.pager", ...searchPager(page.search, page.first, unit, "paused", (first) => go({ ...page, first }))),
  ];
}

// ---- Strings ----

// Return the whole of a string as JSON with indentation, or null. `start` is its first page.
async function jsonOf(key, start, length) {
  if (length > JSON_BYTES_MAX || !/^\s*[[{]/.test(format.decode(start))) {
    return null;
  }
  const whole = new Uint8Array(length);
  whole.set(start);
  for (let at = start.length; at < length; at += PEEK_BYTES) {
    const reply = await read(key.db, ...peek(key, at, PEEK_BYTES));
    if (reply?.[0] !== length) { // The value has changed.
      return null;
    }
    whole.set(reply[1][0][0], at);
  }
  return format.indentJson(whole);
}

// Return a page as text or hexadecimal, or the whole value as JSON, and the buttons that change between these
// forms. `bytes` begins `lead` bytes before the page. A character belongs to the page in which it ends.
function stringView(key, bytes, lead, first, length) {
  const isLast = first - lead + bytes.length >= length;
  const characters = (isLast ? bytes : format.wholeCharacters(bytes)).slice(format.wholeCharacters(bytes.slice(0, lead)).length);
  const text = format.escapeText(characters);
  const forms = { ...(key.json ? { JSON: key.json } : {}), Text: text, Hex: format.hexDump(bytes.slice(lead), first) };
  const isBinary = text.length > 1.2 * bytes.length; // Many bytes have become \xNN.
  const [content, choices] = [element("pre"), element("div.segments")];
  const choose = (name) => {
    content.textContent = forms[name];
    content.className = name.toLowerCase();
    [...choices.children].forEach((choice) => { choice.ariaPressed = choice.textContent === name; });
  };

  choices.append(...Object.keys(forms).map((name) => button("button", name, () => choose(key.form = name))));
  choose(key.form in forms ? key.form : isBinary && !key.json ? "Hex" : Object.keys(forms)[0]);
  return [content, choices];
}

// ---- Pages ----

function pager(key, first, length, go) {
  const size = pageSize(key);
  const pages = Math.ceil(length / size);
  const page = Object.assign(element("input.page"), { type: "number", min: 1, max: pages, value: first / size + 1, required: true, ariaLabel: "Page" });
  const jump = element("form", page, element("span.muted", `of ${format.integer(pages)}`));

  jump.addEventListener("submit", (event) => {
    event.preventDefault();
    go((page.value - 1) * size);
  });
  return pages <= 1 ? "" : element("footer.pager",
    element("span.muted", `${format.integer(first + 1)}–${format.integer(Math.min(first + size, length))} of ${format.integer(length)}`),
    button("button.first", "First", () => go(0), first > 0),
    button("button.previous", "Previous", () => go(first - size), first > 0),
    jump,
    button("button.next", "Next", () => go(first + size), first + size < length),
    button("button.last", "Last", () => go((pages - 1) * size), first + size < length));
}

function facts(key, length, size, ttl) {
  const { unit, units = `${unit}s` } = TYPES[key.type];
  const fact = (name, value, note = "") => element("div", element("dt", name), element("dd", value, element("small", note)));
  const known = (reply) => (reply instanceof Error ? undefined : reply);

  return element("dl.facts",
    fact("Type", typeBadge(key.type)),
    fact("Length", format.integer(length), length === undefined ? "" : length === 1 ? unit : units),
    fact("Size", format.bytes(known(size)), size >= 1000 ? exactly(size) : ""),
    fact("TTL", format.ttl(known(ttl)), ttl >= 0 && ttl < 1e14 ? `until ${format.time(Date.now() + ttl)}` : ""));
}

// Return the elements that show a page of `key`, which has a database and a name. `page` has the position
// of its `first` element, and may have a `search` with its `pattern`. `go` is called with another page.
export async function valuePage(key, page, go, isCurrent) {
  const [type, size, ttl] = await readAll(key.db, [["TYPE", key.name], ["MEMORY", "USAGE", key.name], ["PTTL", key.name]]);

  if (type instanceof Error) {
    throw type;
  }
  key.type = format.decode(type);
  const search = TYPES[key.type]?.scan && page.search;
  const first = search ? 0 : page.first;
  const lead = key.type === "string" ? Math.min(first, LEAD_BYTES) : 0;
  const [reply] = key.type in TYPES ? await readAll(key.db, [peek(key, first - lead, pageSize(key) + lead)]) : [null];
  if (reply === null) {
    return [placeholder("The key does not exist", `Database ${key.db} has no key of this name.`)];
  }
  if (reply.isTemporary) {
    throw reply;
  }
  if (reply instanceof Error) {
    return [facts(key, undefined, size, ttl), failure(reply)];
  }
  const [length, items] = reply;
  if (first > 0 && first >= length) { // The value has shrunk.
    return valuePage(key, { first: Math.max(0, Math.ceil(length / pageSize(key)) - 1) * pageSize(key) }, go, isCurrent);
  }
  const head = (control) => [facts(key, length, size, ttl), element("div.heading", element("h3", "Value"), control)];
  const pages = pager(key, first, length, (other) => go({ first: other }));
  if (key.type === "string") {
    const bytes = items[0]?.[0] ?? [];
    key.json = first === 0 ? await jsonOf(key, bytes, length) : key.json;
    const [content, choices] = stringView(key, bytes, lead, first, length);
    return [...head(choices), content, pages];
  }
  const isSearchable = search || (TYPES[key.type].scan && length > PAGE_ELEMENTS);
  return [...head(isSearchable ? searchForm(key, page.pattern ?? "", go) : ""),
          ...(search ? await matchesView(key, page, go, isCurrent).catch((error) => [failure(error)]) : [elementTable(key, items, first, length), pages])];
}
