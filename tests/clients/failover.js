// Writes numbered keys until the input is closed, and prints the number of each acknowledged one:
// failover.js CLIENT MODE PASSWORD HOST:PORT...
// The clients have the settings that docs/clients.md gives.
'use strict';
const {setTimeout: pause} = require('node:timers/promises');

const [name, mode, passwordText, ...addresses] = process.argv.slice(2);
const password = passwordText || undefined;
const nodes = addresses.map((address) => {
  const [host, port] = address.split(':');
  return {host, port: Number(port)};
});

function ioredis() {
  const Redis = require('ioredis');
  const connect = {
    standalone: () => new Redis({...nodes[0], password}),
    sentinel: () => new Redis({
      sentinels: nodes, name: 'mymaster', password, sentinelPassword: password,
      sentinelCommandTimeout: 1000,
    }),
    cluster: () => new Redis.Cluster(nodes, {redisOptions: {password}}),
  };
  return connect[mode]().on('error', () => {});
}

async function nodeRedis() {
  const {createClient, createCluster, createSentinel} = require('redis');
  const create = {
    standalone: () => createClient({socket: nodes[0], password}),
    sentinel: () => createSentinel({
      name: 'mymaster', sentinelRootNodes: nodes,
      nodeClientOptions: {password}, sentinelClientOptions: {password},
    }),
    cluster: () => createCluster({rootNodes: nodes.map((socket) => ({socket})), defaults: {password}}),
  };
  const client = create[mode]().on('error', () => {});
  await client.connect();
  return client;
}

function glide() {
  const {GlideClient, GlideClusterClient} = require('@valkey/valkey-glide');
  return (mode === 'cluster' ? GlideClusterClient : GlideClient).createClient({
    addresses: nodes, credentials: password && {password}, requestTimeout: 10000,
    advancedConfiguration: {connectionTimeout: 10000},
  });
}

async function main() {
  const client = await {ioredis, 'node-redis': nodeRedis, glide}[name]();
  // The timeout ends a client that would retry forever after its test was killed.
  process.stdin.on('end', () => setTimeout(() => process.exit(1), 60000)).resume();
  for (let number = 0; !process.stdin.readableEnded; ++number) {
    try {
      await client.set(`${name}:${number}`, 'v');
      console.log(`ok ${number}`);
    } catch (error) {
      console.log(`error ${error.message}`);
    }
    await pause(10);
  }
  process.exit(0);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
