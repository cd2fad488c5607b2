/**
 * What the engine adds to the events of a `merge`.
 *
 * | event | gets | because |
 * |---|---|---|
 * | each, after a reprocess | `reprocessround` | it must not count as a duplicate, in this topic or a later one |
 * | one that a reprocess merges again for operators | `firststored` | their watermarks go by that time (replay-clock.ts) |
 * | a plain record that a later `join` or `lookup` selects by type | a header with that type | its type is the name of its topic, which changes here |
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { withFixedType } from '../../../core/events/envelope/fixed-type.ts';
import { flowOf, inputsOf, type PipelineShape } from '../../../core/events/plan/config-shape.ts';
import { inRound, timeOfRound } from '../../../core/events/reprocess/round.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import { isoTime } from '../../../core/kit/iso-time.ts';

interface MergeFacts {
  readonly topic: string;
  readonly round: string | undefined;
  /** A reload replaces the list. */
  readonly pipelines: () => readonly { readonly config: PipelineShape }[];
}

interface Readers {
  readonly haveOperators: boolean;
  /** The inputs that they select by type. */
  readonly selected: readonly string[];
}

export function withOutputRules(request: MergeRequest, { topic, round, pipelines }: MergeFacts): MergeRequest {
  let known: { readonly all: unknown; readonly readers: Readers } | undefined;
  const readers = (): Readers => {
    const all = pipelines();
    if (known?.all !== all)
      known = {
        all,
        readers: readersOf(
          all.map(({ config }) => config),
          topic,
          request,
        ),
      };
    return known.readers;
  };
  const inputs = request.inputs.map((input) => ({
    ...input,
    ...(round !== undefined && { replaysUntilMs: timeOfRound(round) }),
    convert(event: CloudEvent, storedMs?: number): CloudEvent {
      const { selected, haveOperators } = readers();
      const isSelected = event.type === input.topic && selected.includes(input.topic);
      const fixed = isSelected ? withFixedType(input.convert(event), round) : null;
      if (fixed !== null || round === undefined) return fixed ?? input.convert(event);
      const noted = storedMs !== undefined && haveOperators ? { ...event, firststored: isoTime(storedMs) } : event;
      return input.convert(inRound(noted, round));
    },
  }));
  return { ...request, inputs };
}

function readersOf(all: readonly PipelineShape[], topic: string, { inputs }: MergeRequest): Readers {
  const topics = new Set([topic]);
  for (const one of topics) for (const next of all) if (inputsOf(next).includes(one)) topics.add(next.topic);
  const operators = all.flatMap((pipeline) => (topics.has(pipeline.topic) ? pipeline.operators : []));
  // One that also matches the merged topic's name already selects the record.
  const patterns = operators
    .flatMap((step) => flowOf(step).selectsTypes ?? [])
    .map((source) => new RegExp(source, 'u'))
    .filter((pattern) => ![...topics].some((one) => pattern.test(one)));
  return {
    haveOperators: operators.length > 0,
    selected: inputs.flatMap((input) => (patterns.some((pattern) => pattern.test(input.topic)) ? input.topic : [])),
  };
}
