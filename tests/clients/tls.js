// One increment over a new TLS connection for each line of input: node tls.js CA CERT KEY
// A line is a port. The answer is the new value, or the error.
'use strict';
const fs = require('node:fs');
const readline = require('node:readline');
const Redis = require('ioredis');

async function main() {
  const [ca, cert, key] = process.argv.slice(2);
  for await (const port of readline.createInterface({input: process.stdin})) {
    const client = new Redis({
      host: '127.0.0.1', port: Number(port), retryStrategy: () => null,
      tls: {ca: fs.readFileSync(ca), cert: fs.readFileSync(cert), key: fs.readFileSync(key)},
    });
    client.on('error', () => {});  // the command reports it
    console.log(await client.incr('ioredis').catch((error) => error.message));
    client.disconnect();
  }
}

main();
