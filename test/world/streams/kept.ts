/** Reads what definitions keep, in each way that a user can: with `stateOf`, with `states`, and with a subscription to `states$`. */

import type { Shop } from '../app/program.ts';
import { type KeptView, keepersOf, type StreamEvent } from '../auditor/graph.ts';
import { type StepKinds, Violation } from '../contracts.ts';
import { EVERY_KEY } from '../work/commands.ts';
import { ask } from '../work/finish.ts';
import { callStep } from '../work/picks.ts';
import { all } from '../work/reads.ts';
import type { Recorder } from '../work/recorder.ts';
import { graphOf, KEY_COUNT } from './sender.ts';

type Data = StreamEvent['data'];

/** A subscription lasts as long as its process, as that of a dashboard does. */
interface Watch {
  readonly values: Map<string, Data>;
  readonly earlier: KeptView['earlier'][number][];
  readonly caughtUp: Promise<void>;
}

const KEYS = Array.from({ length: KEY_COUNT }, (_, at) => [`key-${at}`, `user-${at}`]).flat();

/** By process, and then by pipeline. */
const watches = new WeakMap<Shop, Map<string, Watch>>();

/** Subscribes, unless the process has done so. An error before `onCaughtUp` rejects, and the auditor judges that like any other call. */
async function watch({ world }: Recorder, shop: Shop, pipeline: string): Promise<Watch> {
  const own = watches.get(shop) ?? new Map<string, Watch>();
  watches.set(shop, own);
  const onBreak = (error: unknown) => world.fail(new Violation('`states$` lasts until the app stops', String(error)));
  const found = own.get(pipeline) ?? subscribe(shop, pipeline, onBreak);
  own.set(pipeline, found);
  try {
    await found.caughtUp;
    return found;
  } catch (error) {
    own.delete(pipeline);
    throw error;
  }
}

function subscribe({ app, nameOf }: Shop, pipeline: string, onBreak: (error: unknown) => void): Watch {
  const [values, earlier]: [Watch['values'], Watch['earlier']] = [new Map(), []];
  const caughtUp = new Promise<void>((resolve, reject) => {
    let onError = reject;
    const onCaughtUp = (): void => {
      onError = onBreak;
      resolve();
    };
    app.states$<Data>(nameOf(pipeline), { onCaughtUp }).subscribe({
      next({ key, state }) {
        if (state === undefined) return void values.delete(key);
        values.set(key, state);
        earlier.push({ key, data: state });
      },
      error: (error) => onError(error),
      complete: resolve,
    });
  });
  return { values, earlier, caughtUp };
}

type Reading = Pick<KeptView, 'values' | 'earlier'>;

async function inEachProcess(
  recorder: Recorder,
  call: string,
  read: (shop: Shop, pipeline: string) => Promise<Reading>,
): Promise<KeptView[]> {
  const views: KeptView[] = [];
  for (const { name: pipeline } of keepersOf(graphOf(recorder)))
    for (const [via, { name }] of recorder.world.site.services.entries())
      views.push({
        pipeline,
        reader: `${call} in ${name}`,
        ...(await ask(recorder, via, (shop) => read(shop, pipeline))),
      });
  return views;
}

function readingOf(states: readonly { readonly key: string; readonly state: Data | undefined }[]): Reading {
  return { values: Object.fromEntries(states.flatMap(({ key, state }) => (state ? [[key, state]] : []))), earlier: [] };
}

export async function readKept(recorder: Recorder): Promise<KeptView[]> {
  const single = await inEachProcess(recorder, 'stateOf', async ({ app, nameOf }, pipeline) =>
    readingOf(
      await Promise.all(KEYS.map(async (key) => ({ key, state: await app.stateOf<Data>(nameOf(pipeline), key) }))),
    ),
  );
  const listed = await inEachProcess(recorder, 'states', async ({ app, nameOf }, pipeline) =>
    readingOf(await all(app.states<Data>(nameOf(pipeline)))),
  );
  return [...single, ...listed];
}

/** What the subscribers have by now. */
export function watchedViews(recorder: Recorder): Promise<KeptView[]> {
  return inEachProcess(recorder, 'states$', async (shop, pipeline) => {
    const { values, earlier } = await watch(recorder, shop, pipeline);
    return { values: Object.fromEntries(values), earlier: [...earlier] };
  });
}

/** Only the stories of definitions have these. */
export const KEPT_STEPS: StepKinds = {
  watch: callStep({
    type: 'work',
    pick: () => ({}),
    async play(_, recorder, via) {
      for (const { name: pipeline } of keepersOf(graphOf(recorder)))
        await recorder.call(via, { name: 'watch', pipeline, ...EVERY_KEY, given: {} }, async (shop) => {
          await watch(recorder, shop, pipeline);
        });
    },
  }),
};
