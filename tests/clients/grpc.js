// Increments `javascript` over gRPC until its input is closed: node grpc.js HOST:PORT ...
// Prints how often that succeeded, and how often nobody knows.
const { Nodes, increment } = require('../../examples/grpc_client.js');

async function main() {
  const nodes = new Nodes(process.argv.slice(2));
  let isOver = false;
  process.stdin.on('end', () => { isOver = true; }).resume();
  let done = 0;
  let unknown = 0;
  while (!isOver) {
    try {
      await increment(nodes, Buffer.from('javascript'));
      ++done;
    } catch {
      ++unknown;
    }
  }
  nodes.close();
  console.log(`${done} ${unknown}`);
}

main();
