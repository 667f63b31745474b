// Prints how many jobs a second BullMQ adds and completes in several queues, each with a hash tag:
// tagged_queues.js HOST:PORT[,...] QUEUES SECONDS
'use strict';
const {setTimeout: sleep} = require('node:timers/promises');
const {Queue, Worker} = require('bullmq');

const CONCURRENCY = 20;  // of each producer, and of each worker
const WARM_UP_MS = 2000;
const [addresses, queueCount, seconds] = [
  process.argv[2].split(','), Number(process.argv[3]), Number(process.argv[4])];

let completed = 0;

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function run(index) {
  const [host, port] = addresses[index % addresses.length].split(':');
  const options = {connection: {host, port: Number(port)}, prefix: `{queue${index}}`};
  const queue = new Queue('jobs', options);
  const worker = new Worker('jobs', async () => {}, {...options, concurrency: CONCURRENCY});
  // Each completed job is replaced, so that the producer cannot crowd out the worker.
  const add = () => queue.add('job', 0, {removeOnComplete: true}).catch(fail);
  worker.on('error', fail).on('completed', () => {
    ++completed;
    add();
  });
  await Promise.all(Array.from({length: 2 * CONCURRENCY}, add));
}

async function main() {
  await Promise.all(Array.from({length: queueCount}, (_, index) => run(index)));
  await sleep(WARM_UP_MS);
  completed = 0;
  await sleep(seconds * 1000);
  console.log(completed / seconds);
  process.exit(0);
}

main().catch(fail);
