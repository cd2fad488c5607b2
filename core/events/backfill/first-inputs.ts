/**
 * What a stream's own commits cannot record about its inputs (E772): which topics are moved copies of them, and which have been
 * compacted. For state that is older than its record, this note is also the only sign that an input was replaced.
 */

import { propertiesOf } from '../../kit/properties.ts';

export interface FirstInputs {
  /** A reprocess builds a new state, and so begins a new note. Empty before the first one. */
  readonly round: string;
  /** The id with which each input was first read, and those of its moved copies. */
  readonly ids: readonly (readonly [topic: string, id: string])[];
  /** The inputs that have been compacted. A later change of their settings brings no event back. */
  readonly compacted: readonly string[];
}

export const NOTHING_NOTED: FirstInputs = { round: '', ids: [], compacted: [] };

export function firstInputsPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/first-inputs`;
}

export function firstInputsIn(json: unknown): FirstInputs {
  const { round, ids, compacted } = propertiesOf(json);
  if (typeof round !== 'string' || !Array.isArray(ids)) return NOTHING_NOTED;
  return { round, ids, compacted: Array.isArray(compacted) ? compacted : [] };
}

/** Adds the inputs that the note lacks. A process that is still in an earlier round changes nothing. */
export function withInputs(noted: FirstInputs, now: FirstInputs): FirstInputs {
  if (noted.round !== now.round) return noted.round > now.round ? noted : now;
  const added = now.ids.filter(([topic]) => !noted.ids.some(([known]) => known === topic));
  const compacted = [...new Set([...noted.compacted, ...now.compacted])];
  return { ...noted, ids: [...noted.ids, ...added], compacted };
}

export function withCopy(noted: FirstInputs, sourceId: string, copyId: string): FirstInputs {
  if (noted.ids.some(([, id]) => id === copyId)) return noted;
  const copies = noted.ids.flatMap(([topic, id]) => (id === sourceId ? [[topic, copyId] as const] : []));
  return { ...noted, ids: [...noted.ids, ...copies] };
}

export function idsOf({ ids }: FirstInputs, topic: string): readonly string[] {
  return ids.flatMap(([known, id]) => (known === topic ? id : []));
}
