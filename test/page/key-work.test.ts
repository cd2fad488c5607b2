/** A key's tasks, stream, entries and labels in a real browser. */

import { EventEmitter, once } from 'node:events';
import { defineHandler } from '../../core/hooks/index.ts';
import { assert } from '../support/suite.ts';
import { assertAccessible, browserSuite, type Served, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/key-work');
const model = new EventEmitter();
const HOUR_MS = 3_600_000;

const chat = defineHandler({
  name: 'chat',
  state: true,
  tasks: true,
  entries: true,
  labels: true,
  create: () => ({
    handle: () => ({
      labels: { status: 'answering' },
      tasks: {
        answer: { timeoutMs: HOUR_MS, retry: { attempts: 2, delayMs: 1 } },
        title: { retry: { attempts: 2, delayMs: HOUR_MS, maxDelayMs: HOUR_MS } },
      },
    }),
    async runTask({ name }, { attempt, signal, write, checkpoint }) {
      if (name === 'title') throw new Error('the model is busy');
      if (attempt === 1) {
        write('<b>Tea</b> ');
        await checkpoint(1);
      }
      write(attempt === 1 ? 'is cold' : 'is hot');
      const onToken = (token: string) => void write(token);
      await once(model.on('token', onToken), 'end', { signal }).finally(() => model.off('token', onToken));
    },
    onTask: ({ name, error }) => ({ entries: { [name]: error?.code ?? 'done' }, labels: { status: 'stopped' } }),
  }),
});

let looking: Looking;
let served: Served;

t.before(async () => {
  const pipelines = [{ name: 'chats', topic: 'chats', handler: chat }];
  served = await servePage({ propagator: 'log', timeline: { keepMs: HOUR_MS }, pipelines });
  looking = await Looking.begin();
});

t.after(async () => {
  await looking.end();
  await served.runtime.close();
});

t('you follow a task through a retry and a reconnect, and abort it and a waiting one', async () => {
  await served.runtime.request('chats', { type: 'asked', partitionkey: 'ada' });
  const page = await looking.at(`${served.address}#/key?key=ada`);
  const tasks = page.getByRole('region', { name: 'Tasks in chats' });
  const task = (hasText: string) => tasks.getByRole('listitem').filter({ hasText });
  const stream = page.getByRole('region', { name: 'Stream in chats' });
  await task('answer').getByText('Running').waitFor();
  await task('title').getByText('the model is busy').waitFor();
  await stream.getByText('<b>Tea</b> is cold', { exact: true }).waitFor();
  model.emit('error', new Error('the model hung up'));
  await stream.getByText('<b>Tea</b> is hot', { exact: true }).waitFor();
  await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");
  model.emit('token', '!');
  await stream.getByText('<b>Tea</b> is hot!', { exact: true }).waitFor();
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await assertAccessible(page);
  }
  for (const name of ['title', 'answer']) {
    await task(name).getByRole('button', { name: 'Abort' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Abort' }).click();
    await task(name).waitFor({ state: 'detached' });
  }
  await stream.getByText('Cancelled').waitFor();
  await page.getByRole('list', { name: 'Labels in chats' }).getByText('status stopped').waitFor();
  const ended = page.locator('.entry', { hasText: 'Task title ended' });
  await ended.filter({ hasText: /entry title"cancelled".*Label status is stopped/ }).waitFor();
  await page.context().close();
});

t('entries are paged, reversed and filtered, and one opens in full', async () => {
  const entries = Object.fromEntries(
    Array.from({ length: 25 }, (_, at) => [`note/${10 + at}`, `${'long '.repeat(300)}end ${at}`]),
  );
  await served.runtime.setState('chats', 'bob', { entries });
  const page = await looking.at(`${served.address}#/key?key=bob`, { viewport: { width: 380, height: 800 } });
  const button = (name: string) => page.getByRole('button', { name });
  await button('Next').click();
  await button('note/20').waitFor();
  await button('Previous').click();
  await button('note/10').waitFor();
  await assertAccessible(page);
  assert.is(await page.evaluate('document.documentElement.scrollWidth'), 380);
  await page.getByRole('combobox', { name: 'Order' }).selectOption('Last to first');
  await button('note/34').waitFor();
  await page.getByLabel('Name starts with').fill('note/1');
  await button('note/12').click();
  await page.getByRole('dialog').getByText('long end 2"').waitFor();
  await page.keyboard.press('Escape');
  await served.runtime.setState('chats', 'bob', { entries: null });
  await page.getByText('All entries deleted').waitFor();
  await page.context().close();
});

t('an edited state keeps the digits of a 64-bit number', async () => {
  await served.runtime.setState('chats', 'eve', { state: 1 });
  const page = await looking.at(`${served.address}#/key?key=eve`);
  await page.getByRole('button', { name: 'Edit state' }).click();
  await page.getByLabel('State, as JSON').fill('{ "id": 9007199254740993123 }');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  assert.equal(await served.runtime.stateOf('chats', 'eve'), { id: '9007199254740993123' });
});

t.run();
