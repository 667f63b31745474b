// A client that goes on when the node it speaks to dies, and counts each write once.
//
//     const client = new Seshat([{host: '10.0.0.1', port: 6379}, {host: '10.0.0.2', port: 6379}]);
//     await client.write('INCR', 'visits');
//     await client.read('GET', 'visits');
//
// A write that got no reply is sent again, to another node, with the same number: if it has been
// applied already, its first reply comes back. Writes go one after the other. Needs ioredis 6.
'use strict';
const {setTimeout: sleep} = require('node:timers/promises');
const Redis = require('ioredis');

// The cluster's own errors; others are about the command.
const TRY_AGAIN = /CLUSTERDOWN|LOADING|TRYAGAIN|UNKNOWN outcome/;

class Seshat {
  constructor(nodes, {patienceMs = 30000, ...options} = {}) {
    this.nodes = nodes.map((node) => new Redis({
      ...node, connectTimeout: 1000, commandTimeout: 10000, maxRetriesPerRequest: 0,
      autoResendUnfulfilledCommands: false, lazyConnect: true, ...options}));
    this.nodes.forEach((node) => node.on('error', () => {}));  // each call says it, too
    this.patienceMs = patienceMs;
    this.number = 0;
    this.last = Promise.resolve();
  }

  read(...command) {
    return this.onSomeNode((node) => node.call(...command));
  }

  write(...command) {
    const reply = this.last.then(() => this.writeNext(command));
    this.last = reply.catch(() => {});
    return reply;
  }

  async writeNext(command) {
    this.id ??= await this.read('CLIENT', 'IDEMPOTENCY', 'BEGIN');
    const number = ++this.number;
    return this.onSomeNode(async (node) => {
      const pipeline = [['client', 'idempotency', this.id, number], ['call', ...command]];
      const replies = await node.pipeline(pipeline).exec();  // both over one connection
      for (const [error] of replies) if (error) throw error;
      return replies[1][1];
    });
  }

  async onSomeNode(send) {
    const giveUpAt = Date.now() + this.patienceMs;
    for (;;) {
      try {
        return await send(this.nodes[0]);
      } catch (error) {
        const isFinal = error.name === 'ReplyError' && !TRY_AGAIN.test(error.message);
        if (isFinal || Date.now() > giveUpAt) throw error;
      }
      this.nodes.push(this.nodes.shift());
      await sleep(50);
    }
  }

  close() {
    this.nodes.forEach((node) => node.disconnect());
  }
}

module.exports = {Seshat};
