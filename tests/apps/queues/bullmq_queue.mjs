// A BullMQ producer or worker; see tests/apps/kill.py.
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Queue, Worker } from 'bullmq';

const [host, port] = process.env.NODE.split(':');
const connection = { host, port: Number(port) };
const report = error => console.error(error.message);

if (process.argv[2] === 'work') {
  const options = { connection, lockDuration: 4000, stalledInterval: 1000, maxStalledCount: 10 };
  new Worker('jobs', async job => appendFileSync(process.env.TALLY, `${job.name}\n`), options).on('error', report);
} else {
  const queue = new Queue('jobs', { connection }).on('error', report);
  for await (const id of createInterface({ input: process.stdin })) {
    await queue.add(id, {});
    console.log(id);
  }
}
