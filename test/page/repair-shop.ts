/** One app with everything that the page can change, and one tab on it. Each test uses keys of its own, and judges by what is stored. */

import type { Locator, Page, Request, Route } from 'playwright-core';
import { defineHandler } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineJob, defineWorkflow } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { add, numbers } from '../scenario/streams/support.ts';
import { eventually } from '../support/eventually.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { servePage } from './browser.ts';
import { Looking } from './looking.ts';

const CHANGES = '**/api/*';
export const HOUR_MS = 3_600_000;
/** The keys whose events and jobs fail. */
export const broken = new Set<string>();
/** The key of each attempt of a job. */
export const mailed: string[] = [];

/** A key's state lists what has happened to it. */
const recorder = defineHandler({
  name: 'recorder',
  state: true,
  tasks: true,
  create: () => {
    const listed = (state: unknown, item: unknown) => ({ state: [...(Array.isArray(state) ? state : []), item] });
    return {
      handle({ type, data, partitionkey }, { state }) {
        if (broken.has(String(partitionkey))) throw new Error('it is broken');
        if (type === 'remind') return { timers: { reminder: { afterMs: HOUR_MS * Number(data) } } };
        if (type === 'work') return { tasks: { work: { timeoutMs: HOUR_MS } } };
        return listed(state, data);
      },
      onTimer: (_, { state }) => listed(state, 'fired'),
      runTask: (_, { signal }) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
      onTask: (_, { state }) => listed(state, 'aborted'),
    };
  },
});

export const mail = defineJob({
  name: 'mail',
  retry: { attempts: 1 },
  run(_, { key }) {
    mailed.push(key);
    if (broken.has(key)) throw new Error('it is broken');
  },
});

/** It waits twice, for an approval or for the end of a sleep. */
export const review = defineWorkflow({
  name: 'review',
  startOn: 'submitted',
  async run({ data }, { sleep, waitFor }) {
    for (const _ of [1, 2]) await (data === 'sleep' ? sleep('rest', HOUR_MS) : waitFor('approved'));
  },
});

const sales = definePipeline('sales', (from) => {
  const values = from(numbers);
  values.keep({ name: 'last' });
  values.scan(add, 0).keep({ name: 'totals' });
});
const copies = definePipeline('copies', (from) => from('originals').to('copied'));

export type Shop = Awaited<ReturnType<typeof openShop>>;

export async function openShop(more: readonly object[] = []) {
  const directory = makeTemporaryDirectory('repairs');
  const handler = { use: recorder, retry: { attempts: 1 } };
  const { runtime, address } = await servePage({
    ensemble: { inMemory: false, dataDir: directory.path, ui: { port: 0, password: 'secret' } },
    propagator: 'log',
    timeline: { keepMs: HOUR_MS },
    pipelines: [
      { name: 'orders', topic: 'orders', propagator: { use: 'log', options: { partitions: 4 } }, handler },
      { name: 'ledger', topic: 'ledger', handler: { ...handler, onPoison: 'park' } },
      { name: 'mail', topic: 'mail', handler: mail },
      { name: 'review', topic: 'review', handler: review },
      sales,
      copies,
      ...more,
    ],
  });
  const looking = await Looking.begin();
  const tab = new Tab(
    await looking.at(address, { httpCredentials: { username: 'anna', password: 'secret' } }),
    address,
  );
  return {
    runtime,
    address,
    tab,
    async close(): Promise<void> {
      await looking.end();
      await runtime.close();
      directory.remove();
    },
  };
}

export function lettersOf(runtime: Runtime, prefix: string): readonly { partitionkey: string; data: unknown }[] {
  const events = runtime.pipelines
    .deadLetters('orders')
    .map(({ event }) => event as { partitionkey: string; data: unknown });
  return events.filter(({ partitionkey }) => partitionkey.startsWith(prefix));
}

/** Makes a dead letter whose event has the id `1`. Later events of its key succeed. */
export async function fail(runtime: Runtime, partitionkey: string, data: unknown, type = partitionkey): Promise<void> {
  broken.add(partitionkey);
  await runtime.publish('orders', { id: '1', type, partitionkey, data });
  await eventually(() => lettersOf(runtime, partitionkey).some((event) => event.data === data));
  broken.delete(partitionkey);
}

export function isChange(request: Request): boolean {
  return 'idempotency-key' in request.headers();
}

export class Tab {
  readonly page: Page;
  readonly #address: string;
  readonly #open = new Set<Request>();

  constructor(page: Page, address: string) {
    this.page = page;
    this.#address = address;
    page.on('request', (request) => /runtime\.stream|events\.tail/.test(request.url()) || this.#open.add(request));
    page.on('load', () => this.#open.clear());
    page.on('requestfinished', (request) => this.#open.delete(request));
    page.on('requestfailed', (request) => this.#open.delete(request));
  }

  /** Shows a view from its beginning, without loading the page again. */
  async show(view: string, address = this.#address): Promise<void> {
    await this.page.goto(`${address}#/nothing`);
    await this.page.getByRole('heading', { name: 'Not found' }).waitFor();
    await this.#setHidden(false);
    await this.page.goto(`${address}#/${view}`);
  }

  /** Stops the page's polls, so that it acts on what it has shown, as between two polls. */
  async freeze(): Promise<void> {
    await this.#setHidden(true);
    await this.settle();
  }

  async settle(): Promise<void> {
    await eventually(async () => {
      await this.page.evaluate('new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))');
      return this.#open.size === 0;
    });
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole('button', { name, exact: true });
  }

  /** Opens a dialog. @returns its button that confirms */
  async dialog(opener: string, confirm: string | RegExp = opener): Promise<Locator> {
    await this.button(opener).first().click();
    return this.page.getByRole('dialog').getByRole('button', { name: confirm, exact: true });
  }

  /** The process carries out the next change, but the page gets no response. */
  async loseNextResponse(): Promise<void> {
    let isLost = false;
    const lose = async (route: Route): Promise<void> => {
      if (isLost || !isChange(route.request())) return await route.fallback();
      isLost = true;
      await route.fetch();
      await route.abort();
      await this.page.unroute(CHANGES, lose);
    };
    await this.page.route(CHANGES, lose);
  }

  async #setHidden(isHidden: boolean): Promise<void> {
    await this.page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })`);
    if (!isHidden) await this.page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");
  }
}
