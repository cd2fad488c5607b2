/** The browser code of docs/requests.md, as it is printed, on a run with several steps and behind a proxy that fails. */

import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { readPage } from '../support/page-files.ts';
import { assert } from '../support/suite.ts';
import { browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/the browser code of the manual');
const CODE = readPage('docs/requests.md')
  .text.split(/^```\w*$/m)
  .find((block) => block.includes('new EventSource('));

const model = new EventEmitter();
const chat = defineWorkflow({
  name: 'chat',
  version: 1,
  retry: { delayMs: 1 },
  async run(_, { step }) {
    await step('greet', ({ write }) => write('Hello. '));
    await step('answer', async ({ write, attempt }) => {
      write(attempt === 1 ? 'Coffee' : 'Tea');
      await once(model, 'next');
      if (attempt > 1) return write(' is ready.');
      write(' is');
      await once(model, 'next');
      throw new Error('the model hung up');
    });
    await step('save', () => {});
    await step('sign', ({ write }) => write(' Ada'));
    await step('bill', () => {});
  },
});

async function followAnswer(source: 'key' | 'run'): Promise<void> {
  const { runtime } = await servePage({
    propagator: 'log',
    pipelines: [{ name: 'chat', topic: 'chat', handler: chat }],
  });
  const proxy = { isUp: true, refused: 0, losesId: false };
  const server = createServer(({ url = '', headers }, response) => {
    if (!url.startsWith('/answers'))
      return void response.setHeader('content-type', 'text/html').end(`<p id="answer"></p><script>${CODE}</script>`);
    if (!proxy.isUp) return void response.writeHead(502).end(String(++proxy.refused));
    const request = new Request(`http://127.0.0.1${url}`, {
      headers: { 'last-event-id': proxy.losesId ? 'lost' : String(headers['last-event-id'] ?? '') },
    });
    const sent =
      source === 'run'
        ? runsOf(runtime, chat).streamResponse('ada', request)
        : runtime.streamResponse('chat', 'ada', request);
    pipeline(sent.body ?? [], response.writeHead(sent.status, Object.fromEntries(sent.headers))).catch(() => {});
  });
  const [port] = await findFreePorts(1);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const looking = await Looking.begin();
  try {
    const page = await looking.at('about:blank');
    await Promise.all([page.waitForResponse(/answers/), page.goto(`http://127.0.0.1:${port}/`)]);
    const shows = (text: string) => page.getByText(text, { exact: true }).waitFor();
    const ended = runtime.request('chat', { type: 'start', partitionkey: 'ada' }, { timeoutMs: 120_000 });
    await shows('Hello. Coffee');
    // As after a restore, the server does not know the reader's last chunk, and starts over.
    proxy.losesId = true;
    await Promise.all([page.waitForResponse(/answers/), server.closeAllConnections()]);
    proxy.losesId = false;
    model.emit('next');
    await shows('Hello. Coffee is');
    model.emit('next');
    await shows('Hello. Tea');
    proxy.isUp = false;
    server.closeAllConnections();
    await eventually(() => proxy.refused >= 2);
    model.emit('next');
    await ended;
    proxy.isUp = true;
    await shows('Hello. Tea is ready. Ada');
    if (source === 'run') {
      await page.reload();
      await shows('Hello. Tea is ready. Ada');
    }
    assert.is(await page.locator('#answer').textContent(), 'Hello. Tea is ready. Ada');
  } finally {
    await looking.end();
    server.close();
    await runtime.close();
  }
}

for (const source of ['key', 'run'] as const)
  t(
    `the answer in a ${source}'s stream survives a lost position, a retry, later steps, and a proxy that responds with 502`,
    () => followAnswer(source),
  );

t.run();
