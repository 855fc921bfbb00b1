// redlock: 6 clients take one lock 40 times each; never two holders, the counter is exact; extending and expiry.
// The nodes are one store, so each client is given one of them, not all as independent masters.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import Redis from 'ioredis';
import Redlock from 'redlock';

const fail = e => { console.log(e.message ?? e); process.exit(1); };
const nodes = process.argv.slice(2);
const clients = [0, 1, 2, 3, 4, 5].map(i => new Redis(`redis://${nodes[i % nodes.length]}`));
const locker = (r, retryCount) => new Redlock([r], { retryCount, retryDelay: 5, retryJitter: 3 }).on('clientError', fail);

let holders = 0;
const start = Date.now();
await Promise.all(clients.map(async r => {
  const redlock = locker(r, 4000);
  for (let i = 0; i < 40; i++) {
    const lock = await redlock.lock('locks:counter', 10000);
    assert.equal(++holders, 1, 'two holders');
    await r.set('counter', +await r.get('counter') + 1);
    holders--;
    await lock.unlock();
  }
}));
const rate = 240000 / (Date.now() - start);
assert.equal(await clients[0].get('counter'), '240');

const first = await (await locker(clients[0], 0).lock('locks:short', 1000)).extend(2000);
await sleep(1200);
await assert.rejects(locker(clients[1], 0).lock('locks:short', 10000), 'the lock was taken although its lease was extended');
await locker(clients[1], 1000).lock('locks:short', 10000);
await assert.rejects(first.unlock(), 'a client released a lock that it does not hold');
console.log(`${rate.toFixed(0)} locks/s`);
process.exit(0);
