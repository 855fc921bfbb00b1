// A search with SCAN, HSCAN, SSCAN or ZSCAN, whose matches are shown in pages.

import { read } from "./api.js";
import { button, element, placeholder } from "./dom.js";
import * as format from "./format.js";

const PAGE_MATCHES = 50;
const COUNT_FIRST = 500;
const COUNT_MAX = 50000;
const SEARCH_MS = 3000; // A search stops after this time, until the user continues it.
const COMPARED_BYTES = 200;

const collator = new Intl.Collator("en", { numeric: true });
const byName = (a, b) => collator.compare(...[a, b].map(([name]) => format.decode(name.slice(0, COMPARED_BYTES))));

// Return the bytes of a pattern. A byte that is written as \xNN matches only itself, and so does a
// backslash that has nothing to escape, as in App\Models.
export function patternOf(text) {
  return format.unescapeBinary(text.replace(/\\x[0-9a-fA-F]{2}|\\[\\*?[\]^-]?/g, (part) => (part.length === 2 ? part : `\\x5c${part}`)));
}

export const noMatch = (noun) => placeholder(`No ${noun} matches`, "A pattern must match the whole name. * stands for any text, and ? for one byte.");

// The words of `command` precede the cursor, and those of `filter` follow it. A match is an array of
// `width` texts, and begins with its name.
export function newSearch(db, command, filter, width = 1) {
  return { db, command, filter, width, cursor: "0", count: COUNT_FIRST, countMax: COUNT_MAX, matches: [], isDone: false, isPaged: false };
}

// Scan until `search` has `wanted` matches. COUNT is the number of names that a call examines, so it
// grows while few of them match.
async function scan(search, wanted, isCurrent) {
  const deadline = Date.now() + SEARCH_MS;
  const { width } = search;

  while (search.matches.length < wanted && !search.isDone && Date.now() < deadline && isCurrent()) {
    const reply = await read(search.db, ...search.command, search.cursor, "COUNT", search.count, ...search.filter).catch((error) => {
      if (error.status !== 413 || search.count === 1) {
        throw error;
      }
    });
    if (reply === undefined) { // The matches are very long.
      search.count = search.countMax = search.count > PAGE_MATCHES ? PAGE_MATCHES : 1;
    } else if (isCurrent()) {
      const found = Array.from({ length: reply[1].length / width }, (_, i) => reply[1].slice(width * i, width * (i + 1)));
      search.cursor = format.decode(reply[0]);
      search.isDone = search.cursor === "0";
      search.matches = search.matches.concat(found);
      search.count = found.length < PAGE_MATCHES / 2 ? Math.min(4 * search.count, search.countMax) : search.count;
    }
  }
}

// Return the matches of the page that begins at `first`. The whole list is sorted only if it is
// complete before the user leaves the first page, because a match must never change its page.
export async function searchPage(search, first, isCurrent) {
  search.isPaged ||= first > 0;
  await scan(search, first + PAGE_MATCHES + 1, isCurrent);
  if (search.isDone && !search.isPaged) {
    search.matches.sort(byName);
  }
  return search.matches.slice(first, first + PAGE_MATCHES).sort(byName);
}

// Return the footer of that page. `progress` describes a search that has paused, and `go` is called
// with the `first` of another page.
export function searchPager(search, first, noun, progress, go) {
  const end = Math.min(first + PAGE_MATCHES, search.matches.length);
  const isPaused = !search.isDone && end - first < PAGE_MATCHES;
  const range = end <= first ? "" : `${format.integer(first + 1)}–${format.integer(end)}`;

  return [
    element("span.muted", search.isDone ? range && `${range} of ${format.plural(search.matches.length, noun)}`
      : isPaused ? `${range}${range && " · "}${progress}` : `${range} of more than ${format.plural(end, noun)}`),
    button("button.previous", "Previous", () => go(first - PAGE_MATCHES), first > 0),
    isPaused ? button("button.next", "Search further", () => go(first))
      : button("button.next", "Next", () => go(end), end < search.matches.length || !search.isDone),
  ];
}
