// The ring. Partitions run clockwise from the top. The outer band shows the state of each partition,
// and the inner bands show its replicas, with the primary outermost.

import { byId, color, element, fill, legendItem, memberColor } from "./dom.js";
import * as format from "./format.js";

// The characters of the map in /status.json. No member has one of these colors.
const STATES = {
  ".": { label: "Healthy", colorName: "good-fill" },
  ">": { label: "Moving", colorName: "text" },
  "-": { label: "Under-replicated", colorName: "warning-fill" },
  "!": { label: "Unavailable", colorName: "bad" },
};

let shown = null; // The arguments of the last drawRing.

// Draw a band between two radii, given as fractions of the ring's. Neighbors of one color share an
// arc, which avoids seams.
function drawBand(context, inner, outer, colors) {
  const radius = context.canvas.width / 2;
  const angle = (partition) => 2 * Math.PI * (partition / colors.length - 0.25);

  context.lineWidth = (outer - inner) * radius;
  for (let first = 0, end = 1; first < colors.length; first = end++) {
    while (end < colors.length && colors[end] === colors[first]) {
      end++;
    }
    context.strokeStyle = colors[first];
    context.beginPath();
    context.arc(radius, radius, ((inner + outer) / 2) * radius, angle(first), angle(end));
    context.stroke();
  }
}

// Describe a partition in the center, or the whole ring if `index` is undefined.
function describe(index) {
  const { status, ring } = shown;
  const partition = ring.partitions[index];
  const lines = partition === undefined
    ? [format.integer(ring.partitions.length), "partitions"]
    : [`#${index}`, STATES[status.map[index]].label, `slots ${partition.slots.join("–")}`, partition.replicas.join(", "),
       partition.new_replicas ? `to ${partition.new_replicas.join(", ")}` : ""];

  fill(byId("ring-center"), lines.map((line, i) => element(i === 0 ? "strong" : "small", line)));
}

function partitionAt(event) {
  const radius = event.target.clientWidth / 2;
  const [x, y] = [event.offsetX - radius, event.offsetY - radius];
  const turns = (Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1;
  const distance = Math.hypot(x, y) / radius;

  return distance > 0.5 && distance <= 1 ? Math.floor(turns * shown.ring.partitions.length) : undefined;
}

export function drawRing(status, ring) {
  const canvas = byId("ring");
  const context = canvas.getContext("2d");
  const states = Object.entries(STATES);
  const stateColors = new Map(states.map(([mark, state]) => [mark, color(state.colorName)]));
  const members = status.members.map((member, i) => ({ ...member, colorName: member.live ? memberColor(i) : "line" }));
  const memberColors = new Map(members.map((member) => [member.name, color(member.colorName)]));
  const bands = Math.max(...ring.partitions.map((partition) => partition.replicas.length));
  const width = 0.3 / bands;

  shown = { status, ring };
  canvas.width = canvas.height = canvas.clientWidth * Math.max(2, devicePixelRatio);
  drawBand(context, 0.91, 1, [...status.map].map((mark) => stateColors.get(mark)));
  for (let band = 0; band < bands; band++) {
    const colors = ring.partitions.map((partition) => memberColors.get(partition.replicas[band]) ?? "transparent");
    drawBand(context, 0.87 - (band + 0.82) * width, 0.87 - band * width, colors);
  }
  if (!canvas.matches(":hover")) {
    describe();
  }
  fill(byId("ring-legend"), states.map(([, state]) => legendItem(state.colorName, state.label)));
  fill(byId("ring-members"), members.filter((member) => member.weight > 0 || member.partitions > 0)
    .map((member) => legendItem(member.colorName, member.name)));
}

byId("ring").addEventListener("pointermove", (event) => shown && describe(partitionAt(event)));
byId("ring").addEventListener("pointerleave", () => shown && describe());
