/**
 * What an operator sees of a backlog, on `log` and on Kafka: the lag in the metrics and in `status`, and the groups that a Kafka client
 * lists. The pipelines are paused, or a bad event has stopped them. A second runtime of the build is Kafka.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { Kafka, logLevel } from 'kafkajs';
import type { App } from 'threadkeeper';
import type { From } from 'threadkeeper/streams';
import { findFreePorts } from '../../../support/free-ports.ts';
import { parsePrometheusText } from '../../../support/prometheus-text.ts';
import { importEntry } from '../../../support/releases.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';
import { unchecked } from '../../../support/unchecked.ts';
import type { Scene } from '../scene.ts';

export const BACKLOG = 40;
const BAD = 'bad';
const KINDS = ['handler', 'operators', 'by-partition', 'merging'] as const;
/** No release counts a stopped handler's backlog in the metric. */
const PIPELINES = KINDS.flatMap((kind) =>
  (kind === 'handler' ? ['paused'] : ['paused', 'stopped']).map((how) => ({ kind, how, name: `${how}-${kind}` })),
);
/** A lag may be five seconds old. A view that lacks something counts once nothing has changed for this long. */
const STEADY_MS = 12_000;
const POLL_MS = 500;

/** By pipeline. */
type View = Readonly<Record<string, { readonly metric: number; readonly status: number; readonly isListed: boolean }>>;

const WHOLE: View = Object.fromEntries(
  PIPELINES.map(({ name }) => [name, { metric: BACKLOG, status: BACKLOG, isListed: true }]),
);

export async function playLags(scene: Scene): Promise<void> {
  const [ownPort = 0, serverPort = 0] = await findFreePorts(2);
  const ensemble = {
    inMemory: true,
    clientPort: 0,
    replicas: 1,
    kafkaPort: serverPort,
    kafkaInitialRebalanceDelayMs: 0,
  };
  const server = await scene.build.main.start({ config: { ensemble }, env: {}, log() {} });
  const kafka = { use: 'kafka', options: { brokers: `127.0.0.1:${serverPort}` } };
  try {
    await Promise.all([
      watch(scene, 'log', { ensemble: { kafkaPort: ownPort } }, ownPort),
      watch(scene, 'Kafka', { ensemble: {}, propagator: kafka }, serverPort),
    ]);
  } finally {
    await server.close();
  }
}

async function watch(scene: Scene, site: string, config: { ensemble: object; propagator?: object }, kafkaPort: number) {
  const { path, remove } = makeTemporaryDirectory('lags');
  const app = await appOf(scene, path, config);
  const admin = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING }).admin();
  try {
    await app.start();
    await Promise.all([admin.connect(), ...PIPELINES.map((one) => leaveBacklog(app, one))]);
    const view = await steadyView(async () => viewOf(app, (await admin.listGroups()).groups));
    for (const [name, { metric, status, isListed }] of Object.entries(view)) {
      const note = (what: string, value: unknown) =>
        scene.trace.note(`${what} of ${name} on ${site}`, name, site, what, value);
      note('lag in the metrics', metric);
      note('lag in status', status);
      note('group', isListed ? 'listed' : 'missing');
    }
  } finally {
    await Promise.all([admin.disconnect(), app.stop()]);
    remove();
  }
}

function checked(value: unknown): unknown {
  if (value === BAD) throw new Error('a bad event');
  return value;
}

async function appOf({ build }: Scene, cwd: string, site: { ensemble: object }): Promise<App> {
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(build.root, './streams');
  const handling = { onPoison: 'stop', retry: { attempts: 1 } };
  const check = build.plugin.defineOperator({
    name: 'check',
    create: () => ({ apply: (event) => [{ event: { ...event, data: checked(event.data) }, topic: null }] }),
  });
  const counting = (name: string, merges: boolean) => (from: From) => {
    const values = from(`${name}-in`).map(checked);
    return (merges ? values.keyBy(() => 'all') : values).scan((count) => count + 1, 0).to('out');
  };
  const handlers = PIPELINES.filter(({ kind }) => kind === 'by-partition' || kind === 'merging').map(({ kind, name }) =>
    definePipeline(name, counting(name, kind === 'merging')),
  );
  const pipelines = PIPELINES.map(({ kind, name }) => {
    const topic = `${name}-in`;
    const use = ({ data }: { data?: unknown }) => void checked(data);
    if (kind === 'handler') return { name, topic, handler: { use, threads: 0, ...handling } };
    return kind === 'operators'
      ? { name, topic, operators: [{ use: check }], to: 'out', handling }
      : { name, handling };
  });
  const topics = Object.fromEntries(
    ['out', ...PIPELINES.map(({ name }) => `${name}-in`)].map((name) => [name, { partitions: 1 }]),
  );
  const config = { ...site, ensemble: { ...site.ensemble, replicas: 1, metricsPort: 0 }, topics, pipelines };
  const place = { cwd, env: {}, signals: false, connectTimeoutMs: 300_000, log() {} };
  return build.main.defineApp({ handlers, config: unchecked(config), ...place });
}

/** The pipeline handles one event first, so that it has a position. */
async function leaveBacklog(app: App, { name, how }: (typeof PIPELINES)[number]): Promise<void> {
  const publish = (values: readonly unknown[]) =>
    app.publish(
      `${name}-in`,
      values.map((data) => ({ type: 'hit', partitionkey: 'ada', data })),
    );
  await publish([0]);
  await app.catchUp(name);
  if (how === 'paused') await app.pause(name);
  await publish(Array.from({ length: BACKLOG }, (_, at) => (at === 0 && how === 'stopped' ? BAD : at)));
}

async function viewOf(app: App, groups: readonly { readonly groupId: string }[]): Promise<View> {
  const { replicas, pipelines } = await app.status();
  const text = await (await fetch(`http://127.0.0.1:${replicas[0]?.metricsPort}/metrics`)).text();
  const lags = [...(parsePrometheusText(text).get('threadkeeper_group_lag')?.samples ?? [])];
  const viewOfOne = (name: string) => ({
    metric: lags.reduce((sum, [labels, lag]) => sum + (labels.includes(`group="${name}"`) ? lag : 0), 0),
    status: pipelines.pipelines.find((one) => one.name === name)?.work.waiting ?? 0,
    isListed: groups.some(({ groupId }) => groupId === name),
  });
  return Object.fromEntries(PIPELINES.map(({ name }) => [name, viewOfOne(name)]));
}

async function steadyView(look: () => Promise<View>): Promise<View> {
  let [view, sinceMs] = [await look(), performance.now()];
  while (!isDeepStrictEqual(view, WHOLE) && performance.now() - sinceMs < STEADY_MS) {
    await delay(POLL_MS);
    const next = await look();
    if (!isDeepStrictEqual(next, view)) [view, sinceMs] = [next, performance.now()];
  }
  return view;
}
