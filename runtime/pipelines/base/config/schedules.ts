/** The `schedules` of a handler's definition become one generator, made of a `cron` for each. */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { CheckpointedEvents, Generator, StepContext, StepRecipe } from '../../../../core/hooks/steps.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';

/** @returns a recipe whose options are a list of `cron`'s, each with its own `key` and with `catchUp` */
export function schedulesRecipe(cron: StepRecipe<Generator>): StepRecipe<Generator> {
  return {
    async create(list, context) {
      const stored = propertiesOf(propertiesOf(context.checkpoint).schedules);
      // The runtime passes the options that it has checked, so the cast is safe.
      const parts = (list as readonly unknown[]).map(async (options): Promise<Part> => {
        const { key, schedule, timezone } = propertiesOf(options);
        // A changed schedule starts anew. Its times before the deploy were never due.
        const name = JSON.stringify([key, schedule, timezone]);
        const own: StepContext = { ...context, checkpoint: stored[name] ?? null };
        // With `catchUp`, `cron` yields nothing else.
        const generator = (await cron.create(options, own)) as AsyncIterable<CheckpointedEvents>;
        return { name, key: String(key), checkpoint: own.checkpoint, ticks: generator[Symbol.asyncIterator]() };
      });
      return merged(await Promise.all(parts));
    },
  };
}

interface Part {
  readonly name: string;
  readonly key: string;
  readonly ticks: AsyncIterator<CheckpointedEvents>;
  checkpoint: unknown;
}

async function* merged(parts: readonly Part[]): AsyncGenerator<CheckpointedEvents> {
  // With `Promise.race`, each tick of a frequent schedule would stay in memory until a rare one fires.
  const settled: (readonly [Part, Promise<IteratorResult<CheckpointedEvents>>])[] = [];
  let wake = (): void => {};
  const ask = (part: Part): void => {
    const next = part.ticks.next();
    const note = (): void => {
      settled.push([part, next]);
      wake();
    };
    next.then(note, note);
  };
  for (const part of parts) ask(part);
  for (let open = parts.length; open > 0;) {
    if (settled.length === 0) await new Promise<void>((resolve) => (wake = resolve));
    for (const [part, next] of settled.splice(0)) {
      const { done, value } = await next;
      if (done) open -= 1;
      else {
        part.checkpoint = value.checkpoint;
        yield batchOf(part, value.events, parts);
        ask(part);
      }
    }
  }
}

function batchOf({ key }: Part, ticks: CheckpointedEvents['events'], parts: readonly Part[]): CheckpointedEvents {
  // The id of a tick is its time, which two schedules may share.
  const events = (ticks as readonly EventInit[]).map((tick) => ({ ...tick, id: `${key}/${tick.id}` }));
  return { events, checkpoint: { schedules: Object.fromEntries(parts.map((one) => [one.name, one.checkpoint])) } };
}
