/** The chat in a real browser. CHROMIUM names the browser, and SCREENSHOTS a folder for pictures. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { after, before, test } from 'node:test';
import { chromium, type Page } from 'playwright-core';
import { z } from 'zod';
import { ADMIN, gate, Service, until } from './service.ts';

const { CHROMIUM, SCREENSHOTS = 'screenshots' } = process.env;
const browser = await chromium.launch(CHROMIUM ? { executablePath: CHROMIUM } : { channel: 'chrome' });
const service = new Service();
const { model } = service;

// Like a load balancer, it keeps one address through a deploy.
const proxy = createServer((socket) =>
  pipeline(socket, connect(Number(new URL(service.url).port), '127.0.0.1'), socket, () => {}),
);
await once(proxy.listen(0, '127.0.0.1').unref(), 'listening');
const baseURL = `http://127.0.0.1:${z.object({ port: z.number() }).parse(proxy.address()).port}`;
const context = await browser.newContext({ baseURL, httpCredentials: ADMIN });
context.setDefaultTimeout(120_000);
const page = await context.newPage();
const turn = page.getByRole('article').last();

before(async () => {
  await service.start();
  await page.goto('/');
});
after(() => Promise.all([browser.close(), service.close()]));

const screenshot = (name: string, of: Page = page) =>
  of.screenshot({ path: `${SCREENSHOTS}/${name}.png`, fullPage: true });
const shows = (text: string) => until(async () => (await turn.locator('p').textContent()) === text);
/** The first five words of the model's latest answer. */
const beginning = () => `Answer ${model.calls.length} to “${model.calls.at(-1)?.question}”. All`;

async function ask(question: string) {
  await page.getByLabel('Question').fill(question);
  await page.getByRole('button', { name: 'Ask' }).click();
  await turn.getByRole('heading', { name: question }).waitFor();
}

/** @returns a function that lets the model continue */
async function beginAnswer(question: string) {
  const { open, opened } = gate();
  model.pace = (_call, word) => word === 5 && opened;
  await ask(question);
  await until(() => model.callsFor(question).length);
  await shows(beginning());
  return open;
}

async function endsWithStoredAnswer() {
  await turn.getByText('done', { exact: true }).waitFor();
  const answer = await service.last('acme', 'main', 'answer');
  assert.equal(answer, model.calls.at(-1)?.answer);
  assert.equal(await turn.locator('p').textContent(), answer);
}

test('after a reload in mid-answer, the same answer continues', async () => {
  const finish = await beginAnswer('Reload');
  await page.reload();
  await shows(beginning());
  finish();
  await endsWithStoredAnswer();
  assert.equal(model.callsFor('Reload').length, 1);
});

test('Stop hangs up on a model that never continues, and no answer is stored or shown', async () => {
  await beginAnswer('Hang');
  await turn.getByRole('button', { name: 'Stop' }).click();
  await turn.getByText('cancelled').waitFor();
  await until(() => model.calls.every(({ isOpen }) => !isOpen));
  await shows('');
  assert.equal((await service.turns('acme', 'main')).at(-1)?.answer, undefined);
});

test('after a deploy in mid-answer, the new attempt replaces the text', async () => {
  const finish = await beginAnswer('Deploy');
  await service.start();
  await service.end('SIGTERM');
  await until(() => model.callsFor('Deploy').length === 2);
  await shows(beginning());
  await screenshot('answering');
  finish();
  await endsWithStoredAnswer();
});

test('a refund waits for Approve', async () => {
  await ask('refund 17');
  await turn.getByText('refund {"order":"17"}?').waitFor();
  await screenshot('approval');
  assert.doesNotMatch(service.output, /refunded/);
  await turn.getByRole('button', { name: 'Approve' }).click();
  await endsWithStoredAnswer();
  await turn.getByText('Refunded').waitFor();
});

test('an admin finds a held run and retries it, and the chat gets its answer', async () => {
  await service.ask('globex', 'support', 'refund 23');
  await ask('Please fail');
  const admin = await context.newPage();
  await admin.goto('/admin#/runs');
  await admin.getByText('the credit is used up').waitFor();
  await screenshot('runs', admin);
  await admin.getByRole('link', { name: 'Held 1', exact: true }).click();
  await admin.getByRole('button', { name: 'Retry', exact: true }).click();
  await admin.getByRole('dialog').getByRole('button', { name: 'Retry', exact: true }).click();
  await endsWithStoredAnswer();
  await screenshot('chat');
});
