// Uses ioredis with mutual TLS in both modes: ioredis_tls.mjs PORT CLUSTER_PORT CA CERT KEY.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import Redis from 'ioredis';

const [port, clusterPort, ...files] = process.argv.slice(2);
const [ca, cert, key] = files.map((path) => readFileSync(path));
const tls = { ca, cert, key };
const host = '127.0.0.1';

async function setAndGet(client, name) {
  // A repeated SET is harmless, so a timeout on a busy machine is retried.
  for (let reply; reply !== 'OK';) {
    reply = await client.set(name, 'value').catch((error) => assert.match(error.message, /^(TRYAGAIN|UNCERTAIN)/));
  }
  assert.equal(await client.get(name), 'value');
  await client.quit();
}

await setAndGet(new Redis({ host, port, tls }), 'ioredis');
await setAndGet(new Redis.Cluster([{ host, port: clusterPort }],
                                  { redisOptions: { tls }, slotsRefreshTimeout: 30000 }), 'ioredis:cluster');

const anonymous = new Redis({ host, port, tls: { ca }, retryStrategy: null }).on('error', () => {});
await assert.rejects(anonymous.ping());
console.log('ok');
