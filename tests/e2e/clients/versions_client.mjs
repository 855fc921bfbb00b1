// Tests older, widely used versions of ioredis and node-redis: each in both modes, then all
// together while a node is killed.
import { again, check, clusterPorts, equal, late, plainPorts, range, run, until, ask } from "./npm_claims.mjs";

const KEYS = 100;
const GONE_MS = 3000; // Duration of the outage.
const quiet = (client) => client.on("error", () => {}); // Connection errors are expected.

async function ioredis(name, module) {
  const { default: Redis, Cluster } = await import(module);
  const open = (port) => quiet(new Redis({ host: "127.0.0.1", port }));
  const cluster = quiet(new Cluster(clusterPorts.map((port) => ({ host: "127.0.0.1", port }))));
  const [client, listener] = [open(plainPorts[0]), open(plainPorts[1])];
  return {
    name, client, cluster,
    mset: (pairs) => client.mset(pairs),
    mget: (keys) => client.mget(keys),
    scan: async () => (await client.scan(0, "MATCH", `${name}:*`, "COUNT", 1000))[1],
    listen: (channel, on) => {
      listener.on("message", (_, message) => on(message));
      return listener.subscribe(channel);
    },
  };
}

async function nodeRedis(name, module) {
  const { createClient, createCluster } = await import(module);
  const reconnectStrategy = 50;
  const open = async (port) => {
    const client = quiet(createClient({ socket: { host: "127.0.0.1", port, reconnectStrategy } }));
    await client.connect();
    return client;
  };
  const rootNodes = clusterPorts.map((port) => ({ socket: { host: "127.0.0.1", port } }));
  const cluster = quiet(createCluster({ rootNodes, defaults: { socket: { reconnectStrategy } } }));
  await cluster.connect();
  const [client, listener] = [await open(plainPorts[0]), await open(plainPorts[1])];
  return {
    name, client, cluster,
    mset: (pairs) => client.mSet(pairs),
    mget: (keys) => client.mGet(keys),
    scan: async () => (await client.sendCommand(["SCAN", "0", "MATCH", `${name}:*`, "COUNT", "1000"]))[1],
    listen: (channel, on) => listener.subscribe(channel, on),
  };
}

const clients = [
  await ioredis("ioredis 6", "ioredis"),
  await ioredis("ioredis 5", "ioredis5"),
  await nodeRedis("node-redis 6", "redis"),
  await nodeRedis("node-redis 5", "redis5"),
  await nodeRedis("node-redis 4", "redis4"),
];

async function each_version_works_on_both_faces() {
  for (const { name, client, cluster, mset, mget, scan, listen } of clients) {
    const key = (i) => `${name}:${i}`;
    const sent = range(KEYS).flatMap((i) => [client.set(key(i), String(i)), client.get(key(i))]);
    const replies = await Promise.all(sent); // One pipeline.
    equal(replies.filter((_, i) => i % 2 === 1), range(KEYS).map(String), `${name}: a pipeline`);
    equal(await mset({ [key(0)]: "a", [key(1)]: "b" }), "OK", `${name}: MSET`);
    equal(await mget([key(0), key(1), "no such key"]), ["a", "b", null], `${name}: MGET`);
    equal(await client.del([key(0), "no such key"]), 1, `${name}: DEL`);
    equal((await scan()).length, KEYS - 1, `${name}: SCAN`);
    const got = [];
    await listen(name, (message) => got.push(message));
    await client.publish(name, "hello");
    await until(20, () => equal(got, ["hello"], `${name}: messages`));
    await Promise.all(range(KEYS).map((i) => cluster.set(key(i), String(i))));
    equal(await Promise.all(range(KEYS).map((i) => cluster.get(key(i)))), range(KEYS).map(String),
      `${name}: GET in cluster mode`);
  }
}

// Send SETs until `over.now`: sequentially, or with `steady` at a fixed rate.
async function load(words, client, over, steady = false) {
  const result = { words, count: 0, errors: [], worst: 0 };
  const set = async (i) => {
    const begin = performance.now();
    await client.set(`f:${i}`, String(i)).catch((problem) => result.errors.push(problem.message));
    result.worst = Math.max(result.worst, Math.round(performance.now() - begin));
    result.count++;
  };
  const sent = [];
  for (let i = 0; !over.now; i = (i + 1) % 30) {
    sent.push(set(i));
    await (steady || sent.at(-1));
    await new Promise((resolve) => setTimeout(resolve, steady ? 20 : 5));
  }
  await Promise.all(sent);
  return result;
}

// In cluster mode, node-redis 4 and 5 may fail the one command in flight, with an unknown outcome.
// They queue commands for the dead node until another node redirects them, then drop that queue and
// continue.
async function a_node_is_killed_under_each_version() {
  const over = { now: false };
  await ask("load");
  const loads = clients.flatMap(({ name, client, cluster }) =>
    [load(`${name} on another node`, client, over),
      load(`${name} in cluster mode`, cluster, over, /node-redis [45]/.test(name))]);
  const { cluster } = clients.find(({ name }) => name === "node-redis 6");
  loads.push(load("node-redis 6, sent again", { set: (...words) => again(() => cluster.set(...words)) }, over));
  await new Promise((resolve) => setTimeout(resolve, 500));
  await ask("kill 3");
  await new Promise((resolve) => setTimeout(resolve, GONE_MS));
  over.now = true;
  await ask("start 3");
  const results = await Promise.race([Promise.all(loads), late(20000)]);
  // Clients of the other nodes show how slow the machine is.
  const busy = Math.max(...results.filter(({ words }) => /another/.test(words)).map(({ worst }) => worst));
  for (const { words, count, errors, worst } of results) {
    console.log(`killed under ${words}: ${errors.length} errors in ${count} SETs, the longest took ${worst} ms`);
    const lost = /node-redis \d in cluster/.test(words) ? 1 : 0; // The request in flight to the killed node.
    const kept = /node-redis [45] in cluster/.test(words) ? /^Disconnects client|[Ss]ocket|ECONN/ : /^$/;
    check(errors.filter((problem) => !kept.test(problem)).length <= lost, `${words}: ${errors}`);
    check(worst < (kept.test("socket") ? 2000 : 1000) + busy, `${words}: ${worst} ms`);
  }
}

await run([each_version_works_on_both_faces, a_node_is_killed_under_each_version]);
