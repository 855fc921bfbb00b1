// keyv with @keyv/redis: what setMany stores, other clients find; hasMany, deleteMany, expiry and clear.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import Keyv from 'keyv';
import KeyvRedis from '@keyv/redis';

const nodes = process.argv.slice(2);
const [a, b, c] = [0, 1, 2].map(i => new Keyv(new KeyvRedis(`redis://${nodes[i % nodes.length]}`)));
const keys = round => Array.from({ length: 20 }, (_, i) => `user:${round}:${i}`);

const start = Date.now();
for (let round = 0; round < 50; round++) {
  await a.setMany(keys(round).map(key => ({ key, value: { key }, ttl: 600000 })));
  const found = (await b.getMany(keys(round))).filter((v, i) => v?.key === keys(round)[i]).length;
  assert.equal(found, 20, `setMany stored ${found} of 20`);
}
const rate = 1000000 / (Date.now() - start);
await b.deleteMany(keys(0));
assert.deepEqual(await c.hasMany([keys(0)[0], keys(1)[0]]), [false, true]);
await a.setMany([{ key: 'short', value: 1, ttl: 300 }, { key: 'long', value: 2 }]);
await sleep(400);
assert.deepEqual(await c.getMany(['short', 'long']), [undefined, 2]);
await b.clear();
assert.equal(await c.get('long'), undefined);
console.log(`${rate.toFixed(0)} keys/s`);
process.exit(0);
