// BullMQ: getWorkers, which reads CLIENT LIST, shows the workers of all nodes through any node, and drops one that has closed.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const fail = e => { console.log(e.message ?? e); process.exit(1); };
const nodes = process.argv.slice(2).map(a => ({ host: a.split(':')[0], port: +a.split(':')[1] }));
const on = i => ({ connection: nodes[i % nodes.length] });
const names = ['east', 'north', 'west'];
const queues = names.map((_, i) => new Queue('video', on(i)).on('error', fail));
const workers = names.map((name, i) => new Worker('video', async () => {}, { ...on(i), name }).on('error', fail));

// A worker names its connection, and closes it, in the background.
async function expectWorkers(queue, expected) {
  const listed = async () => (await queue.getWorkers()).map(client => client.rawname.split(':').at(-1)).sort();
  for (let tries = 0; tries < 300 && (await listed()).length !== expected.length; tries++) await sleep(100);
  assert.deepEqual(await listed(), expected);
}

for (const queue of queues) await expectWorkers(queue, names);
await workers[2].close();
await expectWorkers(queues[0], ['east', 'north']);
console.log(`${names.length} workers listed through each node`);
process.exit(0);
