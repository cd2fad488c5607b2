/**
 * Walks every change that the page offers. It presses twice, loses the first response, and changes the target before it confirms. Each
 * time, the app has to store what was confirmed, once, or nothing.
 */

import { readdirSync, readFileSync } from 'node:fs';
import type { Locator } from 'playwright-core';
import { runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { scanTopic } from '../../runtime/events/topics.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { assert } from '../support/suite.ts';
import { browserSuite, type Served, servePage } from './browser.ts';
import {
  broken,
  fail,
  HOUR_MS,
  isChange,
  lettersOf,
  mail,
  mailed,
  openShop,
  review,
  type Shop,
  type Tab,
} from './repair-shop.ts';

const t = browserSuite('page/every-action');
const sent = new Set<string>();
let shop: Shop;
/** Its configuration has no code, so you can edit it. */
let plain: Served;
let app: Runtime;
let tab: Tab;
let client: ReturnType<Runtime['client']>;

/** Each function gets a key that nothing else has used. */
interface Walk {
  /** Makes the target, and goes as far as the last button. */
  open(key: string): Promise<Locator>;
  stored(key: string): Promise<unknown>;
  /** What `stored` gives after the change. */
  readonly once: unknown;
  /** Replaces the target by a similar one, and says what `stored` gives if that is spared. Absent if the change has no such target. */
  readonly replace?: readonly [(key: string) => Promise<unknown>, unknown];
}

const stateOf = (pipeline: string) => async (key: string) => {
  await app.catchUp(pipeline);
  return (await app.stateOf(pipeline, key)) ?? null;
};
const order = (key: string, type: string, data: unknown) => app.request('orders', { type, partitionkey: key, data });
const fill = (label: string, text: string) => tab.page.getByLabel(label, { exact: true }).fill(text);

/** Makes its target, and opens a dialog of a view. */
function inView(
  view: (key: string) => string,
  make: (key: string) => Promise<unknown>,
  ...buttons: Parameters<Tab['dialog']>
) {
  return async (key: string): Promise<Locator> => {
    await make(key);
    await tab.show(view(key));
    return await tab.dialog(...buttons);
  };
}
const ofKey = (key: string): string => `key?key=${key}`;

function letterWalk(once: unknown, open: Walk['open']): Walk {
  const replace = async (key: string): Promise<void> => {
    await app.pipelines.redrive({ pipeline: 'orders', filter: { key }, discards: true });
    await fail(app, key, 'unseen');
  };
  const stored = async (key: string) => [await stateOf('orders')(key), lettersOf(app, key).map(({ data }) => data)];
  return { open, stored, once: [once, []], replace: [replace, [null, ['unseen']]] };
}
const makeLetter = (key: string) => fail(app, key, 'seen');
const ofLetters = (key: string): string => `letters?pipeline=orders&type=${key}`;
const inLetter = (name: string) => async (key: string) => {
  await makeLetter(key);
  await tab.show(ofLetters(key));
  await tab.page.locator('.letters summary').click();
  return tab.button(name);
};

async function park(key: string, id: string): Promise<void> {
  broken.add(key);
  await app.publish('ledger', { id, type: 'entry', partitionkey: key, data: id });
  await eventually(() => app.pipelines.parked('ledger').some((one) => one.key === key));
  broken.delete(key);
}

function parkedWalk(name: string, once: unknown): Walk {
  return {
    async open(key) {
      await park(key, 'seen');
      await tab.show('pipelines?name=ledger&tab=parked');
      return tab.page.getByRole('row', { name: key }).getByRole('button', { name });
    },
    async stored(key) {
      const isParked = app.pipelines.parked('ledger').some((one) => one.key === key);
      return [(await app.stateOf('ledger', key)) ?? null, isParked];
    },
    once: [once, false],
    replace: [
      (key) => app.pipelines.release({ pipeline: 'ledger', key, by: 'skip' }).then(() => park(key, 'unseen')),
      [null, true],
    ],
  };
}

function timerWalk(name: string, once: unknown): Walk {
  return {
    open: inView(ofKey, (key) => order(key, 'remind', 1), name),
    stored: async (key) => [
      await stateOf('orders')(key),
      (await app.pipelines.keysOf('orders').timers({ key, limit: 9 })).length,
    ],
    once: [once, 0],
    replace: [(key) => order(key, 'remind', 2), [null, 1]],
  };
}

const mails = () => runsOf(app, mail);
const ofJob = (key: string): string => `runs?pipeline=mail&prefix=${key}`;
const phaseIs = (key: string, phase: string) => eventually(async () => (await mails().get(key))?.phase === phase);

async function delayJob(key: string, delayMs = HOUR_MS): Promise<void> {
  await mails().start(undefined, { key, delayMs });
  await app.catchUp('mail');
}

/** The job stays broken, so each retry would show. */
async function failJob(key: string): Promise<void> {
  broken.add(key);
  await mails().start(undefined, { key });
  await app.catchUp('mail');
  await phaseIs(key, 'failed');
}

function jobWalk(make: typeof failJob, open: Walk['open'], once: unknown): Walk {
  const replace = async (key: string): Promise<void> => {
    await mails().cancel(key);
    await mails().remove(key);
    await make(key);
  };
  const stored = async (key: string) => [
    (await mails().get(key))?.phase ?? null,
    mailed.filter((one) => one === key).length,
  ];
  return { open, stored, once, replace: [replace, make === failJob ? ['failed', 2] : ['delayed', 0]] };
}
const inJobs = (make: typeof failJob, once: unknown, ...buttons: Parameters<Tab['dialog']>) =>
  jobWalk(make, inView(ofJob, make, ...buttons), once);

const reviews = () => runsOf(app, review);
const submit = (data: string) => async (key: string) => {
  await reviews().start(data, { key });
  await app.catchUp('review');
};
const stepsOf = async (key: string) => (await reviews().get(key))?.steps.map(({ status }) => status).join();

const dataOf = async (key: string) => {
  const found = await client.getData(`/${key}`).catch(() => null);
  return found && [String(found.data), found.stat.version];
};
const makeZnode = (key: string) => client.create(`/${key}`, 'seen');
const ofZnode = (key: string): string => `tree?path=/${key}`;
const recreate = (key: string) => client.delete(`/${key}`).then(() => client.create(`/${key}`, 'unseen'));

const copiedSince = new Map<string, number>();
const copied = async (): Promise<number> => {
  await app.catchUp('copies');
  const topic = await (await app.eventLog()).openTopic('copied');
  return (await collect(scanTopic(topic.partitions, new AbortController().signal))).flat().length;
};
/** The topic `originals` has one event, so each pass over it copies one. */
function passWalk(view: string, ...buttons: Parameters<Tab['dialog']>): Walk {
  return {
    open: inView(
      () => view,
      async (key) => copiedSince.set(key, await copied()),
      ...buttons,
    ),
    stored: async (key) => (await copied()) - (copiedSince.get(key) ?? 0),
    once: 1,
  };
}

function pauseWalk(view: string, name: string, once: boolean): Walk {
  return {
    async open() {
      await (once ? app.resume('mail') : app.pause('mail'));
      await tab.show(view);
      return tab.button(name);
    },
    stored: () => mails().isPaused(),
    once,
  };
}

const WALKS: Readonly<Record<string, Walk>> = {
  Publish: {
    async open(key) {
      await tab.show('topics?topic=orders');
      const button = await tab.dialog('Publish event', 'Publish');
      for (const [label, text] of Object.entries({ Type: 'note', Key: key, Data: '7' })) await fill(label, text);
      return button;
    },
    stored: stateOf('orders'),
    once: [7],
  },
  'Redrive a letter': letterWalk(['seen'], inLetter('Redrive')),
  'Discard a letter': letterWalk(null, inLetter('Discard')),
  'Send an edited letter': letterWalk(['edited'], async (key) => {
    await (await inLetter('Edit')(key)).click();
    await tab.page.locator('textarea').fill(JSON.stringify({ type: 'note', partitionkey: key, data: 'edited' }));
    return tab.button('Send to orders');
  }),
  'Redrive all': letterWalk(['seen'], inView(ofLetters, makeLetter, 'Redrive all', 'Redrive')),
  'Discard all': letterWalk(null, inView(ofLetters, makeLetter, 'Discard all', 'Discard')),
  "Redrive a key's letter": letterWalk(['seen'], inView(ofKey, makeLetter, 'Redrive')),
  'Retry a parked event': parkedWalk('Retry', ['seen']),
  'Give up a parked event': parkedWalk('Move to dead letters', null),
  'Cancel an event': {
    open: inView(ofKey, (key) => park(key, 'seen'), 'Cancel event'),
    stored: async (key) => app.pipelines.parked('ledger').some((one) => one.key === key),
    once: false,
    replace: [(key) => app.cancel('ledger', { key }).then(() => park(key, 'unseen')), true],
  },
  'Edit state': {
    async open(key) {
      const button = await inView(ofKey, () => order(key, 'note', 'seen'), 'Edit state', 'Save')(key);
      await tab.page.locator('textarea').fill('["edited"]');
      return button;
    },
    stored: stateOf('orders'),
    once: ['edited'],
    replace: [(key) => order(key, 'note', 'unseen'), ['seen', 'unseen']],
  },
  Erase: {
    open: inView(ofKey, (key) => order(key, 'note', 'seen'), 'Erase', 'Erase permanently'),
    stored: stateOf('orders'),
    once: null,
  },
  'Fire a timer': timerWalk('Fire now', ['fired']),
  'Cancel a timer': timerWalk('Cancel timer', null),
  'Abort a task': {
    open: inView(ofKey, (key) => order(key, 'work', null), 'Abort'),
    stored: async (key) => (await collect(app.tasks('orders', key))).filter(({ isAborted }) => !isAborted).length,
    once: 0,
    replace: [
      async (key) => {
        await app.setState('orders', key, { tasks: { work: null } });
        await eventually(() => app.stateOf('orders', key));
        await order(key, 'work', null);
      },
      1,
    ],
  },
  'Start a run': {
    async open(key) {
      await tab.show(ofJob(key));
      const button = await tab.dialog('Start a run', 'Start run');
      await fill('Key', key);
      return button;
    },
    stored: async (key) => [(await mails().get(key))?.phase, mailed.filter((one) => one === key).length],
    once: ['done', 1],
    replace: [delayJob, ['delayed', 0]],
  },
  'Retry a run': inJobs(failJob, ['failed', 2], 'Retry'),
  'Cancel a run': inJobs(delayJob, ['cancelled', 0], 'Cancel run'),
  'Remove a run': inJobs(failJob, [null, 1], 'Remove run'),
  'Retry all runs': inJobs(failJob, ['failed', 2], 'Retry all that match', 'Retry 1 run'),
  'Cancel all runs': inJobs(delayJob, ['cancelled', 0], 'Cancel all that match', 'Cancel 1 run'),
  'Remove all runs': inJobs(failJob, [null, 1], 'Remove all that match', 'Remove 1 run'),
  'Start now': jobWalk(delayJob, inView(ofKey, delayJob, 'Start now'), ['done', 1]),
  'Send an event': {
    open: inView(ofKey, submit('approval'), 'Send event'),
    stored: stepsOf,
    once: 'done,pending',
    replace: [(key) => reviews().send(key, 'approved'), 'done,pending'],
  },
  'End a sleep': {
    open: inView(ofKey, submit('sleep'), 'End sleep'),
    stored: stepsOf,
    once: 'done,pending',
    replace: [
      async (key) => {
        await reviews().cancel(key);
        await reviews().remove(key);
        await submit('sleep')(key);
      },
      'pending',
    ],
  },
  'Save a znode': {
    async open(key) {
      await makeZnode(key);
      await tab.show(ofZnode(key));
      await tab.button('Edit').click();
      await tab.page.locator('textarea').fill('edited');
      return tab.button('Save');
    },
    stored: dataOf,
    once: ['edited', 1],
    replace: [recreate, ['unseen', 0]],
  },
  'Save an ACL': {
    async open(key) {
      await makeZnode(key);
      await tab.show(ofZnode(key));
      await tab.button('Edit ACL').click();
      await tab.page.locator('textarea').fill('world:anyone:cdrwa\nip:127.0.0.1:r');
      return tab.button('Save ACL');
    },
    stored: (key) => client.getAcl(`/${key}`).then(({ acl, stat }) => [acl.length, stat.aversion]),
    once: [2, 1],
    replace: [(key) => client.setAcl(`/${key}`, [{ scheme: 'world', id: 'anyone', perms: 31 }]), [1, 1]],
  },
  'Create a znode': {
    async open(key) {
      await tab.show('tree');
      const button = await tab.dialog('New child', 'Create');
      await fill('Name', key);
      return button;
    },
    stored: dataOf,
    once: ['', 0],
    replace: [makeZnode, ['seen', 0]],
  },
  'Delete a znode': {
    open: inView(ofZnode, makeZnode, 'Delete'),
    stored: dataOf,
    once: null,
    replace: [recreate, ['unseen', 0]],
  },
  'Restore a value': {
    async open(key) {
      await client.setData(await makeZnode(key), 'later');
      await tab.show(ofZnode(key));
      await tab.page.getByText('History', { exact: true }).click();
      return await tab.dialog('Restore');
    },
    stored: dataOf,
    once: ['seen', 2],
    replace: [(key) => client.setData(`/${key}`, 'unseen'), ['unseen', 2]],
  },
  'Reset offsets': passWalk('groups?topic=originals&group=copies', 'Reset offsets', 'Reset'),
  Reprocess: passWalk('pipelines?name=copies', 'Reprocess'),
  'Apply a configuration': {
    async open(key) {
      await tab.show('config', plain.address);
      await tab.button('Edit').click();
      await tab.page.locator('textarea').fill(JSON.stringify({ pipelines: [{ name: `${key}seen`, topic: 'notes' }] }));
      return await tab.dialog('Plan the change', 'Apply');
    },
    stored: async (key) => plain.runtime.pipelines.config.pipelines.map(({ name }) => name.replace(key, '')),
    once: ['seen'],
    replace: [
      (key) => plain.runtime.liveConfig.apply({ content: { pipelines: [{ name: `${key}unseen`, topic: 'notes' }] } }),
      ['unseen'],
    ],
  },
  'Pause a pipeline': pauseWalk('pipelines?name=mail', 'Pause', true),
  'Pause a queue': pauseWalk('runs?pipeline=mail', 'Pause queue mail', true),
  Resume: pauseWalk('pipelines?name=mail', 'Resume', false),
};

t.before(async () => {
  shop = await openShop();
  ({ runtime: app, tab } = shop);
  plain = await servePage({ ensemble: { ui: { port: 0, password: 'secret' } } });
  client = app.client();
  await app.publish('originals', { type: 'original', data: 1 });
  tab.page.on('request', (request) => isChange(request) && sent.add(/api\/([\w.]+)/.exec(request.url())?.[1] ?? ''));
});

t.after(async () => {
  await shop.close();
  await plain.runtime.close();
});

let keys = 0;

async function walk({ open, stored }: Walk, press: (button: Locator, key: string) => Promise<void>, expected: unknown) {
  keys += 1;
  const key = `k${keys}-`;
  const button = await open(key);
  await button.click({ trial: true });
  await tab.freeze();
  await press(button, key);
  await tab.settle();
  // Some results follow their response, as a retried job's does.
  await eventually(async () => JSON.stringify(await stored(key)) === JSON.stringify(expected), {
    withinMs: 30_000,
  }).catch(() => {});
  assert.equal(await stored(key), expected);
}

for (const [name, one] of Object.entries(WALKS)) {
  t(`${name}: a double click counts once`, () => walk(one, (button) => button.dblclick(), one.once));

  t(`${name}: a repeat after a lost response counts once, and succeeds`, async () => {
    const lost = tab.page.getByRole('alert').filter({ hasText: 'not responding' });
    const press = async (button: Locator): Promise<void> => {
      await tab.loseNextResponse();
      await button.click();
      await lost.waitFor();
      const [response] = await Promise.all([
        tab.page.waitForResponse((one) => isChange(one.request())),
        button.click(),
      ]);
      assert.is(response.status(), 200);
    };
    await walk(one, press, one.once);
  });

  const [replace, spared] = one.replace ?? [];
  if (replace === undefined) continue;
  t(`${name}: a target that has replaced the confirmed one is spared, and the page says so`, async () => {
    const press = async (button: Locator, key: string): Promise<void> => {
      await replace(key);
      await button.click();
      await tab.page.locator('[role=alert], dialog [role=status]:text-matches("^0 of")').first().waitFor();
    };
    await walk(one, press, spared);
  });
}

t('the walks cover every request with which the page changes something', async () => {
  const folder = new URL('../../../runtime/page/', import.meta.url);
  const source = readdirSync(folder)
    .map((name) => readFileSync(new URL(name, folder), 'utf8'))
    .join();
  const { paths } = await (await tab.page.request.get(`${shop.address}api`)).json();
  const changes = Object.keys(paths).flatMap((path) => ('get' in paths[path] ? [] : path.slice('/api/'.length)));
  const used = changes.filter((name) => source.includes(`'${name}'`));
  assert.ok(used.length > 15);
  // A plan changes nothing. A backfill lasts as long as its request, and has its own tests.
  assert.equal(
    used.filter((name) => !sent.has(name)),
    ['config.plan', 'pipelines.backfill'],
  );
});

t.run();
