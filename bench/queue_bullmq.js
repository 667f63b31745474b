// Prints how many jobs a second BullMQ adds and completes, with its default key names:
// queue_bullmq.js PORT [HOST [JOBS [CONCURRENCY]]]
'use strict';
const {Queue, Worker} = require('bullmq');

const JOBS = Number(process.argv[4] ?? 1500);
const CONCURRENCY = Number(process.argv[5] ?? 20);  // of the producer, and of the worker

async function main() {
  const connection = {host: process.argv[3] ?? '127.0.0.1', port: Number(process.argv[2])};
  const queue = new Queue('jobs', {connection});
  const worker = new Worker('jobs', async () => {}, {connection, concurrency: CONCURRENCY});
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const completed = new Promise((resolve, reject) => {
    let count = 0;
    worker.on('completed', () => ++count === JOBS && resolve());
    worker.on('error', reject);
  });

  const begun = process.hrtime.bigint();
  let added = 0;
  const produce = async () => {
    while (added++ < JOBS) await queue.add('job', added);
  };
  await Promise.all([completed, ...Array.from({length: CONCURRENCY}, produce)]);
  console.log(JOBS / (Number(process.hrtime.bigint() - begun) / 1e9));
  await Promise.all([worker.close(), queue.close()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
