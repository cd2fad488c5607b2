/** Plays one half of a plan in a real app, and notes what a user can see. It knows only the public entry points. */

import { setTimeout as delay } from 'node:timers/promises';
import type { App, PipelineStatus } from 'threadkeeper';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Build } from './build.ts';
import type { Cast } from './cast.ts';
import type { Setting } from './functions.ts';
import { markOutputs, type Observation, readCounts, readLetters, readOutputs, readStates } from './observations.ts';
import { type Definition, type Events, type Half, MOVES, type Move, type Plan } from './plan.ts';
import { OUTPUTS } from './random-ends.ts';

/** No timeout may depend on the machine's load. */
const PATIENCE_MS = 300_000;
const POLL_MS = 10;
/** The most dead letters that one move redrives, one after another. */
const REDRIVES = 4;

interface Running extends Definition {
  readonly setting: Setting;
}

interface Play extends Cast {
  beforeMove?(): void;
  beforeStop?(seen: readonly Observation[]): void;
}

/** @param folder  has the data that the first half has left */
export async function playHalf(
  build: Build,
  plan: Plan,
  half: Half,
  folder: string,
  cast: Play,
): Promise<Observation[]> {
  const all = plan.definitions.map((one, at) => ({ ...one, setting: cast.settings[at] as Setting }));
  for (const one of all) one.setting.isBroken = !one.blocks;
  const app = appOf(build, all, cast, folder);
  const unlisted = all.filter(({ backlog }) => plan.isKilled && half === 1 && backlog?.isBegun);
  const seen: Observation[] = [];
  try {
    await app.start();
    const first = half === 0 ? 1 : MOVES[0] + 1;
    let before: readonly PipelineStatus[] = [];
    for (let at = 0; at < MOVES[half]; at += 1) {
      cast.beforeMove?.();
      await Promise.all(all.map((one) => makeMove(app, one, one.moves[half][at] ?? { type: 'nothing' })));
      const statuses = await settle(app, all);
      for (const [position, one] of all.entries()) {
        one.setting.isBroken = !one.blocks;
        seen.push(...(await readStates(app, one, first + at)));
        const [move, fields] = [first + at, cast.takeCalls?.(position) ?? {}];
        if (move === MOVES[0] + 1 && !resumesAtOnePoint(plan, one)) continue;
        seen.push(...readCounts(one, move, before, statuses));
        seen.push({ definition: one.name, kind: 'call count', subject: 'of its functions', move, fields });
      }
      before = statuses;
      await markOutputs(app, first + at);
    }
    const last = first + MOVES[half] - 1;
    for (const one of all) if (!unlisted.includes(one)) seen.push(...(await readLetters(app, one, last)));
    if (half === 0) await leaveBacklogs(app, all);
    else seen.push(...(await readOutputs(app, all, last)));
    cast.beforeStop?.(seen);
  } finally {
    await app.stop();
  }
  return unlisted.length === 0 ? seen : [...seen, ...(await lettersAtStart(appOf(build, all, cast, folder), unlisted))];
}

/** After a kill, `deadLetters` may lack those of the last commit. The next start lists them. */
async function lettersAtStart(app: App, definitions: readonly Definition[]): Promise<Observation[]> {
  try {
    await app.start();
    return (await Promise.all(definitions.map((one) => readLetters(app, one, MOVES[0] + MOVES[1])))).flat();
  } finally {
    await app.stop();
  }
}

/** Counts begin again at a start. A stop may come at any point of a backlog, and a kill also before an expired event is settled. */
function resumesAtOnePoint({ changesBuild, isKilled }: Plan, { backlog }: Definition): boolean {
  return changesBuild || !(isKilled || backlog?.isBegun);
}

function appOf(build: Build, all: readonly Running[], { handlers }: Cast, cwd: string): App {
  const inputs = all.flatMap((one) => one.inputs.map(({ topic, partitions }) => [topic, partitions] as const));
  const topics = [...inputs, ...Object.entries(OUTPUTS)].map(([name, partitions]) => [name, { partitions }]);
  const config = {
    // No machine crashes here, and syncs would take most of the time.
    ensemble: { forceSync: false },
    propagator: { use: 'log', options: { fsync: false } },
    topics: Object.fromEntries(topics),
    pipelines: all.map(({ name, settings }) => ({ name, ...settings })),
  };
  const log = (level: string, message: string) => console.error(level, message);
  return build.main.defineApp({ handlers, config, cwd, env: {}, signals: false, connectTimeoutMs: PATIENCE_MS, log });
}

async function makeMove(app: App, one: Running, move: Move): Promise<void> {
  const { name } = one;
  switch (move.type) {
    case 'nothing':
      return;
    case 'resume':
      return await app.resume(name);
    case 'publish':
      if (move.isPaused) await app.pause(name);
      await publish(app, move.events);
      return move.isPaused ? await app.resume(name) : undefined;
    case 'publish and idle':
      await publish(app, move.events);
      await app.catchUp(name);
      return await until(async () => ((await app.statusOf(name)).eventTime ?? []).every(hasNothingOpen));
    case 'setState':
      return await app.setState(move.table, move.key, { state: move.state });
    case 'advanceTime':
      return await app.advanceTime(name, move.timeMs);
    case 'redrive':
      one.setting.isBroken &&= !move.isRepaired;
      for (let count = 0; count < REDRIVES && (await redriveOne(app, name, move.choice + count)); count += 1)
        await settle(app, [one]);
  }
}

function hasNothingOpen({ nextCloseMs }: { readonly nextCloseMs: number | null }): boolean {
  return nextCloseMs === null;
}

async function publish(app: App, events: Events): Promise<void> {
  await Promise.all(Object.entries(events).map(([topic, list]) => list.length > 0 && app.publish(topic, list)));
}

/** Several would come in the order in which their partitions happened to fail. @returns whether there was one */
async function redriveOne(app: App, name: string, choice: number): Promise<boolean> {
  const ids = (await app.deadLetters(name)).map(({ event }) => String(propertiesOf(event).id));
  const unique = ids.filter((id) => ids.indexOf(id) === ids.lastIndexOf(id)).sort();
  const id = unique[choice % unique.length];
  if (id !== undefined) await app.redrive(name, { filter: { id } });
  return id !== undefined;
}

/** `catchUp` alone does not wait in every release for a redriven event or a busy key. */
async function settle(app: App, all: readonly Definition[]): Promise<readonly PipelineStatus[]> {
  for (;;) {
    await Promise.all(all.map(({ name }) => app.catchUp(name)));
    // A status is no snapshot: work may have moved on to a part that it had already asked. So it takes two.
    const [first, second] = [await app.status(), await app.status()];
    const isOwn = ({ name }: PipelineStatus) => all.some((one) => name.startsWith(one.name));
    if ([first, second].every(({ pipelines }) => pipelines.pipelines.filter(isOwn).every(isQuiet)))
      return second.pipelines.pipelines;
    await delay(POLL_MS);
  }
}

function isQuiet({ inFlight, work }: PipelineStatus): boolean {
  return inFlight + (work?.waiting ?? 0) + (work?.delayed ?? 0) + (work?.running ?? 0) === 0;
}

async function until(isDone: () => Promise<boolean>): Promise<void> {
  while (!(await isDone())) await delay(POLL_MS);
}

async function leaveBacklogs(app: App, all: readonly Running[]): Promise<void> {
  for (const { name, backlog } of all) {
    if (backlog === null) continue;
    await app.pause(name);
    await publish(app, backlog.events);
  }
  const begun = all.filter(({ backlog }) => backlog?.isBegun);
  await Promise.all(begun.filter(({ blocks }) => blocks).map((one) => runUntilBlocked(app, one)));
  await Promise.all(begun.filter(({ blocks }) => !blocks).map((one) => begin(app, one)));
}

async function runUntilBlocked(app: App, { name, setting }: Running): Promise<void> {
  setting.isBroken = true;
  await app.resume(name);
  await until(async () => {
    const status = await app.statusOf(name);
    return status.stoppedPartitions.length > 0 || isQuiet(status);
  });
}

/** Resolves soon after the first commit. How much is left then differs from run to run, and must not show in any result. */
async function begin(app: App, { name }: Running): Promise<void> {
  const { handled } = await app.statusOf(name);
  await app.resume(name);
  await until(async () => {
    const status = await app.statusOf(name);
    return status.handled > handled || isQuiet(status);
  });
}
