// node-redis against every node, plain and cluster mode, in RESP2 and RESP3:
// node node_redis_test.js PORT...
'use strict';
const {createClient, createCluster} = require('redis');
const {exercise} = require('./common.js');

const ports = process.argv.slice(2).map(Number);

async function check(RESP) {
  for (const port of ports) {
    const plain = createClient({socket: {host: '127.0.0.1', port}, RESP});
    await plain.connect();
    await exercise((...args) => plain.sendCommand(args), `nr${port}:${RESP}`);
    await plain.quit();
  }
  const cluster = createCluster({
    rootNodes: ports.map((port) => ({url: `redis://127.0.0.1:${port}`})), RESP,
  });
  await cluster.connect();
  // The first key decides the node; every key of the exercise shares a hash tag.
  await exercise((...args) => cluster.sendCommand(args[1], false, args), `nrcluster:${RESP}`);
  await cluster.quit();
}

async function main() {
  await check(2);
  await check(3);
  console.log('node-redis: ok');
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
