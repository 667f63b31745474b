// A counter over gRPC: node grpc_client.js HOST:PORT ..., the nodes' internal ports.
// npm install @grpc/grpc-js @grpc/proto-loader
const grpc = require('@grpc/grpc-js');
const path = require('path');
const loader = require('@grpc/proto-loader');

const proto = path.join(__dirname, '../proto/seshat/v1/key_value.proto');
const { KeyValue } = grpc.loadPackageDefinition(loader.loadSync(proto, { longs: String })).seshat.v1;

// Calls any node, and another one where that has certainly changed nothing.
class Nodes {
  constructor(addresses) {
    // By default gRPC receives at most 4 MiB, but a value may be larger.
    const options = { 'grpc.max_receive_message_length': -1 };
    this.clients = addresses.map(
      (address) => new KeyValue(address, grpc.credentials.createInsecure(), options));
  }

  async call(method, request, seconds = 30) {
    for (let attempt = 1; ; ++attempt) {
      try {
        const deadline = Date.now() + seconds * 1000;
        return await new Promise((resolve, reject) => this.clients[0][method](
          request, { deadline }, (error, response) => (error ? reject(error) : resolve(response))));
      } catch (error) {
        this.clients.push(this.clients.shift());
        const isKnown = method === 'get' || error.metadata?.get('seshat-outcome')[0] === 'not-applied';
        if (!isKnown || attempt >= this.clients.length * 3) throw error;
      }
    }
  }

  close() {
    for (const client of this.clients) client.close();
  }
}

// Adds one to a number, whoever else does the same. Gives the new number.
async function increment(nodes, key) {
  for (;;) {
    const { entry } = await nodes.call('get', { key });
    const number = Number(entry?.value.toString() ?? 0) + 1;
    const change = { key, revision: entry?.revision ?? 0, value: Buffer.from(String(number)) };
    if ((await nodes.call('compareAndSet', change)).succeeded) return number;
  }
}

module.exports = { Nodes, increment };

if (require.main === module) {
  const nodes = new Nodes(process.argv.length > 2 ? process.argv.slice(2) : ['127.0.0.1:7379']);
  increment(nodes, Buffer.from('visits'))
    .then((number) => console.log(`visits: ${number}`))
    .finally(() => nodes.close());
}
