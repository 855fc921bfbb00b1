// Tests the latest npm clients, including the Valkey clients: basic commands in both modes, then
// unthrottled SETs while a node is killed and restarted.
import { createRequire } from "node:module";
import { GlideClient, GlideClusterClient, Logger } from "@valkey/valkey-glide";
import Valkey, { Cluster as ValkeyCluster } from "iovalkey";
import Redis, { Cluster } from "ioredis";
import { createClient, createCluster } from "redis";
import { ask, check, clusterPorts, equal, late, plainPorts, range, run, until } from "./npm_claims.mjs";

Logger.setLoggerConfig("error"); // The client logs every MOVED.
const KEYS = 100;
const SETTLE_MS = 2000; // Time for all clients to learn a new slot map.
const nodes = clusterPorts.map((port) => ({ host: "127.0.0.1", port }));
const quiet = (client) => client.on("error", () => {});
const version = (name) => createRequire(import.meta.url)(`./node_modules/${name}/package.json`).version;

async function glide() {
  const open = (port, more) => GlideClient.createClient({ addresses: [{ host: "127.0.0.1", port }], ...more });
  const listen = (channel, on) => open(plainPorts[1], {
    pubsubSubscriptions: { channelsAndPatterns: { 0: new Set([channel]) }, callback: ({ message }) => on(message) },
  });
  const client = await open(plainPorts[0]);
  const cluster = await GlideClusterClient.createClient({ addresses: nodes, requestTimeout: 5000 });
  return { name: `valkey-glide ${version("@valkey/valkey-glide")}`, client, cluster, listen,
    publish: (channel, message) => client.publish(message, channel) };
}

function likeIoredis(name, Client, ClientCluster, options = {}) {
  const [client, listener] = plainPorts.map((port) => quiet(new Client({ host: "127.0.0.1", port, ...options })));
  const listen = (channel, on) => {
    listener.on("message", (_, message) => on(message));
    return listener.subscribe(channel);
  };
  return { name, client, cluster: quiet(new ClientCluster(nodes, options)), listen,
    publish: (channel, message) => client.publish(channel, message) };
}

async function nodeRedis(RESP) {
  const [client, listener] = plainPorts.map((port) => quiet(createClient({ socket: { host: "127.0.0.1", port }, RESP })));
  const rootNodes = nodes.map((socket) => ({ socket }));
  const cluster = quiet(createCluster({ rootNodes, RESP }));
  await Promise.all([client, listener, cluster].map((each) => each.connect()));
  return { name: `node-redis ${version("redis")} RESP${RESP}`, client, cluster,
    listen: (channel, on) => listener.subscribe(channel, on),
    publish: (channel, message) => client.publish(channel, message) };
}

const clients = [
  await glide(),
  likeIoredis(`iovalkey ${version("iovalkey")}`, Valkey, ValkeyCluster),
  likeIoredis(`ioredis ${version("ioredis")}`, Redis, Cluster),
  likeIoredis("ioredis, auto-pipelining", Redis, Cluster, { enableAutoPipelining: true }),
  await nodeRedis(2),
  await nodeRedis(3),
];

async function each_works_on_both_faces() {
  for (const { name, client, cluster, listen, publish } of clients) {
    for (const face of [client, cluster]) {
      await Promise.all(range(KEYS).map((i) => face.set(`${name}:${i}`, String(i))));
      equal(await Promise.all(range(KEYS).map((i) => face.get(`${name}:${i}`))), range(KEYS).map(String), name);
    }
    const got = [];
    await listen(name, (message) => got.push(String(message)));
    await until(20, async () => {
      await publish(name, "hello");
      equal(got[0], "hello", `${name}: a message from another node`);
    });
  }
}

async function load({ name, cluster }, changes, over) {
  const result = { name, count: 0, errors: [], worst: 0 };
  const set = async (i) => {
    const begin = performance.now();
    await cluster.set(`load:${name}:${i}`, String(i)).catch(({ message }) => {
      result.errors.push({ message, after: begin - Math.max(...changes.filter((change) => change <= begin)) });
    });
    result.worst = Math.max(result.worst, Math.round(performance.now() - begin));
  };
  const sent = [];
  for (; !over.now; result.count++) {
    sent.push(set(result.count));
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await Promise.all(sent);
  return result;
}

async function a_node_is_killed_and_comes_back() {
  const over = { now: false };
  const changes = [performance.now()];
  const loads = clients.map((client) => load(client, changes, over));
  // The node's slots return to it after 5 s.
  for (const [words, ms] of [["kill 3", 4000], ["start 3", 8000]]) {
    await new Promise((resolve) => setTimeout(resolve, 500));
    changes.push(performance.now());
    await ask(words);
    await new Promise((resolve) => setTimeout(resolve, ms));
  }
  over.now = true;
  for (const { name, count, errors, worst } of await Promise.race([Promise.all(loads), late(20000)])) {
    console.log(`killed under ${name}: ${errors.length} errors in ${count} SETs, the longest took ${worst} ms`);
    const lasting = errors.filter(({ message, after }) => after > SETTLE_MS && !/slots allocation group/.test(message));
    check(lasting.length === 0, `${name}: ${JSON.stringify(lasting.slice(0, 3))}`);
  }
}

await run([each_works_on_both_faces, a_node_is_killed_and_comes_back]);
