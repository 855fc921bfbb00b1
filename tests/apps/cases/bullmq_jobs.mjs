// BullMQ: four workers execute each job once. Also covers delayed, retried, prioritized and duplicate jobs, flows and events.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq';

const fail = e => { console.log(e.message ?? e); process.exit(1); };
const nodes = process.argv.slice(2).map(a => ({ host: a.split(':')[0], port: +a.split(':')[1] }));
const on = i => ({ connection: nodes[i % nodes.length] });
const jobs = Number(process.env.JOBS), seen = [], queueName = process.env.QUEUE ?? 'mail';
const queue = new Queue(queueName, on(0)).on('error', fail), events = new QueueEvents(queueName, on(1)).on('error', fail);
const workers = [0, 1, 2, 3].map(i => new Worker(queueName, async job => {
  seen.push(job.name);
  if (job.name === 'flaky' && job.attemptsMade < 2) throw new Error('not yet');
  if (job.name === 'parent') return Object.values(await job.getChildrenValues()).sort();
  return job.name === 'late' ? Date.now() : job.name;
}, on(i)).on('error', fail));
await Promise.all([queue, events, ...workers].map(x => x.waitUntilReady()));

const names = Array.from({ length: jobs }, (_, i) => `job${i}`), start = Date.now();
for (const name of names) await queue.add(name, {});
while (seen.length < jobs) await sleep(5);
const sent = Date.now();
console.log(`${(1000 * jobs / (sent - start)).toFixed(0)} jobs/s`);

const late = await queue.add('late', {}, { delay: 1000, jobId: 'only-one' });
await queue.add('late', {}, { delay: 1000, jobId: 'only-one' });
const flaky = await queue.add('flaky', {}, { attempts: 3, backoff: 200 });
await queue.addBulk([1, 2, 3].map(priority => ({ name: 'urgent', data: {}, opts: { priority } })));
const flow = await new FlowProducer(on(2)).add({ name: 'parent', queueName,
  children: ['a', 'b'].map(name => ({ name, queueName })) });
assert.deepEqual(await flow.job.waitUntilFinished(events), ['a', 'b']);
assert.equal(await flaky.waitUntilFinished(events), 'flaky');
assert.ok(await late.waitUntilFinished(events) >= sent + 1000, 'the delayed job ran early');
await Promise.all(workers.map(w => w.close()));
const rest = 'late flaky flaky flaky urgent urgent urgent parent a b'.split(' ');
assert.deepEqual(seen.sort(), [...names, ...rest].sort(), 'a job was lost or repeated');
assert.deepEqual(await queue.getJobCounts('completed', 'failed', 'active', 'delayed'), { completed: jobs + 8, failed: 0, active: 0, delayed: 0 });
process.exit(0);
