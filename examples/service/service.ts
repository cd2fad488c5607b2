/**
 * The whole service. Its environment decides whether a process is alone, a web process, a worker, or one of a cluster.
 *
 * The threads of the job `hash` import this module too, and so does the app's own thread.
 * Only the main thread consumes, leads and is a member.
 */

import { pbkdf2Sync } from 'node:crypto';
import { hostname } from 'node:os';
import { threadId } from 'node:worker_threads';
import { Hono } from 'hono';
import { EMPTY, exhaustMap, interval, retry, switchMap } from 'rxjs';
import { defineApp } from 'threadkeeper';
import {
  defineGenerator,
  defineHandler,
  defineTopic,
  defineZnode,
  NonRetryableError,
  type Plugin,
} from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { z } from 'zod';
import { pollPartner, writeReport } from './partner.ts';

const Settings = z.object({
  /** Read by a route. */
  isOpen: z.boolean(),
  /** Read by the handler: how many documents each user may upload. */
  quota: z.number().int().min(0),
  /** Read by the job. */
  rounds: z.number().int().min(1).max(10_000_000),
});
const DEFAULTS = { isOpen: true, quota: 100, rounds: 100_000 };
const settings = defineZnode('/notary/settings', Settings, { default: DEFAULTS });

const Document = z.object({ id: z.string(), text: z.string() });
const uploads = defineTopic('uploads', Document, { reply: z.object({ isAccepted: z.boolean() }) });
const accepted = defineTopic('accepted', Document);

/** Counts each user's uploads, and passes on those within the quota. */
const quota = defineHandler({
  name: 'quota',
  topic: uploads,
  state: z.number(),
  create(_, { watch }) {
    let current = DEFAULTS;
    watch(settings).subscribe((value) => (current = value));
    return {
      handle({ data }, { state: used = 0 }) {
        if (used >= current.quota) return { reply: { isAccepted: false } };
        const event = { type: 'accepted', partitionkey: data.id, data };
        return { state: used + 1, events: [{ topic: accepted, event }], reply: { isAccepted: true } };
      },
    };
  },
});

/** It only computes, so it runs on worker threads. They find it among this module's exports. */
export const hash = defineJob({
  name: 'hash',
  file: import.meta.url,
  threads: 2,
  concurrency: 1,
  input: Document,
  async run({ data: { id, text } }, { get }) {
    if (text === '') throw new NonRetryableError('the document is empty');
    const { rounds } = await get(settings);
    return { seal: pbkdf2Sync(text, id, rounds, 32, 'sha256').toString('hex'), rounds, threadId };
  },
});

/** Uploads a few documents, so that a new service has something to show. The checkpoint keeps a restart from repeating them. */
const samples = defineGenerator({
  name: 'samples',
  options: z.object({ count: z.number().int() }),
  async *generate({ count }, { checkpoint }) {
    for (let number = Number(checkpoint ?? 0) + 1; number <= count; number += 1) {
      const data = { id: `samples/${number}`, text: `Sample ${number}` };
      yield { events: [{ type: 'upload', partitionkey: 'samples', data }], checkpoint: number };
    }
  },
});

/** Put the call of your paging service here. The tap may be async. */
const pager: Plugin = {
  name: 'pager',
  apply({ hooks }) {
    hooks.problem.tap(({ pipeline, key, cause }) => console.log(`paged: ${pipeline} ${key}: ${cause}`));
  },
};

const { OWN_THREAD, ROLE, WORKER_URL, WORKER_PASSWORD } = process.env;
export const app = defineApp({
  handlers: [quota, hash],
  plugins: [samples, pager],
  ownThread: OWN_THREAD ? import.meta.url : false,
  pipelines: ROLE !== 'web',
  remote: { url: WORKER_URL, password: WORKER_PASSWORD },
});
const hashes = runsOf(app, hash);

let current = DEFAULTS;
app.watch(settings).subscribe((value) => (current = value));

// The processes share this work. A key that is started twice has one job, so a repeat after a crash does no harm.
app
  .consume(accepted, { group: 'sealing', concurrency: 10 }, ({ data }) => hashes.start(data, { key: data.id }))
  .pipe(retry({ delay: 1000 }))
  .subscribe(({ key }) => console.log(`queued: ${key}`));

const polls$ = interval(1000).pipe(exhaustMap(pollPartner), retry());
app
  .leader('/notary/poller')
  .pipe(switchMap((isLeader) => (isLeader ? polls$ : EMPTY)))
  .subscribe();

let members: readonly object[] = [];
app
  .members('/notary/members', { as: { host: hostname(), pid: process.pid } })
  .subscribe((all) => (members = all.map(({ data }) => data)));

export const routes = new Hono()
  .put('/documents/:user/:name', async (c) => {
    if (!current.isOpen) return c.json('the notary is closed', 503);
    const { user, name } = c.req.param();
    const data = { id: `${user}/${name}`, text: await c.req.text() };
    const { isAccepted } = await app.request(uploads, { type: 'upload', partitionkey: user, data });
    return isAccepted ? c.json('accepted', 202) : c.json('your quota is used up', 429);
  })
  .get('/documents/:id{.+}', async (c) => c.json(await hashes.result(c.req.param('id'), { signal: c.req.raw.signal })))
  .patch('/settings', async (c) => {
    const changes: object = await c.req.json();
    return c.json(await app.set(settings, (now) => Settings.parse({ ...now, ...changes })));
  })
  .post('/reports', async (c) =>
    c.json(await app.lock('/notary/report', ({ signal, token }) => writeReport(token.zxid, signal))),
  )
  .get('/members', (c) => c.json(members))
  .onError((error, c) => c.json(error.message, error instanceof RangeError ? 404 : 500));
