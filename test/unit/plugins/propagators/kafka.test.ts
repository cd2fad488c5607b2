/** What the `kafka` propagator does without a broker; test/interop has the rest. */

import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RecordsBatch } from '@platformatic/kafka';
import kafka from '../../../../plugins/propagators/kafka/index.ts';
import { saslOptions, tlsOptions } from '../../../../plugins/propagators/kafka/options.ts';
import { readCommitted } from '../../../../plugins/propagators/kafka/reading.ts';
import { makeAuthority } from '../../../support/certificates.ts';
import { KAFKA_CLIENT } from '../../../support/packages.ts';
import { makeBench, makePropagator } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const propagator = suite('plugins/kafka');

const TRANSACTIONAL = 16;
const CONTROL = 48;

/** Batches with two records each, from offset 0: of which producer, and with which attributes. */
function batches(...written: readonly (readonly [producerId: number, attributes: number])[]): RecordsBatch[] {
  return written.map(([producerId, attributes], index) => {
    const batch = { firstOffset: BigInt(2 * index), lastOffsetDelta: 1, producerId: BigInt(producerId), attributes };
    return { ...batch, records: [{}, {}] } as RecordsBatch;
  });
}

function committedIn(records: RecordsBatch[], aborted: readonly (readonly [producerId: number, first: number])[]) {
  const abortedTransactions = aborted.map(([producerId, first]) => {
    return { producerId: BigInt(producerId), firstOffset: BigInt(first) };
  });
  const read = readCommitted({ partitionIndex: 0, records, abortedTransactions }, 0);
  const committed = read.batches.filter(({ isAborted }) => !isAborted).map(({ batch }) => Number(batch.firstOffset));
  return { committed, next: read.next };
}

propagator('events of aborted transactions are left out, up to the marker that ends them', () => {
  const records = batches([1, TRANSACTIONAL], [2, TRANSACTIONAL], [1, CONTROL], [1, TRANSACTIONAL], [3, 0]);
  assert.equal(committedIn(records, [[1, 0]]), { committed: [2, 6, 8], next: 10 });
});

propagator('a transaction is aborted although its marker is not read yet, and a producer may abort twice', () => {
  const records = batches([1, TRANSACTIONAL], [1, CONTROL], [1, TRANSACTIONAL], [2, TRANSACTIONAL]);
  const aborted = [
    [1, 4],
    [1, 0],
  ] as const;
  assert.equal(committedIn(records, aborted), { committed: [6], next: 8 });
});

propagator('an abort marker without events changes nothing', () => {
  assert.equal(committedIn(batches([7, CONTROL], [1, TRANSACTIONAL]), []), { committed: [2], next: 4 });
});

propagator('options are refused by name, and never with a password', async () => {
  const sasl = { username: 'ada', password: 7, mechanism: 'GUESS' };
  const failure = await makePropagator(kafka, { brokers: [], sasl }, makeBench()).catch(String);
  assert.match(String(failure), /options\.brokers/);
  assert.match(String(failure), /options\.sasl\.mechanism/);
});

propagator('certificates and passwords are read as they were saved, and unusable files are named', () => {
  const directory = makeTemporaryDirectory('kafka-files');
  const put = (name: string, content: string | Uint8Array) => writeFileSync(join(directory.path, name), content);
  const { cert } = makeAuthority();
  const tls = { ca: 'ca', cert: null, key: null };
  const sasl = {
    mechanism: 'PLAIN',
    username: 'ada',
    password: null,
    passwordFile: 'password',
    tokenFile: null,
  } as const;
  for (const saved of [cert, cert.replace(/^/gm, '  '), Buffer.from(`\ufeff${cert}`, 'utf16le')]) {
    put('ca', saved);
    assert.is(tlsOptions(tls, directory.path).ca, cert);
  }
  put('ca', new X509Certificate(cert).raw);
  assert.throws(() => tlsOptions(tls, directory.path), /tls\.ca: expected a file in PEM, found another kind: ca/);
  for (const saved of ['größe \r\n', Buffer.from('\ufeffgröße\r\n', 'utf16le')]) {
    put('password', saved);
    const { password } = saslOptions(sasl, directory.path);
    assert.is(typeof password === 'function' && password(), 'größe');
  }
  put('password', Buffer.from('größe', 'latin1'));
  assert.throws(() => saslOptions(sasl, directory.path), /password: expected text in UTF-8/);
  put('password', '\n');
  assert.throws(() => saslOptions(sasl, directory.path), /expected a password, found an empty file/);
  directory.remove();
});

propagator('without its client, the error says what to install', () => {
  // In a process of its own, because an earlier test file in this one may have loaded the client.
  const hook = `export const resolve = (name, context, next) => {
    if (name !== '@platformatic/kafka') return next(name, context);
    throw Object.assign(new Error('Cannot find package ' + name), { code: 'ERR_MODULE_NOT_FOUND' });
  }`;
  const load = (path: string): string => `await import(${JSON.stringify(new URL(path, import.meta.url))})`;
  const program = `(await import('node:module')).register(${JSON.stringify(`data:text/javascript,${hook}`)});
    const { default: kafka } = ${load('../../../../plugins/propagators/kafka/index.js')};
    const { makeBench, makePropagator } = ${load('../../../support/plugin-bench.js')};
    const bench = makeBench();
    const context = { ...bench.context, brokerGroups: () => Promise.reject(new Error('not reached')) };
    await makePropagator(kafka, { brokers: 'localhost:1' }, { ...bench, context });`;
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program], { encoding: 'utf8' });
  assert.match(stderr, `needs the package @platformatic/kafka: npm install ${KAFKA_CLIENT}`);
});

propagator.run();
