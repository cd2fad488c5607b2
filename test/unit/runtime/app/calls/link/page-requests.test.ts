/** A request of `app.page` meets an owner that leaves right after it has responded to the greeting. */

import { once } from 'node:events';
import http from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { HttpLink } from '../../../../../../runtime/app/calls/link/http-link.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('runtime/app/calls/link/page requests');
const directory = makeTemporaryDirectory('page');
t.after(() => directory.remove());

/** @returns the response or the error's code, and the bodies that any owner has read */
async function forwardIfOwnerLeaves(when: 'before the connection' | 'before the body' | 'after the body') {
  const socketPath = join(directory.path, 'owner');
  const bodies: string[] = [];
  let greetings = 0;
  const serve = async (request: http.IncomingMessage, response: http.ServerResponse) => {
    if (when === 'before the body' && greetings === 1) return void response.destroy();
    response.writeContinue();
    bodies.push(await text(request));
    if (when === 'after the body' && greetings === 1) response.destroy();
    else response.end('paused');
  };
  const server = http.createServer(serve).on('checkContinue', serve);
  const owner = { dataDir: directory.path, socketPath, restorePath() {} };
  const url = new URL('http://localhost/');
  const link = new HttpLink({ url, password: undefined, ca: undefined, connectTimeoutMs: 60_000, warn() {}, owner });
  const greet = async (): Promise<string> => {
    greetings += 1;
    if (greetings === (when === 'before the connection' ? 2 : 1)) await once(server.listen(socketPath), 'listening');
    return '{}';
  };
  link.direct = { isOpen: true, call: greet, async read() {} };
  const { signal } = new AbortController();
  const outcome = await link
    .forward({ method: 'POST', path: '/api/pipelines.pause', passed: {}, body: Buffer.from('{}'), signal })
    .then(text, (error) => error.code);
  link.close();
  await new Promise((resolve) => server.close(resolve));
  return [outcome, bodies];
}

for (const when of ['before the connection', 'before the body'] as const)
  t(`the next owner gets the request if the first one leaves ${when}`, async () => {
    assert.equal(await forwardIfOwnerLeaves(when), ['paused', ['{}']]);
  });

t('a request that an owner has read is not repeated, and its error has a code', async () => {
  assert.equal(await forwardIfOwnerLeaves('after the body'), ['CONNECTION_LOST', ['{}']]);
});

t.run();
