// Tests unmodified ioredis and node-redis as Sentinel clients. The first list of ports is that of
// client-listen, and the second that of sentinel-listen. The nodes have the password "secret".
import Redis from "ioredis";
import { createSentinel } from "redis";

import { ask, clusterPorts as sentinelPorts, equal, late, plainPorts, run, until } from "./npm_claims.mjs";

const addresses = (ports) => ports.map((port) => ({ host: "127.0.0.1", port }));
const portOf = async (client) => Number(/tcp_port:(\d+)/.exec(await Promise.race([client.info("server"), late(2000)]))[1]);

async function namedMaster(sentinelPort) {
  const sentinel = new Redis({ port: sentinelPort, enableReadyCheck: false, retryStrategy: null });
  sentinel.on("error", () => {});
  try {
    return Number((await sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))[1]);
  } finally {
    sentinel.disconnect();
  }
}

// Every client must leave the master when `fault` strikes it, and the Sentinels must still name the next one after `cure`.
async function follow(clients, fault, cure) {
  const allUse = (port) => Promise.all(clients.map((client) => until(30, async () => equal(await portOf(client), port, "the master"))));
  clients.forEach((client) => client.on("error", () => {})); // Connection errors are expected.
  const first = await namedMaster(sentinelPorts[0]);
  const next = plainPorts.find((port) => port !== first);
  const number = plainPorts.indexOf(first) + 1;
  await allUse(first);
  await until(30, () => clients[0].set("key", fault));
  await ask(`${fault} ${number}`);
  await allUse(next);
  for (const client of clients) {
    equal(await until(30, () => client.get("key")), fault, "GET from the new master");
  }
  await ask(`${cure} ${number}`);
  for (const port of sentinelPorts) {
    await until(30, async () => equal(await namedMaster(port), next, `the master according to ${port}`));
  }
  for (const client of clients) {
    equal(await until(30, () => client.get("key")), fault, "GET after the first master has returned");
  }
}

async function ioredis_and_node_redis_fail_over_when_the_master_is_killed() {
  const common = { name: "any-name", password: "secret", failoverDetector: true };
  const viaClientPort = new Redis({ ...common, sentinels: addresses(plainPorts), sentinelPassword: "secret" });
  const viaSentinelPort = new Redis({ ...common, sentinels: addresses(sentinelPorts) });
  const master = plainPorts.indexOf(await namedMaster(sentinelPorts[0]));
  const nodeRedis = createSentinel({ name: "another-name", sentinelRootNodes: addresses([sentinelPorts[master === 2 ? 1 : 2]]),
                                     nodeClientOptions: { password: "secret" } });
  nodeRedis.on("error", () => {});
  await nodeRedis.connect();
  await follow([viaClientPort, viaSentinelPort, nodeRedis], "kill", "start");
  viaClientPort.disconnect();
  viaSentinelPort.disconnect();
  await nodeRedis.destroy();
}

// A node that hangs closes no connection, so only +switch-master moves the client.
async function ioredis_leaves_a_master_that_hangs() {
  const master = plainPorts.indexOf(await namedMaster(sentinelPorts[0]));
  const client = new Redis({ name: "mymaster", password: "secret", sentinels: addresses([sentinelPorts[master === 2 ? 1 : 2]]),
                             failoverDetector: true, sentinelCommandTimeout: 1000, disconnectTimeout: 100 });
  await new Promise((resolve) => client.once("failoverSubscribed", resolve));
  await follow([client], "pause", "resume");
}

// ioredis closes a connection whose INFO shows another role than the one that it has asked for.
async function ioredis_connects_to_a_replica() {
  const client = new Redis({ name: "mymaster", role: "slave", password: "secret", sentinels: addresses(sentinelPorts) });
  client.on("error", () => {});
  await until(30, async () => equal(await portOf(client) !== await namedMaster(sentinelPorts[0]), true, "the node is a replica"));
  client.disconnect();
}

await run([ioredis_connects_to_a_replica, ioredis_and_node_redis_fail_over_when_the_master_is_killed, ioredis_leaves_a_master_that_hangs]);
