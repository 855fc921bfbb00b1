// The broken links of /status.json. The members stand on a circle, and each broken link is a dashed line between two of them.

import { badge, byId, element, fill, memberColor } from "./dom.js";

const RADIUS = 82;
const GAP = 14; // Between the center of a member and the end of a line.
const DRAWN_MAX = 16; // More members would not be legible. The list has all links.

// `arrows` is the number of directions that are known to be down.
const FAULTS = {
  one_way: { label: "one way", tone: "bad", arrows: 1 },
  both_ways: { label: "both ways", tone: "bad", arrows: 2 },
  silent: { label: "silent", tone: "bad", arrows: 1 },
  no_tcp: { label: "no TCP", tone: "bad", arrows: 0 },
  no_udp: { label: "no UDP", tone: "warning", arrows: 0 },
};

function shape(tag, attributes, ...children) {
  const made = document.createElementNS(byId("links-drawing").namespaceURI, tag);
  for (const [name, value] of Object.entries(attributes)) {
    made.setAttribute(name, value);
  }
  made.append(...children);
  return made;
}

// The link is drawn along the x axis, and then turned into its place.
function linkShape(link, from, to) {
  const { tone, arrows } = FAULTS[link.fault];
  const end = Math.hypot(to.x - from.x, to.y - from.y) - GAP;
  const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
  const head = (tip, base) => shape("polygon", { points: `${tip},0 ${base},-5 ${base},5` });

  return shape("g", { class: tone, transform: `translate(${from.x} ${from.y}) rotate(${degrees})` },
    shape("title", {}, link.text),
    shape("line", { x1: GAP, x2: end }),
    ...[head(end + 2, end - 9), head(GAP - 2, GAP + 9)].slice(0, arrows));
}

function memberShape({ member, index, x, y }) {
  const anchor = Math.abs(x) < 1 ? "middle" : x > 0 ? "start" : "end";

  return shape("g", {},
    shape("circle", { cx: x, cy: y, r: 8, fill: `var(--${member.live ? memberColor(index) : "line"})` }),
    shape("text", { x: 1.22 * x, y: 1.22 * y, "text-anchor": anchor }, member.name));
}

// Return a map from names to places. Of a large cluster, only the ends of the first links get one.
function placeMembers(members, links) {
  const ends = [...new Set(links.flatMap((link) => [link.from, link.to]))].slice(0, DRAWN_MAX);
  const drawn = members.filter((member) => members.length <= DRAWN_MAX || ends.includes(member.name));

  return new Map(drawn.map((member, i) => {
    const angle = (2 * Math.PI * i) / drawn.length;
    return [member.name, { member, index: members.indexOf(member), x: RADIUS * Math.sin(angle), y: -RADIUS * Math.cos(angle) }];
  }));
}

export function drawLinks({ members, broken_links: links = [] }) {
  const places = placeMembers(members, links);
  const drawn = links.filter((link) => places.has(link.from) && places.has(link.to));

  byId("links").hidden = links.length === 0;
  fill(byId("links-drawing"), [
    ...drawn.map((link) => linkShape(link, places.get(link.from), places.get(link.to))),
    ...[...places.values()].map(memberShape),
  ]);
  fill(byId("links-list"), links.map(({ fault, text }) => element("li", badge(FAULTS[fault].tone, FAULTS[fault].label), " ", text)));
}
