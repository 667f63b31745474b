// node-redis's JSON interface, once for each line of input:
// node json_documents.js RESP_VERSION PORT KEY
'use strict';
const assert = require('node:assert');
const readline = require('node:readline');
const {createClient} = require('redis');

const [version, port, key] = process.argv.slice(2);
const same = assert.deepStrictEqual;

async function exercise(json, doc) {
  same(await json.set(doc, '$', {n: 1, text: 'é', list: [1], inner: {on: true}}), 'OK');
  same(await json.set(doc, '$.n', 5, {NX: true}), null);
  same(await json.numIncrBy(doc, '$.n', 2), [3]);
  same(await json.numMultBy(doc, '$.n', 1.5), [4.5]);
  same(await json.arrAppend(doc, '$.list', 2, {a: null}), [3]);
  same(await json.arrInsert(doc, '$.list', 0, 'first'), [4]);
  same(await json.arrIndex(doc, '$.list', 2), [2]);
  same(await json.arrPop(doc, {path: '$.list'}), [{a: null}]);
  same(await json.arrTrim(doc, '$.list', 1, 2), [2]);
  same(await json.get(doc, {path: '$.list[?(@ > 1)]'}), [2]);
  same(await json.merge(doc, '$', {inner: null, added: 1}), 'OK');
  same(await json.objLen(doc), 4);
  same(await json.type(doc), 'object');
  same(await json.mSet([{key: doc, path: '$.n', value: 0},
                        {key: `other:${version}`, path: '$', value: {n: 7}}]), 'OK');
  same(await json.mGet([doc, `other:${version}`, 'absent'], '$.n'), [[0], [7], null]);
  same(await json.get(doc), {n: 0, text: 'é', list: [1, 2], added: 1});
  same(await json.del(doc), 1);
}

async function main() {
  const client = createClient({
    socket: {host: '127.0.0.1', port: Number(port)}, RESP: Number(version),
  });
  await client.connect();
  for await (const line of readline.createInterface({input: process.stdin})) {
    await client.json.arrAppend(key, '$.log', line);
    await exercise(client.json, `{${key}}:${version}`);
    console.log('ok');
  }
  await client.close();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
