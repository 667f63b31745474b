// ioredis against every node, plain and cluster mode, in RESP2 and RESP3:
// node ioredis_test.js PORT...
'use strict';
const Redis = require('ioredis');
const {exercise} = require('./common.js');

const ports = process.argv.slice(2).map(Number);

async function check(protocol) {
  for (const port of ports) {
    const plain = new Redis({port, host: '127.0.0.1', protocol});
    await exercise((...args) => plain.call(...args), `io${port}:${protocol}`);
    await plain.quit();
  }
  const cluster = new Redis.Cluster(ports.map((port) => ({host: '127.0.0.1', port})),
                                    {redisOptions: {protocol}});
  await exercise((name, ...args) => cluster[name.toLowerCase()](...args), `iocluster:${protocol}`);
  await cluster.quit();
}

async function main() {
  await check(2);
  await check(3);
  console.log('ioredis: ok');
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
