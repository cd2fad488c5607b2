/** The HTTP port of the schema registry: who may use it, its bounds, and the schemas across snapshots and restarts. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ConfigError } from '../../core/kit/errors.ts';
import { startTestEnsemble, type TestEnsemble, type TestEnsembleOptions } from '../../runtime/app/testing.ts';
import { BODY_BYTES_MAX } from '../../runtime/events/registry/registry-server.ts';
import { makeAuthority } from '../support/certificates.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/registry port');

const directory = makeTemporaryDirectory('registry-port');
const opened: TestEnsemble[] = [];
t.after.each(async () => {
  for (const one of opened.splice(0)) await one.close();
});
t.after(() => directory.remove());

async function open(options: TestEnsembleOptions = {}): Promise<TestEnsemble> {
  const ensemble = await startTestEnsemble({ replicas: 1, registry: true, ...options });
  opened.push(ensemble);
  return ensemble;
}

/** Status and JSON. With a body, it is a POST. */
async function ask(
  { registry }: TestEnsemble,
  path: string,
  body?: string | Buffer,
  options: https.RequestOptions = {},
) {
  const { request } = registry.url.startsWith('https') ? https : http;
  const sent = request(registry.url + path, { method: body === undefined ? 'GET' : 'POST', agent: false, ...options });
  const [response] = await once(sent.end(body), 'response');
  return [response.statusCode, JSON.parse(await text(response))];
}

const SCHEMA = JSON.stringify({ schema: '"string"' });

t('schemas survive a restart', async () => {
  const onDisk = { inMemory: false, dataDir: join(directory.path, 'data') };
  const first = await open(onDisk);
  assert.is((await ask(first, '/subjects/a/versions', SCHEMA))[1].id, 1);
  await first.close();
  assert.is((await ask(await open(onDisk), '/schemas/ids/1'))[1].schema, '"string"');
});

t('a restored snapshot has its schemas, at the same address', async () => {
  const ensemble = await open();
  const { url } = ensemble.registry;
  await ask(ensemble, '/subjects/a/versions', SCHEMA);
  const snapshot = await ensemble.snapshot();
  await ask(ensemble, '/subjects/b/versions', SCHEMA);
  await ensemble.restore(snapshot);
  assert.equal([ensemble.registry.url, await ask(ensemble, '/subjects')], [url, [200, ['a']]]);
});

t('a body that is too large or no JSON is refused, and so is a web page', async () => {
  const ensemble = await open();
  const path = '/subjects/a/versions';
  const keepAlive = { headers: { connection: 'keep-alive' } };
  assert.is((await ask(ensemble, path, Buffer.alloc(2 * BODY_BYTES_MAX, ' '), keepAlive))[0], 413);
  assert.match((await ask(ensemble, path, '{"schema":'))[1].message, /not valid JSON: column 11/);
  assert.is((await ask(ensemble, path, '['.repeat(100_000)))[0], 400);
  assert.is((await ask(ensemble, path, SCHEMA, { headers: { origin: 'https://example.com' } }))[0], 403);
  assert.equal(await ask(ensemble, '/subjects'), [200, []]);
  // As Windows PowerShell sends a file.
  assert.is((await ask(ensemble, path, Buffer.from(`\ufeff${SCHEMA}`, 'utf16le')))[0], 200);
});

t('unfinished bodies share a budget: the oldest lose their connections, and others are served', async () => {
  const lines: string[] = [];
  const ensemble = await open({ log: (_, line) => void lines.push(line) });
  const head = `POST /subjects/a/versions HTTP/1.1\r\nhost: x\r\ncontent-length: ${BODY_BYTES_MAX}\r\n\r\n`;
  const almost = Buffer.from(head + ' '.repeat(BODY_BYTES_MAX - 1));
  const sockets = Array.from({ length: 40 }, () => connect(Number(new URL(ensemble.registry.url).port), '127.0.0.1'));
  for (const socket of sockets)
    socket
      .on('error', () => {})
      .resume()
      .write(almost);
  await eventually(() => sockets.filter(({ closed }) => closed).length >= 8);
  assert.match(lines.join('\n'), /schema registry: closing the connection from 127.0.0.1: unfinished requests/);
  assert.is((await ask(ensemble, '/subjects/a/versions', SCHEMA))[0], 200);
  for (const socket of sockets) socket.destroy();
});

t('it has the users and the TLS settings of the Kafka port', async () => {
  const authority = makeAuthority();
  const file = (name: string, content: string): string => {
    writeFileSync(join(directory.path, name), content);
    return join(directory.path, name);
  };
  const { key, cert } = authority.issue('server');
  const ensemble = await open({
    kafkaTls: true,
    tlsKeyFile: file('key.pem', key),
    tlsCertFile: file('cert.pem', cert),
    tlsCaFile: file('ca.pem', authority.cert),
    tlsClientAuth: 'need',
    kafkaSasl: ['SCRAM-SHA-256'],
    saslUsers: { ada: 'se:cret' },
  });
  const client = { ca: authority.cert, ...authority.issue('client') };
  const statusOf = async (options: https.RequestOptions) => (await ask(ensemble, '/subjects', undefined, options))[0];
  assert.is(await statusOf({ ...client, auth: 'ada:se:cret' }), 200);
  for (const auth of [null, 'ada:wrong', 'nobody:']) assert.is(await statusOf({ ...client, auth }), 401);
  await assert.rejects(statusOf({ ca: authority.cert, auth: 'ada:se:cret' }), Error);
});

t('a port that is taken stops the start, and names the setting', async () => {
  const registryPort = Number(new URL((await open()).registry.url).port);
  assert.match((await assert.rejects(open({ registryPort }), ConfigError)).message, /registryPort/);
});

t.run();
