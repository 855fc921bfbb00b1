// Cluster-mode clients write keys while nodes are killed in turn, and count the outcomes.
// Usage: node kills_client.mjs PORTS ROUNDS
import { again, ask, check, late, run } from "./npm_claims.mjs";

const [ports, rounds] = [process.argv[2].split(",").map(Number), Number(process.argv[3])];
const EVERY_MS = 4; // Interval between a client's SETs, regardless of outstanding replies.
const KEYS = 300;
const GONE_MS = 1500;
const quiet = (client) => client.on("error", () => {}); // Connection errors are expected.

async function nodeRedis(module) {
  const { createCluster } = await import(module);
  const rootNodes = ports.map((port) => ({ socket: { host: "127.0.0.1", port } }));
  const cluster = quiet(createCluster({ rootNodes, defaults: { socket: { reconnectStrategy: 50 } } }));
  await cluster.connect();
  return cluster;
}

async function ioredis(module) {
  const { Cluster } = await import(module);
  return quiet(new Cluster(ports.map((port) => ({ host: "127.0.0.1", port }))));
}

const once = (command) => command();
const loads = [
  ["ioredis 6", await ioredis("ioredis"), once],
  ["ioredis 5", await ioredis("ioredis5"), once],
  ["node-redis 6", await nodeRedis("redis"), once],
  ["node-redis 5", await nodeRedis("redis5"), once],
  ["node-redis 4", await nodeRedis("redis4"), once],
  ["node-redis 6, sent again", await nodeRedis("redis"), again],
].map(([words, client, send]) => ({ words, client, send, count: 0, onTheWay: 0, kept: 0, others: [], worst: 0 }));

// node-redis rejects commands already sent with the socket's error, and commands queued for a dead
// node with "Disconnects client".
async function set(load) {
  const key = `k:${Math.floor(Math.random() * KEYS)}`;
  const begin = performance.now();
  try {
    await load.send(() => load.client.set(key, "v"));
  } catch ({ message }) {
    if (/Socket closed|ECONN|EPIPE/.test(message)) {
      load.onTheWay++;
    } else if (/Disconnects client/.test(message)) {
      load.kept++;
    } else {
      load.others.push(message);
    }
  }
  load.worst = Math.max(load.worst, performance.now() - begin);
  load.count++;
}

async function work(load, over) {
  const sent = [];
  while (!over.now) {
    sent.push(set(load));
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
  }
  await Promise.all(sent);
}

async function nodes_are_killed_one_at_a_time() {
  const over = { now: false };
  const workers = loads.map((load) => work(load, over));
  for (let round = 0; round < rounds; round++) {
    await ask("kill");
    await new Promise((resolve) => setTimeout(resolve, GONE_MS));
    await ask("start");
  }
  over.now = true;
  await Promise.race([Promise.all(workers), late(20000)]);
  for (const { words, count, onTheWay, kept, others, worst } of loads) {
    console.log(`${rounds} times under ${words}: of ${count} SETs ${onTheWay} failed on their way to the node, `
      + `${kept} kept for it, ${others.length} otherwise; the longest took ${Math.round(worst)} ms`);
    if (others.length > 0) {
      console.log(`  ${[...new Set(others)].slice(0, 3).join("\n  ")}`);
    }
  }
  check(loads.every(({ count }) => count > 0), "all clients have set something");
}

await run([nodes_are_killed_one_at_a_time]);
