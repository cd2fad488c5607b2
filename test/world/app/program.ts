/**
 * The world's app, as a user would write it. A seed's mix decides which of its handlers it has. Each process has its own instance of
 * the package, so it comes from `host.library`.
 *
 * Version 2 adds a step to the workflow `order`. Version 3 adds the job `report`, and turns tenants on or off.
 */

import type { AppConfiguration } from 'threadkeeper';
import type { Plugin } from 'threadkeeper/plugin';
import type { RunPlugin, Runs } from 'threadkeeper/workflow';
import { Prng } from '../../simulation/prng.ts';
import type { Result } from '../auditor/history.ts';
import type { Host, Mix, Program } from '../contracts.ts';
import { defineLedger, defineMirror } from './ledger.ts';
import type { Perform } from './outside.ts';
import { defineLabel, defineOrder, defineQueue, defineShipping, defineTick } from './runs.ts';

export const VERSION_MAX = 3;

/** What a handler's definition is made from. */
export interface Parts {
  readonly host: Host;
  readonly perform: Perform;
  readonly settings: ReturnType<typeof settingsOf>;
  /** Whether the mix has this kind of step. */
  has(kind: string): boolean;
  /** A pipeline's current name, and its topic. */
  named(pipeline: string): { readonly name: string; readonly topic: string };
}

interface Row {
  /** The kinds of steps that need it. */
  readonly kinds: readonly string[];
  readonly sinceVersion?: number;
  define(parts: Parts): Plugin;
}

const LEDGER_KINDS = ['publish', 'delay', 'request', 'timer', 'task', 'tenants', 'consume'];

/** By the first name of each pipeline, which is also that of its topic. */
const HANDLERS: Readonly<Record<string, Row>> = {
  ledger: { kinds: LEDGER_KINDS, define: defineLedger },
  mirror: { kinds: [...LEDGER_KINDS, 'workflow', 'child'], define: defineMirror },
  mail: { kinds: ['job', 'backlog'], define: (parts) => defineQueue(parts, 'mail') },
  report: { kinds: ['job'], sinceVersion: 3, define: (parts) => defineQueue(parts, 'report') },
  tick: { kinds: ['schedule'], define: defineTick },
  order: { kinds: ['workflow', 'child'], define: defineOrder },
  shipping: { kinds: ['child'], define: defineShipping },
  label: { kinds: ['child'], define: defineLabel },
};

export function pipelinesOf({ kinds }: Mix, version = VERSION_MAX): string[] {
  return Object.entries(HANDLERS)
    .filter(([, row]) => version >= (row.sinceVersion ?? 1) && row.kinds.some((kind) => kinds.includes(kind)))
    .map(([name]) => name);
}

export interface Shop extends Program {
  /** A pipeline's name in this release. */
  nameOf(pipeline: string): string;
  /** Also for a job that this release can only start. */
  runs(pipeline: string): Runs<unknown, Result>;
  /** Sends what the web page sends for one of its buttons. */
  ask(name: string, params: object): Promise<unknown>;
}

export function parksIn(mix: Mix): boolean {
  return mix.kinds.includes('release') && pipelinesOf(mix).includes('ledger');
}

function settingsOf(mix: Mix, version: number) {
  const chance = new Prng(mix.settings);
  const [partitions, concurrency, hasTenantsFirst] = [
    chance.between(1, 3),
    chance.pick([1, 2, 10]),
    chance.chance(0.7),
  ];
  const hasTenants = mix.kinds.includes('tenants') && hasTenantsFirst === version < 3;
  const turns = hasTenants ? { limits: { perTenant: {} }, priorities: true } : {};
  return {
    partitions,
    concurrency,
    turns,
    ignoresSignal: chance.chance(0.75),
    // With these small values, calls outlast a handover, and a backlog stays unread.
    ledger: {
      handler: {
        stopTimeoutMs: chance.pick([200, 200, 200, 10_000]),
        onPoison: parksIn(mix) ? ('park' as const) : ('dead-letter' as const),
      },
      inFlightMax: chance.pick([2, null]),
    },
    hasStreams: chance.chance(0.75) || mix.kinds.includes('follow'),
  };
}

function configOf({ release }: Host, pipelines: readonly string[], settings: Parts['settings']): AppConfiguration {
  const { partitions, ledger } = settings;
  const given = (release.config.topics ?? {}) as Record<string, object>;
  // An older release may create the topic of a later job, with the default number of partitions.
  const own = (topic: string) => HANDLERS[topic]?.sinceVersion === undefined && { partitions };
  return {
    ...release.config,
    topics: Object.fromEntries(pipelines.map((topic) => [topic, { ...own(topic), ...given[topic] }])),
    pipelines: pipelines.map((first) => {
      const [name = first, formerly] = (release.names[first] ?? []).toReversed();
      return { name, ...(formerly && { formerly }), ...(first === 'ledger' && ledger) };
    }),
  };
}

export function defineShop(host: Host, mix: Mix, perform: Perform): Shop {
  const { library, release, log } = host;
  const nameOf = (pipeline: string): string => release.names[pipeline]?.at(-1) ?? pipeline;
  const parts: Parts = {
    host,
    perform,
    settings: settingsOf(mix, release.version),
    has: (kind) => mix.kinds.includes(kind),
    named: (topic) => ({ name: nameOf(topic), topic }),
  };
  const plugins = new Map(Object.entries(HANDLERS).map(([name, { define }]) => [name, define(parts)]));
  const pipelines = pipelinesOf(mix, release.version);
  const app = library.threadkeeper.defineApp({
    handlers: pipelines.flatMap((name) => plugins.get(name) ?? []),
    config: configOf(host, pipelines, parts.settings),
    ...(host.isWeb && { pipelines: false }),
    signals: false,
    log,
  });
  const page = app.page({ base: '/admin', authorize: () => true });
  return {
    app,
    nameOf,
    runs: (pipeline) => library.workflow.runsOf(app, plugins.get(pipeline) as RunPlugin<unknown, Result>),
    async ask(name, params) {
      // A `Request` of the platform would read its body in a turn of the real event loop.
      const headers = new Headers({ 'content-type': 'application/json' });
      const request = { url: `http://shop/admin/api/${name}`, method: 'POST', headers };
      const body = [Buffer.from(JSON.stringify(params))];
      const response = await page({ ...request, body } as unknown as Request);
      const text = await response.text();
      if (!response.ok) throw new Error(`${name}: ${text}`);
      return JSON.parse(text);
    },
  };
}
