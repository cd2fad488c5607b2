/**
 * Which dead letters a reprocess closes: those whose events it reads again. It counts each of them, or makes a new letter (E597).
 * A letter stays open whenever that is in doubt.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../../core/events/plan/outline.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import type { RestOfLetter } from '../../event-path/dead-letters/redrive.ts';
import type { BaseServices } from '../../lifecycle/services.ts';

interface Rereading {
  readonly config: PipelineConfig;
  /** Where it begins to read. */
  readonly from: readonly InputPosition[];
  readonly services: BaseServices;
  /** Shows each open letter of the pipeline to `restOf`, and closes those of which nothing is left. */
  close(restOf: RestOfLetter): Promise<void>;
}

export async function closeReadAgain(rereading: Rereading): Promise<void> {
  const { config, from, close } = rereading;
  const hasCopies = inputsOf(config).length > 0 && !isMergedStream(config) && readsAll(from);
  const copies = new Set<string>();
  await close((letter) => {
    if (isReadAgain(letter, from)) return null;
    if (hasCopies) copies.add(identityOf(letter.event));
    return letter;
  });
  if (copies.size === 0) return;
  const found = await findInInputs(copies, rereading);
  await close((letter) => (found.has(identityOf(letter.event)) ? null : letter));
}

function isReadAgain({ topic, partition, offset }: DeadLetter, from: readonly InputPosition[]): boolean {
  // The event has never reached a topic.
  if (partition === null) return false;
  // A result, a timer or a redriven event may stem from any offset.
  if (offset === null) return readsAll(from);
  const start = from.find((one) => one.topic === topic);
  return start !== undefined && offset >= (start.offsets[partition] ?? 0);
}

function readsAll(from: readonly InputPosition[]): boolean {
  return from.length > 0 && from.every(({ offsets }) => offsets.every((first) => first === 0));
}

/** The copy that a `merge` makes does not say where it came from, and others may publish to its topic too. */
async function findInInputs(wanted: ReadonlySet<string>, { config, services }: Rereading): Promise<Set<string>> {
  const found = new Set<string>();
  for (const topic of inputsOf(config))
    for await (const events of services.topics.named(topic).propagator.scan(services.draining)) {
      for (const identity of events.map(identityOf)) if (wanted.has(identity)) found.add(identity);
      await takeTurn(services.seams.clock);
    }
  return found;
}

function identityOf(event: unknown): string {
  const { source, id } = propertiesOf(event);
  return JSON.stringify([source, id]);
}
