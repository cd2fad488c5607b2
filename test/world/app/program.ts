/**
 * The world's app, as a user would write it. A seed's mix decides which of its handlers it has. Each process has its own instance of
 * the package, so it comes from `host.library`.
 *
 * Version 2 adds a step to the workflows `order` and `plan`. Version 3 adds the job `report`, and turns tenants on or off.
 */

import type { AppConfiguration } from 'threadkeeper';
import type { Plugin, StandardSchema } from 'threadkeeper/plugin';
import type { RunPlugin, RunsHandle } from 'threadkeeper/workflow';
import { Prng } from '../../simulation/prng.ts';
import type { Result } from '../auditor/history.ts';
import { type Host, libraryOf, type Mix, type Program, type Release } from '../contracts.ts';
import { APP_MODULE } from '../machine/contracts.ts';
import { definitionsOf } from './definitions.ts';
import { defineDigest } from './digests.ts';
import { defineLedger, defineMirror } from './ledger.ts';
import type { Perform } from './outside.ts';
import { askPage, PAGE_OPTIONS } from './page.ts';
import { defineBill, definePlan, defineReceipt } from './plans.ts';
import { runsOn } from './pools.ts';
import {
  defineDraft,
  defineLabel,
  defineMemo,
  defineOrder,
  definePing,
  defineQueue,
  defineShipping,
  defineTick,
} from './runs.ts';
import { streamsOf } from './streams.ts';

export const VERSION_MAX = 3;

/** What a handler's definition is made from. */
export interface Parts {
  readonly host: Host;
  readonly perform: Perform;
  readonly settings: ReturnType<typeof settingsOf>;
  readonly concurrency: number | Shop['slots'];
  /** Whether the mix has this kind of step. */
  has(kind: string): boolean;
  /** A pipeline's current name, its topic, and its threads. */
  named(pipeline: string): {
    readonly name: string;
    readonly topic: string;
    readonly file?: string;
    readonly threads?: number;
  };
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
  ping: { kinds: ['split'], define: definePing },
  tick: { kinds: ['schedule'], define: defineTick },
  order: { kinds: ['workflow', 'child'], define: defineOrder },
  shipping: { kinds: ['child'], define: defineShipping },
  label: { kinds: ['child'], define: defineLabel },
  plan: { kinds: ['rounds', 'keyed-child'], define: definePlan },
  bill: { kinds: ['keyed-child'], define: defineBill },
  receipt: { kinds: ['keyed-child'], define: defineReceipt },
  memo: { kinds: ['remove', 'mass-expiry'], define: defineMemo },
  draft: { kinds: ['remove', 'mass-expiry'], define: defineDraft },
  digest: { kinds: ['send-with-start'], define: defineDigest },
};

export function pipelinesOf({ kinds }: Mix, version = VERSION_MAX): string[] {
  return Object.entries(HANDLERS)
    .filter(([, row]) => version >= (row.sinceVersion ?? 1) && row.kinds.some((kind) => kinds.includes(kind)))
    .map(([name]) => name);
}

/** Also those of its streams. */
export function allPipelinesOf(mix: Mix, version = VERSION_MAX): string[] {
  return [...pipelinesOf(mix, version), ...(mix.streams?.graph.pipelines.map(({ name }) => name) ?? [])];
}

export interface Shop extends Program {
  readonly slots: ReturnType<typeof defineSlots>;
  /** A pipeline's name in this release. */
  nameOf(pipeline: string): string;
  /** Also for a job that this release can only start. */
  runs(pipeline: string): RunsHandle<unknown, Result>;
  /** Sends what the web page sends for one of its buttons. */
  ask(name: string, params: object): Promise<unknown>;
}

export function parksIn(mix: Mix): boolean {
  return mix.kinds.includes('release') && pipelinesOf(mix).includes('ledger');
}

export function settingsOf(mix: Mix, version: number) {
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

function configOf(host: Host, mix: Mix, pipelines: readonly string[]): AppConfiguration {
  const { release } = host;
  const { partitions, ledger } = settingsOf(mix, release.version);
  const streams = mix.streams ? streamsOf(host, mix.streams) : { topics: {}, pipelines: {} };
  const settings: Record<string, object> = { ledger, ...streams.pipelines };
  const given = (release.config.topics ?? {}) as Record<string, object>;
  // An older release may create the topic of a later job, with the default number of partitions.
  const own = (topic: string) => HANDLERS[topic]?.sinceVersion === undefined && { partitions };
  return {
    ...release.config,
    topics: {
      ...Object.fromEntries(pipelines.map((topic) => [topic, { ...own(topic), ...given[topic] }])),
      ...streams.topics,
    },
    pipelines: [...pipelines, ...Object.keys(streams.pipelines)].map((first) => {
      const [name = first, formerly] = (release.names[first] ?? []).toReversed();
      return { name, ...(formerly && { formerly }), ...settings[first] };
    }),
  };
}

const NUMBER: StandardSchema<number, number> = {
  '~standard': { version: 1, vendor: 'world', validate: (value) => ({ value: Number(value) }) },
};

function defineSlots({ library }: Host, mix: Mix) {
  return library.plugin.defineZnode('/settings/slots', NUMBER, { default: settingsOf(mix, 1).concurrency });
}

function nameIn({ names }: Release, pipeline: string): string {
  return names[pipeline]?.at(-1) ?? pipeline;
}

/** The exports of the app's file of handlers, on one thread. */
function defineHandlers(host: Host, mix: Mix, connect: (host: Host) => Perform): Record<string, Plugin> {
  const { threads = 0 } = mix;
  const parts: Parts = {
    host,
    perform: connect(host),
    settings: settingsOf(mix, host.release.version),
    concurrency: mix.kinds.includes('concurrency') ? defineSlots(host, mix) : settingsOf(mix, 1).concurrency,
    has: (kind) => mix.kinds.includes(kind),
    named: (topic) => ({ name: nameIn(host.release, topic), topic, ...(threads > 0 && { file: APP_MODULE, threads }) }),
  };
  return Object.fromEntries(Object.entries(HANDLERS).map(([name, { define }]) => [name, define(parts)]));
}

export function defineShop(host: Host, mix: Mix, connect: (host: Host) => Perform): Shop {
  const { library, release, log } = host;
  const plugins = mix.streams ? {} : defineHandlers(host, mix, connect);
  host.thread.defineAppModule((thread) =>
    defineHandlers({ ...host, thread, library: libraryOf(thread) }, mix, connect),
  );
  const pipelines = pipelinesOf(mix, release.version).filter((name) => runsOn(host.thread.computer, mix, name));
  const definitions = mix.streams ? definitionsOf(host, mix.streams.graph, (name) => nameIn(release, name)) : [];
  const app = library.threadkeeper.defineApp({
    handlers: [...pipelines.flatMap((name) => plugins[name] ?? []), ...definitions],
    config: configOf(host, mix, pipelines),
    ...(host.isWeb && { pipelines: false }),
    signals: false,
    log,
  });
  const page = app.page(PAGE_OPTIONS);
  return {
    app,
    slots: defineSlots(host, mix),
    nameOf: (pipeline) => nameIn(release, pipeline),
    runs: (pipeline) => library.workflow.runsOf(app, plugins[pipeline] as RunPlugin<unknown, Result>),
    ask: (name, params) => askPage(page, name, params),
  };
}
