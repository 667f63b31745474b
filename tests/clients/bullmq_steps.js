// A BullMQ queue and its worker for the chaos test:
//   node bullmq_steps.js HOST PORT DATABASE QUEUE [CA CERT KEY]
// Each input line is the number of a job to run, or "counts". Each answer is a line of JSON with
// a "result" or an "error". The program ends with its input.
'use strict';
const fs = require('node:fs');
const readline = require('node:readline');
const {Queue, Worker} = require('bullmq');

const POLL_MS = 500;  // for a job whose completion event was lost with a connection
const TIMEOUT_MS = 30000;

const [host, port, db, name, ...tlsFiles] = process.argv.slice(2);
const connection = {host, port: Number(port), db: Number(db), retryStrategy: () => 200};
if (tlsFiles.length) {
  const [ca, cert, key] = tlsFiles.map((file) => fs.readFileSync(file));
  connection.tls = {ca, cert, key};
}
const queue = new Queue(name, {connection});
// With the default timeouts, a job that a fault interrupts would wait for a minute.
const worker = new Worker(name, async (job) => 2 * job.data, {
  connection, lockDuration: 5000, stalledInterval: 2000, maxStalledCount: 1000, runRetryDelay: 200,
});

let wake = () => {};
let backgroundError = null;
worker.on('completed', () => wake());
for (const emitter of [queue, worker]) {
  emitter.on('error', (error) => {
    backgroundError = error;
    wake();
  });
}

function nextEvent() {
  return new Promise((resolve) => {
    wake = resolve;
    setTimeout(resolve, POLL_MS);
  });
}

// Safe to repeat: BullMQ ignores a job whose id exists.
async function runJob(number) {
  const jobId = `job-${number}`;
  let event = nextEvent();
  await queue.add('double', number, {jobId, attempts: 1000});
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline;) {
    await event;
    event = nextEvent();
    if (backgroundError) throw backgroundError;
    const job = await queue.getJob(jobId);
    if (!job) return 'lost';
    if (job.finishedOn) return job.returnvalue;
  }
  throw new Error(`${jobId} is still ${await queue.getJobState(jobId)}`);
}

readline.createInterface({input: process.stdin}).on('line', async (line) => {
  try {
    const result = await (line === 'counts' ? queue.getJobCounts() : runJob(Number(line)));
    console.log(JSON.stringify({result}));
  } catch (error) {
    backgroundError = null;
    console.log(JSON.stringify({error: error.message || String(error)}));
  }
}).on('close', () => process.exit());
