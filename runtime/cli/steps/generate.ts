/**
 * `threadkeeper generate`: runs a generator by itself, E = G(t). Prints its events, one CloudEvent per line, as fast as they are read.
 * Invalid events are reported on stderr, and the generator continues.
 */

import type { Subscribable } from 'rxjs';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { readYielded, type Yielded } from '../../../core/events/envelope/yielded.ts';
import { OverflowBuffer } from '../../../core/events/scheduling/overflow.ts';
import type { Generator } from '../../../core/hooks/steps.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import { isObservable } from '../../pipelines/base/plugins/generator-forms.ts';
import { observe, roomInBytes } from '../../pipelines/event-path/source/observe.ts';
import { ExitCode } from '../base/exit-code.ts';
import { EventCompleter } from '../base/input-events.ts';
import { printLine } from '../base/printing.ts';
import { type StandaloneStep, withStep } from './standalone-step.ts';

const BUFFER_BYTES = 64 << 20;

interface GenerateFlags {
  readonly options?: unknown;
  readonly topic: string;
  /** Default: until the generator ends. */
  readonly count?: number;
}

/** @returns 1 if the generator failed or yielded an invalid event */
export async function generateEvents(use: string, { options, topic, count }: GenerateFlags): Promise<number> {
  return await withStep<Generator>({ table: (hooks) => hooks.generator, use, options, topic }, async (made) => {
    let left = count ?? Infinity;
    let exitCode: number = ExitCode.ok;
    const completer = new EventCompleter(`/generate/${made.name}`);
    if (left === 0) return exitCode;
    for await (const values of batchesOf(made)) {
      const events = values.flatMap((value) => {
        try {
          return [completer.complete(value)];
        } catch (error) {
          exitCode = ExitCode.failure;
          console.error(`threadkeeper: ${new PluginError(made.plugin, 'generate', error).message}`);
          return [];
        }
      });
      for (const event of applyHook(made, events)) {
        await printLine(JSON.stringify(event));
        left -= 1;
        if (left === 0) return exitCode;
      }
    }
    return exitCode;
  });
}

/** @throws PluginError */
async function* batchesOf({ step, plugin, context }: StandaloneStep<Generator>): AsyncGenerator<readonly unknown[]> {
  try {
    if (isObservable(step)) yield* buffered(step, context.signal);
    else for await (const yielded of step) yield readYielded(yielded).values;
  } catch (cause) {
    throw new PluginError(plugin, 'generate', cause);
  }
}

/** An observable cannot wait for the reader of stdout. Its error comes after its values. */
async function* buffered(observable: Subscribable<unknown>, signal: AbortSignal): AsyncGenerator<readonly unknown[]> {
  const buffer = new OverflowBuffer<unknown>({ ...roomInBytes(BUFFER_BYTES), batchMax: 1024 });
  let wake = (): void => {};
  let hasEnded = false;
  const take = ({ values }: Yielded): void => {
    if (!buffer.offer({ events: values, checkpoint: undefined }))
      throw new Error(`${buffer.size} events are waiting to be printed, and no more fit`);
    wake();
  };
  const onEnd = (): void => {
    hasEnded = true;
    wake();
  };
  const ended = observe(observable, take, signal);
  ended.then(onEnd, onEnd);
  while (!hasEnded || !buffer.isEmpty) {
    const batch = buffer.take();
    if (batch === null) await new Promise<void>((resolve) => (wake = resolve));
    else yield batch.events;
  }
  await ended;
}

/** Applies the hook `generated`, which the plugin itself may have tapped. */
function applyHook(
  { hooks, context: { pipeline, topic } }: StandaloneStep<Generator>,
  events: readonly CloudEvent[],
): readonly CloudEvent[] {
  return events.length === 0 ? events : hooks.generated.call(events, { pipeline, topic });
}
