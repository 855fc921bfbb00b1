// Bull: removeJobs, a script that scans the keyspace, removes the waiting and delayed jobs whose ids match, and no others.
import assert from 'node:assert/strict';
import Queue from 'bull';

const fail = e => { console.log(e.message ?? e); process.exit(1); };
const nodes = process.argv.slice(2);
const [producer, cleaner, observer] = [0, 1, 2].map(i => new Queue('reports', `redis://${nodes[i % nodes.length]}`).on('error', fail));
const ids = tenant => Array.from({ length: 150 }, (_, i) => `${tenant}-${i}`);

for (const tenant of ['closed', 'open']) {
  await producer.addBulk(ids(tenant).map((jobId, i) => ({ data: {}, opts: { jobId, delay: i % 3 ? 0 : 600000 } })));
}
await cleaner.removeJobs('closed-*');
const left = await observer.getJobs(['waiting', 'delayed']);
assert.deepEqual(left.map(job => job.id).sort(), ids('open').sort());
assert.equal(await observer.getJob('closed-7'), null);
console.log(`${left.length} of 300 jobs left`);
process.exit(0);
