/**
 * Which topics a definition's state is from (E772). A topic that was created again, or copied by another tool, begins at offset 0
 * like a whole one. Only its id shows that the state has other events too.
 */

import { propertiesOf } from '../../kit/properties.ts';

export interface FirstInputs {
  /** A reprocess builds a new state, and so begins a new note. Empty before the first one. */
  readonly round: string;
  /** The id with which each input was first read, and those of its moved copies. */
  readonly ids: readonly (readonly [topic: string, id: string])[];
}

export function firstInputsPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/first-inputs`;
}

export function firstInputsIn(json: unknown): FirstInputs {
  const { round, ids } = propertiesOf(json);
  return typeof round === 'string' && Array.isArray(ids) ? { round, ids } : { round: '', ids: [] };
}

/** Adds the inputs that the note lacks. A process that is still in an earlier round changes nothing. */
export function withInputs(noted: FirstInputs, now: FirstInputs): FirstInputs {
  if (noted.round !== now.round) return noted.round > now.round ? noted : now;
  const added = now.ids.filter(([topic]) => !noted.ids.some(([known]) => known === topic));
  return { ...noted, ids: [...noted.ids, ...added] };
}

export function withCopy(noted: FirstInputs, sourceId: string, copyId: string): FirstInputs {
  if (noted.ids.some(([, id]) => id === copyId)) return noted;
  const copies = noted.ids.flatMap(([topic, id]) => (id === sourceId ? [[topic, copyId] as const] : []));
  return { ...noted, ids: [...noted.ids, ...copies] };
}

export function isReplaced(noted: FirstInputs, now: Readonly<Record<'round' | 'topic' | 'id', string>>): boolean {
  const known = noted.round === now.round ? noted.ids.filter(([topic]) => topic === now.topic) : [];
  return known.length > 0 && !known.some(([, id]) => id === now.id);
}
