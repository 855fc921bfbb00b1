// rate-limiter-flexible: 6 clients, 300 requests of each of 5 users at once; exactly 100 each; a window ends; block.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import Redis from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';

const nodes = process.argv.slice(2);
const clients = [0, 1, 2, 3, 4, 5].map(i => new Redis(`redis://${nodes[i % nodes.length]}`));
const limiters = (points, duration) => clients.map(storeClient => new RateLimiterRedis({ storeClient, points, duration }));
const admits = (limiter, who) => limiter.consume(who).then(() => 1, e => { if (e instanceof Error) throw e; return 0; });

const hourly = limiters(100, 3600), start = Date.now();
for (const user of ['ann', 'bob', 'cy', 'di', 'ed']) {
  let admitted = 0;
  await Promise.all(hourly.map(async l => { for (let i = 0; i < 50; i++) if (await admits(l, user)) admitted++; }));
  assert.equal(admitted, 100, `${admitted} of ${user} were admitted`);
}
const rate = 1500000 / (Date.now() - start);
assert.equal((await hourly[1].get('ann')).consumedPoints, 300);
await hourly[0].block('mallory', 60);
assert.equal(await admits(hourly[1], 'mallory'), 0, 'admitted although blocked');

const [a, b, c] = limiters(1, 2);
assert.deepEqual([await admits(a, 'flo'), await admits(b, 'flo')], [1, 0]);
await sleep(2100);
assert.equal(await admits(c, 'flo'), 1, 'the window did not end');
console.log(`${rate.toFixed(0)} decisions/s`);
process.exit(0);
