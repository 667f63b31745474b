// Checks the commands that valkey-glide and ioredis send to every master of a cluster that has the
// keys key:0 to key:99: all_masters.js MASTER_COUNT PORT
'use strict';
const assert = require('node:assert');
const {once} = require('node:events');
const {ClusterScanCursor, GlideClusterClient} = require('@valkey/valkey-glide');
const Redis = require('ioredis');

const [masterCount, port] = process.argv.slice(2).map(Number);
const nodes = [{host: '127.0.0.1', port}];
const KEYS = Array.from({length: 100}, (_, i) => `key:${i}`).sort();
const LIBRARY = "#!lua name=js\nredis.register_function('seven', function() return 7 end)";

async function checkGlide() {
  const options = {
    addresses: nodes, requestTimeout: 30000, advancedConfiguration: {connectionTimeout: 10000},
  };
  const client = await GlideClusterClient.createClient(options);
  assert.strictEqual(Object.keys(await client.info()).length, masterCount);
  assert.strictEqual(await client.dbsize(), KEYS.length);
  assert.deepStrictEqual((await client.customCommand(['KEYS', '*'])).sort(), KEYS);
  assert.ok(KEYS.includes(await client.randomKey()));
  const scanned = [];
  for (let cursor = new ClusterScanCursor(), page; !cursor.isFinished(); scanned.push(...page)) {
    [cursor, page] = await client.scan(cursor);
  }
  assert.deepStrictEqual(scanned.sort(), KEYS);

  assert.strictEqual(await client.functionLoad(LIBRARY), 'js');
  assert.strictEqual(await client.fcall('seven', ['key:1'], []), 7);
  assert.strictEqual(await client.functionDelete('js'), 'OK');
  await assert.rejects(client.fcall('seven', ['key:1'], []), /Function not found/);

  const subscriber = new Redis(nodes[0]);
  await subscriber.subscribe('js');
  assert.deepStrictEqual(await client.pubsubNumSub(['js']), [{channel: 'js', numSub: 1}]);
}

async function checkIoredis() {
  const client = new Redis.Cluster(nodes);
  await once(client, 'ready');
  const onAll = (...command) =>
    Promise.all(client.nodes('master').map((master) => master.call(...command)));
  assert.deepStrictEqual((await onAll('KEYS', '*')).flat().sort(), KEYS);
  assert.deepStrictEqual(await onAll('FUNCTION', 'LOAD', LIBRARY), Array(masterCount).fill('js'));
  assert.deepStrictEqual(await onAll('FUNCTION', 'DELETE', 'js'), Array(masterCount).fill('OK'));
  assert.deepStrictEqual(await onAll('FLUSHALL'), Array(masterCount).fill('OK'));
}

checkGlide().then(checkIoredis).then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
