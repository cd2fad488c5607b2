/** The app's plain handlers. The ledger has state, entries, timers and tasks, and emits each event to the mirror. */

import type { Line, Posting, Work } from '../auditor/history.ts';
import { RETRY, TIMEOUT_MS, withoutLastingMishap } from './outside.ts';
import type { Parts } from './program.ts';

/** The casts below are safe: only this app writes its events, timers and state. */
function append(state: unknown, line: Line): Line[] {
  return [...((state ?? []) as Line[]), line];
}

function timersOf({ timer, ...work }: Posting) {
  return timer && { timers: { [timer.name]: timer.afterMs === null ? null : { afterMs: timer.afterMs, data: work } } };
}

function tasksOf({ id, task }: Posting) {
  return task && { tasks: { [task.name]: task.work && { data: { ...task.work, id }, eager: task.eager } } };
}

export function defineLedger({ host, perform, has, settings, concurrency, named }: Parts) {
  const pipeline = 'ledger';
  return host.library.plugin.defineHandler({
    ...named(pipeline),
    entries: true,
    ...(has('task') && { tasks: true }),
    ...settings.turns,
    concurrency,
    timeoutMs: TIMEOUT_MS,
    retry: RETRY,
    create: () => ({
      async handle({ data, partitionkey }, { state, signal }) {
        const [posting, key] = [data as Posting, String(partitionkey)];
        const { id } = posting;
        // A call that hangs for longer than twice its timeout would no longer hold its key.
        const isDeaf = settings.ignoresSignal && posting.mishap !== 'hangs';
        await perform(posting, {
          pipeline,
          key,
          part: 'handle',
          signal: isDeaf ? new AbortController().signal : signal,
        });
        const lines = append(state, { type: 'event', id });
        return {
          state: lines,
          reply: lines,
          entries: { [String(lines.length).padStart(6, '0')]: id },
          events: [{ topic: 'mirror', event: { type: 'posted', partitionkey: key, data: id } }],
          ...timersOf(posting),
          ...tasksOf(posting),
        };
      },

      async onTimer({ key, data, atMs }, { state, signal }) {
        const work = withoutLastingMishap(data as Work);
        const earlyMs = Math.max(0, atMs - host.thread.now());
        await perform(work, { pipeline, key, part: 'timer', signal });
        return { state: append(state, { type: 'timer', id: work.id, earlyMs }) };
      },

      ...(has('task') && {
        async runTask({ key, data }, context) {
          const stream = settings.hasStreams ? context : undefined;
          await perform(data as Work, { pipeline, key, part: 'task', signal: context.signal, stream });
          return 'done';
        },

        onTask({ data, result, error }, { state }) {
          const failure = error?.code === 'cancelled' ? 'cancelled' : 'failed';
          return { state: append(state, { type: 'outcome', id: (data as Work).id, result: result ?? failure }) };
        },
      }),
    }),
  });
}

export function defineMirror({ host, named }: Parts) {
  return host.library.plugin.defineHandler({
    ...named('mirror'),
    state: true,
    create: () => ({
      handle: ({ data }, { state }) => ({ state: append(state, { type: 'event', id: String(data) }), reply: data }),
    }),
  });
}
