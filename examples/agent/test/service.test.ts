/** The service over HTTP, with the real AI SDK and the mock model. */

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { z } from 'zod';
import { gate, Service, until } from './service.ts';

const service = new Service();
const { model } = service;
before(() => service.start());
after(() => service.close());

test('the model gets the earlier turns, and a repeated question is answered once', async () => {
  await service.ask('ada', 'history', 'first');
  const answer = await service.last('ada', 'history', 'answer');
  await service.ask('ada', 'history', 'first');
  await service.ask('ada', 'history', 'second', '2');
  await service.last('ada', 'history', 'answer');
  assert.deepEqual(
    model.calls.map(({ messages }) => messages.map(({ content }) => content)),
    [['first'], ['first', answer, 'second']],
  );
  assert.deepEqual(await service.turns('bob', 'history'), []);
});

test('a refund runs only after the approval of that call', async () => {
  for (const isApproved of [false, true]) {
    const chat = `refund-${isApproved}`;
    await service.ask('ada', chat, `refund ${isApproved}`);
    const { toolCallId } = z.object({ toolCallId: z.string() }).parse(await service.last('ada', chat, 'approval'));
    await service.send('ada', 'PUT', `/chats/${chat}/1/decision`, { toolCallId: 'another', isApproved: !isApproved });
    await service.send('ada', 'PUT', `/chats/${chat}/1/decision`, { toolCallId, isApproved });
    assert.match(await service.last('ada', chat, 'answer'), isApproved ? /Refunded/ : /Declined/);
  }
  assert.deepEqual(await until(() => service.output.match(/refunded \S+/g)), ['refunded {"order":"true"}']);
});

test('a document shows its progress, and a retry repeats only its failed section', async () => {
  const progress = () => service.send('ada', 'GET', '/documents/book');
  const { open, opened } = gate();
  const texts = Array.from({ length: 12 }, (_, n) => (n === 11 ? 'page to fail' : `page ${n}`));
  model.pace = ({ question }) => question.endsWith('page 3') && opened;
  await service.send('ada', 'PUT', '/documents/book', texts);
  await until(async () => (await progress()).sections.done === 10 && (await progress()).sections.failed);
  await until(async () => (await progress()).status === 'held');
  assert.deepEqual(await progress(), { status: 'held', sections: { done: 10, failed: 1, running: 1 } });
  open();
  await service.command('events', 'runs', 'retry', 'document', '--all');
  const summaries = await until(async () => (await progress()).summaries);
  assert.deepEqual(
    summaries,
    texts.map((text) => model.calls.findLast(({ question }) => question.endsWith(text))?.answer),
  );
  assert.equal(model.callsFor('page').length, 14);
});

test('a tenant gets five calls of the model, all get twenty, and a paid tenant gets the next free one', async () => {
  const [first, rest] = [gate(), gate()];
  const calls = () => model.callsFor('busy');
  const waiting = async () => (await service.admin('runtime.statusOf', { pipeline: 'agent' })).tasks.waiting;
  model.pace = (call) => (call === calls()[0] ? first : rest).opened;
  await Promise.all([...'abcdefg'].map((chat) => service.ask('big', chat, 'busy big')));
  await until(async () => calls().length === 5 && (await waiting()) === 2);
  for (const tenant of 'xyz') await service.send(tenant, 'PUT', '/documents/long', Array(5).fill('busy'));
  await until(() => calls().length === 20);
  for (const tenant of ['free', 'acme']) await service.ask(tenant, 'late', `busy ${tenant}`);
  await until(async () => (await waiting()) === 4);
  assert.equal(calls().length, 20);
  first.open();
  assert.equal((await until(() => calls()[20])).question, 'busy acme');
  rest.open();
  await until(() => calls().filter(({ answer }) => answer).length === 24);
});

test('a schedule asks its question again and again, until it is removed', async () => {
  const set = (schedule: unknown) => service.send('ada', 'PUT', '/chats/news/schedule', schedule);
  await set({ cron: '*/2 * * * * *', timezone: 'Europe/Paris', question: 'What is new?' });
  await until(async () => (await service.turns('ada', 'news')).filter(({ answer }) => answer).length >= 2);
  await set(null);
  assert.equal((await service.admin('runtime.statusOf', { pipeline: 'schedule' })).timers, 0);
});

test('invalid input is refused, and the page of runs needs a login', async () => {
  await assert.rejects(service.send('ada', 'PUT', '/chats/bad', { question: 1 }), /400 .*data\.question/);
  const schedule = { cron: 'often', timezone: 'UTC', question: '?' };
  await assert.rejects(service.send('ada', 'PUT', '/chats/bad/schedule', schedule), /400 .*often/);
  await assert.rejects(service.send('ada', 'GET', '/admin/api/status'), /401/);
});
