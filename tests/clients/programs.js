// Real programs from npm, all through one node, while another one dies: node programs.js PORT
// Each goes on until the input is closed, then says what it expects.
'use strict';
const assert = require('node:assert');
const http = require('node:http');
const {setTimeout: sleep} = require('node:timers/promises');
const Redis = require('ioredis');

const port = Number(process.argv[2]);
const connection = {host: '127.0.0.1', port};
let isOver = false;
process.stdin.on('end', () => { isOver = true; }).resume();
const WAIT_MS = 60000;  // for what takes moments on an idle machine

async function repeat(step) {
  let rounds = 0;
  for (; !isOver; rounds++) {
    await step(rounds);
    await sleep(10);
  }
  return rounds;
}

async function waitUntil(holds) {
  const limit = Date.now() + WAIT_MS;
  while (!(await holds())) {
    assert.ok(Date.now() < limit, `never came: ${holds}`);
    await sleep(20);
  }
}

async function listen(handler) {
  const server = http.createServer(handler);
  await new Promise((done) => server.listen(0, '127.0.0.1', done));
  return {server, url: `http://127.0.0.1:${server.address().port}/`};
}

const programs = {
  async 'job queue: bullmq'() {
    const {Queue, Worker} = require('bullmq');
    const queue = new Queue('jobs', {connection});
    const done = new Set();
    const worker = new Worker('jobs', async (job) => done.add(job.data), {connection});
    worker.on('error', () => {});  // it tries again
    const count = await repeat((i) => queue.add('job', i, {delay: i % 3 === 0 ? 100 : 0}));
    await waitUntil(async () => (await queue.getJobCounts('completed')).completed === count);
    assert.strictEqual(done.size, count);
  },

  async 'job queue: bee-queue'() {
    const queue = new (require('bee-queue'))('bees', {redis: connection});
    const done = new Set();
    queue.on('error', () => {});
    queue.process(async (job) => done.add(job.data.i));
    const count = await repeat((i) => queue.createJob({i}).retries(2).save());
    await waitUntil(() => done.size === count);
  },

  async 'sessions: express with connect-redis'() {
    const session = require('express-session');
    // The package's name resolves only for `import`, which ignores NODE_PATH.
    const {RedisStore} = require(`${process.env.NODE_PATH}/connect-redis/dist/connect-redis.js`);
    const app = require('express')();
    const client = require('redis').createClient({socket: connection});
    const store = new RedisStore({client: await client.connect()});
    app.use(session({store, secret: 's', resave: false, saveUninitialized: false}));
    app.get('/', (request, response) => {
      request.session.visits = (request.session.visits || 0) + 1;
      response.send(String(request.session.visits));
    });
    const {url} = await listen(app);
    let cookie = '';
    await repeat(async (i) => {
      const answer = await fetch(url, {headers: {cookie}});
      assert.strictEqual(await answer.text(), String(i + 1));
      cookie = (answer.headers.get('set-cookie') || cookie).split(';')[0];
    });
  },

  async 'rate limits: rate-limiter-flexible'() {
    const {RateLimiterRedis} = require('rate-limiter-flexible');
    const storeClient = new Redis(connection);
    const limiter = new RateLimiterRedis({storeClient, points: 50, duration: 3600});
    let passed = 0;
    const tries = await repeat(() => limiter.consume('me').then(() => passed++, (refusal) => {
      if (refusal instanceof Error) throw refusal;
    }));
    assert.strictEqual(passed, Math.min(tries, 50));
  },

  async 'locks: redlock'() {
    const Redlock = require('redlock');
    const locks = new Redlock([new Redis(connection)], {retryCount: 2000, retryDelay: 20});
    let inside = 0;
    await Promise.all([1, 2, 3].map(() => repeat(async () => {
      const lock = await locks.lock('lock', WAIT_MS);
      assert.strictEqual(++inside, 1);
      await sleep(2);
      --inside;
      await lock.unlock();
    })));
  },

  async 'messages: socket.io with its adapter'() {
    const {Server} = require('socket.io');
    const {createAdapter} = require('@socket.io/redis-adapter');
    const nodes = [];
    for (let i = 0; i < 2; i++) {
      const {server, url} = await listen();
      const adapter = createAdapter(new Redis(connection), new Redis(connection));
      nodes.push({io: new Server(server, {adapter}), url});
    }
    const client = require('socket.io-client').io(nodes[1].url);
    let heard = 0;
    client.on('news', () => heard++);
    await new Promise((done) => client.on('connect', done));
    await repeat(() => nodes[0].io.emit('news', 'x'));
    await waitUntil(() => {
      nodes[0].io.emit('news', 'x');
      return heard > 50;
    });
  },
};

async function main() {
  const results = await Promise.allSettled(Object.values(programs).map((run) => run()));
  Object.keys(programs).forEach((name, i) => console.log(name, results[i].reason || 'ok'));
  process.exit(results.every((result) => result.status === 'fulfilled') ? 0 : 1);
}

main();
